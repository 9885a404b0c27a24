// SPDX-License-Identifier: Apache-2.0
//
// The part of the window that accounts for the records that no worker has accepted, and brings them back.
#include <algorithm>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/window.h"

namespace millrace::kafka::groups {
namespace {

// The headers that every letter has.
constexpr std::size_t kLetterHeadBytes = 512;
// A queue remembers so many ranges of dead records, however short memory is.
constexpr std::size_t kDeadRangesAnyway = 1024;
// Forgetting moves all other ranges.
constexpr std::size_t kForgottenAtOnce = 64;

}  // namespace

void Window::count_dead(std::int64_t records) {
    QueueHead head = queue_.head();
    head.dead = std::max<std::int64_t>(head.dead + records, 0);
    queue_.set_head(std::move(head));
}

void Window::finish_dead(std::int64_t first, std::int64_t end) {
    count_dead(end - first);
    if (queue_.dead().size() >= (memory_.has_spare ? kDeadRangesMax : kDeadRangesAnyway))
        queue_.forget_dead_before(queue_.dead()[kForgottenAtOnce].first);
    queue_.remember_dead({first, end});
    failures_.erase(failures_.lower_bound(first), failures_.lower_bound(end));
    finish(first, end);
}

void Window::give_up(const Queue::Run& run, RecordState cause) {
    if (!settings_.dead_letters.empty() && !MR_MUTANT("queues.letter_after_finish"))
        return change({{run.first, run.end, {cause, run.mark.deliveries}}});
    if (cause == RecordState::kExhausted) {
        QueueAccount account = queue_.account();
        account.dropped += run.end - run.first;
        account.unreported += run.end - run.first;
        queue_.set_account(account);
    }
    finish_dead(run.first, run.end);
}

void Window::end_dying() {
    bury_lost(queue_.account().lost);
    if (queue_.dying() == 0) return;
    for (const Queue::Run& run : queue_.runs()) {
        if (run.mark.state == RecordState::kExhausted && settings_.delivery_limit == 0)
            change({{run.first, run.end, {RecordState::kWaiting, run.mark.deliveries}}});
        else if (is_dying(run.mark.state))
            give_up(run, run.mark.state);
    }
}

Window::Slots Window::dying(std::size_t bytes_max) const {
    Slots slots;
    std::size_t bytes = 0;
    for (const std::int64_t offset : dying_) {
        const Slot& slot = slots_.at(offset);
        if ((bytes += kLetterHeadBytes + (settings_.copies_dead ? slot.size : 0)) > bytes_max && !slots.empty()) break;
        slots.push_back(&slot);
    }
    return slots;
}

void Window::bury(std::int64_t offset, std::uint64_t hash) {
    if (const ParkedRecord* const parked = queue_.parked().find(hash, offset)) unpark(*parked, kNoTurn, Time{0});
    if (is_dying(queue_.mark_at(offset).state)) finish_dead(offset, offset + 1);
}

void Window::truncate(std::int64_t start) {
    Read read;
    pass(read, start);
    queue_.forget_dead_before(start);
    failures_.erase(failures_.begin(), failures_.lower_bound(start));
    if (const RecordSpan parked = queue_.forget_parked_before(start); parked.records > 0) {
        lose(parked);
        relist();
    }
    for (auto next = queue_.backlogs().begin(); next != queue_.backlogs().end();) {
        auto [key, backlog] = *next++;
        if (backlog.first >= start) continue;
        // Nothing says where the key's records lay, so they count as evenly spread. The rest shows at its end.
        const std::int64_t end = std::min(start, backlog.end);
        const double part = static_cast<double>(end - backlog.first) / static_cast<double>(backlog.end - backlog.first);
        const auto share = static_cast<std::int64_t>(part * static_cast<double>(backlog.records));
        // A backlog usually begins with one of its records, and a count of 0 would leave that without a letter.
        const std::int64_t lost = std::max<std::int64_t>(share, 1);
        lose({backlog.first, end, lost});
        set_backlog(key, {{end, backlog.end, std::max(backlog.records, lost) - lost}, backlog.is_closed});
    }
}

void Window::lose(const RecordSpan& span) {
    if (span.records <= 0) return;
    count_dead(span.records);
    QueueAccount account = queue_.account();
    for (std::int64_t* const count : {&account.dropped, &account.deleted, &account.unreported}) *count += span.records;
    if (!settings_.dead_letters.empty()) {
        const RecordSpan old = account.lost.records > 0 ? account.lost : RecordSpan{span.first, span.end};
        account.lost = {std::min(old.first, span.first), std::max(old.end, span.end), old.records + span.records};
    }
    queue_.set_account(account);
}

void Window::bury_lost(const RecordSpan& span) {
    QueueAccount account = queue_.account();
    if ((account.lost.records -= span.records) <= 0) account.lost = {};
    queue_.set_account(account);
}

std::int64_t Window::retry(std::size_t ranges_max) {
    std::int64_t records = 0;
    std::int64_t end = 0;
    for (auto range = queue_.dead().begin(); range != queue_.dead().end() && ranges_max > 0; --ranges_max) {
        const std::int64_t first = std::max(end, range->first);
        if (records == 0) forget_from(first);
        end = first + std::min(range->end - first, kWindowRecordsMax);
        queue_.reopen(first, end);
        records += end - first;
        if (end == range->end) ++range;
    }
    if (records == 0) return 0;
    if (!MR_MUTANT("queues.retry_twice")) queue_.forget_dead_before(end);
    count_dead(-records);
    QueueAccount account = queue_.account();
    account.dropped = std::min(account.dropped, queue_.head().dead);
    account.unreported = std::min(account.unreported, account.dropped);
    if (settings_.is_ordered) account.ordered_from = std::max(account.ordered_from, end);
    queue_.set_account(account);
    // A running lock may have overtaken one of these records. See awaits_older_locks().
    for (Queue::Run& run : queue_.runs()) {
        if (std::exchange(run.mark.order, LockOrder::kNone) != LockOrder::kNone) queue_.put(run);
    }
    return records;
}

}  // namespace millrace::kafka::groups
