// SPDX-License-Identifier: Apache-2.0
//
// The bookies that a cluster's logs may use. The cluster's `log` setting chooses between two kinds: Apache's, which
// BookKeeper's root in ZooKeeper lists, and the built-in ones, which the registrations of nodes describe. Logs can
// always reach both kinds, because older ledgers may lie on either.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; sessions and view outlive it.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/cluster/view.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::server {

// "mr-<node>"
ledger::BookieId built_in_bookie(cluster::NodeId node);
bool is_built_in(const ledger::BookieId& bookie);

class ClusterBookies final : public ledger::Bookies {
public:
    // A node that has lost its session registers again within this time. Its bookie stays writable meanwhile.
    static constexpr std::chrono::seconds kGrace{1};

    // Takeovers do not wait for an evicted node's bookie during this time. Later they try it again, because it may only
    // lack ZooKeeper.
    static constexpr std::chrono::seconds kShunnedFor{5};

    // Returns a connection if the bookie runs in this process, otherwise null. With `loop`, it is a new one for that
    // loop.
    using ConnectLocally =
        std::function<std::shared_ptr<ledger::BookieConnection>(const ledger::BookieId&, const Runtime* loop)>;

    // `apache` reaches Apache's bookies; null means the runtime's network.
    ClusterBookies(Runtime runtime, metadata::Sessions& sessions, const cluster::View& view, std::string password,
                   ConnectLocally connect_locally = nullptr, Network* apache = nullptr);

    // Call this after every change of the view, and several times a second.
    void follow();

    std::vector<ledger::BookieId> writable() const override;
    bool is_retiring(const ledger::BookieId& bookie) const override;
    bool is_pinning(ledger::LedgerId ledger) const override;
    std::string host_of(const ledger::BookieId& bookie) const override;
    std::string zone_of(const ledger::BookieId& bookie) const override;
    Task<Result<std::shared_ptr<ledger::BookieConnection>>> connect(ledger::BookieId bookie,
                                                                    Deadline deadline) override;
    Task<Result<std::shared_ptr<ledger::BookieConnection>>> open_lane(ledger::BookieId bookie,
                                                                      ledger::LaneSite site) override;
    Task<void> close() override { return listed_->close(); }

    // Whether too few bookies have free space to form a quorum. Writers must then wait, and the logs use the
    // bookies' reserves.
    bool lack_room() const { return lack_room_; }
    // Whether `copies` bookies remain without a drained node's bookie. The lowest drained id retires first.
    bool can_spare(cluster::NodeId drained) const;

private:
    struct BuiltIn {
        cluster::NodeId node = cluster::kNoNode;
        cluster::BookieReport report;
        std::optional<MonotonicTime> gone_since{};
    };

    bool is_just_evicted(const BuiltIn& known) const;
    bool is_allowed(bool built_in) const;
    std::vector<ledger::BookieId> writable_of_apache() const;
    std::optional<Endpoint> address_of(const ledger::BookieId& bookie) const;

    Clock& clock_;
    const cluster::View& view_;
    const ConnectLocally connect_locally_;
    // Includes the bookies of nodes that are gone: a node without ZooKeeper still serves at its last address.
    std::map<ledger::BookieId, BuiltIn> built_in_;
    const std::unique_ptr<ledger::Bookies> listed_;
    bool lack_room_ = false;
};

}  // namespace millrace::server
