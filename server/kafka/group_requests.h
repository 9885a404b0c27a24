// SPDX-License-Identifier: Apache-2.0
//
// Takes a client's request to its group's coordinator, after checking the id and the permissions.
// Thread rule: the session's loop.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>

#include "server/groups/group_admin.h"
#include "server/kafka/exchange.h"

namespace millrace::kafka::port {

using namespace group_service;

// Describes how a call uses its group.
struct GroupUse {
    RequestKind kind = RequestKind::kOther;
    auth::GroupAccess access = auth::GroupAccess::kJoin;
    bool checks_topics = true;
    bool sees_offsets = true;
    std::size_t bytes = 0;  // that it may store
};
using GroupStep = std::function<void(groups::Group&, const groups::Context&, groups::Ticket)>;

// Checks the id and the caller's permission on the group.
Failure check_group(const Exchange& exchange, const std::string& id);
// Writes the refusal of a group to the audit log. Any loop.
Failure refuse_group(const Exchange& exchange, const std::string& id, std::string why);
// Checks the id, and that the caller may write to some stream of its scope.
Failure check_transactional_id(const Exchange& exchange, const std::string& id);
// The bits of the operations in Kafka's access rules that the caller may use on a group that it sees.
std::int32_t group_operations(const Exchange& exchange, const std::string& id);
// With security on, refuses a scope that does not exist.
Task<Failure> check_scope_of_group(Exchange& exchange);
// Checks the id and the permission too, and runs the step on the group's loop. With `reply`, it then waits for the
// reply to the step's ticket. After a failure the step may have run, but the client must not learn its result.
Task<Failure> run_on_group(Exchange& exchange, std::string id, GroupUse use, GroupStep step,
                           std::optional<groups::Reply>* reply = nullptr);
// Like run_on_group(), for a step that deletes something and so enters the audit log.
Task<Failure> delete_in_group(Exchange& exchange, std::string id, std::function<Code(groups::Group&)> remove);
// Call this before a reset or a deletion in these topics of a share group, or in all. It refuses while a lock holds,
// and otherwise keeps the queues from locking until notify_queues(). It passes any other group.
Task<Failure> refuse_while_locked(Exchange& exchange, std::string id,
                                  std::optional<std::vector<std::string>> topics = std::nullopt);
// Ends the connection without a reply, because the request may have been delayed into a later transaction.
void refuse_old_connection(Exchange& exchange);
// Translates an error of the call kafkaGroups.
Failure failure_in_group(const Error& error);

using MemberStep = std::function<void(groups::Group&, groups::StepInputs&, const groups::Context&, groups::Ticket)>;

// Like run_on_group(), but repeats the step until it has all that it needs. `use` describes the first attempt, so a
// heartbeat that changes nothing waits neither for room in the log nor for its scope's rate.
Task<Failure> run_as_member(Exchange& exchange, std::string id, GroupUse use, MemberStep step,
                            std::optional<groups::Reply>* reply = nullptr);

groups::Origin origin_of(const Exchange& exchange);

// Calls GroupAdmin::serve_group() for one of Kafka's clients.
Task<Result<records::KafkaGroup>> administer(Exchange& exchange, records::KafkaGroupsRequest::Action action,
                                             std::string id, groups::GroupSettings settings = {},
                                             bool only_checks = false);

}  // namespace millrace::kafka::port
