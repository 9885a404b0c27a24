// SPDX-License-Identifier: Apache-2.0
#include "server/node/peer_watch.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "common/load/load_report.h"
#include "common/runtime/beat.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "controller/segments/wire_segments.h"
#include "proto/controller/methods.h"

namespace millrace::server {

// The connections to one registration of a node.
class PeerWatch::Peer {
public:
    Peer(Runtime runtime, rpc::Rpc& rpc, const cluster::View& view, const cluster::Member& member,
         const controller::segments::TokenSource& token)
        : node{member.id}, clock_{runtime.clock}, rpc_{rpc} {
        if (member.controller) controller_ = cluster::controller_inside(member);
        if (!member.data) return;
        const auto report = [&view, id = node](std::string finding) {
            view.strangers().note(id, cluster::Strangers::Port::kStore, std::move(finding));
        };
        store_.emplace(runtime, member.data_inside, token,
                       controller::segments::WantedStore{view.name_of(node), report});
    }

    bool is_store() const { return store_.has_value(); }

    Task<Result<void>> ping(Deadline deadline) {
        Result<void> answer = Error{ErrorCode::kClosed, "the watch has ended"};
        if (store_) answer = co_await store_->ping(deadline);
        // A data port at its limit of connections closes new ones, so the controller's port has the last word.
        if (answer || !controller_ || dropped || deadline.passed(clock_)) co_return answer;
        if (!channel_) channel_ = rpc_.channel(*controller_);
        const Result<std::string> reply =
            co_await channel_->call(proto::controller_method("getControllerServerList"), "", deadline);
        if (reply) co_return ok();
        co_return store_ ? answer.error() : reply.error();
    }

    Task<void> pause(std::chrono::nanoseconds duration) {
        if (!dropped) co_await dropping_.wait_until(clock_, clock_.now() + duration);
    }

    // REQUIRES: `dropped` is set.
    Task<void> close() {
        dropping_.notify_all();
        if (channel_) co_await channel_->close();
        if (store_) co_await store_->close();
    }

    const cluster::NodeId node;
    int misses = 0;  // in a row
    bool suspect = false;
    bool dropped = false;

private:
    Clock& clock_;
    rpc::Rpc& rpc_;
    std::optional<controller::segments::WireSegments> store_;
    std::optional<Endpoint> controller_;
    std::unique_ptr<rpc::Channel> channel_;
    Signal dropping_;
};

PeerWatch::PeerWatch(Runtime runtime, metadata::KeptSessions& sessions, rpc::Rpc& rpc, cluster::View& view,
                     cluster::NodeId node, std::function<std::string()> node_token)
    : runtime_{runtime}, sessions_{sessions}, rpc_{rpc}, view_{view}, node_{node}, node_token_{std::move(node_token)} {}

std::set<metadata::ChangeId> PeerWatch::follow() {
    std::set<metadata::ChangeId> suspects;
    if (stopped_) return suspects;
    choose_peers();
    for (const auto& [registration, peer] : peers_) {
        if (peer->suspect) suspects.insert(registration);
    }
    if (suspects.empty() || evicting_ || !view_.is_registered_here(node_)) return suspects;
    if (condemned().empty()) return suspects;
    evicting_ = true;
    gate_.spawn(runtime_.executor, [this]() -> Task<void> {
        co_await evict_condemned();
        evicting_ = false;
        view_.wake();
    });
    return suspects;
}

void PeerWatch::choose_peers() {
    const cluster::ClusterState& state = view_.state();
    const auto created = [](const auto& one) { return one.second.stat.created; };
    const bool has_same_members = std::ranges::equal(registrations_, state.members, {}, {}, created);
    if (has_same_members && evicted_ == state.map.evicted) return;
    evicted_ = state.map.evicted;
    registrations_.clear();
    for (const auto& one : state.members) registrations_.push_back(created(one));
    ring_ = cluster::WatchRing{state};

    std::map<metadata::ChangeId, PeerPtr> before = std::exchange(peers_, {});
    for (const cluster::NodeId node : ring_.watched_by(node_)) {
        const cluster::Member& member = state.members.at(node);
        if (peers_.insert(before.extract(member.stat.created)).inserted) continue;
        const PeerPtr peer = peers_[member.stat.created] =
            std::make_shared<Peer>(runtime_, rpc_, view_, member, node_token_);
        gate_.spawn(runtime_.executor, [this, peer] { return watch(peer); });
    }
    for (const auto& [registration, peer] : before) drop(peer);
}

void PeerWatch::drop(PeerPtr peer) {
    peer->dropped = true;
    gate_.spawn(runtime_.executor, [peer]() -> Task<void> { co_await peer->close(); });
}

Task<void> PeerWatch::watch(PeerPtr peer) {
    int& misses = peer->misses;
    while (!peer->dropped) {
        const Deadline deadline = Deadline::after(runtime_.clock, kAnswerTime);
        const Result<void> answer = co_await peer->ping(deadline);
        if (peer->dropped) break;
        const bool is_silent = !answer && deadline.passed(runtime_.clock);
        // The silent machine may also run the ZooKeeper server that this node would send its suspicion to.
        if (is_silent && misses < kMissesMax) sessions_.doubt_server();
        misses = answer ? 0 : std::min(misses + (is_silent ? 2 : 1), kMissesMax << cluster::kWrongEvictionsMax);
        if (is_silent && MR_MUTANT("cluster.one_miss_suspects")) misses = std::max(misses, kMissesMax);
        if (const bool suspect = misses >= kMissesMax; std::exchange(peer->suspect, suspect) != suspect) {
            if (suspect) {
                metrics_.suspicions.add();
                MR_LOG_WARN("a node does not answer", {"node", peer->node}, {"reason", answer.error().detail()});
            } else {
                MR_PROBE("cluster.suspicion_withdrawn");
                MR_LOG_INFO("a node answers again", {"node", peer->node});
            }
            view_.wake();
        }
        // A call to a controller costs more than a frame, and its port closes for a moment with each new session.
        if (!peer->is_store()) {
            if (!is_silent) co_await peer->pause(2 * kHeartbeatEvery);
        } else if (answer || peer->suspect) {
            co_await peer->pause(next_beat(runtime_.clock, kHeartbeatEvery) - runtime_.clock.now());
        } else if (!is_silent) {
            co_await peer->pause(kRetryPause);
        }
    }
}

// Evicting a node without containers gains little, so each eviction that it has survived doubles the silence allowed.
std::set<cluster::NodeId> PeerWatch::condemned() const {
    const cluster::ClusterState& state = view_.state();
    std::set<cluster::NodeId> nodes = cluster::condemned(state, ring_, node_);
    std::erase_if(nodes, [&](cluster::NodeId node) {
        const cluster::Member& member = state.members.at(node);
        if (member.wrong_evictions == 0 || MR_MUTANT("cluster.patience_stays")) return false;
        if (std::ranges::count(state.map.assigned, node) > 0 && !MR_MUTANT("cluster.patience_with_owners"))
            return false;
        const auto peer = peers_.find(member.stat.created);
        return member.wrong_evictions >= cluster::kWrongEvictionsMax || peer == peers_.end() ||
               peer->second->misses < kMissesMax << member.wrong_evictions;
    });
    return nodes;
}

Task<void> PeerWatch::evict_condemned() {
    const std::set<cluster::NodeId> asked_for = condemned();
    if (asked_for.empty()) co_return;
    if (!co_await reaches_majority(asked_for)) {
        MR_PROBE("cluster.minority_evicts_nobody");
        if (!stopped_) co_await sleep_for(runtime_.clock, kHeartbeatEvery);
        co_return;
    }
    // Other evictors and the leader write the map too. A lost race needs no new count of the majority.
    const Deadline count_expires = Deadline::after(runtime_.clock, kAnswerTime);
    while (!stopped_ && view_.is_registered_here(node_) && !count_expires.passed(runtime_.clock)) {
        const std::set<cluster::NodeId> nodes = condemned();
        if (nodes.empty()) co_return;
        const std::shared_ptr<metadata::MetadataStore> session = view_.session();
        const Result<metadata::ChangeId> written = co_await session->multi(cluster::evict(view_.state(), node_, nodes));
        if (written) {
            MR_PROBE("cluster.node_evicted");
            metrics_.evictions.add(nodes.size());
            for (const cluster::NodeId node : nodes) MR_LOG_WARN("evicted a node that does not answer", {"node", node});
        } else if (!written.error().is(ErrorCode::kVersionMismatch) && !stopped_) {
            co_await sleep_for(runtime_.clock, kRetryPause);
        }
        (void)co_await view_.refresh(Deadline::after(runtime_.clock, cluster::View::kTick));
    }
}

// The watchers of a node may all lie on the small side of a partition. So an evictor pings the whole cluster once.
Task<bool> PeerWatch::reaches_majority(std::set<cluster::NodeId> without) {
    struct Count {
        std::size_t answers = 1;  // this node's own
        std::size_t waiting = 0;
        Signal changed;
    };
    const auto count = std::make_shared<Count>();
    const Deadline deadline = Deadline::after(runtime_.clock, kAnswerTime);
    for (const auto& [id, member] : view_.state().members) {
        if (id == node_ || without.contains(id) || gate_.closed()) continue;
        ++count->waiting;
        const auto peer = std::make_shared<Peer>(runtime_, rpc_, view_, member, node_token_);
        gate_.spawn(runtime_.executor, [count, peer, deadline]() -> Task<void> {
            if (co_await peer->ping(deadline)) ++count->answers;
            --count->waiting;
            count->changed.notify_all();
            peer->dropped = true;
            co_await peer->close();
        });
    }
    while (count->waiting > 0 && !cluster::is_majority(view_.state(), count->answers)) co_await count->changed.wait();
    co_return cluster::is_majority(view_.state(), count->answers);
}

void PeerWatch::stop() {
    stopped_ = true;
    for (const auto& [registration, peer] : std::exchange(peers_, {})) drop(peer);
}

Task<void> PeerWatch::close() {
    stop();
    co_await gate_.close();
}

}  // namespace millrace::server
