// SPDX-License-Identifier: Apache-2.0
//
// The part of the window that locks, releases and gives up records.
#include <algorithm>

#include "common/kafka/batch_builder.h"
#include "common/runtime/mutant.h"
#include "segmentstore/groups/window.h"

namespace millrace::kafka::groups {
namespace {

// A larger record leaves memory at its delivery. A smaller one stays, because reading it again expands a whole batch.
constexpr std::size_t kKeptAfterDelivery = 1024;
// Each expiry walks all runs.
constexpr Time kExpiryGrain{10};
constexpr std::size_t kLetterHeadBytes = 512;

bool has_time(RecordState state) { return state == RecordState::kLocked || state == RecordState::kPaused; }

}  // namespace

LockOrder Window::order() const {
    if (!settings_.is_ordered) return LockOrder::kNone;
    return settings_.is_committed ? LockOrder::kCommittedOfKey : LockOrder::kAllOfKey;
}

Time Window::length_of(const Mark& lock) const { return std::max<Time>(lock.length, settings_.lock); }

std::size_t Window::ready() const {
    if (awaits_older_locks()) return 0;
    const std::int64_t count =
        barriers_.empty() ? std::ssize(ready_) : std::distance(ready_.begin(), ready_.lower_bound(barrier()));
    return static_cast<std::size_t>(std::clamp<std::int64_t>(settings_.locks_max - queue_.locked(), 0, count));
}

std::size_t Window::unblocked() const { return barriers_.empty() ? ready_.size() + unread_.size() : ready(); }

std::pair<const Window::Slot*, std::size_t> Window::blocker() const {
    if (const auto held = slots_.find(barrier()); held != slots_.end())
        return {&held->second, static_cast<std::size_t>(std::distance(held, slots_.end()) - 1)};
    const Chain* longest = nullptr;
    const auto rank = [](const Chain& chain) { return std::pair{chain.size, -chain.first->offset}; };
    for (const auto& [key, chain] : chains_) {
        if (chain.size > 1 && (longest == nullptr || rank(chain) > rank(*longest))) longest = &chain;
    }
    if (longest == nullptr) return {};
    return {longest->first, longest->size - 1};
}

Window::Slots Window::choose(std::size_t records_max, std::size_t bytes_max, bool begins_reply) const {
    Slots chosen;
    const std::size_t count = std::min(records_max, ready());
    std::size_t bytes = 0;
    for (auto next = ready_.begin(); chosen.size() < count; ++next) {
        const Slot& slot = *next->second;
        const bool is_last = (bytes += slot.size + kBatchHeaderBytes) > bytes_max || slot.travels_alone();
        if (!is_last || (chosen.empty() && begins_reply)) chosen.push_back(&slot);
        if (is_last) break;
    }
    return chosen;
}

void Window::write(const Slots& slots, ByteBuffer& out) {
    for (auto next = slots.begin(); next != slots.end();) {
        const Slot& first = **next;
        const auto fits = [&first](const Slot& slot) {
            return slot.offset - first.offset < INT32_MAX && slot.has_log_time == first.has_log_time &&
                   (!slot.has_log_time || slot.timestamp == first.timestamp);
        };
        BatchBuilder batch{
            out,
            {.base_offset = first.offset, .log_append_time = first.has_log_time, .max_timestamp = first.timestamp}};
        for (; next != slots.end() && fits(**next); ++next) {
            Record record = (*next)->record();
            record.offset_delta = static_cast<std::int32_t>((*next)->offset - first.offset);
            batch.add(record);
        }
        batch.finish();
    }
}

std::vector<QueueRange> Window::lock(const Slots& slots, std::uint64_t holder, Time now) {
    std::vector<QueueRange> ranges;
    for (const Slot* const slot : slots) {
        Mark mark{RecordState::kLocked, slot->deliveries, holder, std::chrono::ceil<LockLength>(settings_.lock),
                  order()};
        if (mark.deliveries < INT16_MAX) ++mark.deliveries;
        if (slot->state == RecordState::kLocked) mark = queue_.mark_at(slot->offset);
        if (!ranges.empty() && ranges.back().end == slot->offset && ranges.back().mark == mark)
            ++ranges.back().end;
        else
            ranges.push_back({slot->offset, slot->offset + 1, mark});
    }
    for (const QueueRange& range : ranges) change({range, now + length_of(range.mark)});
    return ranges;
}

void Window::change(const Queue::Run& run) {
    queue_.put(run);
    if (has_time(run.mark.state)) due_ = std::min(due_, run.until);
    bool has_deleted = false;
    for (auto one = slots_.lower_bound(run.first); one != slots_.end() && one->first < run.end; ++one) {
        Slot& slot = one->second;
        unlist(slot);
        slot.state = run.mark.state;
        slot.deliveries = run.mark.deliveries;
        if (slot.state == RecordState::kLocked && slot.size > kKeptAfterDelivery) drop(slot);
        if (slot.is_deleted) barriers_.erase(slot.offset);
        has_deleted = has_deleted || slot.is_deleted;
        list(slot);
    }
    if (has_deleted) finish_deleted(run.first, run.end);
}

std::int64_t Window::settle(std::uint64_t holder, std::int64_t first, std::int64_t end, Outcome outcome, Time now) {
    std::int64_t count = 0;
    if (!queue_.has_locks(holder)) return 0;
    for (Queue::Run& run : queue_.runs(first, end)) {
        if (run.mark.state != RecordState::kLocked || run.mark.holder != holder) continue;
        count += run.end - run.first;
        const std::int16_t deliveries = run.mark.deliveries;
        if (outcome == Outcome::kAccept || outcome == Outcome::kGap) {
            finish(run.first, run.end);
        } else if (outcome == Outcome::kRenew) {
            run.until = std::max(run.until, now + length_of(run.mark));
            queue_.prolong(run);
        } else if (outcome == Outcome::kReject || deliveries >= settings_.delivery_limit) {
            give_up(run, outcome == Outcome::kReject ? RecordState::kRejected : RecordState::kExhausted);
        } else if (outcome == Outcome::kRelease && settings_.retry > Time{0}) {
            change({{run.first, run.end, {RecordState::kPaused, deliveries}}, now + pause_after(deliveries)});
        } else {
            change({{run.first, run.end, {RecordState::kWaiting, deliveries}}});
        }
    }
    return count;
}

Time Window::pause_after(std::int16_t deliveries) const {
    const Time doubled = settings_.retry * (std::int64_t{1} << std::clamp(deliveries - 1, 0, 24));
    return std::max(settings_.retry, std::min(doubled, settings_.lock));
}

void Window::give_up(Queue::Run run, RecordState cause) {
    if (is_dying(cause) && !settings_.dead_letters.empty())
        return change({{run.first, run.end, {cause, run.mark.deliveries}}});
    QueueHead head = queue_.head();
    head.dead += run.end - run.first;
    queue_.set_head(std::move(head));
    finish(run.first, run.end);
}

Window::Slots Window::next_letters(std::size_t bytes_max) {
    Slots letters;
    std::size_t bytes = 0;
    for (auto next = dying_.begin(); next != dying_.end() && bytes < std::min(bytes_max, limit_ / 2 + 1); ++next) {
        const Slot& slot = slots_.at(*next);
        bytes += kLetterHeadBytes + (settings_.copies_dead ? slot.size : 0);
        if (settings_.copies_dead && need(*next) == nullptr) continue;
        letters.push_back(&slot);
        if (MR_MUTANT("queues.letter_after_finish")) queue_.put({{*next, *next + 1, {RecordState::kFinished}}});
    }
    return letters;
}

void Window::bury(std::int64_t offset) {
    if (is_dying(queue_.mark_at(offset).state)) give_up({{offset, offset + 1}}, RecordState::kFinished);
}

void Window::expire(Time now) {
    if (now < due_) return;
    due_ = Time::max();
    for (const Queue::Run& run : queue_.runs()) {
        if (!has_time(run.mark.state)) continue;
        if (run.until > now)
            due_ = std::min(due_, std::max(run.until, now + kExpiryGrain));
        else if (run.mark.state == RecordState::kLocked)
            settle(run.mark.holder, run.first, run.end, Outcome::kReturn, now);
        else
            change({{run.first, run.end, {RecordState::kWaiting, run.mark.deliveries}}});
    }
}

void Window::restart_times(Time now) {
    due_ = Time::max();
    for (Queue::Run& run : queue_.runs()) {
        if (!has_time(run.mark.state)) continue;
        const Time length =
            run.mark.state == RecordState::kLocked ? length_of(run.mark) : pause_after(run.mark.deliveries);
        due_ = std::min(due_, run.until = std::max(run.until, now + length));
        queue_.prolong(run);
    }
}

}  // namespace millrace::kafka::groups
