// SPDX-License-Identifier: Apache-2.0
//
// Serves the call kafkaGroups on the controller's port, for the command line and the REST API. The node that gets the
// call checks the user's permissions, which depend on the group's topics, and asks the coordinators as a node.
// Thread rule: the main loop. Lifetime: the arguments outlive it, and it outlives its calls.
#pragma once

#include <string>
#include <vector>

#include "server/kafka/local_groups.h"

namespace millrace::kafka::port {

class GroupAdmin {
public:
    GroupAdmin(Shared& shared, LocalGroups& local) : shared_{shared}, local_{local} {}

    Task<Result<std::string>> handle(rpc::Request request);
    // Joins the answers of all nodes. A failure becomes a trouble.
    Task<records::KafkaGroups> ask_all(records::KafkaGroupsRequest request);

private:
    using Request = records::KafkaGroupsRequest;
    using Answer = Task<Result<records::KafkaGroups>>;

    Answer ask_node(const ClusterMap& cluster, const ClusterMap::Node& node, Request request);
    Answer ask_owner(Request request);
    Answer list(const Caller& caller, Request request);
    Answer serve_group(const Caller& caller, Request request);
    Answer copy_offsets(Request request);
    Answer list_transactions(const Caller& caller, Request request);
    Answer abort_transaction(const Caller& caller, Request request);
    // Fills in the offsets of the request's topics.
    Task<Result<void>> locate(Request& request);

    Shared& shared_;
    LocalGroups& local_;
};

}  // namespace millrace::kafka::port
