// SPDX-License-Identifier: Apache-2.0
//
// Turns a node's view of its cluster into the map for groups, queues and Kafka's clients. Pure; any thread.
#pragma once

#include <string>

#include "common/cluster/state.h"
#include "server/topics/options.h"

namespace millrace::server {

kafka::topic_service::ClusterMap kafka_map(const cluster::ClusterState& state, std::string cluster_id,
                                           cluster::NodeId self);

}  // namespace millrace::server
