// SPDX-License-Identifier: Apache-2.0
//
// Decides when the partitions of one container are cleaned (docs/internals/decisions/topic-cuts.md#the-cleaner). It
// keeps nothing durable: a new owner decides from the segments' state.
// Thread rule: the container's executor. Lifetime: close the container first, then this object; the container outlives
// it.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>

#include "common/runtime/gate.h"
#include "segmentstore/log/erasure_timer.h"
#include "segmentstore/topics/cleaner_shared.h"
#include "segmentstore/topics/cleaning.h"

namespace millrace::topics {

class Cleaner {
public:
    // REQUIRES: the container has recovered.
    Cleaner(CleanerShared& shared, container::Container& container);
    ~Cleaner();
    Task<void> close();

    // Starts to drop all records that are truncated, replaced or deleted by now, as far as each topic's compaction lag
    // allows. Their bytes then count as deleted data of the container.
    void erase();
    bool is_erasing() const;
    // Explains why erase() has not finished; empty once it has.
    std::string erasure_obstacle() const;
    // Describes a partition whose last cleaning has failed. Empty if there is none.
    std::string trouble() const;

private:
    // A partition waits this many checks after a failure.
    static constexpr int kChecksAfterFailure = 12;

    enum class Urgency : std::uint8_t { kRoutine, kRound, kNow };
    struct Note {
        Urgency urgency = Urgency::kRoutine;  // a higher one stays until a cleaning has served it
        std::uint64_t raised = 0;             // counts the calls of raise()
        MonotonicTime not_before{};
        std::optional<MonotonicTime> tail_since{};  // when the cleaner first saw records in the tail
        std::string failure{};
        bool was_overtaken = false;  // the segment has changed under the last cleaning
    };

    // The segments that may need a cleaning.
    std::vector<SegmentHandle> candidates() const;
    void raise(Urgency urgency);
    Task<void> run();
    // Serves the first of these segments, whose small fronts then share a window. Returns how many.
    Task<std::size_t> serve_some(std::span<const SegmentHandle> segments);
    Task<void> share_window(container::SegmentKey segment, std::int64_t front_bytes);
    Task<void> serve(SegmentHandle segment);
    Task<Result<void>> clean(SegmentHandle segment, Urgency urgency);
    // Takes back the segments that were shelved before the topic became compacted.
    Task<Result<void>> take_back_shelved(std::string partition, Urgency urgency);
    // The position up to which the tail should be cleaned now, with the aborted batches that follow there.
    Task<Result<std::optional<EventPosition>>> due_part_of_tail(SegmentHandle segment, PartitionSettings settings,
                                                                Urgency urgency);
    // The rules for the front. Sets `is_due` if they drop enough to justify a cleaning.
    CleaningRules rules_for(const container::Segment& segment, Urgency urgency, bool& is_due) const;
    Task<Result<void>> wait_for_turn(container::SegmentKey segment);
    void leave_queue(container::SegmentKey segment);
    std::int64_t wall_ms() const { return shared_.runtime.clock.wall_now().time_since_epoch().count(); }

    CleanerShared& shared_;
    container::Container& container_;
    log::ErasureTimer rounds_;
    std::map<container::SegmentKey, Note> notes_;
    bool has_work_ = false;  // whether the next check must not wait
    Signal work_;
    std::size_t busy_ = 0;  // the calls of serve() that do not wait for further fronts
    Signal less_busy_;
    MonotonicTime collects_until_{};
    Signal collected_;
    Gate gate_;
};

}  // namespace millrace::topics
