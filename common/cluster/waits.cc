// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/waits.h"

#include <algorithm>

#include "common/base/text.h"

namespace millrace::cluster {
namespace {

void add_node_obstacles(const Status& status, const Status::Node& node, Obstacles& all) {
    const std::string name = "node " + std::to_string(node.id);
    // The operator has taken a drained node out of service, and may stop it.
    if (node.state != NodeState::kServing && !(node.drained && node.state == NodeState::kGone)) {
        all.push_back(name + " is " + std::string{to_string(node.state)});
    }
    if (node.state == NodeState::kGone) return;
    const NodeReport& report = node.report;
    if (report.level < status.level) all.push_back(name + " runs too old a version for the cluster");
    for (const Trouble& trouble : report.troubles) all.push_back(name + ": " + trouble.sentence);
    const bool uses_built_in = status.log != LogKind::kBookKeeper;
    if (uses_built_in && report.bookie && !node.drained && report.bookie->state != BookieState::kWritable) {
        all.push_back("the bookie of " + name + " is " + std::string{to_string(report.bookie->state)});
    }
    if (!node.drained) return;
    const Obstacles draining = drain_obstacles(status, node.id);
    all.insert(all.end(), draining.begin(), draining.end());
}

}  // namespace

Obstacles health_obstacles(const Status& status) {
    Obstacles all;
    std::uint64_t on_old_kind = 0;
    for (const Status::Node& node : status.nodes) {
        add_node_obstacles(status, node, all);
        if (status.log == LogKind::kBuiltIn) on_old_kind += node.report.logs_on_bookkeeper;
        if (status.log == LogKind::kBookKeeper) on_old_kind += node.report.logs_on_built_in;
    }
    if (status.leader == kNoNode) all.emplace_back("no controller leads");
    if (status.unserved() > 0) all.push_back("no node serves " + counted(status.unserved(), "container"));
    const auto moving = std::ranges::count_if(status.places, [](const Status::Place& place) {
        return place.server != kNoNode && place.server != place.assigned;
    });
    if (moving > 0)
        all.push_back("other nodes must take over " + counted(static_cast<std::uint64_t>(moving), "container"));
    if (status.under_replicated > 0) {
        all.push_back("too few bookies hold the newest events of " + counted(status.under_replicated, "container"));
    }
    if (on_old_kind > 0) all.push_back("bookies of the previous kind still hold " + counted(on_old_kind, "log"));
    return all;
}

Obstacles serving_obstacles(const Status& status) {
    if (status.unserved() == 0) return {};
    return {"no node serves " + counted(status.unserved(), "container")};
}

Obstacles roll_call_obstacles(const Status& status, std::uint64_t roll_call) {
    Obstacles all;
    for (const Status::Node& node : status.nodes) {
        if (node.state == NodeState::kGone) continue;
        if (node.report.roll_call < roll_call) all.push_back("node " + std::to_string(node.id) + " has not answered");
    }
    return all;
}

Obstacles chore_obstacles(const Status& status, Chore chore, std::uint64_t request) {
    Obstacles all;
    if (status.chores[chore] < request) return all;
    for (const Status::Node& node : status.nodes) {
        const ChoreReport& report = node.report.chores[chore];
        const bool is_over = report.request >= request && report.state != ChoreReport::State::kRunning;
        if (node.state == NodeState::kGone || is_over) continue;
        const std::string name = "node " + std::to_string(node.id);
        if (report.request < request) {
            all.push_back(name + " has not answered");
        } else {
            const char* const running = chore == Chore::kCheck ? " checks long-term storage" : " has not finished yet";
            all.push_back(name + (report.obstacle.empty() ? running : ": " + report.obstacle));
        }
    }
    return all;
}

Obstacles move_obstacles(const Status& status, ContainerId container, NodeId node) {
    if (container.number() < status.places.size()) {
        const Status::Place& place = status.places[container.number()];
        if (place.server == node && place.assigned == node) return {};
    }
    return {"node " + std::to_string(node) + " does not serve container " + to_string(container) + " yet"};
}

Obstacles drain_obstacles(const Status& status, NodeId node) {
    const std::string name = "node " + std::to_string(node);
    const auto found = std::ranges::find(status.nodes, node, &Status::Node::id);
    if (found == status.nodes.end()) return {};
    const auto assigned = std::ranges::count(status.places, node, &Status::Place::assigned);
    const std::uint64_t containers = std::max<std::uint64_t>(found->containers, static_cast<std::uint64_t>(assigned));
    Obstacles all;
    if (containers > 0) all.push_back(name + " still has " + counted(containers, "container"));
    const std::optional<BookieReport>& bookie = found->report.bookie;
    if (bookie && bookie->state == BookieState::kRetiring && bookie->ledgers > 0) {
        all.push_back("the bookie of " + name + " still holds ledgers");
    }
    return all;
}

Obstacles ChoreTally::add(const Status& status, std::uint64_t request) {
    Obstacles missing;
    more_unknown_ = 0;
    for (const Status::Node& node : status.nodes) {
        const ChoreReport& report = node.report.chores[chore_];
        if (report.request >= request && report.state == ChoreReport::State::kDone) {
            containers_.insert(report.containers.begin(), report.containers.end());
            nodes_.insert(node.id);
            if (!report.obstacle.empty()) left_.insert(report.obstacle);
            unknown_.insert(report.unknown.begin(), report.unknown.end());
            more_unknown_ += report.more_unknown;
            losses_.insert(report.losses.begin(), report.losses.end());
        }
        if (chore_ == Chore::kSweep && node.state != NodeState::kGone && !nodes_.contains(node.id))
            missing.push_back("node " + std::to_string(node.id) + " has restarted");
    }
    if (chore_ == Chore::kSweep) return missing;
    for (std::uint32_t number = 0; number < status.containers; ++number) {
        if (containers_.contains(ContainerId{number})) continue;
        return {"container " + std::to_string(number) + " has moved, or no node serves it"};
    }
    return {};
}

Obstacles ChoreTally::left_behind(const Status& status) const {
    Obstacles all{left_.begin(), left_.end()};
    for (const Status::Node& node : status.nodes) {
        if (chore_ != Chore::kSweep || nodes_.contains(node.id)) continue;
        const std::string id = std::to_string(node.id);
        all.push_back("node " + id +
                      " is stopped, so its disk may hold deleted data. Start it and repeat the command, " +
                      "or wipe the disk and run 'millrace cluster remove " + id + "'");
    }
    return all;
}

}  // namespace millrace::cluster
