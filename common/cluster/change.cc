// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/change.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/cluster/levels.h"
#include "common/cluster/records.h"

namespace millrace::cluster {
namespace {

// Clients repeat a call that fails with kFailedPrecondition, which is useless here.
Error not_allowed(std::string why) {
    return Error{ErrorCode::kInvalidArgument, std::move(why)}.because(ErrorReason::kNodeState);
}

std::string node_name(NodeId node) { return "node " + std::to_string(node); }

Result<void> need_known(const ClusterState& state, NodeId node) {
    if (state.member(node) != nullptr || state.map.known.contains(node)) return ok();
    return Error{ErrorCode::kNotFound, "the cluster has no " + node_name(node) + "; see 'millrace cluster status'"};
}

Result<void> pin(ClusterState& state, ContainerId container, NodeId node) {
    if (container.number() >= state.containers()) {
        return Error{ErrorCode::kNotFound, "the cluster has no container " + to_string(container) +
                                               "; its containers are 0 to " + std::to_string(state.containers() - 1)};
    }
    if (node == kNoNode) {
        state.map.pinned.erase(container);
        return ok();
    }
    MR_TRY_VOID(need_known(state, node));
    const Member* const member = state.member(node);
    const std::string name = node_name(node);
    if (member == nullptr) return not_allowed(name + " is gone");
    if (!member->data) return not_allowed(name + " runs no segment store");
    if (!member->takes_containers()) return not_allowed(name + " is leaving");
    if (state.map.drained.contains(node)) {
        return not_allowed(name + " is drained; 'millrace cluster undrain " + std::to_string(node) + "' ends that");
    }
    if (!state.may_have_containers(*member)) return not_allowed(name + " runs too old a version of Millrace");
    if (member->containers.unservable.contains(container)) {
        return not_allowed(name + " cannot serve container " + to_string(container) + " now; see its page /health");
    }
    state.map.pinned[container] = state.map.assigned[container.number()] = node;
    return ok();
}

Result<void> drain(ClusterState& state, NodeId node) {
    MR_TRY_VOID(need_known(state, node));
    state.map.drained.insert(node);
    if (std::ranges::any_of(state.members, [&](const auto& one) { return state.may_have_containers(one.second); })) {
        return ok();
    }
    return not_allowed("no other node could take the containers of " + node_name(node));
}

Result<void> remove_node(ClusterState& state, NodeId node) {
    MR_TRY_VOID(need_known(state, node));
    if (state.member(node) != nullptr) {
        return not_allowed(node_name(node) +
                           " is still registered. Drain it and stop it first. A node that has crashed stays "
                           "registered until its ZooKeeper session ends");
    }
    state.map.forget(node);
    return ok();
}

// A node starts its bookie only when the log needs it, so a store without one counts as well.
std::size_t built_in_bookies(const ClusterState& state) {
    return static_cast<std::size_t>(std::ranges::count_if(state.members, [&](const auto& one) {
        const std::optional<BookieReport>& bookie = one.second.report.bookie;
        return state.may_have_containers(one.second) &&
               (!bookie || (bookie->state != BookieState::kFailed && bookie->state != BookieState::kReadOnly));
    }));
}

Result<void> change_log(ClusterState& state, LogKind log, std::size_t apache_bookies) {
    if (log == state.settings.log) return ok();
    const auto bookies_for = [&](LogKind kind) {
        return (kind == LogKind::kBuiltIn ? 0 : apache_bookies) +
               (kind == LogKind::kBookKeeper ? 0 : built_in_bookies(state));
    };
    // The change must not reduce the number of copies that events have now.
    const std::size_t needed = std::max<std::size_t>(
        state.settings.acks, std::min<std::size_t>(state.settings.copies, bookies_for(state.settings.log)));
    if (bookies_for(log) < needed) {
        const std::string kind = log == LogKind::kBoth ? "" : log == LogKind::kBuiltIn ? "built-in " : "Apache ";
        return not_allowed("the log needs " + std::to_string(needed) + " writable " + kind +
                           "bookies, but the cluster has " + std::to_string(bookies_for(log)) + ". Start more first");
    }
    state.settings.log = log;
    return ok();
}

Result<void> finish_upgrade(ClusterState& state) {
    if (state.settings.level >= kNewestLevel) return ok();
    for (const auto& [id, member] : state.members) {
        if (member.report.level >= kNewestLevel) continue;
        return not_allowed(node_name(id) + " runs an older version of Millrace. Upgrade it first");
    }
    // A missing node may still run an old version, and may only have lost its session.
    for (const auto& [id, address] : state.map.known) {
        if (state.member(id) != nullptr) continue;
        return not_allowed(node_name(id) + " is gone, so its version is unknown. Start it, or run " +
                           "'millrace cluster remove " + std::to_string(id) + "'");
    }
    state.settings.level = kNewestLevel;
    return ok();
}

Result<void> trust_disks(ClusterState& state) {
    for (const auto& [id, address] : state.map.known) {
        if (state.member(id) != nullptr) continue;
        return not_allowed(node_name(id) + " is gone, and its disk may have the newest events. Start it, or run " +
                           "'millrace cluster remove " + std::to_string(id) + "'");
    }
    // A node that starts later would not know of the call.
    const auto stores = static_cast<std::size_t>(
        std::ranges::count_if(state.members, [](const auto& one) { return one.second.data.has_value(); }));
    if (state.settings.log == LogKind::kBuiltIn && stores < state.settings.acks) {
        return not_allowed("a log needs " + std::to_string(state.settings.acks) + " bookies, but the cluster has " +
                           std::to_string(stores) + ". Start more nodes first");
    }
    ++state.settings.trust_calls;
    return ok();
}

Result<void> apply_to(ClusterState& state, const Change& change, std::size_t apache_bookies) {
    switch (change.kind) {
        case Change::Kind::kMove:
            return pin(state, change.container, change.node);
        case Change::Kind::kDrain:
            return drain(state, change.node);
        case Change::Kind::kUndrain:
            state.map.drained.erase(change.node);
            return need_known(state, change.node);
        case Change::Kind::kRemove:
            return remove_node(state, change.node);
        case Change::Kind::kSetLog:
            return change_log(state, change.log, apache_bookies);
        case Change::Kind::kFinishUpgrade:
            return finish_upgrade(state);
        case Change::Kind::kTrustDisks:
            return trust_disks(state);
        case Change::Kind::kFlush:
        case Change::Kind::kErase:
        case Change::Kind::kSweep:
        case Change::Kind::kVerifyStorage:
        case Change::Kind::kListLosses:
        case Change::Kind::kAcceptLosses:
        case Change::Kind::kCheckStorage:
        case Change::Kind::kRemoveUnknown:
            ++state.settings.chores[chore_of(change).value()];
            return ok();
        case Change::Kind::kNoteBackup:
            return ok();
        case Change::Kind::kRollCall:
            break;
    }
    ++state.settings.roll_call;
    return ok();
}

}  // namespace

Change request_for(Chore chore) {
    using enum Change::Kind;
    constexpr ByChore<Change::Kind> kKinds{
        {kFlush, kErase, kSweep, kCheckStorage, kRemoveUnknown, kVerifyStorage, kListLosses, kAcceptLosses}};
    return {.kind = kKinds[chore]};
}

std::optional<Chore> chore_of(const Change& change) {
    for (const Chore chore : kChores) {
        if (request_for(chore).kind == change.kind) return chore;
    }
    return std::nullopt;
}

Result<ClusterState> apply_change(ClusterState state, const Change& change, std::size_t apache_bookies) {
    MR_TRY_VOID(apply_to(state, change, apache_bookies));
    return state;
}

std::string describe(const Change& change) {
    switch (change.kind) {
        case Change::Kind::kMove:
            return "container " + to_string(change.container) +
                   (change.node == kNoNode ? " may run on any node" : " is pinned to " + node_name(change.node));
        case Change::Kind::kDrain:
            return node_name(change.node) + " is drained";
        case Change::Kind::kUndrain:
            return node_name(change.node) + " takes containers again";
        case Change::Kind::kRemove:
            return node_name(change.node) + " is removed";
        case Change::Kind::kSetLog:
            return "the log is set to " + std::string{to_string(change.log)};
        case Change::Kind::kFinishUpgrade:
            return "the upgrade is finished";
        case Change::Kind::kTrustDisks:
            return "the running nodes vouch for their disks again";
        case Change::Kind::kFlush:
            return "all data moves to long-term storage";
        case Change::Kind::kErase:
            return "the containers erase deleted data";
        case Change::Kind::kSweep:
            return "the nodes erase deleted data from their disks";
        case Change::Kind::kCheckStorage:
            return "the containers check long-term storage";
        case Change::Kind::kRemoveUnknown:
            return "the containers remove unknown objects";
        case Change::Kind::kVerifyStorage:
            return "the containers read all of long-term storage";
        case Change::Kind::kListLosses:
            return "the containers list their lost events";
        case Change::Kind::kAcceptLosses:
            return "the containers give up their lost events";
        case Change::Kind::kNoteBackup:
            return "a backup is complete";
        case Change::Kind::kRollCall:
            break;
    }
    return "all nodes are asked to report";
}

std::string encode(const Change& change) {
    records::ClusterChange record;
    record.set_version(kRecordVersion);
    record.set_kind(static_cast<records::ClusterChange::Kind>(change.kind));
    record.set_node(change.node);
    record.set_container(change.container.number());
    record.set_log(static_cast<records::LogKind>(change.log));
    return record.SerializeAsString();
}

Result<Change> decode_change(const std::string& bytes) {
    MR_TRY(const auto record, parse_record<records::ClusterChange>(bytes, "the request to change the cluster"));
    if (!records::ClusterChange::Kind_IsValid(record.kind()) || record.kind() == records::ClusterChange::UNKNOWN ||
        !records::LogKind_IsValid(record.log())) {
        return Error{ErrorCode::kUnsupported, "this version of Millrace does not know the requested change"};
    }
    return Change{static_cast<Change::Kind>(record.kind()), record.node(), ContainerId{record.container()},
                  to_log_kind(record.log())};
}

}  // namespace millrace::cluster
