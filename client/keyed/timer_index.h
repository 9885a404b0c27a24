// SPDX-License-Identifier: Apache-2.0
//
// Files the timers and the expiries of one range in its table, and finds those that are due
// (docs/internals/decisions/timers.md#the-rows). All times are milliseconds since 1970.
// Thread rule: one step of the range at a time.
#pragma once

#include "client/keyed/state_table.h"

namespace millrace::client::keyed {

// Adds the changes that give the key's rows this due time, or that remove them for kNoTime.
void file_timer(KeyState& key, std::int64_t due, std::vector<RowChange>& changes);

class TimerIndex {
public:
    // Without an expiry, `span_ms` is 0. No key expires earlier than that long after `since_ms`.
    TimerIndex(StateTable& table, const records::RangeTimers& start, std::int64_t span_ms, std::int64_t since_ms);

    // ---- One key ----

    // A function of the program has run for the key.
    void note_use(KeyState& key, std::int64_t timer, std::int64_t wall);
    // A scan has named the key, and its timer is not due. Returns whether its state has expired.
    bool note_visit(KeyState& key, std::int64_t clock);
    // The keys whose rows the next commit changes.
    const std::vector<KeyState*>& changed() const { return changed_; }

    // ---- The table ----

    bool needs_scan(std::int64_t clock) const;
    // Returns about `count` keys of any range. Each needs a visit before the next scan.
    Task<Result<std::vector<std::string>>> scan(std::int64_t clock, std::size_t count);
    // Whether the next commit should store the progress of the last scan.
    bool take_progress() { return std::exchange(has_progressed_, false); }

    // Returns the rows of the next commit, and sets what its bookmark stores. `has_visited`: all keys of the last scan.
    std::vector<RowChange> prepare_commit(std::int64_t clock, bool has_visited, records::RangeTimers& stored);

private:
    // kNoTime if the key needs no visit.
    std::int64_t wake_time(const KeyState& key) const;
    void note_change(KeyState& key);
    std::int64_t cursor() const;
    bool has_older_states() const;
    Task<Result<std::vector<std::string>>> scan_states(std::size_t count);

    StateTable& table_;
    const std::int64_t span_ms_;
    const std::int64_t since_ms_;
    std::vector<KeyState*> changed_;
    std::vector<std::string> from_;  // for each partition: the first name of a due row that no scan has passed
    std::string scanned_;            // as in RangeTimers
    records::RangeTimers before_scan_;
    bool has_progressed_ = false;
};

}  // namespace millrace::client::keyed
