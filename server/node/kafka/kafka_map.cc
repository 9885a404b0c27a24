// SPDX-License-Identifier: Apache-2.0
#include "server/node/kafka/kafka_map.h"

#include <algorithm>
#include <utility>

#include "common/load/load_report.h"

namespace millrace::server {

kafka::topic_service::ClusterMap kafka_map(const cluster::ClusterState& state, std::string cluster_id,
                                           cluster::NodeId self) {
    kafka::topic_service::ClusterMap map{.id = std::move(cluster_id), .self = static_cast<std::int32_t>(self)};
    for (const auto& [id, member] : state.members) {
        if (member.kafka || (member.controller && member.data))
            map.nodes.push_back({static_cast<std::int32_t>(id), member.kafka.value_or(Endpoint{}), member.report.zone,
                                 cluster::controller_inside(member), member.data_inside,
                                 cluster::name_in_cluster(id, map.id), member.kafka_listeners});
    }
    for (std::uint32_t container = 0; container < state.containers(); ++container) {
        // An assignee holds requests while the container opens, which is faster than a client's next try.
        const cluster::Member* server = state.server(ContainerId{container});
        if (server == nullptr) server = state.assignee(ContainerId{container});
        map.servers.push_back(server != nullptr ? static_cast<std::int32_t>(server->id)
                                                : kafka::topic_service::kNoBroker);
    }
    for (const auto& [id, address] : state.map.known) {
        const cluster::Member* const member = state.member(id);
        const bool is_down = member == nullptr || (!member->kafka && member->state == cluster::NodeState::kStarting);
        if (is_down && !state.map.drained.contains(id)) map.absent.push_back(static_cast<std::int32_t>(id));
    }
    map.copies = std::max(static_cast<std::int32_t>(state.settings.copies), 1);
    return map;
}

}  // namespace millrace::server
