// SPDX-License-Identifier: Apache-2.0
//
// The part of the window that finds the bad record in a released reply, and that leaves a failed record to another
// worker (docs/internals/decisions/queues.md#records-that-fail).
#include <algorithm>
#include <cmath>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/window.h"

namespace millrace::kafka::groups {
namespace {

// A worker that accepts a later record of the reply judges records singly, unless it has released so many neighbours.
constexpr std::size_t kChunkMin = 8;
// After so many failed replies without a success, the search gives up: there is an outage, or all records are bad.
constexpr std::size_t kMissesMax = 64;
constexpr std::size_t kReplyAfterMisses = 64;
// A search seldom has more successes in a row, so these show that an outage has ended.
constexpr std::size_t kHitsMax = 32;
constexpr std::size_t kRegrownMax = 256;
constexpr std::size_t kPassedOnInMillisecond = 200;

// Returns the size of the parts, so that a record comes alone after so many further failures.
std::uint16_t size_of_parts(std::size_t records, int steps) {
    const auto all = static_cast<double>(records);
    const double parts = steps < 1 ? 2 : std::max(std::pow(all, 1.0 / steps), 2.0);
    return static_cast<std::uint16_t>(steps == 1 ? 1 : std::ceil(all / parts));
}

}  // namespace

std::size_t Window::Failure::rank_of(Worker worker) const {
    return static_cast<std::size_t>(std::ranges::find(workers, worker) - workers.begin());
}

std::size_t Window::reply_max(const Slot& slot) const {
    const auto found = failures_.find(slot.offset);
    const std::size_t own = found != failures_.end() ? found->second.reply_max : 0;
    if (own == 0 && slot.lane == kUsual) return SIZE_MAX;
    if (slot.lane == kCrashed || is_last_try(slot.deliveries)) return 1;
    const bool has_given_up = slot.lane == kUsual && misses_ >= kMissesMax;
    return std::max({own, regrown_, has_given_up ? kReplyAfterMisses : 1});
}

// Some idle worker has the highest rank, so the record never waits for long.
bool Window::is_for(const Taker& taker, const Slot& slot) const {
    if (taker.worker == 0 || taker.idle.empty() || MR_MUTANT("queues.same_worker_again")) return true;
    const auto found = failures_.find(slot.offset);
    if (found == failures_.end()) return true;
    const Failure& failure = found->second;
    const std::size_t rank = failure.rank_of(taker.worker);
    return std::ranges::none_of(taker.idle, [&](Worker other) { return failure.rank_of(other) > rank; });
}

bool Window::is_searched(const Slot& slot) const {
    const auto found = failures_.find(slot.offset);
    return found != failures_.end() && !is_dying(slot.state) &&
           (found->second.awaited != 0 || found->second.is_in_doubt);
}

void Window::begin_reply(const Slots& slots, Worker worker) {
    last_reply_ = std::max(last_reply_ + 1, 1u);
    Reply& reply = replies_[last_reply_] = {last_reply_, worker, slots.size(), slots.size()};
    auto next = slots_.find(slots.front()->offset);
    for (std::uint16_t place = 0; const Slot* const chosen : slots) {
        if (next->first != chosen->offset) next = slots_.find(chosen->offset);
        Slot& slot = (next++)->second;
        slot.reply = reply.number;
        slot.place = place++;
        reply.has_suspects = reply.has_suspects || is_suspect(slot);
        if (const auto found = failures_.find(slot.offset); found != failures_.end()) {
            reply.is_in_doubt = std::exchange(found->second.is_in_doubt, false) || reply.is_in_doubt;
            found->second.awaited = 0;
        }
    }
}

void Window::leave_reply(Slot& slot) {
    const auto found = replies_.find(std::exchange(slot.reply, 0));
    if (found == replies_.end() || --found->second.locked > 0) return;
    Reply& reply = found->second;
    if (reply.has_suspects || !reply.released.empty()) ended_.push_back(std::move(reply));
    replies_.erase(found);
}

Time Window::note_failure(const Queue::Run& run, Outcome outcome) {
    Time saved{0};
    for (auto one = slots_.lower_bound(run.first); one != slots_.end() && one->first < run.end; ++one) {
        const Slot& slot = one->second;
        const auto found = replies_.find(slot.reply);
        if (found == replies_.end()) continue;
        Reply& reply = found->second;
        Failure& failure = failures_[slot.offset];
        saved = std::max(saved, failure.saved);
        if (reply.worker != 0) {
            const std::span moved{failure.workers.data(),
                                  std::min(failure.rank_of(reply.worker) + 1, kFailedWorkersMax)};
            std::shift_right(moved.begin(), moved.end(), 1);
            moved.front() = reply.worker;
            // Once the list is full, the record could otherwise go round the workers without a pause.
            if (outcome == Outcome::kPassOn && failure.workers.back() == 0) passed_on_.insert(slot.offset);
        }
        if (outcome != Outcome::kRelease) continue;
        failure.awaited = reply.number;
        reply.released.emplace_back(slot.place, slot.offset);
    }
    return saved;
}

void Window::note_success(Time now) {
    has_succeeded_ = true;
    misses_ = 0;
    for (const std::int64_t offset : std::exchange(awaits_success_, {})) end_pause(offset, now);
}

void Window::judge(Reply& reply, bool has_succeeded, Time now) {
    std::ranges::sort(reply.released);
    bool has_failed = false;
    for (auto next = reply.released.begin(); next != reply.released.end();) {
        const auto first = next;
        std::vector<std::int64_t> offsets;
        for (; next != reply.released.end() && next->first - first->first == next - first; ++next) {
            // The record may be finished by now, or be part of a later reply.
            const auto found = failures_.find(next->second);
            if (found == failures_.end() || found->second.awaited != reply.number) continue;
            found->second.awaited = 0;
            offsets.push_back(next->second);
        }
        const auto count = static_cast<std::size_t>(next - first);
        // A worker may stop at a failure, and release the rest of its reply.
        const bool is_rest = count > 1 && first->first + count == reply.size;
        const bool is_singled_out = count < reply.size && count < kChunkMin && !is_rest;
        has_failed = has_failed || !is_singled_out;
        narrow(offsets, is_singled_out, now);
    }
    if (has_failed) {
        hits_ = regrown_ = 0;
        if (reply.has_suspects) ++misses_;
    } else if (reply.has_suspects && (has_succeeded || !reply.released.empty())) {
        // A record that has failed by itself and now succeeds shows the end of an outage at once.
        if (++hits_ > kHitsMax || !reply.is_in_doubt || regrown_ > 0) regrown_ = std::max(regrown_, 3 * reply.size);
        if (regrown_ > kRegrownMax) regrown_ = SIZE_MAX;
    }
}

void Window::narrow(const std::vector<std::int64_t>& offsets, bool is_singled_out, Time now) {
    const bool is_in_doubt = !is_singled_out && offsets.size() > 1 && !MR_MUTANT("queues.blames_whole_reply");
    // Without a success since the last such failure, this may be an outage, so the pause holds until one comes.
    const bool spares_pause = is_in_doubt && std::exchange(has_succeeded_, false);
    // A good record then neither counts as failing, nor needs its last delivery.
    const int limit = settings_.delivery_limit;
    const int alone_at = (limit == 0 ? kUsualDeliveryLimit : std::min<int>(limit, kUsualDeliveryLimit)) - 1;
    for (const std::int64_t offset : offsets) {
        const auto found = slots_.find(offset);
        if (found == slots_.end()) continue;
        const int deliveries = found->second.deliveries;
        const bool is_last = is_last_try(deliveries);
        Failure& failure = failures_[offset];
        failure.reply_max = is_singled_out ? 0 : size_of_parts(offsets.size(), is_last ? 1 : alone_at - deliveries);
        failure.is_singled_out = failure.is_singled_out || is_singled_out;
        failure.is_in_doubt = is_in_doubt;
        if (!is_in_doubt) {
            park_failed(offset, offset + 1);
        } else if (found->second.state == RecordState::kPaused && !failure.is_singled_out && !is_last) {
            if (spares_pause)
                end_pause(offset, now);
            else
                awaits_success_.insert(offset);
        }
    }
}

void Window::end_pause(std::int64_t offset, Time now) {
    const auto found = failures_.find(offset);
    if (found == failures_.end() || queue_.mark_at(offset).state != RecordState::kPaused) return;
    const Queue::Run run = queue_.runs(offset, offset + 1).front();
    if (found->second.is_in_doubt) found->second.saved += std::max(run.until - now, Time{0});
    change({{offset, offset + 1, {RecordState::kWaiting, run.mark.deliveries}}});
}

void Window::pass_on(std::span<const Worker> workers, Time now) {
    if (passed_on_.empty() || workers.empty() || now < pass_on_at_) return;
    pass_on_at_ = now + Time{passed_on_.size() / kPassedOnInMillisecond};
    for (const std::int64_t offset : std::vector<std::int64_t>{passed_on_.begin(), passed_on_.end()}) {
        const auto found = failures_.find(offset);
        const auto is_new = [&](Worker one) { return one != 0 && found->second.rank_of(one) == kFailedWorkersMax; };
        if (found != failures_.end() && std::ranges::any_of(workers, is_new)) end_pause(offset, now);
    }
}

void Window::forget_failure(const Slot& slot) {
    awaits_success_.erase(slot.offset);
    passed_on_.erase(slot.offset);
    const auto found = failures_.find(slot.offset);
    if (found == failures_.end()) return;
    // The last failing records are parked after each try too, and must still avoid their workers.
    if (failures_.size() > 2 * turns_max() || queue_.parked().find(slot.hash, slot.offset) == nullptr)
        failures_.erase(found);
}

}  // namespace millrace::kafka::groups
