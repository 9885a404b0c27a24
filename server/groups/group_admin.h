// SPDX-License-Identifier: Apache-2.0
//
// Serves the call kafkaGroups on the controller's port, for the command line and the REST API. It has these duties:
//   - It checks the user's permissions, which depend on the group's topics, and writes the audit log.
//   - It asks the group's coordinator, or all nodes, as a node.
//   - It tells the queues of a share group about its changes.
// Thread rule: the main loop. Lifetime: the arguments outlive it, and it outlives its calls.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/groups/local_groups.h"

namespace millrace::kafka::group_service {

class GroupAdmin {
public:
    using Request = records::KafkaGroupsRequest;
    using Answer = Task<Result<records::KafkaGroups>>;

    GroupAdmin(Shared& shared, LocalGroups& local) : shared_{shared}, local_{local} {}

    Task<Result<std::string>> handle(rpc::Request request);
    // Joins the answers of all nodes. A failure becomes a trouble.
    Task<records::KafkaGroups> ask_all(records::KafkaGroupsRequest request);
    // Asks the group's coordinator, and checks no permission.
    Answer ask_owner(Request request);
    // Performs an action on one group, if the caller may.
    Answer serve_group(const Caller& caller, Request request);
    // Finds where a share group with these settings would begin in these topics.
    Task<Result<groups::Starts>> find_starts(std::string scope, std::vector<std::string> names,
                                             groups::ShareSettings settings);
    // Serves the action SUBSCRIBERS, and checks no permission. kUnavailable: a subscriber may be missing.
    Answer find_subscribers(Request request);
    // Returns once the group's queues on all nodes follow its present terms. A reset or a deletion waits for the
    // locks in a queue, unless it is forced. Errors: kUnavailable.
    Task<Result<void>> refresh_queues(std::string scope, std::string group, bool is_forced = false);
    // Call this before a reset or a deletion. It stops the queues of these topics from locking records, until
    // refresh_queues(). Errors: kFailedPrecondition (a lock holds), kUnavailable. The queues then go on.
    Task<Result<void>> suspend_queues(std::string scope, std::string group, std::set<std::string> topics);
    // Removes the groups of a scope that is marked for deletion, on all nodes. kUnavailable: some may remain; retry.
    Task<Result<void>> drop_scope(std::string scope);

private:
    // Fails with kWrongHost once the node has lost `container`, or all of its containers.
    Answer ask_node(std::int32_t node, Request request, std::optional<std::uint32_t> container = std::nullopt);
    // Like ask_all(), and adds a trouble unless each partition of the topics has answered. A request
    // without topics gets their names.
    Task<records::KafkaGroups> ask_partitions(Request request, const std::set<std::string>& topics);
    Answer serve(const Caller& caller, Request request);
    // Returns the group if the caller may see it. With `may_create`, a missing group gives an empty reply.
    Answer look_up(const Caller& caller, Request request, Request::Action by, bool may_create);
    // The actions on one group, for a caller that may use it. configure() also creates a share group.
    Answer describe(const Caller& caller, Request request);
    Answer copy(const Caller& caller, Request request);
    Answer reset(const Caller& caller, Request request);
    Answer configure(const Caller& caller, Request request);
    Answer remove_topics(const Caller& caller, Request request);
    Answer retry(const Caller& caller, Request request);
    Answer remove(const Caller& caller, Request request);
    // Makes a checked change, which ends the group's progress in the topics `ended`. `detail` is for the audit log.
    Answer change(const Caller& caller, Request request, const records::KafkaGroup& group, std::string detail,
                  std::set<std::string> ended);
    // Gives the request its topics and their new offsets, and returns the detail for the audit log.
    Task<Result<std::string>> find_places(const Caller& caller, Request& request, const records::KafkaGroup& group);
    // Fails as suspend_queues() would, and stops no queue.
    Task<Result<void>> check_unlocked(records::KafkaGroup group, std::set<std::string> topics);
    Answer retry_dead_records(Request request, std::set<std::string> topics);
    Answer list(const Caller& caller, Request request);
    Answer issue_ticket(const Caller& caller, Request request);
    Answer ask_for_ticket(Request request);
    Answer change_at_owner(Request request);
    Answer copy_offsets(Request request);
    Answer list_transactions(const Caller& caller, Request request);
    Answer abort_transaction(const Caller& caller, Request request);
    // Checks the values and the permissions, and leaves only the settings that change.
    Task<Result<void>> check_settings(const Caller& caller, Request& request, const records::KafkaGroup& group);
    // Puts the topics into the request, if the caller may remove them from the group.
    Result<void> name_removed_topics(const Caller& caller, Request& request, const records::KafkaGroup& group,
                                     const std::set<std::string>& topics) const;
    // Fills in the offsets of the request's topics. None lies after its partition's end in `asked`.
    Task<Result<void>> locate(Request& request, const Request& asked);

    Shared& shared_;
    LocalGroups& local_;
};

// Both write a refusal to the audit log. `resource` is empty if the call concerns no single group or topic.
Error refuse_group_call(const Caller& caller, const std::string& resource, std::string why);
Result<void> need_for_group_call(const Caller& caller, Permission permission, const std::string& resource);

}  // namespace millrace::kafka::group_service
