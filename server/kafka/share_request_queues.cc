// SPDX-License-Identifier: Apache-2.0
//
// The part of a share request that acknowledges, locks and waits on the loops of its queues.
#include <algorithm>
#include <atomic>

#include "common/runtime/at_once.h"
#include "common/runtime/crossing.h"
#include "common/runtime/mutant.h"
#include "segmentstore/groups/topic_ids.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/share_request.h"

namespace millrace::kafka::port {
namespace {

using queue_service::Holder;
using queue_service::LiveQueue;
using queue_service::LiveQueues;
using queue_service::QueueHandle;
using queue_service::Taken;

constexpr std::chrono::milliseconds kUnsentRenewEvery{100};
// A member still counts as idle on its way from a wait to the records.
constexpr std::chrono::milliseconds kIdleAfterWait{50};
constexpr std::int8_t kBatchOptimized = 0;

// A reply waits for its slowest partition, and the locks in the others must not run out meanwhile. So the queue's loop
// renews them for as long as `unsent` lives.
void renew_unsent(Loop& loop, const std::weak_ptr<LiveQueue>& place, Holder holder,
                  const std::weak_ptr<std::vector<Taken::Range>>& unsent) {
    Clock& clock = loop.runtime.clock;
    clock.schedule(clock.now() + kUnsentRenewEvery, loop.runtime.executor, [&loop, place, holder, unsent] {
        const auto ranges = unsent.lock();
        const QueueHandle queue = place.lock();
        if (!ranges || !queue || !queue->is_open() || MR_MUTANT("queues.lock_runs_before_reply")) return;
        for (const auto& one : *ranges) queue->settle(holder, one.first, one.last + 1, LiveQueue::Outcome::kRenew);
        renew_unsent(loop, place, holder, unsent);
    });
}

}  // namespace

Task<void> Sharing::pass(Subrequest& subrequest, Stop& stop) {
    const Deadline deadline = Deadline::after(subrequest.clock(), LiveQueue::kStepLimit);
    for (Part* const part : stop.parts) {
        if (!part->must_step && (!part->is_fetched || part->taken.failure)) continue;
        Failure failure;
        const QueueHandle queue =
            part->queue ? part->queue : exchange_.port().queues.queues_on(subrequest.loop()).open(part->name, failure);
        // A fetch needs no membership, so the check of the heartbeats does not cover it.
        Failure refusal;
        const auto is_refused = [&] {
            const queue_service::QueueName& name = part->name;
            std::string why =
                why_not_owner(exchange_.caller(), auth::GroupAccess::kJoin, {name.scope, name.group}, queue->owner());
            if (!why.empty()) refusal = refuse_group(exchange_, name.group, std::move(why));
            return static_cast<bool>(refusal);
        };
        if (queue && !(queue->is_open() && is_refused())) {
            queue->use();
            if (is_overtaken_ |= is_overtaken(*part, *queue); is_overtaken_) co_return;
            const bool has_records = part->is_fetched && queue->attach(holder_, session_->number) && wants_more();
            if (part->must_step || has_records) {
                failure = co_await queue->step(subrequest, deadline, part->depends_on, [&] {
                    // The queue may have opened only now.
                    if (is_refused()) return;
                    if (is_overtaken_ |= is_overtaken(*part, *queue); is_overtaken_) return;
                    part->queue = queue;
                    stop.has_steps = true;
                    lock_ = queue->settings().lock;
                    if (std::exchange(part->must_step, false)) acknowledge(*part);
                    if (part->is_fetched && wants_more() && !subrequest.is_cancelled()) take(subrequest.loop(), *part);
                });
            }
            if (!failure && part->is_fetched && part->taken.ranges.empty()) failure = queue->failure();
            holds_locks_ = holds_locks_ || queue->has_locks(holder_);
        }
        if (refusal) failure = std::move(refusal);
        // The topic was deleted after the session had found it.
        if (failure.code == Code::kUnknownTopicOrPartition) failure.code = Code::kUnknownTopicId;
        if (failure) fail(*part, std::move(failure));
    }
    is_cancelled_ = subrequest.is_cancelled();
    // This saves the usual request a second subrequest.
    if (&stop == &stops_.back() && (bytes_ > 0 || !wants_more())) co_await sync(subrequest, stop);
}

// Once the queue has dropped a session, the member's locked records are sent again. An acknowledgement of the first
// copy would free the key while the client still has the second. So the session must end, which makes the client drop
// that acknowledgement.
bool Sharing::is_overtaken(const Part& part, const LiveQueue& queue) const {
    if (!queue.has_locks(holder_) || !queue.settings().is_ordered) return false;
    if (may_be_stale() && !part.batches.empty()) return true;
    return part.wanted.has_given_records && !closes() && !queue.is_attached(holder_, session_->number);
}

void Sharing::acknowledge(Part& part) {
    // Kafka ignores the verdicts before the group's start, such as those for the second copy of a finished record.
    // In key order, a worker must learn that its key has moved on.
    const std::int64_t start = part.queue->settings().is_ordered ? 0 : part.queue->oldest_unfinished();
    for (const auto& [first, last, types] : part.batches) {
        for (auto type = types.begin(); type != types.end();) {
            const auto other = std::find_if(type, types.end(), [&](std::int8_t one) { return one != *type; });
            const std::int64_t from = first + (type - types.begin());
            const std::int64_t end = other == types.end() ? last + 1 : first + (other - types.begin());
            const auto outcome = static_cast<LiveQueue::Outcome>(*std::exchange(type, other));
            const std::int64_t due = end - (outcome == LiveQueue::Outcome::kRenew ? from : std::max(from, start));
            if ((outcome == LiveQueue::Outcome::kRenew && !part.queue->settings().may_renew) ||
                (part.queue->settle(holder_, from, end, outcome) < due && outcome != LiveQueue::Outcome::kGap)) {
                part.acknowledged = {Code::kInvalidRecordState,
                                     "the member does not hold or may not renew a record; if its lock has expired, "
                                     "raise the group's share.record.lock.duration.ms"};
            }
        }
    }
    if (closes()) part.queue->settle(holder_, 0, INT64_MAX, LiveQueue::Outcome::kReturn);
}

void Sharing::take(Loop& loop, Part& part) {
    // The later partitions wait too, or they could starve one with a prelude.
    needs_fresh_topics_ |= !has_fresh_topics_ && part.queue->is_in_prelude();
    if (needs_fresh_topics_) return;
    const auto encode = [&part](const groups::Window::Slots& slots, std::size_t bytes) {
        ByteBuffer batches;
        batches.reserve(bytes);
        groups::Window::write(slots, batches);
        part.records = Bytes{std::move(batches)};
        return part.records.size();
    };
    bool is_alone = false;
    part.records = {};
    const bool is_ordered = part.queue->settings().is_ordered;
    if (is_ordered) records_left_ = std::min(records_left_, paced_);
    const bool completes_batch = !is_ordered && request_.share_acquire_mode == kBatchOptimized;
    part.taken = part.queue->take(
        {holder_, holder_, session_->number, records_left_, bytes_max_ - bytes_, bytes_ == 0, completes_batch}, encode,
        &is_alone);
    if (is_ordered && part.taken.is_repeat) session_->repeats_records = true;
    for (const Taken::Range& range : part.taken.ranges)
        records_left_ -= std::min(records_left_, static_cast<std::size_t>(range.last - range.first + 1));
    if (is_alone) records_left_ = 0;
    if (!part.taken.ranges.empty()) {
        const MutexLock lock{session_->mutex};
        session_->state.partitions[{to_topic_id(part.name.topic->id), part.name.index}].has_given_records = true;
    }
    bytes_ += part.records.size();
    if (part.taken.ranges.empty() || parts_.size() == 1) return;
    part.unsent = std::make_shared<std::vector<Taken::Range>>(part.taken.ranges);
    renew_unsent(loop, part.queue, holder_, part.unsent);
}

Task<void> Sharing::wait(MonotonicTime until) {
    if (stops_.empty())
        co_return co_await exchange_.run_on(exchange_.loop(),
                                            [until](Subrequest& subrequest) { return subrequest.wait_until(until); });
    // Only its own loop uses each element.
    const auto subrequests = std::make_shared<std::vector<Subrequest*>>(stops_.size());
    std::atomic<bool> is_over{false};
    const auto wait_here = [&](Subrequest& subrequest, std::size_t place) -> Task<void> {
        std::vector<Waiter> waiters(stops_[place].parts.size());
        std::vector<std::weak_ptr<LiveQueue>> enlisted;
        for (auto waiter = waiters.begin(); const Part* const part : stops_[place].parts) {
            if (!part->is_fetched || part->taken.failure) continue;
            const QueueHandle queue =
                exchange_.port().queues.queues_on(subrequest.loop()).find(LiveQueues::key_of(part->name));
            if (!queue) co_return;
            // A member's locked records may wait in a queue that is opening.
            if (!queue->is_open()) {
                queue->watch(*waiter);
            } else if (!queue->has_ready_for(holder_)) {
                queue->enlist(*waiter);
                enlisted.push_back(queue);
            } else if (is_overtaken(*part, *queue) || queue->attach(holder_, session_->number)) {
                co_return;
            }
            (waiter++)->subrequest = &subrequest;
        }
        (*subrequests)[place] = &subrequest;
        const auto note_idle = [&](MonotonicTime end) {
            for (const std::weak_ptr<LiveQueue>& one : enlisted) {
                if (const QueueHandle queue = one.lock()) queue->note_idle(holder_, end + kIdleAfterWait);
            }
        };
        note_idle(until);
        if (!is_over) co_await subrequest.wait_until(until);
        note_idle(subrequest.clock().now());
        (*subrequests)[place] = nullptr;
    };
    const auto wait_there = [&](std::size_t place) -> Task<Result<void>> {
        co_await exchange_.run_on(*stops_[place].loop,
                                  [&](Subrequest& subrequest) { return wait_here(subrequest, place); });
        if (is_over.exchange(true)) co_return ok();
        for (std::size_t other = 0; other < stops_.size(); ++other) {
            if (other == place) continue;
            post(stops_[other].loop->runtime.executor, [subrequests, other] {
                if ((*subrequests)[other] != nullptr) (*subrequests)[other]->wake();
            });
        }
        co_return ok();
    };
    (void)co_await for_each_at_once(exchange_.loop().sliced, stops_.size(), wait_there, stops_.size());
}

Task<void> Sharing::sync(Subrequest& subrequest, Stop& stop) {
    const Deadline deadline = Deadline::after(subrequest.clock(), kProofLimit);
    stop.has_steps = false;
    for (Part* const part : stop.parts) {
        const QueueHandle queue = std::exchange(part->queue, nullptr);
        if (!queue) continue;
        if (Failure failure = co_await queue->sync(subrequest, deadline, part->depends_on, holder_, part->taken)) {
            part->must_step = true;
            fail(*part, std::move(failure));
        }
    }
}

// The member will not get these records, so their deliveries must not count.
Task<void> Sharing::take_back(Subrequest& subrequest, Stop& stop) {
    for (Part* const part : stop.parts) {
        if (part->taken.ranges.empty()) continue;
        const Taken taken = std::exchange(part->taken, {});
        if (const QueueHandle queue =
                exchange_.port().queues.queues_on(subrequest.loop()).find(LiveQueues::key_of(part->name)))
            queue->take_back(holder_, taken);
    }
    co_return;
}

}  // namespace millrace::kafka::port
