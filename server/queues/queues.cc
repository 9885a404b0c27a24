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
                            const Taken& taken, std::function<void(LiveQueue&)> step,
                            std::function<Task<void>(Subrequest&)> before_sync = nullptr) {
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
        const MonotonicTime began = subrequest.clock().now();
        const auto has_read = [&] { return queue->ready() > 0 || queue->is_current(); };
        // While queues wait for the memory of large records, another one is likely to be ready first, perhaps on
        // another loop. This queue may only be about to join them.
        for (const int limit_ms : {50, 1000}) {
            if (service.record_memory.waiting() == 0)
                co_await queue->wait_for(subrequest, began + std::chrono::milliseconds{limit_ms}, has_read);
        }
        if (queue->ready() == 0) co_return queue->failure();
    }
    container::Dependency on;
    failure = co_await queue->step(subrequest, deadline, on, [&] { step(*queue); });
    if (failure) co_return failure;
    if (before_sync) co_await before_sync(subrequest);
    co_return co_await queue->sync(subrequest, Deadline::after(subrequest.clock(), kProofLimit), on, taker, taken);
}

void settle_run(LiveQueue& queue, Settlement& run) {
    using Outcome = LiveQueue::Outcome;
    const auto outcome = static_cast<Outcome>(run.kind);
    if (run.offset >= INT64_MAX - run.following || (outcome == Outcome::kRenew && !queue.settings().may_renew)) return;
    const auto settle = [&](Outcome as) {
        return queue.settle(run.holder, run.offset, run.offset + run.following + 1, as, run.pause);
    };
    // A renewal changes nothing that is stored, and counts the locks.
    if (run.following > 0 && settle(Outcome::kRenew) <= run.following) run.following = 0;
    run.was_held = settle(outcome) > 0;
}

}  // namespace

Holder holder_of(std::string_view member_id) { return std::max<Holder>(murmur3_x64_128(as_bytes(member_id), 0), 1); }

Task<Taken> take_from_queue(QueueService& service, Subrequest& subrequest, QueueName name, Holder holder, Worker worker,
                            std::size_t records_max, std::size_t bytes_max, EncodeRecords encode) {
    Taken taken;
    Failure failure =
        co_await step_in_queue(service, subrequest, std::move(name), holder, taken, [&](LiveQueue& queue) {
            taken = queue.take({holder, worker, 0, subrequest.is_cancelled() ? 0 : records_max, bytes_max}, encode);
            taken.delivery_limit = queue.settings().delivery_limit;
        });
    if (!failure) co_return taken;
    const bool has_moved = !taken.ranges.empty() && failure.code == Code::kNotLeaderOrFollower;
    co_return Taken{.failure = std::move(failure), .may_have_locked = has_moved};
}

Task<Failure> settle_in_queue(QueueService& service, Subrequest& subrequest, QueueName name,
                              std::span<Settlement> settlements, std::function<Task<void>(Subrequest&)> before_sync) {
    const auto step = [&](LiveQueue& queue) {
        for (Settlement& run : settlements) settle_run(queue, run);
    };
    const Taken nothing;
    co_return co_await step_in_queue(service, subrequest, std::move(name), 0, nothing, step, std::move(before_sync));
}

Task<Failure> change_queue(QueueService& service, Subrequest& subrequest, QueueName name,
                           std::function<void(LiveQueue&)> step) {
    const Taken nothing;
    co_return co_await step_in_queue(service, subrequest, std::move(name), 0, nothing, std::move(step));
}

}  // namespace millrace::kafka::queue_service
