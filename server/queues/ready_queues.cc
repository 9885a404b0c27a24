// SPDX-License-Identifier: Apache-2.0
#include "server/queues/ready_queues.h"

#include <algorithm>
#include <utility>

namespace millrace::kafka::queue_service {
namespace {

// A queue stops reading 30 seconds after its last use.
constexpr std::chrono::seconds kVisitAllEvery{10};
constexpr std::ptrdiff_t kCountedQueuesMax = 64;

}  // namespace

QueueHandle ReadyQueues::open(Loop& loop, const QueueName& name, Failure& failure) {
    const QueueHandle queue = service_.queues_on(loop).open(name, failure);
    if (queue)
        queue->observe(shared_from_this());
    else
        on_change({name.topic->id, name.index}, State::kReady);
    return queue;
}

void ReadyQueues::follow(Loop& loop, const Names& names) {
    const MonotonicTime now = loop.runtime.clock.now();
    if (names == names_ && now < visit_at_) return;
    visit_at_ = now + kVisitAllEvery;
    const bool is_new = std::exchange(names_, names) != names;
    if (is_new) {
        by_partition_.clear();
        listed_.clear();
        ready_.clear();
        for (const QueueName& name : *names) by_partition_[{name.topic->id, name.index}] = &name;
    }
    for (Failure ignored; const QueueName& name : *names) {
        const QueueHandle queue = open(loop, name, ignored);
        if (queue) queue->use();
        if (queue && is_new) queue->notify();
    }
}

void ReadyQueues::on_change(groups::PartitionKey partition, State state) {
    if (state != State::kReady) ready_.erase(partition);
    if (state == State::kIdle) listed_.erase(partition);
    if (state == State::kIdle || !by_partition_.contains(partition)) return;
    const bool is_new = listed_.insert(partition).second;
    if ((state == State::kReady && ready_.insert(partition).second) || is_new)
        waiters_.clear_and_dispose([](Waiter* one) { one->subrequest->wake(); });
}

std::optional<QueueName> ReadyQueues::next(Loop& loop) {
    if (listed_.empty()) return std::nullopt;
    const auto later = listed_.upper_bound(last_);
    last_ = later != listed_.end() ? *later : *listed_.begin();
    const QueueName& name = *by_partition_.at(last_);
    // The queue may have ended, and its successor must be observed too.
    Failure ignored;
    const QueueHandle queue = open(loop, name, ignored);
    if (!queue || queue->ready() > 0 || queue->failure()) return name;
    // Its record may need the memory that a ready one of another queue holds, so that one goes first.
    queue->use();
    auto other = ready_.upper_bound(last_);
    for (std::ptrdiff_t left = std::min(std::ssize(ready_), kCountedQueuesMax); left > 0; --left, ++other) {
        if (other == ready_.end()) other = ready_.begin();
        const QueueName& candidate = *by_partition_.at(*other);
        const QueueHandle running = service_.queues_on(loop).find(LiveQueues::key_of(candidate));
        if (running && running->ready() > 0) return candidate;
    }
    return name;
}

Task<std::size_t> ReadyQueues::wait(Subrequest& subrequest, MonotonicTime until) {
    for (;;) {
        std::size_t ready = 0;
        bool has_failed = false;
        // A queue loads a large record only for a worker that asks, so without ready queues it asks the others.
        const std::set<groups::PartitionKey>& all = ready_.empty() ? listed_ : ready_;
        const auto end = std::next(all.begin(), std::min(std::ssize(all), kCountedQueuesMax));
        for (const groups::PartitionKey partition : std::vector<groups::PartitionKey>{all.begin(), end}) {
            Failure failure;
            const QueueHandle queue = open(subrequest.loop(), *by_partition_.at(partition), failure);
            if (queue) queue->use();
            has_failed = has_failed || !queue || queue->failure();
            ready += queue ? queue->ready() : 0;
        }
        if (ready > 0 || has_failed || subrequest.is_cancelled() || subrequest.clock().now() >= until) co_return ready;
        Waiter waiter;
        waiter.subrequest = &subrequest;
        waiters_.push_back(waiter);
        co_await subrequest.wait_until(until);
    }
}

Task<Failure> ReadyQueues::step_in_all(Subrequest& subrequest, std::function<bool(LiveQueue&)> picks,
                                       std::function<void(LiveQueue&)> step) {
    const MonotonicTime until = subrequest.clock().now() + LiveQueue::kStepLimit;
    Failure first;
    for (const Names names = names_; const QueueName& name : *names) {
        Failure failure;
        if (const QueueHandle queue = open(subrequest.loop(), name, failure)) {
            co_await queue->wait_for(subrequest, until, [&] { return queue->is_open() || queue->failure(); });
            if (!queue->is_open())
                failure = queue->failure() ? queue->failure() : not_leader();
            else if (picks(*queue))
                failure = co_await change_queue(service_, subrequest, name, step);
        }
        if (!first && failure.code != Code::kGroupIdNotFound) first = failure;
    }
    co_return first;
}

}  // namespace millrace::kafka::queue_service
