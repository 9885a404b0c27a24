// SPDX-License-Identifier: Apache-2.0
//
// Gives each key its position among a group's ranges. It copies the rule by which writers choose a segment of the first
// input, so that well-routed events of a range lie in few segments.
#pragma once

#include "client/client_core.h"
#include "common/model/routing_hash.h"
#include "proto/records/workers.pb.h"

namespace millrace::client::keyed {

// Pure.
class Routing {
public:
    explicit Routing(const records::WorkersRouting& stored) : is_topic_{stored.is_topic()} {
        for (int i = 0; i < std::min(stored.lows_size(), stored.highs_size()); ++i)
            topic_.partitions.push_back({stored.lows(i), stored.highs(i)});
    }

    double position_of(std::string_view key) const {
        return is_topic_ ? topic_.position_of(as_bytes(key)) : routing_position(key);
    }
    // Null unless a store can compute the positions of a topic's records.
    const KeyRouting* of_topic() const { return is_topic_ ? &topic_ : nullptr; }
    bool operator==(const Routing& other) const {
        return is_topic_ == other.is_topic_ && topic_.partitions == other.topic_.partitions;
    }

private:
    bool is_topic_;
    KeyRouting topic_;
};

}  // namespace millrace::client::keyed
