// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/timer_index.h"

#include "client/table/iterator.h"
#include "common/base/binary.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// A key in steady use changes its timer row only so many times in each span of its expiry.
constexpr std::int64_t kUsesInSpan = 16;
constexpr std::size_t kPartitionBytes = 2;

std::size_t partition_in(std::string_view scanned) {
    return scanned.size() < kPartitionBytes ? 0 : BigEndianReader{as_bytes(scanned)}.u16();
}

std::string scanned_up_to(std::size_t partition, std::string_view name) {
    return std::string{static_cast<char>(partition >> 8), static_cast<char>(partition)}.append(name);
}

}  // namespace

void file_timer(KeyState& key, std::int64_t due, std::vector<RowChange>& changes) {
    const std::int64_t before = std::exchange(key.times.due, due);
    if (before != due && before != kNoTime) changes.push_back({due_row_name(before, key.hash), std::nullopt});
    if (before != due && due != kNoTime)
        changes.push_back({due_row_name(due, key.hash), encode_hashed_row(key.key, "")});
    if (due != kNoTime)
        changes.push_back({timer_row_name(key.hash), encode_timer_row(key.times)});
    else if (before != kNoTime)
        changes.push_back({timer_row_name(key.hash), std::nullopt});
}

TimerIndex::TimerIndex(StateTable& table, const records::RangeTimers& start, std::int64_t span_ms,
                       std::int64_t since_ms)
    : table_{table},
      span_ms_{span_ms},
      since_ms_{since_ms},
      from_(table.layout().partitions.size(), due_row_name(start.cursor_ms(), {})),
      scanned_{start.scanned()},
      before_scan_{start} {}

// ---- One key ----

std::int64_t TimerIndex::wake_time(const KeyState& key) const {
    const bool may_expire = span_ms_ > 0 && key.state;
    if (!may_expire || (key.times.timer != kNoTime && !MR_MUTANT("workers.expire_despite_timer")))
        return key.times.timer;
    return std::max(key.times.used, since_ms_) + span_ms_;
}

void TimerIndex::note_change(KeyState& key) {
    if (!std::exchange(key.is_retimed, true)) changed_.push_back(&key);
}

void TimerIndex::note_use(KeyState& key, std::int64_t timer, std::int64_t wall) {
    if (std::exchange(key.times.timer, timer) != timer) note_change(key);
    // A worker with a longer span may have noted a time that lies further ahead.
    if (span_ms_ > 0 && key.state && (wall > key.times.used || key.times.used > wall + span_ms_)) {
        key.times.used = wall + span_ms_ / kUsesInSpan;
        note_change(key);
    }
    if ((wake_time(key) == kNoTime) != (key.times.due == kNoTime)) note_change(key);
}

bool TimerIndex::note_visit(KeyState& key, std::int64_t clock) {
    key.has_come_up = true;
    note_change(key);
    const std::int64_t wake = wake_time(key);
    return wake != kNoTime && wake <= clock;
}

// ---- The table ----

std::int64_t TimerIndex::cursor() const { return time_of_due_row(std::ranges::min(from_)); }

bool TimerIndex::has_older_states() const { return span_ms_ > 0 && partition_in(scanned_) < from_.size(); }

bool TimerIndex::needs_scan(std::int64_t clock) const { return cursor() <= clock || has_older_states(); }

Task<Result<std::vector<std::string>>> TimerIndex::scan(std::int64_t clock, std::size_t count) {
    before_scan_.set_cursor_ms(cursor());
    before_scan_.set_scanned(scanned_);
    if (cursor() > clock) co_return co_await scan_states(count);
    const table::Layout& layout = table_.layout();
    std::vector<std::string> keys;
    std::vector<std::string> next = from_;
    const auto scan_one = [&](std::size_t i) -> Task<Result<void>> {
        if (time_of_due_row(from_[i]) > clock) co_return ok();
        table::Span span{layout.partitions[i].id, from_[i], due_row_name(clock, {}).substr(0, kDueRowTimeEnd)};
        span.from.resize(layout.key_bytes());
        span.to.resize(layout.key_bytes(), '\xff');
        MR_CO_TRY(const std::vector<TableEntry> page, co_await table_.page(span, count / from_.size() + 1));
        for (const TableEntry& row : page) {
            MR_CO_TRY(keys.emplace_back(), key_of_hashed_row(row.value));
        }
        next[i] = page.empty() ? due_row_name(clock + 1, {})
                               : table::key_after(page.back().key.primary + page.back().key.secondary);
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    MR_CO_TRY_VOID(co_await for_each_at_once(executor, from_.size(), scan_one));
    from_ = std::move(next);
    co_return keys;
}

// The states from before the group had an expiry have no due rows yet.
Task<Result<std::vector<std::string>>> TimerIndex::scan_states(std::size_t count) {
    std::vector<std::string> keys;
    if (!has_older_states()) co_return keys;
    const table::Layout& layout = table_.layout();
    const std::size_t partition = partition_in(scanned_);
    table::Span span{layout.partitions[partition].id, scanned_.substr(std::min(scanned_.size(), kPartitionBytes)),
                     std::string(layout.key_bytes(), '\xff')};
    span.from.resize(layout.key_bytes());
    MR_CO_TRY(const std::vector<TableEntry> page, co_await table_.page(span, count));
    for (const TableEntry& row : page) {
        if (row.key.primary.starts_with(kHashedRowPrefix)) {
            MR_CO_TRY(keys.emplace_back(), key_of_hashed_row(row.value));
        } else if (!row.key.primary.starts_with(kReservedPrefix)) {
            keys.push_back(row.key.trimmed().primary);
        }
    }
    const std::string last = page.empty() ? span.to : page.back().key.primary + page.back().key.secondary;
    scanned_ = last == span.to ? scanned_up_to(partition + 1, "") : scanned_up_to(partition, table::key_after(last));
    has_progressed_ = true;
    co_return keys;
}

std::vector<RowChange> TimerIndex::prepare_commit(std::int64_t clock, bool has_visited, records::RangeTimers& stored) {
    std::vector<RowChange> changes;
    std::int64_t earliest = kDueMsMax;
    for (KeyState* const key : std::exchange(changed_, {})) {
        const std::int64_t wake = wake_time(*key);
        // A row before the clock would make the next scan pass over all rows that have been removed since then.
        std::int64_t due = wake == kNoTime ? kNoTime : std::clamp<std::int64_t>(std::max(wake, clock), 0, kDueMsMax);
        // A timer that has moved later keeps its due row until that comes up.
        if (key->times.due != kNoTime && key->times.due <= due && !key->has_come_up)
            due = key->times.due;
        else if (due != kNoTime)
            earliest = std::min(earliest, due);
        file_timer(*key, due, changes);
        key->is_retimed = key->has_come_up = false;
    }
    const std::string first = due_row_name(earliest, {});
    for (std::string& from : from_) {
        if (first < from && !MR_MUTANT("workers.cursor_never_goes_back")) from = first;
    }
    before_scan_.set_cursor_ms(std::min(before_scan_.cursor_ms(), cursor()));
    const bool is_done = has_visited || MR_MUTANT("workers.cursor_passes_waiting_timers");
    stored.set_cursor_ms(is_done ? cursor() : before_scan_.cursor_ms());
    stored.set_scanned(is_done ? scanned_ : before_scan_.scanned());
    return changes;
}

}  // namespace millrace::client::keyed
