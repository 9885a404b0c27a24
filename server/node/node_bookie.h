// SPDX-License-Identifier: Apache-2.0
//
// The built-in bookie as a part of a node. It opens when the cluster's logs need it, describes itself in the node's
// registration, drops garbage, and lets logs move away before the node ends (docs/internals/decisions/ledger.md).
// Thread rule: one executor. Lifetime: close() must have completed before destruction; sessions and view outlive it.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "server/node/cluster_bookies.h"
#include "server/node/ledger_collector.h"
#include "server/node/loss_acceptance.h"

namespace millrace::server {

struct NodeBookieOptions {
    bookie::BookieOptions store;  // without `id` and `on_failure`
    Endpoint listen;
    CollectorOptions collector;
    cluster::LogKind log = cluster::LogKind::kBuiltIn;  // the cluster's setting when the node starts
    // Runs when the journal is open, before the bookie serves. After an error it does not serve.
    std::function<Task<Result<void>>(bookie::Bookie&)> before_serving = nullptr;
    // The first network opens the port and reaches built-in bookies; the second reaches Apache's. Null: the runtime's.
    Network* network = nullptr;
    Network* apache_network = nullptr;
};

class NodeBookie {
public:
    // How long a stopping node waits for logs to leave its bookie.
    static constexpr std::chrono::seconds kReleaseTimeout{5};
    // The pause after a bookie could not start in a running node.
    static constexpr std::chrono::seconds kStartAgainAfter{5};

    // Other nodes reach the bookie at `host`.
    NodeBookie(Runtime runtime, metadata::Sessions& sessions, cluster::View& view, cluster::NodeId node,
               std::string host, NodeBookieOptions options);

    // Replays the journal and opens the port, unless the cluster uses Apache's bookies alone and no ledger is left
    // here. Errors: those of Bookie::open(), Bookie::listen() and `before_serving`.
    Task<Result<void>> start();
    // Returns the bookie's part of the registration; empty while it does not serve. Call it several times a second.
    std::optional<cluster::BookieReport> follow(bool leaving);
    // Waits until no log writes here, or none can move. REQUIRES: follow() reports that the node leaves.
    Task<void> released();
    // Begins the bookie's part of Chore::kSweep. The result explains why it has not finished, and is empty once it has.
    std::function<std::string()> sweep();
    Task<void> close();

    // All bookies of the cluster, for this node's logs.
    ClusterBookies& bookies() { return bookies_; }
    LossAcceptance& loss() { return loss_; }
    const LossAcceptance& loss() const { return loss_; }
    // Whether this node's writers must wait for space on the bookies.
    bool lacks_room() const;
    // Null until the journal is open.
    bookie::Bookie* store() const { return store_.get(); }
    // Empty while the port is closed.
    const std::optional<Endpoint>& address() const { return address_; }
    // Set when a write or sync has failed. The process must exit.
    const std::optional<Error>& failure() const { return failure_; }
    // Whether the cluster's logs need this bookie, and its last start in the running node has failed.
    bool cannot_start() const { return !start_error_.empty(); }
    // Empty: none.
    std::string trouble() const;

private:
    Task<Result<void>> open();
    Task<Result<void>> serve();
    Task<void> keep();
    Task<void> start_late();
    Task<void> register_for_tools();
    std::shared_ptr<ledger::BookieConnection> connect_locally(const ledger::BookieId& bookie, const Runtime* loop);
    cluster::BookieState state(const bookie::BookieStatus& status, bool leaving) const;
    std::set<std::int64_t> pinning(const bookie::BookieStatus& status) const;

    const Runtime runtime_;
    metadata::Sessions& sessions_;
    cluster::View& view_;
    const cluster::NodeId node_;
    const ledger::BookieId id_;
    const std::string host_;
    const NodeBookieOptions options_;
    ClusterBookies bookies_;
    LossAcceptance loss_{runtime_, view_, bookies_};
    std::unique_ptr<bookie::Bookie> store_;
    std::optional<LedgerCollector> collector_;
    std::shared_ptr<ledger::BookieConnection> local_;
    std::optional<Endpoint> address_;
    cluster::BookieReport report_;
    MonotonicTime count_due_ = MonotonicTime::min();
    MonotonicTime pinning_due_ = MonotonicTime::min();
    MonotonicTime start_due_ = MonotonicTime::min();
    std::shared_ptr<metadata::MetadataStore> registered_in_;
    std::string start_error_;
    std::optional<Error> failure_;
    Gate gate_;
};

}  // namespace millrace::server
