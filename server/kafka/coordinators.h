// SPDX-License-Identifier: Apache-2.0
//
// The way from a request to a group's coordinator, and the permissions on a group.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "segmentstore/groups/coordinator.h"
#include "server/kafka/exchange.h"

namespace millrace::kafka::port {

// Writes '/', ':', '%' and the bytes that a rule cannot spell as %XX, so that an id cannot imitate another resource.
std::string escaped_group_id(std::string_view id);
std::string group_resource(std::string_view scope, std::string_view id);
bool may_read_topic(const Caller& caller, const std::string& scope, const std::string& topic);
// As with a reader group, a user needs READ_UPDATE on the group or else READ on all topics that it has offsets for.
bool may_share(const Caller& caller, const groups::GroupKey& key, const groups::Group& group);
std::string why_not_shared(const Caller& caller, const groups::GroupKey& key);
// A transactional id shows itself to its owner, and to those who manage its scope.
bool may_see_id(const Caller& caller, const std::string& scope, const std::string& id, const std::string& owner);

// Starts it if necessary. Thread rule: `loop`, which runs the container.
std::shared_ptr<groups::Coordinator> coordinator_of(Loop& loop, const ContainerHandle& container);

// Calls `ask` once the container's coordinator has loaded and has room, and waits until a client may see the result.
// Thread rule: the visit's loop, which runs the container.
using Ask = std::function<container::Dependency(groups::Coordinator&)>;
Task<Failure> ask_coordinator(Visit& visit, ContainerId place, RequestKind kind, std::size_t bytes, Ask ask);
// Asks the coordinators of all containers that this loop serves or opens. Returns the first failure.
Task<Failure> ask_loop_coordinators(Visit& visit, Ask ask);
// Likewise visits a scope's groups, or all.
using GroupVisitor = std::function<void(const groups::GroupKey&, const groups::Group&)>;
Task<Failure> visit_loop_groups(Visit& visit, std::string scope, GroupVisitor visitor);

// Runs a step of a transactional id, and repeats it for some seconds while it answers kConcurrentTransactions. With
// `creator`, that user's unused ids make room for a new one. Thread rule: the loop of the id's container.
using IdStep = std::function<Code(groups::TransactionalId&, const groups::Context&)>;
Task<Failure> run_on_id(Visit& visit, groups::GroupKey key, RequestKind kind, IdStep step,
                        std::optional<std::string> creator = std::nullopt);

// Describes how a call uses its group.
struct GroupUse {
    RequestKind kind = RequestKind::kOther;
    bool only_reads = false;  // READ on the group is always enough
    bool checks_topics = true;
    bool sees_offsets = true;
    std::size_t bytes = 0;  // that it may store
};
using GroupStep = std::function<void(groups::Group&, const groups::Context&, groups::Ticket)>;

// Checks the id and the caller's permission on the group. Thread rule for both: the session's loop.
Failure check_group(const Exchange& exchange, const std::string& id, bool only_reads);
// Checks the id, and that the caller may write to some stream of its scope.
Failure check_transactional_id(const Exchange& exchange, const std::string& id);
// The bits of the operations in Kafka's access rules that the caller may use on a group that it sees.
std::int32_t group_operations(const Exchange& exchange, const std::string& id);
// kUnsupported below the feature level of share groups. Thread rule for both: any loop.
Result<void> check_share_level(const Shared& shared);
// True only after a definite answer. The port creates its own scope on demand, so that one is never missing.
Task<bool> is_missing_scope(Shared& shared, std::string scope);
// With security on, refuses a scope that does not exist.
Task<Failure> check_scope_of_group(Exchange& exchange);
// Checks the id and the permission too, and runs the step on the group's loop. With `reply`, it then waits for the
// reply to the step's ticket. After a failure the step may have run, but the client must not learn its result.
Task<Failure> run_on_group(Exchange& exchange, std::string id, GroupUse use, GroupStep step,
                           std::optional<groups::Reply>* reply = nullptr);
// Like run_on_group(), for a step that deletes something and so enters the audit log.
Task<Failure> delete_in_group(Exchange& exchange, std::string id, std::function<Code(groups::Group&)> remove);
// Ends the connection without a reply, because the request may have been delayed into a later transaction.
void refuse_old_connection(Exchange& exchange);
// Adds the cause and the remedy to a group's code, for the server's log.
Failure group_failure(Code code, const std::string& id, const std::string& why = {});
// Translates an error of the call kafkaGroups.
Failure failure_in_group(const Error& error);

}  // namespace millrace::kafka::port
