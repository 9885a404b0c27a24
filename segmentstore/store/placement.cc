// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/placement.h"

#include <algorithm>
#include <numeric>
#include <string>

namespace millrace::loops {
namespace {

telemetry::Gauge& connections_gauge(std::size_t loop) {
    return telemetry::gauge("millrace_loop_connections_count",
                            "Connections of the data port on each event loop; 0 is the main loop. A server with one "
                            "loop omits this metric.",
                            {{"loop", std::to_string(loop)}});
}

}  // namespace

Placement::Placement(std::size_t loops, std::size_t main_connections)
    : main_connections_{main_connections}, connections_(loops) {
    for (std::size_t loop = 0; loop < loops && loops > 1; ++loop) gauges_.push_back(&connections_gauge(loop));
}

std::size_t Placement::choose() const {
    if (connections_.front() < main_connections_ || connections_.size() == 1) return 0;
    const auto emptiest = std::min_element(connections_.begin() + 1, connections_.end());
    // The main loop also runs the journal and the controller, so each of its connections counts twice.
    return 2 * connections_.front() < *emptiest ? 0 : static_cast<std::size_t>(emptiest - connections_.begin());
}

void Placement::add(std::size_t loop) {
    ++connections_[loop];
    ++total_;
    if (!gauges_.empty()) gauges_[loop]->add(1);
}

void Placement::remove(std::size_t loop) {
    --connections_[loop];
    --total_;
    if (!gauges_.empty()) gauges_[loop]->add(-1);
}

std::vector<std::size_t> place_containers(std::uint32_t containers, std::size_t loops, bool runs_all) {
    // Multiples of the golden ratio spread evenly around a circle, and so does every third or fifth of them.
    constexpr std::uint32_t kGoldenRatio = 0x9E3779B9;
    std::vector<std::uint32_t> order(containers);
    std::iota(order.begin(), order.end(), 0u);
    std::ranges::sort(order, {}, [](std::uint32_t number) { return number * kGoldenRatio; });
    // Long-term storage, the controller and the cluster take about an eighth of a busy node's time. With this many
    // loops, that is the main loop's full share.
    constexpr std::size_t kSparesMainFrom = 8;
    const std::size_t first = loops >= kSparesMainFrom ? 1 : 0;
    std::vector<std::size_t> loop_of(containers);
    for (std::size_t rank = 0; rank < containers; ++rank)
        loop_of[order[rank]] = runs_all ? order[rank] % loops : first + rank * (loops - first) / containers;
    return loop_of;
}

void describe_metrics() { (void)connections_gauge(0); }

}  // namespace millrace::loops
