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

// Settles neighbouring offsets of one holder together, which costs far less than one by one.
void settle_run(LiveQueue& queue, std::span<Settlement> run) {
    const Settlement& first = run.front();
    const auto outcome = static_cast<LiveQueue::Outcome>(first.kind);
    const std::int64_t end = first.offset + std::ssize(run);
    // A renewal changes nothing that is stored, and counts the locks.
    const bool is_held =
        run.size() == 1 || queue.settle(first.holder, first.offset, end, LiveQueue::Outcome::kRenew) == std::ssize(run);
    if (!is_held) {
        for (Settlement& one : run) settle_run(queue, {&one, 1});
    } else if (queue.settle(first.holder, first.offset, end, outcome, first.pause) > 0) {
        for (Settlement& one : run) one.was_held = true;
    }
}

}  // namespace

Holder holder_of(std::string_view member_id) { return std::max<Holder>(murmur3_x64_128(as_bytes(member_id), 0), 1); }

Task<Taken> take_from_queue(QueueService& service, Subrequest& subrequest, QueueName name, Holder holder,
                            std::size_t records_max, std::size_t bytes_max, EncodeRecords encode) {
    Taken taken;
    Failure failure =
        co_await step_in_queue(service, subrequest, std::move(name), holder, taken, [&](LiveQueue& queue) {
            taken = queue.take({holder, 0, subrequest.is_cancelled() ? 0 : records_max, bytes_max}, encode);
            taken.delivery_limit = queue.settings().delivery_limit;
        });
    if (!failure) co_return taken;
    const bool has_moved = !taken.ranges.empty() && failure.code == Code::kNotLeaderOrFollower;
    co_return Taken{.failure = std::move(failure), .may_have_locked = has_moved};
}

Task<Failure> settle_in_queue(QueueService& service, Subrequest& subrequest, QueueName name,
                              std::span<Settlement> settlements, std::function<Task<void>(Subrequest&)> before_sync) {
    const auto differ = [](const Settlement& a, const Settlement& b) {
        return b.offset == INT64_MAX || a.offset != b.offset - 1 || a.holder != b.holder || a.kind != b.kind ||
               a.pause != b.pause;
    };
    const auto step = [&](LiveQueue& queue) {
        for (auto first = settlements.begin(); first != settlements.end();) {
            const auto last = std::min(std::adjacent_find(first, settlements.end(), differ), settlements.end() - 1);
            if (first->offset < INT64_MAX && (first->kind != Settlement::Kind::kRenew || queue.settings().may_renew))
                settle_run(queue, {first, last + 1});
            first = last + 1;
        }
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
