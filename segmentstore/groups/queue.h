// SPDX-License-Identifier: Apache-2.0
//
// The durable progress of one share group in one partition, as runs of offsets with the same mark. An offset outside
// all runs has never been delivered. A Window has the rules, and a new object stands for a queue that does not exist.
// Pure; the caller must store take_change() before a client sees the result of a step.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "segmentstore/groups/change.h"

namespace millrace::kafka::groups {

struct Context;

// This includes what the port keeps for a queue, apart from the records of its window.
inline constexpr std::size_t kQueueWeight = 4096;
inline constexpr std::size_t kRunWeight = 144;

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

    void put(const Run& run);
    // Changes only the time, so nothing needs storing.
    void prolong(const Run& run) { overwrite(run); }

    Mark mark_at(std::int64_t offset) const;
    // Returns the runs between these offsets, cut to them.
    std::vector<Run> runs(std::int64_t first = 0, std::int64_t end = INT64_MAX) const;
    std::int64_t next_unfinished(std::int64_t from) const;
    std::int64_t locked() const { return locked_[0] + locked_[1] + locked_[2]; }
    std::int64_t locked(LockOrder order) const { return locked_[static_cast<std::size_t>(order)]; }
    std::int64_t paused() const { return paused_; }
    std::int64_t dying() const { return dying_; }
    bool has_locks(std::uint64_t holder) const { return held_.contains(holder); }

    // The rest is for the coordinator, as in Group. Times need the group's settings, so the Window keeps them.
    std::size_t weight() const;
    Time due() const { return Time::max(); }
    Change take_change();
    Change whole() const;
    void apply(const Change& change);
    void resume(const Context&, std::int64_t) {}

private:
    using Runs = std::map<std::int64_t, Run>;  // by their ends

    void overwrite(Run run);
    void count(const Mark& mark, std::int64_t records);

    std::optional<QueueHead> head_;
    Runs runs_;
    std::array<std::int64_t, kLockOrders> locked_{};
    std::int64_t paused_ = 0;
    std::int64_t dying_ = 0;
    std::map<std::uint64_t, std::int64_t> held_;
    bool replaces_ = false;
    QueueChange change_;
};

}  // namespace millrace::kafka::groups
