// SPDX-License-Identifier: Apache-2.0
//
// Measures the load of containers, and evens it out among nodes (docs/internals/decisions/failover.md#placement). It
// only swaps two containers, so it never disturbs the numbers that placement.h keeps even. Pure; one thread.
#pragma once

#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "common/load/load_report.h"
#include "common/runtime/backoff.h"
#include "common/runtime/clock.h"
#include "controller/cluster/placement.h"

namespace millrace::controller {

class LoadBalancer {
public:
    // A container's load is the lower median of its last kWindows windows, so a burst of half a minute does not count.
    static constexpr std::chrono::seconds kWindow{10};
    static constexpr std::size_t kWindows = 6;
    // A node gives load away only if it has this many times the load of another one, and kGapMin more.
    static constexpr double kRatioMin = 1.5;
    static constexpr double kGapMin = 1024 * 1024;  // see LoadReport::work, per second
    // A swap must lower the higher load of the two nodes by this share.
    static constexpr double kGainMin = 0.1;
    // A swapped container then stays for this long. The time doubles with each swap, and starts anew after a calm day.
    static constexpr std::chrono::minutes kRestMin{10};
    static constexpr std::chrono::hours kRestMax{24};

    struct Swap {
        ContainerId busy;
        ContainerId quiet;
    };

    explicit LoadBalancer(std::uint32_t containers) : containers_(containers) {}

    void note(const cluster::LoadReport& report, MonotonicTime now);
    // Returns at most one swap in each kWindow, and expects the caller to carry it out.
    std::optional<Swap> next_swap(const cluster::ClusterState& state, const NodeVerdicts& verdicts, MonotonicTime now);

private:
    struct Container {
        double work = 0;  // in the open window
        std::chrono::milliseconds measured{0};
        std::vector<double> rates;  // of the closed windows, the newest last
        MonotonicTime reported_at{};
        MonotonicTime rests_until{};
        Backoff rests{kRestMin, kRestMax};
    };
    struct Store {
        double load = 0;
        bool is_measured = true;
        std::vector<std::pair<ContainerId, double>> movable;  // with their loads
    };

    std::optional<double> load_of(const Container& container, MonotonicTime now) const;
    // The stores that may take part, the least loaded first. Empty while a container is not in its place.
    std::vector<Store> stores(const cluster::ClusterState& state, const NodeVerdicts& verdicts,
                              MonotonicTime now) const;
    static std::optional<Swap> best_swap(const Store& giver, const Store& taker);
    void begin_rest(ContainerId id, MonotonicTime now);

    std::vector<Container> containers_;
    MonotonicTime next_look_{};
};

}  // namespace millrace::controller
