// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/cluster_topology.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "common/model/segment_name.h"
#include "common/runtime/rare.h"

namespace millrace::controller {
namespace {

Error has_no_server(ContainerId container, const std::string& more) {
    return {ErrorCode::kUnavailable, "no node serves container " + to_string(container) + " now; " + more};
}

}  // namespace

std::vector<Endpoint> ClusterTopology::controllers() const {
    std::vector<Endpoint> all{own_address()};
    for (const auto& [id, member] : view_.state().members) {
        if (!member.controller || member.state == cluster::NodeState::kLeaving) continue;
        if (std::ranges::find(all, *member.controller) == all.end()) all.push_back(*member.controller);
    }
    return all;
}

Task<Result<Endpoint>> ClusterTopology::store_of(std::string segment) {
    const ContainerId container = container_of(segment, view_.state().containers());
    if (!view_.is_current()) co_return co_await ask_stores(container, std::move(segment));
    if (std::optional<Endpoint> server = co_await living_server(container, false)) co_return *server;
    if (held_ >= kHeldCallsMax) co_return has_no_server(container, "too many calls wait for one");
    MR_PROBE("cluster.address_waits");
    ++held_;
    Result<Endpoint> successor = co_await hold(container);
    --held_;
    co_return successor;
}

Task<std::optional<Endpoint>> ClusterTopology::living_server(ContainerId container, bool accept_old_owner) {
    const cluster::Member* server = view_.state().server(container);
    if (server == nullptr || !(accept_old_owner || view_.state().is_in_place(container))) co_return std::nullopt;
    const cluster::NodeId node = server->id;
    if (!co_await links_.answers(node)) co_return std::nullopt;
    server = view_.state().server(container);
    co_return server != nullptr && server->id == node ? server->data : std::nullopt;
}

Task<Result<Endpoint>> ClusterTopology::hold(ContainerId container) {
    const MonotonicTime began = clock_.now();
    while (clock_.now() - began < kHoldMax) {
        if (stopped_) co_return Error{ErrorCode::kClosed, "the controller is shutting down"};
        if (!view_.is_current()) co_return has_no_server(container, view_.trouble());
        co_await view_.wait();
        if (auto server = co_await living_server(container, clock_.now() - began >= kMoveTime)) co_return *server;
    }
    // The client may reach a store that this controller does not.
    if (const cluster::Member* const assignee = view_.state().assignee(container)) co_return *assignee->data;
    co_return has_no_server(container, "see 'millrace cluster status'");
}

Task<Result<Endpoint>> ClusterTopology::ask_stores(ContainerId container, std::string segment) {
    MR_PROBE("cluster.asks_stores");
    const std::string trouble = view_.trouble();
    std::deque<std::pair<cluster::NodeId, Endpoint>> stores;
    for (const auto& [id, member] : view_.state().members) {
        if (!member.data) continue;
        stores.emplace(member.containers.serving.contains(container) ? stores.begin() : stores.end(), id, *member.data);
    }
    for (const auto& [id, address] : stores) {
        if (stopped_) continue;
        if (co_await links_.owns(id, segment)) co_return address;
    }
    co_return has_no_server(container, trouble);
}

Task<Result<cluster::Status>> ClusterTopology::status() {
    // An old state would show a healthy cluster that may no longer exist.
    MR_CO_TRY_VOID(co_await view_.refresh(Deadline::after(clock_, kStatusTime)));
    co_return cluster::status_of(view_.state());
}

std::vector<std::uint64_t> ClusterTopology::owners() const {
    std::vector<std::uint64_t> nodes;
    std::map<std::uint64_t, std::size_t> counts;
    for (const cluster::NodeId node : view_.state().map.assigned) ++counts[nodes.emplace_back(node)];
    // A partition keeps its container for ever, so the first container of a node that joins must not get a node's
    // share.
    const auto is_joining = [&](const auto& one) { return one.second < nodes.size() / counts.size(); };
    return std::ranges::any_of(counts, is_joining) ? Topology::owners() : nodes;
}

void ClusterTopology::stop() {
    stopped_ = true;
    view_.wake();
}

}  // namespace millrace::controller
