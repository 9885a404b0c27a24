// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/load_reporter.h"

#include <algorithm>
#include <utility>

namespace millrace::segmentstore {

namespace {

// The reporter lets appends proceed after it has handled this many segments.
constexpr std::size_t kReportedPerTurn = 500;
constexpr std::chrono::microseconds kRestBetweenTurns{500};
// A read byte needs no copies and no sync, so it counts a quarter of an appended one.
constexpr std::uint64_t kWorkPerReadKib = 256;

// Leaves one row for each segment, however many transactions it had.
void add_up(std::vector<cluster::LoadReport::Segment>& rows) {
    std::ranges::sort(rows, {}, &cluster::LoadReport::Segment::id);
    for (const cluster::LoadReport::Segment& row : std::exchange(rows, {})) {
        if (rows.empty() || rows.back().id != row.id) rows.push_back({row.id});
        rows.back().events += row.events;
        rows.back().bytes += row.bytes;
    }
}

void add_load(std::string_view name, const container::SegmentLoad& load, cluster::LoadReport& report) {
    // Transactions and large events count for their parent segment while they are written. At the merge they would look
    // like a burst.
    const std::string_view parent = name.substr(0, std::min(name.find("#transaction."), name.find("#transient.")));
    if (parent != name && load.bytes == 0) return;
    const Result<ParsedSegmentName> parsed = parse_segment_name(parent);
    if (!parsed) return;
    // Internal streams, such as the state of a reader group, never scale.
    if (!check_user_name("scope", parsed->stream.scope) || !check_user_name("stream", parsed->stream.stream)) return;
    cluster::LoadReport::Stream& stream = report.streams[parsed->stream];
    stream.reshaped = stream.reshaped || (load.reshaped && parent == name);
    if (load.bytes > 0) stream.segments.push_back({parsed->segment, load.events, load.bytes});
}

}  // namespace

LoadReporter::LoadReporter(Runtime runtime, SegmentStore& store, Sink sink, const cluster::ClusterState* cluster)
    : clock_{runtime.clock},
      store_{store},
      sink_{std::move(sink)},
      cluster_{cluster},
      sequence_{runtime.random.next()} {
    gate_.spawn(runtime.executor, [this] { return run(); });
}

Task<void> LoadReporter::run() {
    MonotonicTime last = clock_.now();
    for (std::uint64_t round = 0; !gate_.closed(); ++round) {
        const MonotonicTime now = clock_.now();
        cluster::LoadReport report = co_await collect(round % kRollCallEvery == 1);
        report.sequence = ++sequence_;
        const std::uint32_t pace = report.pace = cluster_ != nullptr ? cluster_->pace() : 1;
        report.interval = std::chrono::round<std::chrono::milliseconds>(now - std::exchange(last, now));
        // While appends wait for the log, the rates say nothing about the load, and a scale could not finish.
        const bool is_healthy = store_.health() == SegmentStore::Health::kServing;
        if (is_healthy && !gate_.closed() && !report.containers.empty()) sink_(std::move(report));
        if (!gate_.closed()) co_await closing_.wait_until(clock_, now + pace * kEvery);
    }
}

Task<cluster::LoadReport> LoadReporter::collect(bool roll_call) {
    // Each load must cover about the same interval, so copy them all first. The slower work on the names follows.
    std::string names;
    std::vector<std::pair<std::size_t, container::SegmentLoad>> loads;  // with the length of the name
    cluster::LoadReport report;
    report.containers =
        co_await store_.take_load(roll_call, [&](std::string_view name, const container::SegmentLoad& load) {
            names += name;
            loads.emplace_back(name.size(), load);
        });
    std::string_view rest = names;
    std::size_t handled = 0;
    std::map<ContainerId, std::uint64_t> work;
    for (const auto& [length, load] : loads) {
        if (load.read_kib == 0) add_load(rest.substr(0, length), load, report);
        if (cluster_ != nullptr && (load.bytes > 0 || load.read_kib > 0)) {
            work[container_of(rest.substr(0, length), cluster_->containers())] +=
                load.bytes + load.events * cluster::LoadReport::kWorkPerEvent + load.read_kib * kWorkPerReadKib;
        }
        rest.remove_prefix(length);
        if (++handled % kReportedPerTurn == 0) co_await sleep_for(clock_, kRestBetweenTurns);
    }
    if (cluster_ != nullptr) {
        for (const ContainerId container : report.containers) report.work.push_back(work[container]);
    }
    handled = 0;
    for (auto& [name, stream] : report.streams) {
        add_up(stream.segments);
        handled += stream.segments.size();
        if (handled < kReportedPerTurn) continue;
        handled = 0;
        co_await sleep_for(clock_, kRestBetweenTurns);
    }
    co_return report;
}

Task<void> LoadReporter::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::segmentstore
