// SPDX-License-Identifier: Apache-2.0
//
// Brings attributes back from a segment's past runs in long-term storage, and looks up old times there. Admission
// cannot wait, so the caller of a request that needs them asks first; see Container::must_recall().
// Thread rule: the container's executor. Lifetime: `gate` is closed before destruction; storage and digests outlive
// it.
#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "segmentstore/state/past_digests.h"
#include "segmentstore/state/segment.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::container {

class Recall {
public:
    // Other requests wait behind a recall, so it gives up before their clients do.
    static constexpr std::chrono::seconds kWaitMax{5};
    // Limits the reads that a hanging storage can collect.
    static constexpr std::size_t kRunningMax = 1024;

    Recall(Executor executor, Clock& clock, ContainerId container, storage::ObjectStorage* storage,
           const PastDigests& digests, Gate& gate)
        : executor_{std::move(executor)},
          clock_{clock},
          container_{container},
          storage_{storage},
          digests_{digests},
          gate_{gate} {}

    // Whether memory alone cannot tell the attribute's value.
    bool lacks(const Segment& segment, const AttributeId& id) const;
    // Like lacks(). For an offset_at_attribute(), it says whether offset_at() needs a recall.
    bool is_needed(const Segment& segment, const AttributeId& id) const;
    // Afterwards, is_needed() is false unless compaction has changed the segment's runs meanwhile. Call it inside the
    // gate. Errors: kCorrupt (a run is lost), kTimedOut, those of the storage.
    Task<Result<void>> run(std::shared_ptr<Segment> segment, std::vector<AttributeId> ids);
    // Runs other reads under the same limits.
    using Work = std::function<Task<Result<void>>()>;
    Task<Result<void>> run(Work work);
    bool is_busy() const { return running_ >= kRunningMax / 16; }

    // Like TimeIndex::offset_at(), for all marks of the segment. Without a recall, the offset may be earlier.
    std::int64_t offset_at(const Segment& segment, std::int64_t time_ms) const;

private:
    // A search that has passed a segment's runs.
    struct FoundTime {
        SegmentKey segment;
        std::int64_t time_ms = 0;
        std::int64_t now_ms = 0;
        std::int64_t times_end = 0;  // of the newest run
        TimeIndex::Search search;
    };

    std::int64_t now_ms() const { return clock_.wall_now().time_since_epoch().count(); }
    bool may_have(SegmentKey segment, const PastRun& run, const AttributeId& id) const;
    // Both pass marks to the search without a read, and return false if memory is not enough for that.
    bool skip_run(SegmentKey segment, const PastRun& run, TimeIndex::Search& search) const;
    bool skip_runs(const Segment& segment, std::int64_t time_ms, TimeIndex::Search& search) const;
    Task<Result<void>> load_time(const Segment& segment, std::int64_t time_ms);
    Task<Result<void>> load(Segment& segment, AttributeId id);

    const Executor executor_;
    Clock& clock_;
    const ContainerId container_;
    storage::ObjectStorage* const storage_;
    const PastDigests& digests_;
    Gate& gate_;
    std::deque<FoundTime> found_times_;  // the answers that wait for their requests, newest first
    std::size_t running_ = 0;
};

}  // namespace millrace::container
