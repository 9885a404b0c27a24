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
bool may_share(const Caller& caller, const groups::GroupKey& key, const groups::Offsets& offsets);
std::string why_not_shared(const Caller& caller, const groups::GroupKey& key);

// Calls `ask` once the container's coordinator has loaded and has room, and waits until a client may see the result.
// Thread rule: the visit's loop, which runs the container.
using Ask = std::function<container::Dependency(groups::Coordinator&)>;
Task<Failure> ask_coordinator(Visit& visit, ContainerId place, RequestKind kind, std::size_t bytes, Ask ask);
// Visits a scope's groups, or all, in the containers that this loop serves or opens. Returns the first failure.
using GroupVisitor = std::function<void(const groups::GroupKey&, const groups::Group&)>;
Task<Failure> visit_loop_groups(Visit& visit, std::string scope, GroupVisitor visitor);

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
// Checks them too, and runs the step on the group's loop. With `reply`, it then waits for the reply to the step's
// ticket. After a failure the step may have run, but the client must not learn its result.
Task<Failure> run_on_group(Exchange& exchange, std::string id, GroupUse use, GroupStep step,
                           std::optional<groups::Reply>* reply = nullptr);
// Like run_on_group(), for a step that deletes something and so enters the audit log.
Task<Failure> delete_in_group(Exchange& exchange, std::string id, std::function<Code(groups::Group&)> remove);
// Adds the cause and the remedy to a group's code, for the server's log.
Failure group_failure(Code code, const std::string& id);

}  // namespace millrace::kafka::port
