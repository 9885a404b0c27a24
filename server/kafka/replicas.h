// SPDX-License-Identifier: Apache-2.0
//
// The replicas that Kafka's tools see (docs/internals/decisions/kafka-port.md). A partition has none of its own,
// because the cluster's log holds the copies. So its replicas are nodes that could take it over. Values; any thread.
#pragma once

#include <cstdint>
#include <vector>

#include "common/kafka/messages/cluster.h"
#include "server/topics/failure.h"
#include "server/topics/options.h"
#include "server/topics/topic_cache.h"

namespace millrace::kafka::port {

using namespace topic_service;

class Replicas {
public:
    explicit Replicas(const ClusterMap& cluster);

    // The factor of a topic that has asked for so many replicas, or with 0 for the default.
    std::int32_t factor(std::int32_t asked) const;
    // REQUIRES: the topic has this partition.
    MetadataResponse::Partition describe(const Topic& topic, std::int32_t index) const;
    // Fails unless these are `count` different nodes of the cluster, and at least one.
    Failure check(const std::vector<std::int32_t>& ids, std::size_t count) const;

private:
    struct Member {
        std::int32_t id = kNoBroker;
        bool is_up = false;
    };

    std::vector<Member> ring_;           // sorted by id
    std::vector<std::int32_t> leaders_;  // by container
    std::int32_t copies_;
};

}  // namespace millrace::kafka::port
