// SPDX-License-Identifier: Apache-2.0
//
// The shared state of a cluster: a registration for each running node, and the map of containers
// (docs/internals/decisions/failover.md). This state only decides which node tries to serve a container. The epoch in
// the log's record decides which one owns it, so stale state costs time and never data. Values; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/cluster/node_report.h"
#include "common/cluster/settings.h"
#include "common/metadata/metadata_store.h"
#include "common/model/ids.h"
#include "common/runtime/network.h"

namespace millrace::cluster {

using NodeId = std::uint32_t;
inline constexpr NodeId kNoNode = 0;

inline constexpr std::string_view kNodesPath = "/cluster/nodes";
inline constexpr std::string_view kMapPath = "/cluster/map";
std::string registration_path(NodeId node);
// A node answers by this name on its data port.
inline std::string name_in_cluster(NodeId node, const std::string& cluster) {
    return "node " + std::to_string(node) + " of cluster " + cluster;
}

// The numbers are those of records::NodeState. A registration never says kGone.
enum class NodeState : std::uint8_t { kStarting = 0, kServing = 1, kLeaving = 2, kGone = 3 };
std::string_view to_string(NodeState state);

// A segment store's report on its containers.
struct ContainerReport {
    std::set<ContainerId> serving;
    std::set<ContainerId> unservable;    // another node should try these
    std::uint32_t under_replicated = 0;  // logs with entries on too few bookies
    std::set<ContainerId> released{};    // ready for their next owner, which need not wait any longer
    std::set<ContainerId> awaited{};     // this node takes them over as soon as their owner has released them
    bool operator==(const ContainerReport&) const = default;
};

struct Registration {
    NodeId id = kNoNode;
    // Identifies the installation. It survives restarts, but differs on another machine or in a copied data directory.
    std::uint64_t place = 0;
    NodeState state = NodeState::kStarting;
    std::optional<Endpoint> controller;  // empty if the node runs no controller
    std::optional<Endpoint> data;        // for clients; empty if the node runs no segment store
    Endpoint data_inside;                // the same port, for controllers
    ContainerReport containers;
    NodeReport report{};
    std::set<metadata::ChangeId> suspects{};  // the registrations of watched nodes that do not answer (eviction.h)
    std::uint32_t wrong_evictions = 0;        // the node is on probation; each doubles its wait for containers
    std::optional<Endpoint> kafka{};          // for Kafka's clients; empty if that port is off
    std::map<std::string, Endpoint> kafka_listeners{};  // further addresses of that port, by name

    // The address by which people know the node.
    Endpoint address() const { return controller.value_or(data.value_or(Endpoint{})); }
    bool takes_containers() const { return data && state != NodeState::kLeaving; }
    bool operator==(const Registration&) const = default;
};

struct Member : Registration {
    metadata::Stat stat;  // the stat of its znode
};

struct ContainerMap {
    std::vector<NodeId> assigned;            // by container
    std::map<NodeId, Endpoint> known;        // nodes that the leader has seen, including those that are gone
    std::set<NodeId> drained{};              // nodes that should serve no container
    std::map<ContainerId, NodeId> pinned{};  // where operators want containers

    // Nodes that their peers have evicted, each with the registration that it lost.
    std::map<NodeId, metadata::ChangeId> evicted{};
    std::map<NodeId, std::string> zones{};  // of the known nodes that have one

    // Drops all that the map knows about a node, except for its assignments.
    void forget(NodeId node);
    bool operator==(const ContainerMap&) const = default;
};

inline constexpr std::uint32_t kNodesPerPace = 25;
inline constexpr std::uint32_t kPaceMax = 8;

struct ClusterState {
    std::map<NodeId, Member> members;
    ContainerMap map;
    metadata::Version map_version;
    Settings settings{};

    std::uint32_t containers() const { return static_cast<std::uint32_t>(map.assigned.size()); }
    // Null: the node is not registered.
    const Member* member(NodeId node) const;
    // The node that should serve the container, if it is a registered segment store.
    const Member* assignee(ContainerId container) const;
    // Whether the assignee reports that it serves the container.
    bool is_in_place(ContainerId container) const;
    // A node that says that it serves the container: its assignee, or else the previous owner during a move.
    const Member* server(ContainerId container) const;
    // False for a store that leaves, is drained, or is too old for the cluster.
    bool may_have_containers(const Member& node) const;
    // The controller with the oldest registration. No older one can appear, so two never both believe that they lead.
    NodeId leader() const;
    // The zone that counts for placement: the last one that the node reported.
    std::string_view zone_of(NodeId node) const;
    // A node makes its periodic calls to all others this many times less often, so that it makes no more of them in a
    // large cluster than in one of kNodesPerPace nodes.
    std::uint32_t pace() const;
};

std::string encode(const Registration& registration);
std::string encode(const ContainerMap& map);
// kCorrupt; kUnsupported when a newer version wrote the record.
Result<Registration> decode_registration(const std::string& bytes);
Result<ContainerMap> decode_map(const std::string& bytes, std::uint32_t containers);

}  // namespace millrace::cluster
