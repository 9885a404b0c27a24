// SPDX-License-Identifier: Apache-2.0
//
// The rules by which a range believes the times of events (docs/internals/decisions/timers.md). All times are
// milliseconds since 1970. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "millrace/event_reader.h"

namespace millrace::client::keyed {

inline constexpr std::int64_t kNoTime = INT64_MIN;

// Returns kNoTime for a time that must be wrong.
std::int64_t believed_time(std::optional<std::int64_t> time, std::int64_t wall);

// The next events of one segment, which wait for their turn in the merge.
class Lookahead {
public:
    struct Entry {
        Event event{};
        std::uint64_t round = 0;  // the number of requests for lengths before it arrived
    };

    bool empty() const { return entries_.empty(); }
    // Whether it has enough events to judge the time of the first.
    bool is_deep(std::size_t bytes_max) const;
    const Entry& front() const { return entries_.front(); }
    // The place of the first event in the merge: its time, unless the next ones show that this is too late.
    std::int64_t sort_time(std::int64_t wall) const;
    // The latest one among the events that have left.
    std::int64_t previous() const { return previous_; }

    // Fill in the new entry, and then call set_time().
    Entry& add() { return entries_.emplace_back(); }
    void set_time(std::int64_t time);
    // Returns the event's own time.
    std::int64_t pop(Event& event, std::int64_t sort_time);

private:
    std::deque<Entry> entries_;
    std::vector<std::int64_t> times_;  // those of the entries begin at `first_`
    std::size_t first_ = 0;
    std::size_t bytes_ = 0;
    std::size_t unsorted_ = 0;  // only so many of the first entries may have an earlier event behind them
    std::int64_t newest_ = kNoTime;
    std::int64_t previous_ = kNoTime;
};

// How far the events of one input lag behind the wall clock.
class InputDelay {
public:
    // `import_ms` is from the last limit of the range's predecessor.
    InputDelay(std::int64_t import_ms, std::int64_t wall);

    void note(std::int64_t time, std::int64_t arrived);

    struct Limit {
        std::int64_t clock = 0;
        std::int64_t import_ms = 0;  // how far an import has come, or 0
    };
    // The range has handled all that was written before `wall`, and nothing that was written after `written`.
    Limit limit(std::int64_t wall, std::int64_t written) const;

private:
    struct Sample {
        std::int64_t time = 0;
        std::int64_t arrived = 0;
    };
    std::vector<Sample> samples_;  // a ring
    std::size_t next_ = 0;
};

}  // namespace millrace::client::keyed
