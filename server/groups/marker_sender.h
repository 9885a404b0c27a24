// SPDX-License-Identifier: Apache-2.0
//
// Takes the markers of transactions to their partitions and groups: directly on this node, and through the data
// port on others (docs/internals/decisions/kafka-groups.md#transactions). It retries nothing; the coordinator does.
// Thread rule: its loop. Lifetime: close() must have completed before the store ends.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "server/groups/coordinators.h"

namespace millrace::controller::segments {
class WireSegments;
}  // namespace millrace::controller::segments

namespace millrace::kafka::group_service {

class MarkerSender final : public groups::MarkerChannel {
public:
    // `main` is the main loop's object, or null for that one itself.
    MarkerSender(Loop& loop, MarkerSender* main) : loop_{loop}, main_{main != nullptr ? *main : *this} {}

    void deliver(ContainerHandle container, container::Dependency after, groups::TransactionMarker marker,
                 Report report) override;
    void note(const groups::GroupKey& key, groups::Decision decision) override;
    Task<void> close();

    static void describe_metrics();

private:
    using Link = controller::segments::WireSegments;
    struct Peer {
        Endpoint address;
        std::shared_ptr<Link> link;
        bool has_failed = false;  // so the node may have a new address
    };

    Task<std::vector<Code>> send(const groups::TransactionMarker& marker);
    Task<std::vector<Code>> send_to(std::int32_t node, groups::TransactionMarker marker);
    // Only the main loop's object has links.
    std::shared_ptr<Link> link_to(std::int32_t node);
    Task<std::vector<Code>> call_peer(std::int32_t node, const groups::TransactionMarker& marker);

    Loop& loop_;
    MarkerSender& main_;
    ClusterMap cluster_;
    MonotonicTime refresh_at_ = MonotonicTime::min();
    std::map<std::int32_t, Peer> peers_;
    RateLimit warnings_ = kPeerLogLimit;
    Gate gate_;
};

// Writes a marker on this node, and returns a code for each part. Any loop.
Task<std::vector<Code>> write_marker(Shared& shared, const groups::TransactionMarker& marker);
// Writes another node's marker on this one, and returns an i16 code for each part. Any loop. Errors: as
// groups::decode_marker().
Task<Result<Bytes>> serve_marker(Shared& shared, Bytes bytes);

}  // namespace millrace::kafka::group_service
