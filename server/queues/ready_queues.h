// SPDX-License-Identifier: Apache-2.0
//
// Knows which queues of one share group on one event loop may have ready records, so that the cost of a take or a wait
// does not grow with the number of partitions. The failures are those of queues.h.
// Thread rule: that loop, except for construction and destruction.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {

class ReadyQueues final : public QueueObserver, public std::enable_shared_from_this<ReadyQueues> {
public:
    using Names = std::shared_ptr<const std::vector<QueueName>>;

    explicit ReadyQueues(QueueService& service) : service_{service} {}

    // Call this before each of the others. It costs nothing while the pointer stays the same, except that it visits all
    // queues every few seconds, which keeps them reading.
    void follow(Loop& loop, const Names& names);

    // How many queues may have ready records, or fail.
    std::size_t size() const { return listed_.size(); }
    // Returns each of them in turn, so that no partition starves.
    std::optional<QueueName> next(Loop& loop);
    // Locks nothing. Returns the number of ready records once there are some, when a queue fails, at `until`, or after
    // subrequest.cancel(). It need not count all.
    Task<std::size_t> wait(Subrequest& subrequest, MonotonicTime until);
    // Runs a step in each queue that `picks`, and returns once all are durable.
    Task<Failure> step_in_all(Subrequest& subrequest, std::function<bool(LiveQueue&)> picks,
                              std::function<void(LiveQueue&)> step);
    IdleWorkers& idle_workers() override { return idle_workers_; }

private:
    void on_change(groups::PartitionKey partition, State state) override;
    // Null after a failure.
    QueueHandle open(Loop& loop, const QueueName& name, Failure& failure);

    QueueService& service_;
    Names names_;
    std::map<groups::PartitionKey, const QueueName*> by_partition_;
    std::set<groups::PartitionKey> listed_;  // all but the idle ones
    std::set<groups::PartitionKey> ready_;
    groups::PartitionKey last_{};
    MonotonicTime visit_at_{};
    Waiters waiters_;
    IdleWorkers idle_workers_;
};

}  // namespace millrace::kafka::queue_service
