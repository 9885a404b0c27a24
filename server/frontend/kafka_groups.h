// SPDX-License-Identifier: Apache-2.0
//
// Asks a controller about Kafka's groups and transactions, and describes them in JSON, for the command line and the
// REST API.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "client/control/controller_client.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::server {

// A controller without a store has no groups: a list is then empty, and any other request fails with kNotFound.
// Thread rule: the client's executor.
Task<Result<records::KafkaGroups>> ask_kafka_groups(client::ControllerClient& controller,
                                                    records::KafkaGroupsRequest request);
// Makes one call, and leaves the reply to the caller. A change takes effect at most once.
Task<Result<records::KafkaGroups>> send_to_kafka_groups(client::ControllerClient& controller,
                                                        records::KafkaGroupsRequest request,
                                                        client::CallTimeouts timeouts);
// Returns the action that issues the request's ticket, or nothing if the request changes nothing.
std::optional<records::KafkaGroupsRequest::Action> ticket_action(const records::KafkaGroupsRequest& request);

// Pure. A group of a list has no members and partitions, so `in_detail` is false for it.
nlohmann::ordered_json kafka_group_as_json(const records::KafkaGroup& group, bool in_detail);
// Both are pure. The status has the words of our own transactions.
nlohmann::ordered_json kafka_transaction_as_json(const records::KafkaTransaction& transaction);
std::string kafka_transaction_status(const records::KafkaTransaction& transaction);
// Pure. Names the member that holds up a queue, or else gives too little of its holder to make a receipt.
std::string blocking_holder(const records::KafkaGroup::Partition& partition);
// Pure. The greatest lag comes first, and an unknown one before all.
void sort_by_lag(records::KafkaGroups& list);
// REQUIRES: this reply to RETRY has a trouble.
Error unfinished_retry(const records::KafkaGroups& reply);

}  // namespace millrace::server
