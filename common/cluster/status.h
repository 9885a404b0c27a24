// SPDX-License-Identifier: Apache-2.0
//
// A summary of the cluster for people: the answer to `millrace cluster status`. Values; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/cluster/state.h"

namespace millrace::cluster {

struct Status {
    struct Node {
        NodeId id = kNoNode;
        NodeState state = NodeState::kGone;
        std::uint32_t containers = 0;  // how many it serves now
        Endpoint address;
        NodeReport report{};  // has only the zone if the node is gone
        bool drained = false;
        std::uint32_t wrong_evictions = 0;  // see Registration
        bool operator==(const Node&) const = default;
    };
    struct Place {
        NodeId server = kNoNode;    // serves the container now
        NodeId assigned = kNoNode;  // should serve it
        NodeId pinned = kNoNode;    // an operator's choice
        bool operator==(const Place&) const = default;
    };

    std::vector<Node> nodes;  // by id
    std::uint32_t containers = 0;
    std::uint32_t under_replicated = 0;
    NodeId leader = kNoNode;
    std::uint32_t level = 0;
    LogKind log = LogKind::kBookKeeper;
    std::vector<Place> places{};  // by container; empty for a standalone server
    std::uint64_t roll_call = 0;
    ByChore<std::uint64_t> chores{};
    std::uint32_t copies = 0;  // 0 if an older controller or a standalone server answered
    std::uint32_t acks = 0;

    // Containers that no node serves now.
    std::uint32_t unserved() const;
    // Containers whose logs would not survive the loss of some zone.
    std::uint32_t unspread() const;
    bool operator==(const Status&) const = default;
};

Status status_of(const ClusterState& state);

std::string encode(const Status& status);
// kCorrupt, kUnsupported.
Result<Status> decode_status(const std::string& bytes);

}  // namespace millrace::cluster
