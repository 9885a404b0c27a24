// SPDX-License-Identifier: Apache-2.0
//
// Takes the begins and ends of transactions to their partitions and groups: directly on this node, and through the
// data port on others (docs/internals/decisions/kafka-transactions.md). It retries nothing; the coordinator does.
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

class Errands final : public groups::Messenger {
public:
    // `main` is the main loop's object, or null for that one itself.
    Errands(Loop& loop, Errands* main) : loop_{loop}, main_{main != nullptr ? *main : *this} {}

    void deliver(ContainerHandle container, container::Dependency after, groups::Errand errand, Report report) override;
    void note(const groups::GroupKey& key, groups::Verdict verdict) override;
    Task<void> close();

    static void describe_metrics();

private:
    using Link = controller::segments::WireSegments;
    struct Peer {
        Endpoint address;
        std::shared_ptr<Link> link;
        bool has_failed = false;  // so the node may have a new address
    };

    Task<std::vector<Code>> send(const groups::Errand& errand);
    Task<std::vector<Code>> send_to(std::int32_t node, groups::Errand errand);
    // Only the main loop's object has links.
    std::shared_ptr<Link> link_to(std::int32_t node);
    Task<std::vector<Code>> call_peer(std::int32_t node, const groups::Errand& errand);

    Loop& loop_;
    Errands& main_;
    ClusterMap cluster_;
    MonotonicTime refresh_at_ = MonotonicTime::min();
    std::map<std::int32_t, Peer> peers_;
    RateLimit warnings_ = kPeerLogLimit;
    Gate gate_;
};

// Performs an errand on this node, and returns a code for each part. Any loop.
Task<std::vector<Code>> perform_errand(Shared& shared, const groups::Errand& errand);
// Performs another node's errand on this one, and returns an i16 code for each part. Any loop. Errors: as
// groups::decode_errand().
Task<Result<Bytes>> serve_errand(Shared& shared, Bytes bytes);

}  // namespace millrace::kafka::group_service
