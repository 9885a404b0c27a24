// SPDX-License-Identifier: Apache-2.0
#include "server/queues/queues.h"

#include <algorithm>
#include <utility>

#include "common/model/routing_hash.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {
namespace {

// Without a taker, the step takes nothing.
Task<Failure> step_in_queue(QueueService& service, Subrequest& subrequest, QueueName name, Holder taker,
                            const Taken& taken, std::function<void(LiveQueue&)> step) {
    const Deadline deadline = Deadline::after(subrequest.clock(), LiveQueue::kStepLimit);
    (void)co_await subrequest.enter(name.topic->partitions[static_cast<std::size_t>(name.index)].container, deadline);
    Failure failure;
    const QueueHandle queue = service.queues_on(subrequest.loop()).open(name, failure);
    if (!queue) co_return failure;
    queue->use();
    if (taker != 0 && queue->is_in_prelude()) co_await subrequest.loop().shared.topics.refresh();
    // After a deletion, the window drops its records here, and the taker waits until it has read them again.
    if (taker != 0 && queue->is_open()) (void)queue->follow_partition();
    if (taker != 0 && queue->ready() == 0) {
        queue->notify();
        co_await queue->wait_for(subrequest, subrequest.clock().now() + std::chrono::seconds{1},
                                 [&] { return queue->ready() > 0 || queue->is_current(); });
        if (queue->ready() == 0) co_return queue->failure();
    }
    container::Dependency on;
    failure = co_await queue->step(subrequest, deadline, on, [&] { step(*queue); });
    if (failure) co_return failure;
    co_return co_await queue->sync(subrequest, Deadline::after(subrequest.clock(), kProofLimit), on, taker, taken);
}

}  // namespace

Holder holder_of(std::string_view member_id) { return std::max<Holder>(murmur3_x64_128(as_bytes(member_id), 0), 1); }

Task<std::vector<Readiness>> wait_for_queues(QueueService& service, Subrequest& subrequest,
                                             std::vector<QueueName> names, MonotonicTime until) {
    // Even a caller that will not wait must see the stored records.
    const MonotonicTime read_by = std::max(until, subrequest.clock().now() + std::chrono::seconds{1});
    for (;;) {
        std::vector<Readiness> all(names.size());
        std::vector<Waiter> waiters(names.size());
        const bool is_late = subrequest.clock().now() >= until;
        QueueHandle behind;
        for (std::size_t i = 0; i < names.size(); ++i) {
            const QueueHandle queue = service.queues_on(subrequest.loop()).open(names[i], all[i].failure);
            if (!queue) continue;
            queue->use();
            if (is_late && !behind && !queue->is_current()) behind = queue;
            all[i] = {queue->failure(), queue->ready()};
            waiters[i].subrequest = &subrequest;
            queue->enlist(waiters[i]);
        }
        if (subrequest.is_cancelled() || (is_late && (!behind || subrequest.clock().now() >= read_by)) ||
            std::ranges::any_of(all, [](const Readiness& one) { return one.failure || one.ready > 0; }))
            co_return all;
        if (behind) {
            behind->notify();
            co_await behind->wait_for(subrequest, read_by, [&] { return behind->ready() > 0 || behind->is_current(); });
        } else {
            co_await subrequest.wait_until(until);
        }
    }
}

Task<Taken> take_from_queue(QueueService& service, Subrequest& subrequest, QueueName name, Holder holder,
                            std::size_t records_max, std::size_t bytes_max, EncodeRecords encode) {
    Taken taken;
    Failure failure =
        co_await step_in_queue(service, subrequest, std::move(name), holder, taken, [&](LiveQueue& queue) {
            taken = queue.take({holder, 0, subrequest.is_cancelled() ? 0 : records_max, bytes_max}, encode);
        });
    if (failure) co_return Taken{std::move(failure)};
    co_return taken;
}

Task<Failure> settle_in_queue(QueueService& service, Subrequest& subrequest, QueueName name,
                              std::span<Settlement> settlements) {
    const Taken nothing;
    co_return co_await step_in_queue(service, subrequest, std::move(name), 0, nothing, [settlements](LiveQueue& queue) {
        for (Settlement& one : settlements) {
            one.was_held =
                one.offset < INT64_MAX && (one.kind != Settlement::Kind::kRenew || queue.settings().may_renew) &&
                queue.settle(one.holder, one.offset, one.offset + 1, static_cast<LiveQueue::Outcome>(one.kind)) > 0;
        }
    });
}

}  // namespace millrace::kafka::queue_service
