// SPDX-License-Identifier: Apache-2.0
//
// Notices a connection that keeps asking this node for another node's partitions.
//
// If two Metadata replies name different leaders in quick succession, librdkafka can stay at the wrong one until the
// leader changes again. One reply without a leader is such a change (docs/internals/decisions/kafka-port.md).
// Thread rule: the session's loop.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>

#include "common/runtime/clock.h"
#include "server/topics/options.h"

namespace millrace::kafka::port {

using topic_service::ClusterMap;
using topic_service::kNoBroker;

class Misdirections {
public:
    // A healthy client has found the new leader long before.
    static constexpr std::chrono::seconds kStuckAfter{3};
    // After this pause, a refusal belongs to another move.
    static constexpr std::chrono::seconds kLife{30};

    void note_refused(std::uint32_t container, MonotonicTime now) {
        Refusals& refusals = refusals_.try_emplace(container, Refusals{now, now}).first->second;
        if (now - refusals.last > kLife) refusals.first = now;
        refusals.last = now;
    }

    // Removes from the map, once, each leader that the client fails to follow. Returns whether there was any.
    bool hide_leaders(ClusterMap& cluster, MonotonicTime now) {
        bool has_hidden = false;
        std::erase_if(refusals_, [&](const auto& entry) {
            const auto& [container, refusals] = entry;
            const ClusterMap::Node* const leader = cluster.server_of(container);
            if (leader == nullptr || leader->id == cluster.self || now - refusals.last > kLife) return true;
            if (refusals.last - refusals.first < kStuckAfter) return false;
            cluster.servers[container] = kNoBroker;
            has_hidden = true;
            return true;
        });
        return has_hidden;
    }

private:
    struct Refusals {
        MonotonicTime first;
        MonotonicTime last;
    };

    std::map<std::uint32_t, Refusals> refusals_;  // by container
};

}  // namespace millrace::kafka::port
