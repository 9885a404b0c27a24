// SPDX-License-Identifier: Apache-2.0
//
// A process gives these options to its groups, its queues and its Kafka port. They call the functions on the main loop.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/auth/authenticator.h"
#include "common/model/topic_settings.h"
#include "common/rpc/rpc.h"
#include "common/runtime/network.h"

namespace millrace::kafka::topic_service {

inline constexpr std::int32_t kNoBroker = -1;

// The nodes that run groups and queues, and their containers. It may be stale, because the containers refuse what they
// do not own.
struct ClusterMap {
    struct Node {
        std::int32_t id = kNoBroker;
        Endpoint address{};                           // of its Kafka port; the port is 0 if it has none
        std::string zone{};                           // empty: none
        Endpoint controller{};                        // as other nodes reach it
        Endpoint data{};                              // likewise
        std::string name{};                           // by which its data port answers; empty: any
        std::map<std::string, Endpoint> listeners{};  // further addresses, by name
    };

    // Null unless one of `nodes` serves the container.
    const Node* server_of(std::uint32_t container) const {
        for (const Node& node : nodes) {
            if (container < servers.size() && node.id == servers[container]) return &node;
        }
        return nullptr;
    }

    // The cluster as Kafka's clients see it: without the nodes that have no Kafka port.
    ClusterMap for_kafka_clients() && {
        std::erase_if(nodes, [](const Node& node) { return node.address.port == 0; });
        return std::move(*this);
    }
    // Whether the container's node runs no groups, in a cluster without any Kafka port. Such a cluster may never have
    // had a group, so this is no passing fault.
    bool lacks_groups(std::uint32_t container) const {
        return container < servers.size() && servers[container] != kNoBroker && server_of(container) == nullptr &&
               std::ranges::all_of(nodes, [](const Node& node) { return node.address.port == 0; });
    }

    std::string id;
    std::int32_t self = kNoBroker;
    std::vector<Node> nodes{};            // each has a controller and a store
    std::vector<std::int32_t> servers{};  // the node of each container
    std::vector<std::int32_t> absent{};   // the nodes that are down, and that the cluster expects back
    std::int32_t copies = 1;              // of each entry of a log
};

struct Options {
    std::string scope = "kafka";  // for a client whose login names none
    bool creates_topics = true;   // on first use
    std::int32_t partitions = 1;  // of a topic whose creator names no number
    // For fetched records, expanded batches and large requests. Frames count against the store's budgets.
    std::size_t memory_bytes = std::size_t{512} << 20;
    // See groups::Rules.
    std::chrono::milliseconds group_delay = std::chrono::seconds{3};
    std::chrono::milliseconds offset_retention = std::chrono::days{7};
    bool keeps_offsets = true;
    std::chrono::milliseconds session_min = std::chrono::seconds{6};
    std::chrono::milliseconds session_max = std::chrono::minutes{30};
    std::size_t group_members_max = 4096;
    std::map<std::string, std::string, std::less<>> group_defaults{};
    TopicSettings topic_defaults{};  // of the topics that the port creates
    bool has_tls = false;

    // Reaches the controller of this process, through its guard.
    rpc::Handler controller{};
    std::function<ClusterMap()> cluster{};
    // Connects to another node's controller, as this node.
    std::function<std::unique_ptr<rpc::Channel>(Endpoint)> channel{};

    // Null if security is off. It must outlive the port.
    auth::Authenticator* authenticator = nullptr;
    // With these the port calls the controller on its own behalf. REQUIRES: an authenticator.
    std::function<auth::Credentials()> node_credentials{};
    // Returns the token for another node's data port. Any loop may call it.
    std::function<std::string()> node_token{};
    // A connection's credentials are checked again after this time.
    std::chrono::nanoseconds login_life = auth::kDefaultTokenLife;

    // With these the port reads preludes from the stores. Null: the network of the port's runtime.
    Network* store_network = nullptr;
    // Turns a store's address for clients into one that this process reaches.
    std::function<Endpoint(const Endpoint&)> inside = [](const Endpoint& store) { return store; };
};

}  // namespace millrace::kafka::topic_service
