// SPDX-License-Identifier: Apache-2.0
//
// Serves the call kafkaQueues from the partitions of this node, and checks no permission.
// Thread rule: the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/records/queue_calls.pb.h"
#include "server/groups/local_groups.h"
#include "server/queues/ready_queues.h"

namespace millrace::kafka::queue_service {

// Names one lock. Any thread. Lifetime: the parsed text outlives it.
struct Receipt {
    // Accepts only the text that a take has returned.
    static std::optional<Receipt> parse(std::string_view text);

    std::string_view topic;
    std::int32_t index = 0;
    std::int64_t offset = 0;
    Holder holder = 0;
};

class LocalQueueCalls {
public:
    LocalQueueCalls(Shared& shared, LocalGroups& local, QueueService& service)
        : shared_{shared}, local_{local}, service_{service} {}
    Task<void> close();

    // REQUIRES: the request's limits and receipts are checked.
    Task<records::QueueReply> answer(const records::QueueRequest& request);

private:
    using Request = records::QueueRequest;
    using Reply = records::QueueReply;
    struct LoopQueues {
        Loop* loop = nullptr;
        ReadyQueues::Names names{};
        // Only that loop uses these three.
        std::shared_ptr<ReadyQueues> ready{};
        Subrequest* waiting = nullptr;
        bool is_cancelled = false;
    };
    // The queues of a group on this node, as long as its topics and their owners stay the same.
    struct Placement {
        std::vector<TopicHandle> topics;
        std::vector<std::int32_t> servers;
        std::map<std::size_t, LoopQueues> loops;  // by number
        MonotonicTime used_at{};
    };
    // A record that does not fit into one reply.
    struct Large {
        std::string frame;
        MemoryBudget::Grant grant;
    };

    // In random order, so that no partition starves.
    Task<std::vector<LoopQueues>> queues_of(const Request& request, Reply& reply);
    Task<void> wait(const Request& request, Reply& reply);
    Task<void> take(const Request& request, Reply& reply);
    // Runs on the loop of `own`.
    Task<Taken> take_on_loop(Subrequest& subrequest, const LoopQueues& own, const Request& request, Holder holder,
                             Reply& reply);
    // If all receipts are of one partition on `loop`, this calls `before_sync` there, so that both share a sync.
    Task<void> settle(const Request& request, Reply& reply, const Loop* loop = nullptr,
                      std::function<Task<void>(Subrequest&)> before_sync = nullptr);
    // Answers ABANDON and REPORT.
    Task<void> change_all(const Request& request, Reply& reply);

    Shared& shared_;
    LocalGroups& local_;
    QueueService& service_;
    std::map<std::pair<std::string, std::string>, Placement> placements_;  // by scope and group
    MonotonicTime tidy_at_{};
    std::map<std::string, Large> large_;  // by scope and receipt
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::kafka::queue_service
