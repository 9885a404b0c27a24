// SPDX-License-Identifier: Apache-2.0
//
// The part of the window that chooses, locks and releases records.
#include <algorithm>

#include "common/kafka/batch_builder.h"
#include "common/model/topic.h"
#include "common/runtime/mutant.h"
#include "segmentstore/groups/window.h"

namespace millrace::kafka::groups {
namespace {

// A larger record leaves memory at its delivery. A smaller one stays, because reading it again expands a whole batch.
constexpr std::size_t kKeptAfterDelivery = 1024;
// Each expiry walks all runs, so it waits this long for the next, and as long again for each thousand runs.
constexpr Time kExpiryGrain{10};
// For a group that has neither a pause nor a limit of its own.
constexpr Time kFirstFailingPause{1000};
constexpr Time kStaggerMax{30'000};
// A failing record may take long each time, so most replies belong to the others.
constexpr int kUsualRepliesForEachFailing = 16;
constexpr std::int64_t kPreludeOffsetMin = kOffsetAfterPrelude / 10;

bool has_time(RecordState state) { return state == RecordState::kLocked || state == RecordState::kPaused; }

}  // namespace

LockOrder Window::order() const {
    if (!settings_.is_ordered) return LockOrder::kNone;
    return settings_.is_committed ? LockOrder::kCommittedOfKey : LockOrder::kAllOfKey;
}

Time Window::length_of(const Mark& lock) const { return std::max<Time>(lock.length, settings_.lock); }

std::int64_t Window::barrier() const {
    const std::int64_t deleted = barriers_.empty() ? INT64_MAX : *barriers_.begin();
    const std::optional<std::int64_t> next = next_of_prelude();
    return next ? std::min(deleted, *next + 1) : deleted;
}

// The stream has not stored the keys of these events, so each may have that of any later record. The offsets tell them
// from other records, also in a mirror's copy.
std::optional<std::int64_t> Window::next_of_prelude() const {
    if (!settings_.is_ordered || filled() < kPreludeOffsetMin || MR_MUTANT("queues.prelude_in_any_order"))
        return std::nullopt;
    const std::int64_t next =
        std::min(slots_.empty() ? filled() : slots_.begin()->first, queue_.parked().lowest_offset());
    return next >= kPreludeOffsetMin && next < kOffsetAfterPrelude ? std::optional{next} : std::nullopt;
}

bool Window::is_last_try(int deliveries) const {
    return settings_.delivery_limit > 0 && deliveries + 1 >= settings_.delivery_limit;
}

Window::Lane Window::lane_of(int deliveries, int lapses) const {
    if (deliveries == 0) return kUsual;
    if (lapses >= (is_last_try(deliveries) ? 1 : 2) && !MR_MUTANT("queues.crash_in_company")) return kCrashed;
    const int half = settings_.delivery_limit == 0 ? kUsualDeliveryLimit : (settings_.delivery_limit + 1) / 2;
    return deliveries >= std::clamp<int>(half, 2, kUsualDeliveryLimit) ? kFailedOften : kUsual;
}

// One process may hold the records of several replies, so a reply of its own does not isolate a record.
std::size_t Window::room_in(Lane lane) const {
    if (lane != kCrashed) return SIZE_MAX;
    const std::size_t most = settings_.delivery_limit == 0 ? isolated_max_ : 1;
    return most - std::min(most, isolated_);
}

std::map<std::int64_t, const Window::Slot*>::const_iterator Window::next_in(
    const std::map<std::int64_t, const Slot*>& records, Lane lane) const {
    for (const auto next : {records.lower_bound(lanes_[lane].turn), records.begin()}) {
        if (next != records.end() && next->first < barrier()) return next;
    }
    return records.end();
}

std::size_t Window::ready() const {
    if (awaits_older_locks()) return 0;
    const auto most = static_cast<std::size_t>(std::max<std::int64_t>(settings_.locks_max - queue_.locked(), 0));
    const std::int64_t end = barrier();
    std::size_t all = 0;
    for (const Lane lane : {kUsual, kFailedOften, kCrashed}) {
        const auto& records = lanes_[lane].ready;
        std::size_t count = records.size();
        if (count > 0 && records.rbegin()->first >= end) {
            count = 0;
            for (auto next = records.begin(); count < most && next->first < end; ++next) ++count;
        }
        all += std::min(count, room_in(lane));
    }
    return std::min(all, most);
}

std::size_t Window::unblocked() const {
    if (const auto next = next_of_prelude()) {
        const Slot* const slot = oldest();
        const bool is_free = slot != nullptr && slot->offset == *next && slot->lane != kNoLane;
        return is_free && slot->deliveries < kUsualDeliveryLimit ? 1 : 0;
    }
    if (barrier() != INT64_MAX) return ready() - std::min(ready(), failing_ready_);
    std::size_t all = 0;
    for (const Waiting& waiting : lanes_) all += waiting.ready.size() + waiting.unread.size();
    return all - failing_ready_;
}

Window::Slots Window::choose(std::size_t records_max, std::size_t bytes_max, bool begins_reply, bool completes_batch,
                             const Taker& taker) const {
    Slots chosen;
    const std::size_t count = records_max == 0 ? 0 : ready();
    const std::int64_t end = barrier();
    const auto batch_of = [](const Slot& slot) { return slot.offset - slot.offset_delta; };
    for (const Lane lane : usual_replies_owed_ > 0 ? std::array{kUsual, kCrashed, kFailedOften}
                                                   : std::array{kCrashed, kFailedOften, kUsual}) {
        if (!chosen.empty() || room_in(lane) == 0) continue;
        const auto& records = lanes_[lane].ready;
        std::size_t bytes = 0;
        std::size_t most = count;
        bool has_suspects = false;  // no other record joins them
        for (auto next = next_in(records, lane); next != records.end() && next->first < end && chosen.size() < most;
             ++next) {
            const Slot& slot = *next->second;
            if (!is_for(taker, slot)) continue;
            if (chosen.size() >= records_max && !(completes_batch && batch_of(slot) == batch_of(*chosen.back()))) break;
            const std::size_t own_most = reply_max(slot);
            const bool is_apart = own_most != SIZE_MAX;
            if (chosen.size() >= own_most || (chosen.empty() ? is_apart && !begins_reply : is_apart != has_suspects))
                break;
            has_suspects = is_apart;
            most = std::min(most, own_most);
            const bool is_last = (bytes += slot.size + kBatchHeaderBytes) > bytes_max;
            if (!is_last || (chosen.empty() && begins_reply)) chosen.push_back(&slot);
            if (is_last) break;
        }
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

std::vector<QueueRange> Window::lock(const Slots& slots, std::uint64_t holder, Time now, Worker worker) {
    std::vector<QueueRange> ranges;
    if (slots.empty()) return ranges;
    const Slot& first = *slots.front();
    const Lane lane = first.lane;
    if (lane == kUsual) {
        usual_replies_owed_ = std::max(usual_replies_owed_ - 1, 0);
    } else if (lane != kNoLane) {
        lanes_[lane].turn = slots.back()->offset + 1;
        if (first.deliveries >= kUsualDeliveryLimit) usual_replies_owed_ = kUsualRepliesForEachFailing;
    }
    if (lane != kNoLane) begin_reply(slots, worker);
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
    // Near their limit, failing records come singly, so thousands of them would keep the others out for as many
    // replies.
    if (lane != kUsual && lane != kNoLane && !lanes_[lane].is_empty())
        usual_replies_owed_ = std::max(usual_replies_owed_, 1);
    return ranges;
}

void Window::change(const Queue::Run& run) {
    queue_.put(run);
    if (has_time(run.mark.state)) due_ = std::min(due_, run.until);
    const bool locks = run.mark.state == RecordState::kLocked;
    bool has_deleted = false;
    for (auto one = slots_.lower_bound(run.first); one != slots_.end() && one->first < run.end; ++one) {
        Slot& slot = one->second;
        if (slot.is_isolated) --isolated_;
        slot.is_isolated = locks && (slot.is_isolated || slot.lane == kCrashed);
        if (slot.is_isolated) ++isolated_;
        unlist(slot);
        slot.state = run.mark.state;
        slot.deliveries = run.mark.deliveries;
        if (locks ? slot.size > kKeptAfterDelivery : slot.state == RecordState::kPaused && bytes_ > limit_ / 4)
            drop(slot);
        if (!locks) {
            needed_.erase(slot.offset);
            leave_reply(slot);
        }
        if (slot.state != RecordState::kPaused) {
            awaits_success_.erase(slot.offset);
            passed_on_.erase(slot.offset);
        }
        if (slot.is_deleted) barriers_.erase(slot.offset);
        has_deleted = has_deleted || slot.is_deleted;
        list(slot);
    }
    if (has_deleted) finish_deleted(run.first, run.end);
    if (!locks) park_failed(run.first, run.end);
}

std::int64_t Window::settle(std::uint64_t holder, std::int64_t first, std::int64_t end, Outcome outcome, Time now,
                            Time pause) {
    std::int64_t count = 0;
    if (!queue_.has_locks(holder)) return 0;
    const bool succeeds = outcome == Outcome::kAccept || outcome == Outcome::kGap;
    for (Queue::Run& run : queue_.runs(first, end)) {
        if (run.mark.state != RecordState::kLocked || run.mark.holder != holder) continue;
        count += run.end - run.first;
        if (succeeds) {
            const std::size_t isolated = isolated_;
            finish(run.first, run.end);
            isolated_max_ += isolated - isolated_;
            if (run.mark.deliveries > kUsualDeliveryLimit) usual_replies_owed_ = 0;
        } else if (outcome == Outcome::kRenew) {
            run.until = std::max(run.until, now + length_of(run.mark));
            queue_.prolong(run);
        } else if (outcome == Outcome::kReject) {
            give_up(run, RecordState::kRejected);
        } else if (outcome == Outcome::kUndelivered || outcome == Outcome::kPassOn) {
            note_failure(run, outcome);
            const int deliveries = std::max(run.mark.deliveries - 1, 0);
            const RecordState state = pause > Time{0} ? RecordState::kPaused : RecordState::kWaiting;
            change({{run.first, run.end, {state, static_cast<std::int16_t>(deliveries)}},
                    pause > Time{0} ? now + pause : Time{0}});
        } else {
            fail(run, outcome, now);
        }
    }
    if (outcome == Outcome::kAccept && count > 0) note_success(now);
    for (Reply& reply : std::exchange(ended_, {})) judge(reply, succeeds, now);
    return count;
}

void Window::fail(const Queue::Run& run, Outcome outcome, Time now) {
    const std::int16_t deliveries = run.mark.deliveries;
    if (settings_.delivery_limit > 0 && deliveries >= settings_.delivery_limit)
        return give_up(run, RecordState::kExhausted);
    Time pause = outcome == Outcome::kRelease || deliveries >= kUsualDeliveryLimit ? pause_after(deliveries) : Time{0};
    // The search for a bad record must not make it die sooner.
    if (const Time saved = note_failure(run, outcome); is_last_try(deliveries)) pause += saved;
    bool has_crashed = false;
    for (auto one = slots_.lower_bound(run.first); one != slots_.end() && one->first < run.end; ++one) {
        Slot& slot = one->second;
        if (outcome == Outcome::kRelease) slot.lapses = 0;
        if (outcome != Outcome::kLapse) continue;
        if (slot.lapses < 2) ++slot.lapses;
        has_crashed = has_crashed || lane_of(slot.deliveries, slot.lapses) == kCrashed;
    }
    if (has_crashed) isolated_max_ = 1;
    // The records of other partitions have lapsed in the same crash, and would run beside this one until they die.
    if (has_crashed && settings_.delivery_limit > 0) {
        const std::uint64_t hash = key_hash(as_bytes(queue_.head().partition + std::to_string(deliveries)));
        pause += Time{static_cast<std::int64_t>(hash >> 1)} % std::min(settings_.lock, kStaggerMax);
    }
    if (pause > Time{0})
        change({{run.first, run.end, {RecordState::kPaused, deliveries}}, now + pause});
    else
        change({{run.first, run.end, {RecordState::kWaiting, deliveries}}});
}

Time Window::pause_after(std::int16_t deliveries) const {
    const bool has_own = settings_.retry > Time{0};
    const int doublings = deliveries - (has_own ? 1 : kUsualDeliveryLimit);
    if (!has_own && (settings_.delivery_limit > 0 || doublings < 0)) return Time{0};
    const Time first = has_own ? settings_.retry : kFirstFailingPause;
    return std::max(first, std::min(first * (std::int64_t{1} << std::clamp(doublings, 0, 24)), settings_.lock));
}

void Window::expire(Time now) {
    if (now < due_) return;
    due_ = Time::max();
    const std::vector<Queue::Run> runs = queue_.runs();
    const Time earliest = now + kExpiryGrain * (1 + std::ssize(runs) / 1000);
    for (const Queue::Run& run : runs) {
        if (!has_time(run.mark.state)) continue;
        if (run.until > now)
            due_ = std::min(due_, std::max(run.until, earliest));
        else if (run.mark.state == RecordState::kLocked)
            settle(run.mark.holder, run.first, run.end, Outcome::kLapse, now);
        else
            change({{run.first, run.end, {RecordState::kWaiting, run.mark.deliveries}}});
    }
}

void Window::restart_times(Time now) {
    restarted_at_ = now;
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
