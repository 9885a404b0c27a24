// SPDX-License-Identifier: Apache-2.0
//
// The life of a node in its cluster: it opens its ports, registers, serves as a controller, a segment store or both,
// and passes its containers on when it ends (docs/internals/decisions/failover.md).
// Thread rule: one executor. Lifetime: close() must have completed before destruction; sessions and rpc outlive it.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/base/tunable.h"
#include "common/cluster/chore_runner.h"
#include "common/cluster/membership.h"
#include "common/http/health.h"
#include "controller/server/controller.h"
#include "controller/transactions/router.h"
#include "segmentstore/cluster/cluster_store.h"
#include "segmentstore/cluster/load_sender.h"
#include "segmentstore/store/load_reporter.h"
#include "server/node/node_bookie.h"
#include "server/node/node_metrics.h"
#include "server/node/node_rpc.h"
#include "server/node/peer_watch.h"

namespace millrace::server {

class DiskGuard;

struct ClusterNodeOptions {
    static constexpr TunableTime kLeaveTime{.initial = std::chrono::seconds{60}, .max = std::chrono::hours{1}};

    cluster::NodeId id = cluster::kNoNode;
    std::uint64_t place = 0;  // see Registration::place
    std::uint32_t containers = 0;
    std::string advertise;         // the host for clients
    std::string advertise_inside;  // the host for other nodes
    controller::FailoverTimes times;
    std::chrono::nanoseconds stop_grace = controller::ControllerOptions::kStopGrace.initial;
    // A node that is shutting down waits this long for others to take its containers.
    std::chrono::nanoseconds leave_time = kLeaveTime.initial;
    std::string software{};     // the version of Millrace
    DiskGuard* disk = nullptr;  // optional; it outlives the node
    std::string cluster{};      // the cluster's id, in hex
    // Copies the cluster's metadata to long-term storage; optional.
    std::function<Task<Result<void>>()> save_metadata = nullptr;
    std::string zone{};  // empty: none
    // Returns the token that this node shows to other stores; null without security.
    std::function<std::string()> node_token = nullptr;
    // Runs after the store's last change of long-term storage, while the sessions are open; optional.
    std::function<Task<void>()> store_closed = nullptr;
};

class ClusterNode {
public:
    // Opening a log can be slow while its bookies are down. After this time the node counts as serving anyway.
    static constexpr std::chrono::seconds kOpeningTimeout{10};
    static constexpr std::chrono::seconds kLeaveTimeAfterFailure{5};
    // A node stays this long after its last hand-over. A client that loses its connection before it has read WrongHost
    // keeps the old address.
    static constexpr std::chrono::milliseconds kLinger{500};

    // `sessions` has a session, and the cluster exists.
    ClusterNode(Runtime runtime, metadata::KeptSessions& sessions, rpc::Rpc& rpc, ClusterNodeOptions options);

    // Call one or both, the store first: a client that keeps using its old address should get an answer there early.
    // kInUse: the port is taken. kClosed: end() was called.
    Task<Result<void>> start_store(segmentstore::ClusterStoreOptions options, NodeBookieOptions bookie);
    // REQUIRES for both: start_store() has succeeded, and run() has not begun.
    const segmentstore::SegmentStore& store() const { return store_->store(); }
    void set_kafka_address(std::optional<Endpoint> address, std::map<std::string, Endpoint> listeners = {}) {
        registration_.kafka = std::move(address);
        registration_.kafka_listeners = std::move(listeners);
    }
    // Follows start_store(). See NodeBookie::start().
    Task<Result<void>> start_bookie() { return bookie_->start(); }
    // Waits while ZooKeeper is unreachable.
    Task<Result<void>> start_controller(controller::ControllerOptions options);

    // Serves until end(), then passes the containers on. Calls `ready` once. Fails if the controller cannot restart, if
    // the cluster has a feature level that this version does not know, or if disk_failed().
    Task<Result<void>> run(std::function<void()> ready);
    void end();
    // Ends run() with this error, and passes no container on.
    void abort(Error error);
    // Also closes the sessions. REQUIRES: the calls above have completed.
    Task<void> close();

    // The addresses for clients; empty for a role that the node does not have.
    const std::optional<Endpoint>& controller_address() const { return registration_.controller; }
    const std::optional<Endpoint>& store_address() const { return registration_.data; }
    // Null for a node without a segment store.
    const NodeBookie* bookie() const { return bookie_ ? &*bookie_ : nullptr; }
    bool disk_failed() const { return bookie_ && bookie_->failure(); }
    cluster::NodeId id() const { return options_.id; }
    const cluster::View& view() const { return view_; }
    void report(telemetry::Health& health) const;

private:
    Task<Result<void>> open_controller();
    Task<void> close_controller();
    bool controller_is_stale() const;
    Task<void> follow_cluster(std::function<void()> ready);
    Task<void> wait_for_next_round();
    Task<void> leave();
    Task<Result<std::vector<bool>>> ask_coordinator(StreamName stream, std::vector<std::string> segments);
    void follow_store();
    void survey_store();
    void follow_chores();
    cluster::ChoreStep begin_chore(cluster::Chore chore);
    // Returns one entry per part of the segment store. A healthy part has an empty sentence.
    std::vector<cluster::Trouble> store_troubles() const;
    bool has_its_containers() const;
    bool awaits_successors(const std::set<ContainerId>& served) const;
    void update_metrics();

    const Runtime runtime_;
    metadata::KeptSessions& sessions_;
    const ClusterNodeOptions options_;
    NodeMetrics metrics_;
    cluster::View view_;
    TransactionHold transaction_hold_{runtime_.clock, view_, options_.times.session_timeout};
    NodeRpc rpc_;
    PeerWatch peer_watch_{runtime_, sessions_, rpc_, view_, options_.id, options_.node_token};
    cluster::Registration registration_;
    std::optional<cluster::Membership> membership_;
    std::optional<NodeBookie> bookie_;
    std::optional<segmentstore::ClusterStore> store_;
    segmentstore::LoadSender load_sender_{runtime_, rpc_, view_};
    std::optional<segmentstore::LoadReporter> load_reporter_;
    // Reaches the streams' holders while this node has no controller.
    controller::transactions::Router holders_{runtime_.clock, rpc_, &view_, options_.id};
    controller::ControllerOptions controller_options_;
    std::shared_ptr<metadata::MetadataStore> controller_session_;
    std::uint64_t controller_evictions_ = 0;  // Membership::evictions() at the controller's start
    std::unique_ptr<controller::Controller> controller_;
    std::optional<std::uint64_t> trust_calls_;  // as last seen in the settings
    cluster::ChoreRunner chores_{runtime_, [this](cluster::Chore chore) { return begin_chore(chore); }};
    bool knows_chores_ = false;
    bool ending_ = false;
    std::optional<Error> aborted_;
    Deadline urgent_from_ = Deadline::never();  // when half of leave_time has passed
    Gate gate_;
};

}  // namespace millrace::server
