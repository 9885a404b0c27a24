// SPDX-License-Identifier: Apache-2.0
//
// Gets retention's facts from the nodes that have them: one call describePartitions to each node with partitions of the
// topic, and the subscribing queues from any node that runs queues (docs/formats/topic-cuts.md).
// Thread rule: one executor. Lifetime: the arguments outlive it, and it outlives its calls and close().
#pragma once

#include <map>
#include <memory>
#include <string>

#include "controller/retention/topic_facts.h"
#include "controller/server/controller.h"

namespace millrace::controller {

class NodeFacts final : public retention::TopicFacts {
public:
    NodeFacts(Runtime runtime, rpc::Rpc& rpc, segments::Segments& segments, const ControllerOptions& options)
        : TopicFacts{segments, runtime.clock}, runtime_{runtime}, rpc_{rpc}, options_{options} {}

    Task<Result<records::PartitionsReply>> describe(records::PartitionsRequest request) override;
    Task<Result<records::KafkaGroups>> find_queues(std::string scope, std::uint64_t topic_id) override;
    // Serves proto::kDescribePartitionsMethod.
    Task<Result<records::PartitionsReply>> answer(records::PartitionsRequest request);
    // Ends the calls to other nodes.
    Task<void> close();

private:
    Task<Result<records::PartitionsReply>> ask_node(cluster::NodeId node, records::PartitionsRequest request);
    Task<Result<std::string>> call(Endpoint node, std::string method, std::string body, std::chrono::seconds limit);

    const Runtime runtime_;
    rpc::Rpc& rpc_;
    const ControllerOptions& options_;
    std::map<std::string, std::unique_ptr<rpc::Channel>> channels_;  // by address
    bool is_closed_ = false;
};

}  // namespace millrace::controller
