// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/placement.h"

#include <algorithm>
#include <map>
#include <tuple>

namespace millrace::controller {
namespace {

using cluster::Member;
using cluster::NodeId;

class Placement {
public:
    Placement(const cluster::ClusterState& state, const NodeVerdicts& verdicts)
        : state_{state}, verdicts_{verdicts}, map_{state.map} {
        for (const auto& [id, member] : state_.members) {
            if (member.takes_containers()) stores_.push_back(&member);
        }
        for (const NodeId node : map_.assigned) ++load_[node];
    }

    cluster::ContainerMap decide() && {
        for (std::uint32_t number = 0; number < state_.containers(); ++number) fail_over(ContainerId{number});
        std::size_t moving = 0;
        for (std::uint32_t number = 0; number < state_.containers(); ++number)
            moving += !is_at_rest(ContainerId{number});
        while (moving < kMovesAtOnce && rebalance_one()) ++moving;
        remember_nodes();
        return std::move(map_);
    }

private:
    void assign(ContainerId container, NodeId node) {
        --load_[std::exchange(map_.assigned[container.number()], node)];
        ++load_[node];
    }

    bool is_at_rest(ContainerId container) const {
        return state_.is_in_place(container) && map_.assigned[container.number()] == state_.assignee(container)->id;
    }

    void fail_over(ContainerId container) {
        const NodeId node = map_.assigned[container.number()];
        const Member* const member = state_.member(node);
        const auto cannot_serve = [&](const Member* one) {
            const cluster::ContainerReport& has = one->containers;
            return has.unservable.contains(container) ||
                   (verdicts_.crashing.contains(one->id) && !has.serving.contains(container));
        };
        const bool is_orphan =
            member != nullptr ? !member->takes_containers() : node == cluster::kNoNode || verdicts_.gone.contains(node);
        if (stores_.empty() || !(is_orphan || (member != nullptr && cannot_serve(member)))) return;
        const Member* const best = std::ranges::min(stores_, {}, [&](const Member* one) {
            const cluster::ContainerReport& has = one->containers;
            return std::tuple{cannot_serve(one), !has.serving.contains(container), !has.unservable.empty(),
                              load_[one->id]};
        });
        // When no store can serve the container, the cause lies elsewhere and a move does not help.
        if (is_orphan || !cannot_serve(best)) assign(container, best->id);
    }

    // Moves a container from the fullest store to the emptiest one, if they differ by more than one.
    bool rebalance_one() {
        std::vector<const Member*> takers = stores_;
        std::erase_if(takers, [this](const Member* one) {
            return !verdicts_.stable.contains(one->id) || !one->containers.unservable.empty();
        });
        if (takers.empty()) return false;
        const auto load = [this](const Member* one) { return load_[one->id]; };
        const NodeId from = std::ranges::max(stores_, {}, load)->id;
        const NodeId to = std::ranges::min(takers, {}, load)->id;
        if (load_[from] <= load_[to] + 1) return false;
        for (std::uint32_t number = 0; number < state_.containers(); ++number) {
            if (map_.assigned[number] != from || !is_at_rest(ContainerId{number})) continue;
            assign(ContainerId{number}, to);
            return true;
        }
        return false;
    }

    // A node that is gone stays in the list until another one takes its address.
    void remember_nodes() {
        for (const auto& [id, member] : state_.members) map_.known[id] = member.address();
        for (auto node = map_.known.begin(); node != map_.known.end();) {
            const bool is_replaced = std::ranges::any_of(
                state_.members, [&](const auto& one) { return one.second.address() == node->second; });
            const bool are_too_many = map_.known.size() > state_.members.size() + kGoneNodesMax;
            const bool forget = state_.member(node->first) == nullptr && (is_replaced || are_too_many);
            node = forget ? map_.known.erase(node) : std::next(node);
        }
    }

    const cluster::ClusterState& state_;
    const NodeVerdicts& verdicts_;
    cluster::ContainerMap map_;
    std::vector<const Member*> stores_;  // by id, which breaks ties
    std::map<NodeId, std::size_t> load_;
};

}  // namespace

cluster::ContainerMap place_containers(const cluster::ClusterState& state, const NodeVerdicts& verdicts) {
    return Placement{state, verdicts}.decide();
}

}  // namespace millrace::controller
