// SPDX-License-Identifier: Apache-2.0
//
// Knows by which rule each segment of a stream has got its keys. A worker has one state for each key only if the key
// lies in one segment at a time, and new partitions change the rule.
// Thread rule: executor-confined, one call at a time. Lifetime: the client core outlives it.
#pragma once

#include <set>

#include "client/client_core.h"
#include "common/model/key_routing.h"

namespace millrace::client::keyed {

class RoutingHistory {
public:
    RoutingHistory(ClientCore& client, StreamName stream) : client_{client}, stream_{std::move(stream)} {}

    // Returns null for a segment from the time when the stream was no topic.
    // kUnsupported: between this segment and another one, the keys have no order.
    Task<Result<TopicKeys>> routing_of(SegmentId segment);

private:
    Task<Result<void>> learn_growths();
    Task<Result<void>> check_barrier(StreamEpoch first);
    TopicKeys routing_in(StreamEpoch epoch) const;

    ClientCore& client_;
    const StreamName stream_;
    TopicKeys newest_;
    std::optional<std::pair<StreamEpoch, StreamEpoch>> seen_;  // the epochs of the oldest and the newest segment
    std::vector<StreamEpoch> first_epochs_;                    // of the partitions, by index
    std::set<StreamEpoch> checked_;
};

}  // namespace millrace::client::keyed
