// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/status.h"

#include <algorithm>

#include "common/cluster/records.h"

namespace millrace::cluster {

std::uint32_t Status::unserved() const {
    std::uint32_t left = containers;
    for (const Node& node : nodes) left -= std::min(left, node.containers);
    return left;
}

std::uint32_t Status::unspread() const {
    std::uint64_t logs = 0;
    for (const Node& node : nodes) logs += node.report.unspread;
    // During a move, two nodes report the same log.
    return static_cast<std::uint32_t>(std::min<std::uint64_t>(logs, containers));
}

Status status_of(const ClusterState& state) {
    Status status;
    status.containers = state.containers();
    status.leader = state.leader();
    status.level = state.settings.level;
    status.log = state.settings.log;
    status.roll_call = state.settings.roll_call;
    status.chores = state.settings.chores;
    status.copies = state.settings.copies;
    status.acks = state.settings.acks;
    std::map<NodeId, Status::Node> nodes;
    for (const auto& [id, address] : state.map.known) {
        nodes[id] = {id, NodeState::kGone, 0, address, {.zone = std::string{state.zone_of(id)}}};
    }
    for (const auto& [id, member] : state.members) {
        nodes[id] = {id, member.state, 0, member.address(), member.report};
        nodes[id].wrong_evictions = member.wrong_evictions;
        status.under_replicated += member.containers.under_replicated;
    }
    // During a move, two nodes report the same log.
    status.under_replicated = std::min(status.under_replicated, status.containers);
    for (std::uint32_t number = 0; number < status.containers; ++number) {
        const Member* const server = state.server(ContainerId{number});
        if (server != nullptr) ++nodes[server->id].containers;
        status.places.push_back({server != nullptr ? server->id : kNoNode, state.map.assigned[number]});
    }
    for (const auto& [container, node] : state.map.pinned) status.places[container.number()].pinned = node;
    for (auto& [id, node] : nodes) {
        node.drained = state.map.drained.contains(id);
        status.nodes.push_back(node);
    }
    return status;
}

std::string encode(const Status& status) {
    records::ClusterStatus record;
    record.set_version(kRecordVersion);
    for (const Status::Node& node : status.nodes) {
        records::ClusterStatus::Node& row = *record.add_nodes();
        row.set_id(node.id);
        row.set_state(static_cast<records::NodeState>(node.state));
        row.set_containers(node.containers);
        set_address(row.mutable_address(), node.address);
        if (node.state != NodeState::kGone) {
            set_report(row.mutable_report(), node.report);
        } else if (!node.report.zone.empty()) {
            row.mutable_report()->set_zone(node.report.zone);
        }
        row.set_drained(node.drained);
        row.set_wrong_evictions(node.wrong_evictions);
    }
    for (const Status::Place& place : status.places) {
        records::ClusterStatus::Place& row = *record.add_places();
        row.set_server(place.server);
        row.set_assigned(place.assigned);
        row.set_pinned(place.pinned);
    }
    record.set_level(status.level);
    record.set_log(static_cast<records::LogKind>(status.log));
    record.set_roll_call(status.roll_call);
    set_chores(record, status.chores);
    record.set_copies(status.copies);
    record.set_acks(status.acks);
    record.set_containers(status.containers);
    record.set_under_replicated(status.under_replicated);
    record.set_leader(status.leader);
    return record.SerializeAsString();
}

Result<Status> decode_status(const std::string& bytes) {
    MR_TRY(const auto record, parse_record<records::ClusterStatus>(bytes, "the status of the cluster"));
    Status status;
    for (const records::ClusterStatus::Node& row : record.nodes()) {
        MR_TRY(const NodeState state, to_state(row.state()));
        status.nodes.push_back(
            {row.id(), state, row.containers(), to_endpoint(row.address()),
             state == NodeState::kGone ? NodeReport{.zone = row.report().zone()} : to_report(row.report()),
             row.drained(), row.wrong_evictions()});
    }
    for (const records::ClusterStatus::Place& row : record.places()) {
        status.places.push_back({row.server(), row.assigned(), row.pinned()});
    }
    status.level = record.level();
    status.log = to_log_kind(record.log());
    status.roll_call = record.roll_call();
    status.chores = chores_of(record);
    status.copies = record.copies();
    status.acks = record.acks();
    status.containers = record.containers();
    status.under_replicated = record.under_replicated();
    status.leader = record.leader();
    return status;
}

}  // namespace millrace::cluster
