// SPDX-License-Identifier: Apache-2.0
#include "server/queues/queues.h"

#include <algorithm>
#include <utility>

#include "common/model/routing_hash.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {
namespace {

// Without a taker, the step takes nothing.
Task<Failure> step_in_queue(QueueCommons& commons, Visit& visit, QueueName name, Holder taker, const Taken& taken,
                            std::function<void(LiveQueue&)> step) {
    const Deadline deadline = Deadline::after(visit.clock(), LiveQueue::kStepLimit);
    (void)co_await visit.enter(name.topic->partitions[static_cast<std::size_t>(name.index)].container, deadline);
    Failure failure;
    const QueueHandle queue = commons.queues_on(visit.loop()).open(name, failure);
    if (!queue) co_return failure;
    queue->use();
    if (taker != 0 && queue->is_in_prelude()) co_await visit.loop().shared.topics.refresh();
    // After a deletion, the window drops its records here, and the taker waits until it has read them again.
    if (taker != 0 && queue->is_open()) (void)queue->follow_partition();
    if (taker != 0 && queue->ready() == 0) {
        queue->poke();
        co_await queue->wait_for(visit, visit.clock().now() + std::chrono::seconds{1},
                                 [&] { return queue->ready() > 0 || queue->is_current(); });
        if (queue->ready() == 0) co_return queue->failure();
    }
    container::Dependency on;
    failure = co_await queue->step(visit, deadline, on, [&] { step(*queue); });
    if (failure) co_return failure;
    co_return co_await queue->sync(visit, Deadline::after(visit.clock(), kProofLimit), on, taker, taken);
}

}  // namespace

Holder holder_of(std::string_view member_id) { return std::max<Holder>(murmur3_x64_128(as_bytes(member_id), 0), 1); }

Task<std::vector<Readiness>> wait_for_queues(QueueCommons& commons, Visit& visit, std::vector<QueueName> names,
                                             MonotonicTime until) {
    // Even a caller that will not wait must see the stored records.
    const MonotonicTime read_by = std::max(until, visit.clock().now() + std::chrono::seconds{1});
    for (;;) {
        std::vector<Readiness> all(names.size());
        std::vector<Waiter> waiters(names.size());
        const bool is_late = visit.clock().now() >= until;
        QueueHandle behind;
        for (std::size_t i = 0; i < names.size(); ++i) {
            const QueueHandle queue = commons.queues_on(visit.loop()).open(names[i], all[i].failure);
            if (!queue) continue;
            queue->use();
            if (is_late && !behind && !queue->is_current()) behind = queue;
            all[i] = {queue->failure(), queue->ready()};
            waiters[i].visit = &visit;
            queue->enlist(waiters[i]);
        }
        if (visit.is_cancelled() || (is_late && (!behind || visit.clock().now() >= read_by)) ||
            std::ranges::any_of(all, [](const Readiness& one) { return one.failure || one.ready > 0; }))
            co_return all;
        if (behind) {
            behind->poke();
            co_await behind->wait_for(visit, read_by, [&] { return behind->ready() > 0 || behind->is_current(); });
        } else {
            co_await visit.wait_until(until);
        }
    }
}

Task<Taken> take_from_queue(QueueCommons& commons, Visit& visit, QueueName name, Holder holder, std::size_t records_max,
                            std::size_t bytes_max) {
    Taken taken;
    Failure failure = co_await step_in_queue(commons, visit, std::move(name), holder, taken, [&](LiveQueue& queue) {
        taken = queue.take({holder, 0, visit.is_cancelled() ? 0 : records_max, bytes_max});
    });
    if (failure) co_return Taken{std::move(failure)};
    co_return taken;
}

Task<Failure> settle_in_queue(QueueCommons& commons, Visit& visit, QueueName name, std::span<Settlement> settlements) {
    const Taken nothing;
    co_return co_await step_in_queue(commons, visit, std::move(name), 0, nothing, [settlements](LiveQueue& queue) {
        for (Settlement& one : settlements) {
            one.was_held =
                one.offset < INT64_MAX && (one.kind != Settlement::Kind::kRenew || queue.settings().may_renew) &&
                queue.settle(one.holder, one.offset, one.offset + 1, static_cast<LiveQueue::Outcome>(one.kind)) > 0;
        }
    });
}

}  // namespace millrace::kafka::queue_service
