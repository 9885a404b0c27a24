// SPDX-License-Identifier: Apache-2.0
//
// Tells clients where the nodes of a cluster are. The Java client keeps the address of a segment store for 20 seconds
// and more, even if nothing answers there. So store_of() waits for a successor instead of naming a dead store.
// Thread rule: one executor. Lifetime: view and links outlive it; no call may be running at destruction.
#pragma once

#include <chrono>
#include <cstddef>

#include "common/cluster/view.h"
#include "controller/cluster/store_links.h"
#include "controller/service/topology.h"

namespace millrace::controller {

class ClusterTopology final : public service::Topology {
public:
    static constexpr std::chrono::seconds kHoldMax{20};
    // During a move, a call waits this long for the new owner before it accepts the old one.
    static constexpr std::chrono::milliseconds kMoveTime{500};
    // Held calls must leave room for others below rpc::kMaxRunningCalls. Clients repeat the calls that we refuse.
    static constexpr std::size_t kHeldCallsMax = 1000;
    static constexpr std::chrono::seconds kStatusTime{2};

    ClusterTopology(Clock& clock, cluster::View& view, StoreLinks& links) : clock_{clock}, view_{view}, links_{links} {}

    std::vector<Endpoint> controllers() const override;
    Task<Result<Endpoint>> store_of(std::string segment) override;
    Task<Result<cluster::Status>> status() override;
    std::uint32_t containers() const override { return view_.state().containers(); }
    std::vector<std::uint64_t> owners() const override;
    void stop() override;

private:
    Task<std::optional<Endpoint>> living_server(ContainerId container, bool accept_old_owner);
    Task<Result<Endpoint>> hold(ContainerId container);
    // For a controller without ZooKeeper: the rest of the cluster may have moved the container since.
    Task<Result<Endpoint>> ask_stores(ContainerId container, std::string segment);

    Clock& clock_;
    cluster::View& view_;
    StoreLinks& links_;
    std::size_t held_ = 0;
    bool stopped_ = false;
};

}  // namespace millrace::controller
