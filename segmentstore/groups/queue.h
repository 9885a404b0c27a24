// SPDX-License-Identifier: Apache-2.0
//
// The durable progress of one share group in one partition, as runs of offsets with the same mark. An offset outside
// all runs has never been delivered, and neither have the records of a backlog. Those lie under finished runs, and so
// do the parked records.
// A Window has the rules, and a new object stands for a queue that does not exist.
// Pure; the caller must store take_change() before a client sees the result of a step.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "segmentstore/groups/change.h"
#include "segmentstore/groups/group_settings.h"
#include "segmentstore/groups/parked_records.h"

namespace millrace::kafka::groups {

struct Context;

// This includes what the port keeps for a queue, apart from the records of its window.
inline constexpr std::size_t kQueueWeight = 4096;
inline constexpr std::size_t kRunWeight = 144;
inline constexpr std::size_t kParkedWeight = sizeof(ParkedRecord) + 2;
inline constexpr std::size_t kBacklogWeight = 144;
// They take at most 4 MiB, in memory and in a change.
inline constexpr std::size_t kDeadRangesMax = 262'144;

// Whether a delivery of the record has ended without finishing it.
inline bool has_failed(const Mark& mark) {
    return mark.state == RecordState::kPaused || mark.deliveries > (mark.state == RecordState::kLocked ? 1 : 0);
}
// Whether no worker has the record, and it would be dead with the usual limit of deliveries.
inline bool is_failing(const Mark& mark) {
    return mark.deliveries >= kUsualDeliveryLimit && mark.state != RecordState::kLocked && !is_dying(mark.state);
}

class Queue {
public:
    struct Run : QueueRange {
        Time until{0};  // the end of a lock or a pause; it is not stored
    };

    bool exists() const { return head_.has_value(); }
    // REQUIRES: exists().
    const QueueHead& head() const { return *head_; }
    void set_head(QueueHead head) { change_.head = head_ = std::move(head); }
    // Forgets all progress.
    void begin(QueueHead head, std::int64_t start);
    void remove();

    // Does nothing if all its offsets are finished.
    void put(const Run& run);
    // Makes finished records wait for their first delivery. REQUIRES: at most kWindowRecordsMax.
    void reopen(std::int64_t first, std::int64_t end);
    // Changes only the time, so nothing needs storing.
    void prolong(const Run& run) { overwrite(run); }

    Mark mark_at(std::int64_t offset) const;
    // Returns the runs between these offsets, cut to them.
    std::vector<Run> runs(std::int64_t first = 0, std::int64_t end = INT64_MAX) const;
    // It passes the records of backlogs, and the parked ones.
    std::int64_t next_unfinished(std::int64_t from) const;
    // All records before this offset are finished.
    std::int64_t start() const;
    // No record from this offset on has been delivered.
    std::int64_t end_of_runs() const { return runs_.empty() ? 0 : runs_.rbegin()->first; }
    std::int64_t locked() const { return locked_[0] + locked_[1] + locked_[2]; }
    std::int64_t locked(LockOrder order) const { return locked_[static_cast<std::size_t>(order)]; }
    // These four include the parked records.
    std::int64_t paused() const { return paused_; }
    std::int64_t dying() const { return dying_; }
    std::int64_t failed() const { return failed_; }
    std::int64_t failing() const { return failing_; }
    bool has_locks(std::uint64_t holder) const { return held_.contains(holder); }

    const QueueAccount& account() const { return account_; }
    void set_account(const QueueAccount& account);

    const std::map<std::uint64_t, Backlog>& backlogs() const { return backlogs_; }
    // Null if the key has none.
    const Backlog* backlog(std::uint64_t key) const;
    void set_backlog(std::uint64_t key, const Backlog& backlog);

    const ParkedRecords& parked() const { return parked_; }
    // The caller then finishes its offset.
    void park(const ParkedRecord& record);
    // Gives the record its run back. Returns false if it has one already, as after an accepted loss in the log.
    bool unpark(const ParkedRecord& record, const Run& run);
    // Returns the records that it has forgotten.
    RecordSpan forget_parked_before(std::int64_t offset);
    // The part of weight() for parked records and backlogs, which outlast their workers.
    std::size_t parked_weight() const { return parked_.size() * kParkedWeight + backlogs_.size() * kBacklogWeight; }

    // The dead records that a retry can bring back; ascending.
    const std::vector<DeadRange>& dead() const { return dead_; }
    void remember_dead(DeadRange range);
    void forget_dead_before(std::int64_t offset);

    // The rest is for the coordinator, as in Group. Times need the group's settings, so the Window keeps them.
    std::size_t weight() const;
    Time due() const { return Time::max(); }
    Change take_change();
    // Parked records may exceed a change, so whole() lacks them. Append these parts after it, until one is empty. Other
    // changes may come in between.
    Change whole() const;
    Change next_parked_part(ParkedRecord& place) const;
    void apply(const Change& change);
    void resume(const Context&, std::int64_t) {}

private:
    using Runs = std::map<std::int64_t, Run>;  // by their ends

    void write(const Run& run);
    void overwrite(Run run);
    void count(const Mark& mark, std::int64_t records);
    void put_parked(const ParkedRecord& record);
    RecordSpan cut_parked(std::int64_t offset);

    std::optional<QueueHead> head_;
    Runs runs_;
    std::array<std::int64_t, kLockOrders> locked_{};
    std::int64_t paused_ = 0;
    std::int64_t dying_ = 0;
    std::int64_t failed_ = 0;
    std::int64_t failing_ = 0;
    std::map<std::uint64_t, std::int64_t> held_;
    QueueAccount account_;
    std::map<std::uint64_t, Backlog> backlogs_;
    ParkedRecords parked_;
    std::vector<DeadRange> dead_;
    bool replaces_ = false;
    QueueChange change_;
};

}  // namespace millrace::kafka::groups
