// SPDX-License-Identifier: Apache-2.0
//
// Serves the call kafkaQueues on the controller's port (docs/formats/kafka-queues.md#the-call-for-workers). It has
// these duties:
//   - It checks the request, the user's permissions and the scope's rate.
//   - It asks the owners of the partitions, as a node. LocalQueueCalls answers there.
//   - It holds the calls of workers that wait for records.
// Thread rule: the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/base/recent.h"
#include "server/queues/local_queue_calls.h"

namespace millrace::kafka::queue_service {

class QueueCalls {
public:
    QueueCalls(Shared& shared, LocalGroups& local, GroupAdmin& admin, QueueService& service)
        : shared_{shared}, nodes_{local.nodes()}, admin_{admin}, work_{shared, local, service} {}
    Task<void> close();

    Task<Result<std::string>> handle(rpc::Request call);

private:
    using Request = records::QueueRequest;
    using Reply = records::QueueReply;
    using Topics = std::vector<TopicHandle>;
    // The calls for one group share this. So each owner gets one waiting call from this node, and not one for each
    // worker.
    struct WorkerGroup {
        std::set<std::string> topics;
        std::string owner;
        Topics placed;  // the topics whose partitions lie in `containers`
        std::set<std::uint32_t> containers;
        MonotonicTime asked_at = MonotonicTime::min();
        Permits asking{1};
        bool is_asking = false;
        std::set<std::int32_t> watched;             // the ids of nodes
        std::multimap<Worker, MonotonicTime> idle;  // those that wait for `ready`, and when they will give up
        Signal ready;
    };
    using WorkerGroupHandle = std::shared_ptr<WorkerGroup>;

    // Returns the group's topics if the caller may use them all, and names them in the request.
    Task<Result<Topics>> admit(const Caller& caller, WorkerGroupHandle workers, Request& request, bool afresh);
    Task<Result<void>> learn_topics(WorkerGroupHandle workers, Request request);
    // In random order. A partition without an owner becomes the reply's trouble.
    std::vector<std::int32_t> owners_of(WorkerGroup& workers, const Topics& topics, Reply& reply) const;
    // A failure becomes the reply's trouble. If a take may have locked records all the same, the reply has `ready`.
    Task<Reply> ask_node(std::int32_t id, const Request& request);
    Task<Reply> ask_owners(WorkerGroup& workers, const Topics& topics, const Request& request);

    Task<Reply> wait(WorkerGroupHandle workers, const Topics& topics, const Request& request);
    Task<void> watch(WorkerGroupHandle workers, std::int32_t node, Request request);
    // `containers` has the place of each receipt, if the group has its partition.
    using Containers = std::vector<std::optional<ContainerId>>;
    Task<Reply> take(WorkerGroupHandle workers, const Topics& topics, Request& request, const Containers& containers);
    // Repeats ABANDON in the background, until the owners have answered.
    void abandon(WorkerGroupHandle workers, Topics topics, Request request);
    Task<Reply> follow_receipts(const Request& request, const Containers& containers);

    Shared& shared_;
    NodeCalls& nodes_;
    GroupAdmin& admin_;
    LocalQueueCalls work_;
    Recent<std::string, WorkerGroupHandle> worker_groups_{shared_.options.memory_bytes / 128};
    std::size_t waiting_ = 0;
    Gate gate_;
};

}  // namespace millrace::kafka::queue_service
