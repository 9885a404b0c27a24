// SPDX-License-Identifier: Apache-2.0
//
// Serves the call kafkaQueues from the partitions of this node, and checks no permission.
// Thread rule: the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/records/queue_calls.pb.h"
#include "server/groups/local_groups.h"
#include "server/queues/queues.h"

namespace millrace::kafka::queue_service {

// Names one lock. A value; any thread.
struct Receipt {
    // Accepts only what to_string() returns.
    static std::optional<Receipt> parse(std::string_view text);
    std::string to_string() const;

    std::string topic;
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
    Task<records::QueueReply> answer(records::QueueRequest request);

private:
    using Request = records::QueueRequest;
    using Reply = records::QueueReply;
    struct LoopQueues {
        Loop* loop = nullptr;
        std::vector<QueueName> names{};
        // Only that loop uses these two.
        Subrequest* waiting = nullptr;
        bool is_cancelled = false;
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
    Task<void> settle(const Request& request, Reply& reply);

    Shared& shared_;
    LocalGroups& local_;
    QueueService& service_;
    std::map<std::string, Large> large_;  // by scope and receipt
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::kafka::queue_service
