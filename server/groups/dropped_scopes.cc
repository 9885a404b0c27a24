// SPDX-License-Identifier: Apache-2.0
//
// Removes the groups of a scope that a controller is deleting: those of Kafka, and the tables in which Pravega's Rust
// and Python clients keep theirs. The metadata lists neither, so each node looks through its containers.
#include <algorithm>

#include "common/limits/tenants.h"
#include "segmentstore/tables/tables.h"
#include "server/groups/group_admin.h"

namespace millrace::kafka::group_service {
namespace {

// What one container has of the scope.
struct ScopeRemains {
    ContainerId place;
    std::uint64_t ticket = 0;  // 0 if it has no group
    std::vector<std::pair<std::string, container::SegmentKey>> tables{};
};

std::vector<groups::GroupKey> groups_in(const groups::Coordinator& coordinator, const std::string& scope) {
    std::vector<groups::GroupKey> keys;
    (void)coordinator.visit(scope, [&keys](const groups::GroupKey& key, const groups::Group&) { keys.push_back(key); });
    return keys;
}

Task<Failure> find_remains(Subrequest& subrequest, const std::string& scope, ScopeRemains& remains) {
    const ContainerHandle container = subrequest.find(remains.place);
    if (!container) co_return Failure{Code::kNotCoordinator};
    for (const auto& segment : container->segments()) {
        if (!segment->committed.deleted && limits::is_group_table(segment->name) &&
            limits::scope_of(segment->name) == scope)
            remains.tables.emplace_back(segment->name, segment->key);
    }
    if (!container->find(groups::kGroupSegment)) co_return Failure{};
    co_return co_await ask_coordinator(subrequest, remains.place, RequestKind::kOther, 0,
                                       [&](groups::Coordinator& one) {
                                           if (!groups_in(one, scope).empty())
                                               remains.ticket = one.issue_change_ticket({scope, ""}, true);
                                           return one.visit(scope, [](const auto&, const auto&) {});
                                       });
}

// Fails if the caller must look again.
Task<Failure> drop_remains(Subrequest& subrequest, const std::string& scope, const ScopeRemains& remains) {
    const ContainerHandle container = subrequest.find(remains.place);
    tables::Tables* const its_tables = subrequest.loop().shard.containers().tables_of(remains.place);
    if (!container) co_return Failure{Code::kNotCoordinator};
    for (const auto& [name, key] : remains.tables) {
        const auto table = container->find(name);
        if (its_tables == nullptr || !table || table->key != key || table->admitted.deleted) continue;
        wire::DeleteTableSegment request;
        request.segment = name;
        its_tables->enqueue(std::move(request), [](const auto&, const auto&) {});
    }
    bool is_done = remains.tables.empty();
    const auto drop = [&](groups::Coordinator& one) {
        if (one.change_tickets().state_of(remains.ticket, {scope, ""}) != groups::ChangeTickets::State::kValid) {
            is_done = false;
        } else {
            for (const groups::GroupKey& key : groups_in(one, scope))
                (void)one.run(key, true, [](groups::Group& group, const groups::Context&) { group.drop(); });
        }
        return one.visit(scope, [](const auto&, const auto&) {});
    };
    if (remains.ticket != 0) {
        if (Failure failure = co_await ask_coordinator(subrequest, remains.place, RequestKind::kFrees, 0, drop))
            co_return failure;
    }
    co_return Failure{is_done ? Code::kNone : Code::kCoordinatorLoadInProgress};
}

}  // namespace

// This request may be late. So the node first notes what it has, then confirms that the scope is being deleted, and
// then removes only what it has noted.
Task<Result<records::KafkaGroups>> LocalGroups::drop_scope(std::string scope) {
    const Loop& any = *shared_.loops.front();
    records::KafkaGroups reply;
    std::vector<ScopeRemains> found;
    for (std::uint32_t number = 0; number < any.shard.containers().size(); ++number) {
        ScopeRemains remains{ContainerId{number}};
        const auto find = [&](Subrequest& subrequest) { return find_remains(subrequest, scope, remains); };
        if (co_await on_loop(any.home_of(remains.place), find)) continue;
        if (remains.ticket == 0 && remains.tables.empty())
            reply.add_containers(number);
        else
            found.push_back(std::move(remains));
    }
    if (found.empty()) co_return reply;
    MR_CO_TRY(const ScopeState state, co_await state_of_scope(shared_, scope));
    if (state != ScopeState::kDeleting) co_return reply;
    for (const ScopeRemains& remains : found) {
        const auto drop = [&](Subrequest& subrequest) { return drop_remains(subrequest, scope, remains); };
        if (!co_await on_loop(any.home_of(remains.place), drop)) reply.add_containers(remains.place.number());
    }
    co_return reply;
}

// A container that moves is missing from the answers of all nodes.
Task<Result<void>> GroupAdmin::drop_scope(std::string scope) {
    Request request;
    request.set_action(Request::DROP_SCOPE);
    request.set_scope(scope);
    // No group can have the name of an internal scope.
    if (!check_user_name("scope", scope)) co_return ok();
    const records::KafkaGroups all = co_await ask_all(std::move(request));
    const ClusterMap cluster = shared_.options.cluster();
    if (cluster.servers.empty()) co_return Error{ErrorCode::kUnavailable, "this server is still starting"};
    for (std::uint32_t container = 0; container < cluster.servers.size(); ++container) {
        // A store without a controller runs no groups, and will never answer.
        const bool is_mute = cluster.servers[container] != kNoBroker && cluster.server_of(container) == nullptr;
        if (is_mute || std::ranges::count(all.containers(), container) > 0) continue;
        co_return Error{ErrorCode::kUnavailable, "container " + std::to_string(container) +
                                                     " has not removed the scope's groups yet" +
                                                     (all.troubles().empty() ? "" : ": " + all.troubles(0))};
    }
    co_return ok();
}

}  // namespace millrace::kafka::group_service
