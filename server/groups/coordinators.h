// SPDX-License-Identifier: Apache-2.0
//
// The way from a request to a group's coordinator, and the permissions on a group.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "segmentstore/groups/coordinator.h"
#include "server/topics/caller.h"
#include "server/topics/subrequest.h"

namespace millrace::kafka::group_service {

using namespace topic_service;

// For room in the log, and again for the commit. Java's client gives up after 30 seconds.
inline constexpr std::chrono::seconds kGroupWaitLimit{10};

// Writes '/', ':', '%' and the bytes that a rule cannot spell as %XX, so that an id cannot imitate another resource.
std::string escaped_group_id(std::string_view id);
// For messages: the id itself, unless it has bytes that a terminal would obey or could not show.
std::string printable_id(std::string_view id);
std::string group_resource(std::string_view scope, std::string_view id);
bool may_read_topic(const Caller& caller, const std::string& scope, const std::string& topic);
// As with a reader group, a user needs READ_UPDATE on the group or else READ on all topics that it has offsets for.
bool may_share(const Caller& caller, const groups::GroupKey& key, const groups::Group& group);
std::string why_not_shared(const Caller& caller, const groups::GroupKey& key);
// The name under which the caller owns groups. Empty without security.
std::string owner_name(const Caller& caller);
// See auth::Identity::why_not_owner(). Only a change needs the group's `topics`.
std::string why_not_owner(const Caller& caller, auth::GroupAccess access, const groups::GroupKey& key,
                          const std::string& owner, const std::vector<std::string>& topics = {});
std::string id_resource(const std::string& scope, const std::string& id);
// Whether the caller's rules speak of this transactional id, and so decide alone.
bool only_rules_count(const Caller& caller, const std::string& scope, const std::string& id);
// A transactional id shows itself to its owner, and to those who manage its scope.
bool may_see_id(const Caller& caller, const std::string& scope, const std::string& id, const std::string& owner);

// Starts it if necessary. Thread rule: `loop`, which runs the container.
std::shared_ptr<groups::Coordinator> coordinator_of(Loop& loop, const ContainerHandle& container);

// Calls `ask` once the container's coordinator has loaded and has room, and waits until a client may see the result.
// Thread rule: the subrequest's loop, which runs the container.
using Ask = std::function<container::Dependency(groups::Coordinator&)>;
Task<Failure> ask_coordinator(Subrequest& subrequest, ContainerId place, RequestKind kind, std::size_t bytes, Ask ask);
// Only the last part of that: waits until a client may see a result, and gives a failure a group's code.
Task<Failure> settle_group(Subrequest& subrequest, ContainerHandle container, container::Dependency on);
// Asks the coordinators of all containers that this loop serves or opens. Returns the first failure.
Task<Failure> ask_loop_coordinators(Subrequest& subrequest, Ask ask);
// Likewise visits a scope's groups, or all.
using GroupVisitor = std::function<void(const groups::GroupKey&, const groups::Group&)>;
Task<Failure> visit_loop_groups(Subrequest& subrequest, std::string scope, GroupVisitor visitor);

// Runs a step of a transactional id, and repeats it for some seconds while it answers kConcurrentTransactions. With
// `creator`, that user's unused ids make room for a new one. Thread rule: the loop of the id's container.
using IdStep = std::function<Code(groups::TransactionalId&, const groups::Context&)>;
Task<Failure> run_on_id(Subrequest& subrequest, groups::GroupKey key, RequestKind kind, IdStep step,
                        std::optional<std::string> creator = std::nullopt);

// True only after a definite answer. The default scope is created on demand, so it is never missing.
// Thread rule: any loop.
Task<bool> is_missing_scope(Shared& shared, std::string scope);
enum class ScopeState : std::uint8_t { kMissing, kLive, kDeleting };
Task<Result<ScopeState>> state_of_scope(Shared& shared, std::string scope);
// Adds the cause and the remedy to a group's code, for the server's log.
Failure group_failure(Code code, const std::string& id, const std::string& why = {});

}  // namespace millrace::kafka::group_service
