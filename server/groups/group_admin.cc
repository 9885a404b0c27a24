// SPDX-License-Identifier: Apache-2.0
#include "server/groups/group_admin.h"

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/audit.h"
#include "proto/controller/group_actions.h"
#include "proto/controller/ticket.h"
#include "proto/controller/typed_calls.h"
#include "server/frontend/kafka_pages.h"

namespace millrace::kafka::group_service {
namespace {

using proto::GroupAction;
using GroupTopics = google::protobuf::RepeatedPtrField<records::KafkaGroup::Topic>;

constexpr std::chrono::seconds kNodeReadLimit{8};
constexpr std::chrono::seconds kNodeWorkLimit{30};

bool may_see(const Caller& caller, const records::KafkaGroup& group) {
    if (!caller.identity) return true;
    const Permission own = caller.identity->permission_on(group_resource(group.scope(), group.id()));
    return own == Permission::kReadUpdate ||
           (own == Permission::kRead && std::ranges::all_of(group.topics(), [&](const auto& topic) {
                return topic.id() == 0 || may_read_topic(caller, group.scope(), topic.name());
            }));
}

// `group` is empty if it does not exist.
Result<void> check_owner(const Caller& caller, const records::KafkaGroupsRequest& request,
                         const records::KafkaGroup& group) {
    std::vector<std::string> topics;
    for (const auto& topic : group.topics()) topics.push_back(topic.name());
    // A worker may create its queue at each start, and expects to hear that it exists.
    const bool is_taken = request.action() == records::KafkaGroupsRequest::CREATE_SHARE &&
                          (group.nonce() != 0 || group.member_count() > 0 || !topics.empty());
    if (group.scope().empty() || is_taken) return ok();
    // A mirror commits for the consumers of its source.
    const auto access =
        request.action() == records::KafkaGroupsRequest::COPY ? auth::GroupAccess::kJoin : auth::GroupAccess::kChange;
    std::string why = why_not_owner(caller, access, {group.scope(), group.id()}, group.owner(), topics);
    if (why.empty()) return ok();
    return refuse_group_call(caller, group_resource(group.scope(), group.id()), std::move(why));
}

// The group's total lag stays, unless it counts a topic without offsets: a member needs no permission to name one.
void hide_unreadable_topics(const Caller& caller, records::KafkaGroups& reply) {
    for (records::KafkaGroup& group : *reply.mutable_groups()) {
        auto& topics = *group.mutable_topics();
        const auto is_hidden = [&](const auto& one) { return !may_read_topic(caller, group.scope(), one.name()); };
        if (std::ranges::any_of(topics, [&](const auto& one) { return one.id() == 0 && is_hidden(one); })) {
            group.set_lag(0);
            group.set_lag_unknown(true);
        }
        topics.erase(std::remove_if(topics.begin(), topics.end(), is_hidden), topics.end());
    }
}

void hide_unreadable_parts(const Caller& caller, records::KafkaTransaction& transaction) {
    const auto hide = [](auto& names, const auto& is_readable) {
        names.erase(std::remove_if(names.begin(), names.end(), std::not_fn(is_readable)), names.end());
    };
    hide(*transaction.mutable_partitions(), [&](const std::string& partition) {
        return may_read_topic(caller, transaction.scope(), partition.substr(0, partition.rfind('-')));
    });
    hide(*transaction.mutable_groups(),
         [&](const std::string& id) { return caller.may(Permission::kRead, group_resource(transaction.scope(), id)); });
}

// A user has agreed to skip the records that a question showed. All records of a later partition, or of a later topic
// of that name, must stay unread.
std::int64_t shown_end(const records::KafkaGroup::Topic& shown, std::uint64_t topic_id, std::int32_t index) {
    if (shown.id() != 0 && shown.id() != topic_id) return 0;
    const auto& all = shown.partitions();
    const auto one = std::ranges::lower_bound(all, index, {}, &records::KafkaGroup::Partition::index);
    return one == all.end() || one->index() != index ? 0 : one->end() < 0 ? INT64_MAX : one->end();
}

std::set<std::string> names_of(const GroupTopics& topics) {
    std::set<std::string> names;
    for (const auto& topic : topics) names.insert(topic.name());
    return names;
}

// An empty record stands for a group that does not exist.
const records::KafkaGroup& group_in(const records::KafkaGroups& reply) {
    return reply.groups().empty() ? records::KafkaGroup::default_instance() : reply.groups(0);
}

// Empty if the caller may read all of the group's topics. The message must not name the topic.
std::string why_topics_hide(const Caller& caller, const records::KafkaGroup& group) {
    const auto may_read = [&](const auto& topic) { return may_read_topic(caller, group.scope(), topic.name()); };
    if (std::ranges::all_of(group.topics(), may_read)) return "";
    return "user '" + std::string{caller.name()} +
           "' needs READ on every topic of the group, or must name the topics to move; `millrace user grant " +
           std::string{caller.name()} + " --consume " + group.scope() + "/TOPIC` gives it";
}

audit::Entry entry_for(const Caller& caller, const records::KafkaGroupsRequest& request, std::string detail) {
    return {.user = std::string{caller.name()},
            .peer = caller.credentials.peer,
            .action = GroupAction::of(request).audited,
            .object = request.scope() + "/" + escaped_group_id(request.group()),
            .detail = std::move(detail)};
}

std::string why_no_groups(const ClusterMap& cluster, std::uint32_t container) {
    const std::string name = "container " + std::to_string(container);
    if (container >= cluster.servers.size() || cluster.servers[container] == kNoBroker)
        return "no node serves " + name + " and its groups now; try again";
    return "node " + std::to_string(cluster.servers[container]) + " serves " + name +
           ", but runs no share groups or Kafka groups; upgrade it, and start it with 'millrace node'";
}

}  // namespace

Error refuse_group_call(const Caller& caller, const std::string& resource, std::string why) {
    if (!caller.is_dry_run)
        audit::refused({.user = std::string{caller.name()},
                        .peer = caller.credentials.peer,
                        .action = "kafkaGroups",
                        .object = caller.audited_object(resource)},
                       why);
    return {ErrorCode::kPermissionDenied, std::move(why)};
}

Result<void> need_for_group_call(const Caller& caller, Permission permission, const std::string& resource) {
    if (caller.may(permission, resource)) return ok();
    return refuse_group_call(caller, resource, caller.identity->why_not(permission, resource));
}

Task<Result<std::string>> GroupAdmin::handle(rpc::Request call) {
    Caller caller{"", {call.metadata["authorization"], call.certificate_name, call.peer, call.certificate_is_own}};
    if (auth::Authenticator* const authenticator = shared_.options.authenticator) {
        MR_CO_TRY(caller.identity, co_await authenticator->authenticate(caller.credentials));
    }
    MR_CO_TRY(const Request request, proto::parse_request(proto::kKafkaGroupsMethod, call));
    if (!Request::Action_IsValid(request.action()) || !Request::Place_IsValid(request.to()))
        co_return Error{ErrorCode::kInvalidArgument, "the request is not a KafkaGroupsRequest"};
    const GroupAction& action = GroupAction::of(request);
    if (action.scope == GroupAction::kOneScope || !request.scope().empty())
        MR_CO_TRY_VOID(check_user_name("scope", request.scope()));
    if (!server::is_paged(request) && request.group().size() > groups::kGroupIdBytesMax)
        co_return Error{ErrorCode::kInvalidArgument, "a Kafka group's id has at most 1,024 bytes"};
    if (request.dry_run() && !action.ticket)
        co_return Error{ErrorCode::kInvalidArgument, "only a change of a group has a dry run"};
    caller.scope = request.scope();
    caller.is_dry_run = request.dry_run();
    if ((action.sender == GroupAction::kNode || request.forwarded()) && caller.identity && !caller.identity->node)
        co_return refuse_group_call(caller, "", "only a node may forward a call");
    auto answer = co_await serve(caller, request);
    // Clients take that code for a server that runs no groups.
    if (!answer && answer.error().is(ErrorCode::kUnsupported))
        co_return Error{ErrorCode::kFailedPrecondition, answer.error().detail()};
    if (!answer && answer.error().is(ErrorCode::kPermissionDenied)) {
        std::string verb = lower_case(Request::Action_Name(request.action()));
        std::ranges::replace(verb, '_', ' ');
        co_return std::move(answer).error().while_doing("cannot " +
                                                        (action.ticket || verb == "describe" ? verb : "change") + " " +
                                                        request.scope() + "/" + printable_id(request.group()));
    }
    MR_CO_TRY(records::KafkaGroups reply, std::move(answer));
    hide_unreadable_topics(caller, reply);
    if (server::is_paged(request)) server::keep_page(reply, request);
    co_return reply.SerializeAsString();
}

GroupAdmin::Answer GroupAdmin::serve(const Caller& caller, Request request) {
    if (request.forwarded()) return local_.answer(std::move(request));
    switch (request.action()) {
        case Request::LIST:
            return list(caller, std::move(request));
        case Request::LIST_TRANSACTIONS:
            return list_transactions(caller, std::move(request));
        case Request::ABORT_TRANSACTION:
        case Request::TRANSACTION_TICKET:
            return abort_transaction(caller, std::move(request));
        case Request::TICKET:
            return issue_ticket(caller, std::move(request));
        case Request::SUBSCRIBERS:
            return find_subscribers(std::move(request));
        default:
            if (GroupAction::of(request).sender == GroupAction::kNode) return local_.answer(std::move(request));
            return serve_group(caller, std::move(request));
    }
}

GroupAdmin::Answer GroupAdmin::ask_node(std::int32_t node, Request request, std::optional<std::uint32_t> container) {
    if (node == shared_.options.cluster().self) co_return co_await local_.answer(std::move(request));
    request.set_forwarded(true);
    const bool is_quick = GroupAction::of(request).pace == GroupAction::kQuick;
    // An older node would skip the field, and make the change.
    const std::string path =
        request.dry_run() ? proto::kKafkaGroupsMethod.dry_run_path() : proto::kKafkaGroupsMethod.path();
    const Result<std::string> bytes = co_await local_.nodes().call(
        node, path, request.SerializeAsString(),
        Deadline::after(shared_.main.clock, is_quick ? kNodeReadLimit : kNodeWorkLimit), container);
    if (bytes) co_return proto::parse_reply(proto::kKafkaGroupsMethod, bytes);
    const Error& error = bytes.error();
    if (request.dry_run() && error.is(ErrorCode::kUnsupported))
        co_return proto::no_dry_runs("node " + std::to_string(node));
    if (error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kAlreadyExists) ||
        error.is(ErrorCode::kFailedPrecondition) || proto::fate_of_ticket(error))
        co_return error;
    // The other errors are not the user's fault.
    co_return Error{error.is(ErrorCode::kWrongHost) ? error.code() : ErrorCode::kUnavailable,
                    "node " + std::to_string(node) + ": " + error.detail(), error.fate()};
}

GroupAdmin::Answer GroupAdmin::ask_owner(Request request) {
    // An owner that has been replaced may have carried the request out.
    for (Fate before = Fate::kNotApplied;; before = Fate::kUnknown) {
        const ClusterMap cluster = shared_.options.cluster();
        const std::uint32_t place = groups::container_of_group({request.scope(), request.group()},
                                                               static_cast<std::uint32_t>(cluster.servers.size()))
                                        .number();
        const ClusterMap::Node* const node = cluster.server_of(place);
        if (node == nullptr) {
            co_return Error{cluster.lacks_groups(place) ? ErrorCode::kFailedPrecondition : ErrorCode::kUnavailable,
                            why_no_groups(cluster, place), before};
        }
        Result<records::KafkaGroups> reply = co_await ask_node(node->id, request, place);
        if (!reply && reply.error().is(ErrorCode::kWrongHost)) continue;
        if (reply || before == Fate::kNotApplied) co_return reply;
        co_return std::move(reply).error().with_unknown_fate();
    }
}

Task<records::KafkaGroups> GroupAdmin::ask_all(Request request) {
    const ClusterMap cluster = shared_.options.cluster();
    records::KafkaGroups all;
    const auto ask = [&](std::size_t index) -> Task<Result<void>> {
        const auto ask_once = [&](Request one) { return ask_node(cluster.nodes[index].id, std::move(one)); };
        const Result<records::KafkaGroups> reply =
            co_await (server::is_paged(request) ? server::ask_all_pages(request, ask_once) : ask_once(request));
        if (!reply) {
            all.add_troubles(reply.error().detail());
            co_return ok();
        }
        const std::int64_t retried = all.retried() + reply->retried();
        const std::int64_t not_retried = all.not_retried() + reply->not_retried();
        all.MergeFrom(*reply);
        all.set_retried(retried);
        all.set_not_retried(not_retried);
        co_return ok();
    };
    (void)co_await for_each_at_once(shared_.main.executor, cluster.nodes.size(), ask);
    for (std::uint32_t container = 0; container < cluster.servers.size() && all.troubles().empty(); ++container) {
        // Every list of reader groups comes here too, and a cluster that uses no other groups needs no warning.
        const bool is_unused = server::is_paged(request) && all.groups().empty() && cluster.lacks_groups(container);
        if (cluster.server_of(container) == nullptr && !is_unused) all.add_troubles(why_no_groups(cluster, container));
    }
    co_return all;
}

GroupAdmin::Answer GroupAdmin::list(const Caller& caller, Request request) {
    records::KafkaGroups all = co_await ask_all(request);
    auto& found = *all.mutable_groups();
    found.erase(std::remove_if(found.begin(), found.end(), [&](const auto& one) { return !may_see(caller, one); }),
                found.end());
    // Only this page needs statuses. They enlarge it, so handle() cuts it again.
    server::keep_page(all, request);
    co_await local_.queues().add_statuses(all, false);
    co_return all;
}

GroupAdmin::Answer GroupAdmin::list_transactions(const Caller& caller, Request request) {
    records::KafkaGroups all = co_await ask_all(std::move(request));
    for (records::KafkaTransaction& one : std::exchange(*all.mutable_transactions(), {})) {
        if (!may_see_id(caller, one.scope(), one.id(), one.user())) continue;
        hide_unreadable_parts(caller, one);
        all.add_transactions()->Swap(&one);
    }
    co_return all;
}

// The owner itself aborts by starting its producer again.
GroupAdmin::Answer GroupAdmin::abort_transaction(const Caller& caller, Request request) {
    audit::Entry entry = entry_for(caller, request, "");
    entry.action = "abortKafkaTransaction";
    const std::string scope = auth::scope_resource(request.scope());
    const std::string id = auth::transactional_id_resource(request.scope(), escaped_group_id(request.group()));
    const bool is_ruled =
        caller.identity && caller.identity->user &&
        auth::has_rules_for_id(caller.identity->user->rules, request.scope(), escaped_group_id(request.group()));
    if ((is_ruled || !caller.may(Permission::kReadUpdate, scope)) && !caller.may(Permission::kReadUpdate, id)) {
        const std::string why = caller.identity->why_not(Permission::kReadUpdate, id);
        if (!caller.is_dry_run) audit::refused(entry, why);
        co_return Error{ErrorCode::kPermissionDenied, why};
    }
    if (request.action() == Request::TRANSACTION_TICKET) co_return co_await issue_ticket(caller, std::move(request));
    if (request.dry_run()) co_return co_await ask_owner(std::move(request));
    co_return co_await audit::change(entry, ask_owner(std::move(request)));
}

GroupAdmin::Answer GroupAdmin::issue_ticket(const Caller& caller, Request request) {
    if (request.action() == Request::TICKET) {
        const std::string resource = group_resource(request.scope(), request.group());
        MR_CO_TRY_VOID(need_for_group_call(caller, Permission::kRead, resource));
    }
    co_return co_await ask_for_ticket(std::move(request));
}

GroupAdmin::Answer GroupAdmin::ask_for_ticket(Request request) {
    if (shared_.loops.empty() || MR_MUTANT("groups.no_tickets")) co_return records::KafkaGroups{};
    co_return co_await ask_owner(std::move(request));
}

// Kafka's clients have no tickets, but this node's own request to the coordinator can be late too.
GroupAdmin::Answer GroupAdmin::change_at_owner(Request request) {
    if (request.ticket() != 0) co_return co_await ask_owner(std::move(request));
    constexpr int kTicketsMax = 16;
    Request for_ticket;
    for_ticket.set_action(Request::TICKET);
    for_ticket.set_scope(request.scope());
    for_ticket.set_group(request.group());
    for (int tickets = 0; tickets < kTicketsMax; ++tickets) {
        MR_CO_TRY(const records::KafkaGroups issued, co_await ask_for_ticket(for_ticket));
        Request dated = request;
        dated.set_ticket(issued.ticket());
        Result<records::KafkaGroups> reply = co_await ask_owner(std::move(dated));
        if (reply || !proto::fate_of_ticket(reply.error())) co_return reply;
        if (reply.error().fate() == Fate::kUnknown) break;
    }
    co_return Error{ErrorCode::kUnavailable, "the group keeps changing, or its coordinator has moved", Fate::kUnknown};
}

Task<Result<void>> GroupAdmin::locate(Request& request, const Request& asked) {
    const Deadline deadline = Deadline::after(shared_.main.clock, kNodeWorkLimit);
    records::KafkaGroups timed;
    if (request.to() == Request::TIME) {
        Request search = request;
        search.set_action(Request::FIND_TIME);
        search.clear_dry_run();
        search.set_time_ms(std::max<std::int64_t>(request.time_ms(), 0));
        timed = co_await ask_all(std::move(search));
    }
    std::map<groups::PartitionKey, std::int64_t> at_time;
    for (const records::KafkaGroup& part : timed.groups()) {
        for (const auto& topic : part.topics()) {
            for (const auto& one : topic.partitions()) at_time[{topic.id(), one.index()}] = one.offset();
        }
    }
    for (auto& topic : *request.mutable_topics()) {
        MR_CO_TRY(const records::Topic found, co_await local_.describe_topic(request.scope(), topic.name(), deadline));
        topic.set_id(found.id());
        const auto shown = std::ranges::find(asked.topics(), topic.name(), &records::KafkaGroup::Topic::name);
        for (std::int32_t index = 0; index < found.partitions_size(); ++index) {
            auto& one = *topic.add_partitions();
            one.set_index(index);
            one.set_offset(request.to() == Request::HEAD ? found.partitions(index).start_offset()
                           : request.to() == Request::TAIL
                               ? found.partitions(index).end_offset()
                               : at_time.try_emplace({found.id(), index}, -1).first->second);
            if (shown != asked.topics().end() && !shown->partitions().empty()) {
                const std::int64_t end = shown_end(*shown, found.id(), index);
                one.set_offset(std::min(one.offset(), std::max(end, found.partitions(index).start_offset())));
            }
            if (one.offset() >= 0) continue;
            co_return Error{ErrorCode::kUnavailable, "partition " + std::to_string(index) + " of topic " +
                                                         topic.name() +
                                                         " does not answer, so the group stays as it is; try again"};
        }
    }
    co_return ok();
}

GroupAdmin::Answer GroupAdmin::serve_group(const Caller& caller, Request request) {
    const bool only_shows = request.action() == Request::DESCRIBE || request.action() == Request::TERMS;
    MR_CO_TRY_VOID(need_for_group_call(caller, Permission::kRead, group_resource(request.scope(), request.group())));
    switch (request.action()) {
        case Request::COPY:
            co_return co_await copy(caller, std::move(request));
        case Request::RESET:
            co_return co_await reset(caller, std::move(request));
        case Request::CREATE_SHARE:
        case Request::CONFIGURE:
            co_return co_await configure(caller, std::move(request));
        case Request::REMOVE_TOPICS:
            co_return co_await remove_topics(caller, std::move(request));
        case Request::RETRY:
            co_return co_await retry(caller, std::move(request));
        case Request::DELETE:
            co_return co_await remove(caller, std::move(request));
        default:
            MR_CHECK(only_shows);
            co_return co_await describe(caller, std::move(request));
    }
}

GroupAdmin::Answer GroupAdmin::look_up(const Caller& caller, Request request, Request::Action by, bool may_create) {
    request.set_action(by);
    request.clear_dry_run();
    request.clear_topics();
    Result<records::KafkaGroups> found = co_await ask_owner(request);
    if (!found && may_create && found.error().is(ErrorCode::kNotFound)) co_return records::KafkaGroups{};
    if (!found || found->groups().empty() || may_see(caller, found->groups(0))) co_return found;
    co_return refuse_group_call(caller, group_resource(request.scope(), request.group()),
                                why_not_shared(caller, {request.scope(), request.group()}));
}

GroupAdmin::Answer GroupAdmin::describe(const Caller& caller, Request request) {
    MR_CO_TRY(records::KafkaGroups reply, co_await look_up(caller, request, request.action(), false));
    if (request.action() == Request::TERMS || request.only_checks()) co_return reply;
    const std::string hidden = why_topics_hide(caller, group_in(reply));
    co_await local_.queues().add_statuses(reply, true);
    // A reset to the described ends would otherwise leave the hidden topics out without a word.
    if (!hidden.empty()) reply.add_troubles(hidden);
    co_return reply;
}

GroupAdmin::Answer GroupAdmin::copy(const Caller& caller, Request request) {
    for (const auto& topic : request.topics()) {
        MR_CO_TRY_VOID(check_topic_name(topic.name()));
        MR_CO_TRY_VOID(
            need_for_group_call(caller, Permission::kReadUpdate, auth::stream_resource(request.scope(), topic.name())));
    }
    if (!caller.may(Permission::kReadUpdate, group_resource(request.scope(), request.group()))) {
        MR_CO_TRY(const records::KafkaGroups found, co_await look_up(caller, request, Request::DESCRIBE, true));
        MR_CO_TRY_VOID(check_owner(caller, request, group_in(found)));
    }
    co_return co_await copy_offsets(std::move(request));
}

Task<Result<std::string>> GroupAdmin::find_places(const Caller& caller, Request& request,
                                                  const records::KafkaGroup& group) {
    Request asked;
    asked.mutable_topics()->Swap(request.mutable_topics());
    if (std::string hidden = why_topics_hide(caller, group); asked.topics().empty() && !hidden.empty())
        co_return refuse_group_call(caller, group_resource(request.scope(), request.group()), std::move(hidden));
    const std::set<std::string> topics = names_of(asked.topics().empty() ? group.topics() : asked.topics());
    if (topics.empty())
        co_return Error{ErrorCode::kFailedPrecondition, "the Kafka group has no offsets; name its topics"};
    std::string detail = Request::Place_Name(request.to());
    if (request.to() == Request::TIME) detail += " " + std::to_string(request.time_ms());
    for (const std::string& name : topics) {
        MR_CO_TRY_VOID(check_topic_name(name));
        MR_CO_TRY_VOID(need_for_group_call(caller, Permission::kRead, auth::stream_resource(request.scope(), name)));
        request.add_topics()->set_name(name);
        detail += " " + name;
    }
    MR_CO_TRY_VOID(co_await locate(request, asked));
    co_return detail;
}

GroupAdmin::Answer GroupAdmin::reset(const Caller& caller, Request request) {
    // A reset that names its topics prepares a new group. A reset with ends is about a group that existed.
    const bool may_create = !request.topics().empty() &&
                            std::ranges::none_of(request.topics(), &records::KafkaGroup::Topic::partitions_size);
    MR_CO_TRY(const records::KafkaGroups found, co_await look_up(caller, request, Request::DESCRIBE, may_create));
    MR_CO_TRY(std::string detail, co_await find_places(caller, request, group_in(found)));
    co_return co_await change(caller, request, group_in(found), std::move(detail), names_of(request.topics()));
}

GroupAdmin::Answer GroupAdmin::configure(const Caller& caller, Request request) {
    MR_CO_TRY(const records::KafkaGroups found, co_await look_up(caller, request, Request::TERMS, false));
    std::string detail;
    if (request.action() == Request::CREATE_SHARE) {
        MR_CO_TRY(detail, co_await find_places(caller, request, group_in(found)));
    } else {
        request.clear_topics();
    }
    MR_CO_TRY_VOID(co_await check_settings(caller, request, group_in(found)));
    for (const auto& [name, value] : groups::GroupSettings{request.settings().begin(), request.settings().end()})
        detail.append(detail.empty() ? "" : " ").append(name).append("=").append(value);
    co_return co_await change(caller, std::move(request), group_in(found), std::move(detail), {});
}

GroupAdmin::Answer GroupAdmin::remove_topics(const Caller& caller, Request request) {
    MR_CO_TRY(const records::KafkaGroups found, co_await look_up(caller, request, Request::DESCRIBE, false));
    const std::set<std::string> topics = names_of(std::exchange(*request.mutable_topics(), {}));
    MR_CO_TRY_VOID(name_removed_topics(caller, request, group_in(found), topics));
    std::string detail = join({topics.begin(), topics.end()}, " ");
    co_return co_await change(caller, std::move(request), group_in(found), std::move(detail), topics);
}

GroupAdmin::Answer GroupAdmin::retry(const Caller& caller, Request request) {
    request.clear_topics();
    MR_CO_TRY(const records::KafkaGroups found, co_await look_up(caller, request, Request::DESCRIBE, false));
    const records::KafkaGroup& group = group_in(found);
    MR_CO_TRY_VOID(check_owner(caller, request, group));
    if (group.nonce() == 0) co_return Error{ErrorCode::kFailedPrecondition, "only a share group has dead records"};
    if (request.dry_run()) co_return records::KafkaGroups{};
    co_return co_await audit::change(entry_for(caller, request, ""),
                                     retry_dead_records(request, names_of(group.topics())));
}

GroupAdmin::Answer GroupAdmin::remove(const Caller& caller, Request request) {
    request.clear_topics();
    MR_CO_TRY(const records::KafkaGroups found, co_await look_up(caller, request, Request::DESCRIBE, false));
    co_return co_await change(caller, std::move(request), group_in(found), "", names_of(group_in(found).topics()));
}

GroupAdmin::Answer GroupAdmin::change(const Caller& caller, Request request, const records::KafkaGroup& group,
                                      std::string detail, std::set<std::string> ended) {
    const Request::Action action = request.action();
    const bool changes = action != Request::CONFIGURE || (!request.only_checks() && !request.settings().empty());
    if (changes) MR_CO_TRY_VOID(check_owner(caller, request, group));
    // The coordinator refuses a group with members, whose work must not pause for that.
    const bool may_end = action == Request::REMOVE_TOPICS || group.member_count() == 0;
    const bool suspends = !ended.empty() && may_end && group.nonce() != 0 && !request.force();
    // Offsets and settings that an operator prepares are for the group's first consumer, which then becomes the owner.
    const bool is_operator =
        why_not_owner(caller, auth::GroupAccess::kChange, {request.scope(), request.group()}, "").empty();
    request.set_owner(is_operator && action != Request::CREATE_SHARE ? "" : owner_name(caller));
    if (request.dry_run()) {
        if (suspends) MR_CO_TRY_VOID(co_await check_unlocked(group, std::move(ended)));
        co_return co_await ask_owner(std::move(request));
    }
    if (suspends) MR_CO_TRY_VOID(co_await suspend_queues(request.scope(), request.group(), std::move(ended)));
    Answer work = changes ? audit::change(entry_for(caller, request, std::move(detail)), change_at_owner(request))
                          : ask_owner(request);
    Result<records::KafkaGroups> answer = co_await std::move(work);
    if (!answer && suspends) (void)co_await refresh_queues(request.scope(), request.group());
    MR_CO_TRY(records::KafkaGroups reply, std::move(answer));
    if (group.nonce() == 0 && action != Request::CREATE_SHARE) co_return reply;
    const Result<void> known = co_await refresh_queues(request.scope(), request.group(), request.force());
    // A node that has missed this finds out by itself. The caller can repeat only these two actions.
    if (!known && (action == Request::RESET || action == Request::CONFIGURE)) co_return known.error();
    co_await local_.queues().add_statuses(reply, true);
    co_return reply;
}

}  // namespace millrace::kafka::group_service
