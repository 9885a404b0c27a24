// SPDX-License-Identifier: Apache-2.0
//
// A node's memory of `millrace cluster trust-disks`: which containers had no server at that moment, which nodes were
// removed, and which bookies ran (docs/internals/decisions/repair.md). Nothing stores this, so a node that starts later
// accepts no loss.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; view and bookies outlive it.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "common/cluster/view.h"
#include "common/runtime/gate.h"
#include "segmentstore/log/ledger/accepted_loss.h"

namespace millrace::server {

class LossAcceptance final : public ledger::AcceptedLoss {
public:
    // The node must learn of a call within this time, and reach the bookies within as much again. Later it could take a
    // newer fault for an accepted one.
    static constexpr std::chrono::seconds kDelayMax{5};
    // The command looks five times a second. A longer report would only keep `wait-healthy` waiting.
    static constexpr std::chrono::seconds kReportFor{10};

    LossAcceptance(Runtime runtime, cluster::View& view, ledger::Bookies& bookies)
        : runtime_{runtime}, view_{view}, bookies_{bookies} {}

    // Call this after every change of the view, and several times a second.
    void follow();
    // Names the containers that have just lost events, or may have; empty: none.
    std::string trouble() const;
    // Waits for connections, so close the bookies first.
    Task<void> close() { return gate_.close(); }

    bool covers(ContainerId log) const override { return logs_.contains(log); }
    bool is_removed(const ledger::BookieId& bookie) const override;
    bool has_same_disk(const ledger::BookieConnection& connection) const override;
    bool was_in_doubt(const ledger::BookieId& bookie) const override { return in_doubt_.contains(bookie); }
    void note_loss(ContainerId log, std::uint64_t dropped) override;

private:
    Task<void> accept(std::uint64_t call);
    Task<void> connect(ledger::BookieId bookie, std::uint64_t call);
    void note_nodes();

    const Runtime runtime_;
    cluster::View& view_;
    ledger::Bookies& bookies_;
    std::optional<std::uint64_t> calls_;  // as last seen in the settings
    MonotonicTime current_at_{};          // when follow() last had a current view
    std::set<ContainerId> logs_;
    std::set<ledger::BookieId> kept_;  // the bookies of all nodes that the cluster has had since the call
    std::set<ledger::BookieId> in_doubt_;
    std::map<ledger::BookieId, std::weak_ptr<ledger::BookieConnection>> connections_;
    std::map<ContainerId, std::uint64_t> losses_;
    MonotonicTime report_until_{};
    Gate gate_;
};

}  // namespace millrace::server
