// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/partition_gauges.h"

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/base/mutex.h"
#include "common/runtime/beat.h"
#include "segmentstore/state/partitions.h"
#include "segmentstore/topics/cleaner_shared.h"

namespace millrace::topics {

namespace {

struct ShownOffsets {
    std::string stream;
    std::int32_t index = 0;
    std::int64_t start = 0;
    std::int64_t end = 0;
};

void publish_offsets(const std::vector<ShownOffsets>& all) {
    std::vector<std::pair<telemetry::Labels, double>> starts;
    std::vector<std::pair<telemetry::Labels, double>> ends;
    for (const ShownOffsets& one : all) {
        const telemetry::Labels labels{{"stream", one.stream}, {"partition", std::to_string(one.index)}};
        starts.emplace_back(labels, static_cast<double>(one.start));
        ends.emplace_back(labels, static_cast<double>(one.end));
    }
    telemetry::replace_gauges("millrace_segmentstore_topic_start_offset",
                              "The first offset that a partition keeps; for at most 4096 partitions", starts);
    telemetry::replace_gauges("millrace_segmentstore_topic_end_offset",
                              "The offset of a partition's next record; for at most 4096 partitions", ends);
}

telemetry::Gauge& partitions_gauge(ContainerId id) {
    return telemetry::gauge("millrace_segmentstore_topic_partitions_count", "Partitions of topics in the container",
                            {{"container", to_string(id)}});
}

telemetry::Gauge& producers_gauge(ContainerId id) {
    return telemetry::gauge("millrace_segmentstore_topic_producers_count",
                            "Idempotent producers that the container's partitions remember",
                            {{"container", to_string(id)}});
}

// Collects the offsets from all event loops, and turns them into series when the metrics are rendered.
class OffsetBoard {
public:
    // Like all metrics, the board lives as long as the process.
    static OffsetBoard& get() {
        static auto* const board = new OffsetBoard;
        return *board;
    }

    void set(const PartitionGauges* owner, std::vector<ShownOffsets> offsets) {
        const MutexLock lock{mutex_};
        if (offsets.empty())
            shown_.erase(owner);
        else
            shown_[owner] = std::move(offsets);
    }

private:
    std::vector<ShownOffsets> some() {
        const MutexLock lock{mutex_};
        std::vector<ShownOffsets> all;
        for (const auto& [owner, offsets] : shown_) {
            for (auto one = offsets.begin(); one != offsets.end() && all.size() < PartitionGauges::kShownMax; ++one)
                all.push_back(*one);
        }
        return all;
    }

    Mutex mutex_;
    std::map<const PartitionGauges*, std::vector<ShownOffsets>> shown_ MR_GUARDED_BY(mutex_);
    telemetry::ScrapeHook hook_{[this] { publish_offsets(some()); }};
};

}  // namespace

void describe_metrics() {
    const CleanerMetrics cleaner;
    partitions_gauge(ContainerId{0});
    producers_gauge(ContainerId{0});
    publish_offsets({{.stream = "other"}});
}

PartitionGauges::PartitionGauges(const Runtime& runtime, const container::Container& container)
    : runtime_{runtime},
      container_{container},
      partitions_{partitions_gauge(container.id())},
      producers_{producers_gauge(container.id())} {
    refresh();
}

PartitionGauges::~PartitionGauges() {
    runtime_.clock.cancel(timer_);
    partitions_.set(0);
    producers_.set(0);
    OffsetBoard::get().set(this, {});
}

void PartitionGauges::refresh() {
    const container::Partitions& partitions = container_.partitions();
    partitions_.set(static_cast<double>(partitions.all().size()));
    producers_.set(static_cast<double>(partitions.producers()));
    std::vector<ShownOffsets> offsets;
    for (const auto& [name, partition] : partitions.all()) {
        if (offsets.size() == kShownMax) break;
        offsets.push_back(
            {name.substr(0, name.rfind('/')), partition.spec.index, partition.start.number(), partition.end.number()});
    }
    OffsetBoard::get().set(this, std::move(offsets));
    timer_ =
        runtime_.clock.schedule(next_beat(runtime_.clock, kRefreshEvery), runtime_.executor, [this] { refresh(); });
}

}  // namespace millrace::topics
