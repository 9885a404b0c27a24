// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/placement.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "common/runtime/mutant.h"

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
            suspects_.insert(member.suspects.begin(), member.suspects.end());
        }
        for (const NodeId node : map_.assigned) ++count_[node];
        for (const auto& [node, count] : count_) in_zone_[zone_of(node)] += count;
    }

    cluster::ContainerMap decide() && {
        for (std::uint32_t number = 0; number < state_.containers(); ++number) fail_over(ContainerId{number});
        for (const auto& [container, node] : state_.map.pinned) return_to_pin(container, node);
        std::size_t moving = 0;
        for (std::uint32_t number = 0; number < state_.containers(); ++number)
            moving += !is_at_rest(ContainerId{number});
        // With more containers each is smaller, and four at a time would take minutes.
        const std::size_t moving_max = std::max<std::size_t>(kMovesAtOnce, state_.containers() / 32);
        while (moving < moving_max && rebalance_one()) ++moving;
        remember_nodes();
        return std::move(map_);
    }

private:
    void assign(ContainerId container, NodeId node) {
        const NodeId from = std::exchange(map_.assigned[container.number()], node);
        --count_[from];
        --in_zone_[zone_of(from)];
        ++count_[node];
        ++in_zone_[zone_of(node)];
    }

    std::string_view zone_of(NodeId node) const {
        return MR_MUTANT("cluster.containers_ignore_zones") ? std::string_view{} : state_.zone_of(node);
    }

    // The containers of a store, and those of its zone.
    std::pair<std::size_t, std::size_t> fullness(const Member* store) {
        return {count_[store->id], in_zone_[zone_of(store->id)]};
    }

    bool is_at_rest(ContainerId container) const {
        return state_.is_in_place(container) && map_.assigned[container.number()] == state_.assignee(container)->id;
    }

    // A node that reaches only ZooKeeper registers again at once, perhaps before the leader has missed it.
    bool has_outrun_its_eviction(const Member& node) const {
        const auto mark = map_.evicted.find(node.id);
        return mark != map_.evicted.end() && mark->second != node.stat.created && node.wrong_evictions > 0;
    }

    void fail_over(ContainerId container) {
        const NodeId node = map_.assigned[container.number()];
        const Member* const member = state_.member(node);
        const auto cannot_serve = [&](const Member* one) {
            const cluster::ContainerReport& has = one->containers;
            return has.unservable.contains(container) || has_outrun_its_eviction(*one) ||
                   (verdicts_.crashing.contains(one->id) && !has.serving.contains(container));
        };
        const bool is_orphan =
            member != nullptr ? !member->takes_containers() : node == cluster::kNoNode || verdicts_.gone.contains(node);
        // A drained store is the last resort: availability matters more than the operator's wish.
        const auto unfitness = [&](const Member* one) {
            return std::pair{cannot_serve(one), !state_.may_have_containers(*one)};
        };
        const bool is_misplaced = member != nullptr && unfitness(member) != std::pair{false, false};
        if (stores_.empty() || !(is_orphan || is_misplaced)) return;
        const Member* const best = std::ranges::min(stores_, {}, [&](const Member* one) {
            const cluster::ContainerReport& has = one->containers;
            // The nodes of a lost zone go one after another, and the first must not leave its containers to the next.
            return std::tuple{unfitness(one), !has.serving.contains(container), suspects_.contains(one->stat.created),
                              !has.unservable.empty(), fullness(one)};
        });
        // When no store can serve the container, the cause lies elsewhere and a move does not help.
        if (is_orphan || unfitness(best) < unfitness(member)) assign(container, best->id);
    }

    bool takes_more(const Member& store) const {
        return takes_more_containers(state_, verdicts_, store) && !suspects_.contains(store.stat.created);
    }

    void return_to_pin(ContainerId container, NodeId node) {
        const Member* const member = state_.member(node);
        if (member != nullptr && takes_more(*member) && is_at_rest(container)) assign(container, node);
    }

    bool is_pinned_to(ContainerId container, NodeId node) const {
        const auto pin = map_.pinned.find(container);
        return pin != map_.pinned.end() && pin->second == node;
    }

    // Moves a container from the fullest store to the emptiest one, if they differ by more than one. If they differ by
    // one, it moves if their zones differ by more.
    bool rebalance_one() {
        std::vector<const Member*> takers = stores_;
        std::erase_if(takers, [this](const Member* one) { return !takes_more(*one); });
        // A store may be full of pinned containers, which cannot move.
        std::vector<const Member*> givers = stores_;
        std::erase_if(givers, [this](const Member* one) {
            return std::ranges::count_if(map_.pinned, [&](const auto& pin) {
                       return pin.second == one->id && map_.assigned[pin.first.number()] == one->id;
                   }) == static_cast<std::ptrdiff_t>(count_[one->id]);
        });
        if (takers.empty() || givers.empty()) return false;
        const auto by_fullness = [this](const Member* one) { return fullness(one); };
        const NodeId from = std::ranges::max(givers, {}, by_fullness)->id;
        const NodeId to = std::ranges::min(takers, {}, by_fullness)->id;
        if (std::pair{count_[from], in_zone_[zone_of(from)]} <= std::pair{count_[to] + 1, in_zone_[zone_of(to)] + 1})
            return false;
        for (std::uint32_t number = 0; number < state_.containers(); ++number) {
            const ContainerId container{number};
            if (map_.assigned[number] != from || !is_at_rest(container) || is_pinned_to(container, from)) continue;
            assign(container, to);
            return true;
        }
        return false;
    }

    // A node that is gone stays in the list until another one takes its address.
    void remember_nodes() {
        for (const auto& [id, member] : state_.members) {
            map_.known[id] = member.address();
            const std::string_view zone = state_.zone_of(id);
            if (zone.empty()) {
                map_.zones.erase(id);
            } else {
                map_.zones[id] = zone;
            }
        }
        for (auto node = map_.known.begin(); node != map_.known.end();) {
            const auto replaces = [&](const auto& one) { return one.second.address() == node->second; };
            const bool are_too_many = map_.known.size() > state_.members.size() + kGoneNodesMax;
            const bool forget = state_.member(node->first) == nullptr &&
                                (are_too_many || std::ranges::any_of(state_.members, replaces));
            const NodeId id = (node++)->first;
            if (forget) map_.forget(id);
        }
    }

    const cluster::ClusterState& state_;
    const NodeVerdicts& verdicts_;
    cluster::ContainerMap map_;
    std::vector<const Member*> stores_;  // by id, which breaks ties
    std::set<metadata::ChangeId> suspects_;
    std::map<NodeId, std::size_t> count_;  // of assigned containers
    std::map<std::string_view, std::size_t> in_zone_;
};

}  // namespace

bool takes_more_containers(const cluster::ClusterState& state, const NodeVerdicts& verdicts, const Member& store) {
    return state.may_have_containers(store) && verdicts.stable.contains(store.id) &&
           store.containers.unservable.empty();
}

cluster::ContainerMap place_containers(const cluster::ClusterState& state, const NodeVerdicts& verdicts) {
    return Placement{state, verdicts}.decide();
}

}  // namespace millrace::controller
