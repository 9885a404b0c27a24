// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/state.h"

#include <algorithm>

#include "common/cluster/records.h"

namespace millrace::cluster {

std::string registration_path(NodeId node) { return std::string{kNodesPath} + "/" + std::to_string(node); }

std::string_view to_string(NodeState state) {
    switch (state) {
        case NodeState::kStarting:
            return "starting";
        case NodeState::kServing:
            return "serving";
        case NodeState::kLeaving:
            return "leaving";
        case NodeState::kGone:
            break;
    }
    return "gone";
}

void ContainerMap::forget(NodeId node) {
    evicted.erase(node);
    zones.erase(node);
    known.erase(node);
    drained.erase(node);
    std::erase_if(pinned, [node](const auto& pin) { return pin.second == node; });
}

const Member* ClusterState::member(NodeId node) const {
    const auto found = members.find(node);
    return found == members.end() ? nullptr : &found->second;
}

const Member* ClusterState::assignee(ContainerId container) const {
    const Member* const node = member(map.assigned.at(container.number()));
    return node != nullptr && node->data ? node : nullptr;
}

bool ClusterState::is_in_place(ContainerId container) const {
    const Member* const node = assignee(container);
    return node != nullptr && node->containers.serving.contains(container);
}

const Member* ClusterState::server(ContainerId container) const {
    if (is_in_place(container)) return assignee(container);
    for (const auto& [id, node] : members) {
        if (node.data && node.containers.serving.contains(container)) return &node;
    }
    return nullptr;
}

bool ClusterState::may_have_containers(const Member& node) const {
    return node.takes_containers() && !map.drained.contains(node.id) && node.report.level >= settings.level;
}

NodeId ClusterState::leader() const {
    const Member* oldest = nullptr;
    for (const auto& [id, node] : members) {
        if (node.controller && (oldest == nullptr || node.stat.created < oldest->stat.created)) oldest = &node;
    }
    return oldest == nullptr ? kNoNode : oldest->id;
}

std::string_view ClusterState::zone_of(NodeId node) const {
    if (const Member* const running = member(node)) return running->report.zone;
    const auto known = map.zones.find(node);
    return known == map.zones.end() ? std::string_view{} : known->second;
}

std::uint32_t ClusterState::pace() const {
    const auto nodes = static_cast<std::uint32_t>(members.size());
    return std::clamp<std::uint32_t>((nodes + kNodesPerPace - 1) / kNodesPerPace, 1, kPaceMax);
}

std::string encode(const Registration& registration) {
    records::NodeRegistration record;
    record.set_version(kRecordVersion);
    record.set_id(registration.id);
    record.set_place(registration.place);
    record.set_state(static_cast<records::NodeState>(registration.state));
    if (registration.controller) set_address(record.mutable_controller(), *registration.controller);
    if (registration.data) {
        set_address(record.mutable_data(), *registration.data);
        set_address(record.mutable_data_inside(), registration.data_inside);
    }
    for (const ContainerId container : registration.containers.serving) record.add_serving(container.number());
    for (const ContainerId container : registration.containers.unservable) record.add_unservable(container.number());
    record.set_under_replicated(registration.containers.under_replicated);
    for (const ContainerId container : registration.containers.released) record.add_released(container.number());
    for (const ContainerId container : registration.containers.awaited) record.add_awaited(container.number());
    set_report(record.mutable_report(), registration.report);
    for (const metadata::ChangeId suspect : registration.suspects) record.add_suspects(suspect.number());
    record.set_wrong_evictions(registration.wrong_evictions);
    if (registration.kafka) set_address(record.mutable_kafka(), *registration.kafka);
    for (const auto& [name, address] : registration.kafka_listeners) {
        records::NodeRegistration::Listener& listener = *record.add_listeners();
        listener.set_name(name);
        set_address(listener.mutable_address(), address);
    }
    return record.SerializeAsString();
}

Result<Registration> decode_registration(const std::string& bytes) {
    MR_TRY(const auto record, parse_record<records::NodeRegistration>(bytes, "the registration of a node"));
    if (record.id() == kNoNode) return Error{ErrorCode::kCorrupt, "the registration of a node has no id"};
    Registration registration;
    registration.id = record.id();
    registration.place = record.place();
    MR_TRY(registration.state, to_state(record.state()));
    if (record.has_controller()) registration.controller = to_endpoint(record.controller());
    if (record.has_data()) {
        registration.data = to_endpoint(record.data());
        registration.data_inside = to_endpoint(record.data_inside());
    }
    for (const std::uint32_t number : record.serving()) registration.containers.serving.emplace(number);
    for (const std::uint32_t number : record.unservable()) registration.containers.unservable.emplace(number);
    registration.containers.under_replicated = record.under_replicated();
    for (const std::uint32_t number : record.released()) registration.containers.released.emplace(number);
    for (const std::uint32_t number : record.awaited()) registration.containers.awaited.emplace(number);
    registration.report = to_report(record.report());
    for (const std::uint64_t suspect : record.suspects()) registration.suspects.emplace(suspect);
    registration.wrong_evictions = record.wrong_evictions();
    if (record.has_kafka()) registration.kafka = to_endpoint(record.kafka());
    for (const auto& listener : record.listeners())
        registration.kafka_listeners[listener.name()] = to_endpoint(listener.address());
    return registration;
}

std::string encode(const ContainerMap& map) {
    records::ContainerMap record;
    record.set_version(kRecordVersion);
    for (const NodeId node : map.assigned) record.add_assigned(node);
    for (const auto& [id, address] : map.known) {
        records::ContainerMap::Node& node = *record.add_known();
        node.set_id(id);
        set_address(node.mutable_address(), address);
        if (const auto zone = map.zones.find(id); zone != map.zones.end()) node.set_zone(zone->second);
    }
    for (const NodeId node : map.drained) record.add_drained(node);
    for (const auto& [node, registration] : map.evicted) {
        records::ContainerMap::Eviction& eviction = *record.add_evicted();
        eviction.set_node(node);
        eviction.set_registration(registration.number());
    }
    if (!map.pinned.empty()) record.mutable_pinned()->Resize(record.assigned_size(), kNoNode);
    for (const auto& [container, node] : map.pinned) record.set_pinned(static_cast<int>(container.number()), node);
    return record.SerializeAsString();
}

Result<ContainerMap> decode_map(const std::string& bytes, std::uint32_t containers) {
    MR_TRY(const auto record, parse_record<records::ContainerMap>(bytes, "the map of containers"));
    ContainerMap map;
    map.assigned.assign(record.assigned().begin(), record.assigned().end());
    if (map.assigned.size() != containers) {
        return Error{ErrorCode::kCorrupt, "the map has " + std::to_string(map.assigned.size()) +
                                              " containers, but the cluster has " + std::to_string(containers)};
    }
    for (const records::ContainerMap::Node& node : record.known()) {
        map.known[node.id()] = to_endpoint(node.address());
        if (!node.zone().empty()) map.zones[node.id()] = node.zone();
    }
    map.drained.insert(record.drained().begin(), record.drained().end());
    for (const auto& eviction : record.evicted()) map.evicted.emplace(eviction.node(), eviction.registration());
    for (int number = 0; number < std::min(record.pinned_size(), record.assigned_size()); ++number) {
        if (record.pinned(number) != kNoNode)
            map.pinned.emplace(static_cast<std::uint32_t>(number), record.pinned(number));
    }
    return map;
}

}  // namespace millrace::cluster
