// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/kafka_group.h"

#include <algorithm>
#include <array>
#include <utility>

#include <nlohmann/json.hpp>

#include "cli/commands/stream_topic.h"
#include "cli/controller_call.h"
#include "cli/input/stream_place.h"
#include "cli/input/table_text.h"
#include "cli/render/kafka_group_description.h"
#include "cli/render/text_table.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/model/topic.h"
#include "segmentstore/groups/group_settings.h"
#include "server/frontend/group_notes.h"
#include "server/frontend/json_text.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/previews.h"
#include "server/frontend/share_creation.h"

namespace millrace::cli {
namespace {

using KafkaRequest = records::KafkaGroupsRequest;

Result<std::string> topic_in_scope(const std::string& scope, const std::string& text) {
    std::string topic = text.substr(text.starts_with(scope + "/") ? scope.size() + 1 : 0);
    if (topic.find('/') != topic.npos)
        return Error{ErrorCode::kInvalidArgument,
                     "topic " + kafka_text(text) + " must lie in the group's scope, " + scope};
    MR_TRY_VOID(check_topic_name(topic));
    return topic;
}

Result<void> add_reset(const CommandLine& line, const KafkaGroupWords& words, KafkaRequest& request) {
    const bool creates = words.action != KafkaRequest::RESET;
    const Error unfit{ErrorCode::kInvalidArgument,
                      creates ? "a share group starts with --from head, --from tail or --from TIME"
                              : "a Kafka group continues with --to head, --to tail or --to TIME"};
    if (words.to.empty() || words.to == "current" || words.to == "checkpoint") return unfit;
    MR_TRY(const StreamPlace place, parse_place(line, creates ? "--from" : "--to", words.to, std::nullopt));
    if (place.position) return unfit;
    request.set_to(place.tail ? KafkaRequest::TAIL : place.time ? KafkaRequest::TIME : KafkaRequest::HEAD);
    if (place.time)
        request.set_time_ms(std::chrono::floor<std::chrono::milliseconds>(place.time->time_since_epoch()).count());
    for (const std::string& text : words.topics) {
        MR_TRY(const std::string topic, topic_in_scope(request.scope(), text));
        request.add_topics()->set_name(topic);
    }
    return ok();
}

constexpr const char* kDeadLetterSetting = "errors.deadletterqueue.topic.name";

// Returns a request that describes the group, and has the settings for a later change.
Result<KafkaRequest> request_about(const std::string& group, const ShareGroupWords& share) {
    MR_TRY(const GroupName name, parse_kafka_group(group));
    KafkaRequest request;
    request.set_action(KafkaRequest::DESCRIBE);
    request.set_scope(name.scope);
    request.set_group(name.group);
    auto& settings = *request.mutable_settings();
    if (!share.order.empty()) settings["millrace.share.order"] = share.order;
    if (share.is_subscriber) settings["millrace.share.subscriber"] = "true";
    if (share.dead_letters) {
        MR_TRY(settings[kDeadLetterSetting], topic_in_scope(name.scope, *share.dead_letters));
    }
    for (std::string_view text : share.settings) {
        if (text.find('=') == text.npos || !std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; }))
            return Error{ErrorCode::kInvalidArgument, "--set takes NAME=VALUE"};
        const std::string setting{take_until(text, '=')};
        if (!settings.insert({setting, std::string{text}}).second)
            return Error{ErrorCode::kInvalidArgument, "the setting " + setting + " is named twice"};
    }
    if (share.dead_letters) settings.insert({"errors.deadletterqueue.copy.record.enable", "true"});
    return request;
}

Result<void> check_is_topic(const StreamName& stream, const std::string& found, const std::string& wanted) {
    if (found == wanted) return ok();
    return Error{ErrorCode::kFailedPrecondition,
                 found.empty()
                     ? "stream '" + stream.to_string() + "' is no topic. Make it one with 'millrace stream update " +
                           stream.to_string() + " --partitions 1'"
                     : "the name '" + wanted + "' differs only in _ and . from the topic '" + found + "'"};
}

// Checks that the group's sources are topics, and that its target for dead letters is another one or can be created.
Result<void> check_sources(const CommandLine& line, const KafkaRequest& request, const ShareGroupWords& share) {
    const std::string target = share.dead_letters ? request.settings().at(kDeadLetterSetting) : "";
    MR_TRY(const auto client, connect(line));
    StreamManager& streams = client->streams();
    if (const StreamName stream{request.scope(), stream_of_topic(target)}; !target.empty()) {
        const auto found = streams.describe(stream);
        if (found) MR_TRY_VOID(check_is_topic(stream, found->topic ? found->topic->name : "", target));
        if (found && found->sealed)
            return Error{ErrorCode::kFailedPrecondition,
                         "topic '" + target + "' is sealed, so it takes no dead letters"};
    }
    for (const auto& source : request.topics()) {
        if (source.name() == target)
            return Error{ErrorCode::kInvalidArgument, "--dead-letters must not name a topic that the group reads"};
        const StreamName stream{request.scope(), stream_of_topic(source.name())};
        MR_TRY(const std::string topic, streams.topic_name(stream));
        if (!topic.empty()) continue;
        return Error{ErrorCode::kFailedPrecondition,
                     "a share group needs a topic. Make the stream one with 'millrace stream update " +
                         stream.to_string() + " --partitions 1'"};
    }
    return ok();
}

// With `adopts`, it also lets an existing topic take dead letters.
Result<void> make_dead_letter_topic(const CommandLine& line, const KafkaRequest& request, bool adopts) {
    const std::string& target = request.settings().at(kDeadLetterSetting);
    MR_TRY(const auto client, connect(line));
    const std::pair<std::string, std::string> takes_letters{"errors.deadletterqueue.group.enable", "true"};
    MR_TRY(const bool is_new, client->streams().create_topic(request.scope(), target, {.settings = {takes_letters}}));
    if (!is_new && adopts)
        MR_TRY_VOID(
            client->streams().change_topic_settings({request.scope(), stream_of_topic(target)}, {takes_letters}));
    return ok();
}

Result<records::KafkaGroups> send_change(Review& review, const KafkaRequest& request) {
    Result<records::KafkaGroups> reply = await(review, server::change_kafka_group(review, request));
    if (reply || !reply.error().is(ErrorReason::kRecordsLocked)) return reply;
    return Error{reply.error().code(), reply.error().detail() + " with --force"};
}

// Creates or configures a group, and only then makes the topic of --dead-letters, so that a refusal leaves none behind.
Result<void> configure_group(const CommandLine& line, Review& review, const KafkaRequest& request,
                             const ShareGroupWords& share) {
    const Result<records::KafkaGroups> reply = send_change(review, request);
    if (!reply && (!share.dead_letters || !reply.error().is(ErrorCode::kInvalidArgument))) return reply.error();
    if (!share.dead_letters) return ok();
    if (reply) {
        const Result<void> made = make_dead_letter_topic(line, request, request.action() == KafkaRequest::CONFIGURE);
        if (made || review.is_preview()) return made;
        return Error{ErrorCode::kFailedPrecondition,
                     "the group is ready, but its dead records will wait for their topic: " + made.error().detail() +
                         ". Then run 'millrace group update' with --dead-letters"};
    }
    // The server refuses a topic that takes no letters yet. This dry run shows whether it refuses anything else.
    MR_TRY_VOID(check_group_settings(line, request));
    MR_TRY_VOID(make_dead_letter_topic(line, request, true));
    if (!review.is_preview()) MR_TRY_VOID(call_kafka_groups(line, request));
    return ok();
}

std::optional<int> confirm_kafka_change(const CommandLine& line, const Confirmation& confirmation,
                                        const KafkaRequest& request, std::optional<records::KafkaGroups>& reply) {
    const auto client = connect(line);
    if (!client) return fail(line, client.error());
    return confirm_change(line, **client, confirmation, [&](Review& review) -> Result<void> {
        MR_TRY(reply, send_change(review, request));
        return ok();
    });
}

int report_group_change(const CommandLine& line, const KafkaRequest& request, const char* change, bool has_changed) {
    const nlohmann::ordered_json json{
        {"scope", request.scope()}, {"group", request.group()}, {"kind", "kafka"}, {change, has_changed}};
    return report_done(line, line.json() ? server::json_text(json)
                                         : "group " + kafka_text(request.scope() + "/" + request.group()) + " " +
                                               (has_changed ? change : "exists already"));
}

// The partitions that a reset affects, as lines for Kafka's kafka-consumer-groups.sh --from-file.
std::string old_offsets(const records::KafkaGroup& group, const KafkaRequest& change) {
    std::string lines;
    for (const auto& topic : group.topics()) {
        if (!change.topics().empty() && !names_topic(change, topic.name())) continue;
        for (const auto& one : topic.partitions()) {
            if (one.offset() < 0) continue;
            lines += "\n" + topic.name() + "," + std::to_string(one.index()) + "," + std::to_string(one.offset());
        }
    }
    return lines;
}

struct TopicChanges {
    KafkaRequest added;
    KafkaRequest removed;
};

Result<TopicChanges> topic_changes(const CommandLine& line, const KafkaGroupWords& words,
                                   const ShareGroupWords& share) {
    MR_TRY(const KafkaRequest about, request_about(words.group, {}));
    TopicChanges changes{about, about};
    changes.added.set_action(KafkaRequest::RESET);
    changes.removed.set_action(KafkaRequest::REMOVE_TOPICS);
    changes.removed.set_force(words.is_forced);
    MR_TRY_VOID(add_reset(line, words, changes.added));
    for (const std::string& text : share.removed_topics) {
        MR_TRY(const std::string topic, topic_in_scope(about.scope(), text));
        if (names_topic(changes.added, topic))
            return Error{ErrorCode::kInvalidArgument, "the topic '" + topic + "' is both added and removed"};
        changes.removed.add_topics()->set_name(topic);
    }
    return changes;
}

}  // namespace

Result<records::KafkaGroups> call_kafka_groups(const CommandLine& line, const KafkaRequest& request) {
    Result<records::KafkaGroups> reply = Error{ErrorCode::kCancelled, "interrupted before the controller answered"};
    MR_TRY_VOID(with_controllers(line, [&](Runtime, client::ControllerClient& controllers) -> Task<void> {
        reply = co_await server::ask_kafka_groups(controllers, request);
    }));
    return reply;
}

Result<void> check_group_settings(const CommandLine& line, KafkaRequest request) {
    request.set_action(KafkaRequest::CONFIGURE);
    request.set_only_checks(true);
    request.mutable_settings()->erase(kDeadLetterSetting);
    MR_TRY_VOID(call_kafka_groups(line, request));
    return ok();
}

Result<records::KafkaGroup> describe_kafka_group(const CommandLine& line, const std::string& group) {
    MR_TRY(const KafkaRequest request, request_about(group, {}));
    MR_TRY(const records::KafkaGroups reply, call_kafka_groups(line, request));
    return reply.groups(0);
}

Result<KafkaRequest> share_creation(const CommandLine& line, const KafkaGroupWords& words,
                                    const ShareGroupWords& share) {
    MR_TRY(KafkaRequest request, request_about(words.group, share));
    MR_TRY_VOID(add_reset(line, words, request));
    server::make_share_creation(request);
    return request;
}

bool subscribes(const google::protobuf::Map<std::string, std::string>& settings) {
    const auto found = settings.find(kafka::groups::kSubscriberSetting);
    return found != settings.end() && lower_case(found->second) == "true";
}

Result<GroupName> parse_kafka_group(const std::string& text) {
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos)
        return Error{ErrorCode::kInvalidArgument, "write the group as SCOPE/GROUP, such as kafka/" + kafka_text(text)};
    MR_TRY_VOID(check_internal_name("scope", text.substr(0, slash)));
    return GroupName{text.substr(0, slash), text.substr(slash + 1)};
}

int create_share_group(const CommandLine& line, const KafkaGroupWords& words, const ShareGroupWords& share,
                       bool if_not_exists) {
    const Result<KafkaRequest> request = share_creation(line, words, share);
    if (!request) return fail_usage(line, request.error());
    const auto refuse = [&](const Error& error) {
        const auto found =
            if_not_exists && error.is(ErrorCode::kAlreadyExists) ? describe_kafka_group(line, words.group) : error;
        const bool is_there = found && found->type() == "share";
        return is_there ? report_group_change(line, *request, "created", false) : fail(line, error);
    };
    // A group that exists must not get a topic for dead letters.
    const auto is_taken = [](const records::KafkaGroup& group) {
        return group.type() == "share" || group.member_count() > 0 || !group.topics().empty();
    };
    if (const auto found = describe_kafka_group(line, words.group); found && is_taken(*found))
        return refuse({ErrorCode::kAlreadyExists, "group '" + kafka_text(words.group) + "' exists already"});
    if (const Result<void> checked = check_sources(line, *request, share); !checked) return fail(line, checked.error());
    const auto client = connect(line);
    if (!client) return fail(line, client.error());
    const auto create = [&](Review& review) { return configure_group(line, review, *request, share); };
    if (const Result<void> made = make_change(**client, create); !made) return refuse(made.error());
    remark_on_settings(line, "group " + kafka_text(words.group),
                       server::group_setting_notes(request->settings(), "share"));
    return report_group_change(line, *request, "created", true);
}

int update_kafka_group(const CommandLine& line, const KafkaGroupWords& words, const ShareGroupWords& share) {
    const std::string& group = words.group;
    Result<KafkaRequest> request = request_about(group, share);
    if (!request) return fail_usage(line, request.error());
    Result<TopicChanges> topics = topic_changes(line, words, share);
    if (!topics) return fail_usage(line, topics.error());
    const bool changes_topics = !words.topics.empty() || !share.removed_topics.empty();
    if (request->settings().empty() && !changes_topics)
        return fail_usage(
            line,
            {ErrorCode::kInvalidArgument,
             "say what changes, with --order, --dead-letters, --subscriber, --set, --add-topic or --remove-topic"});
    // Settings may precede their group, so a misspelt name would go unnoticed.
    const auto found = call_kafka_groups(line, *request);
    if (!found && found.error().is(ErrorCode::kNotFound)) {
        const auto client = connect(line);
        if (client && (*client)->groups().configuration({request->scope(), request->group()})) {
            return fail(line,
                        {ErrorCode::kFailedPrecondition,
                         group + " is a reader group, and this command changes only share groups and Kafka's groups"});
        }
    }
    if (!found) return fail(line, found.error());
    if (changes_topics && found->groups(0).type() != "share")
        return fail(line, {ErrorCode::kFailedPrecondition,
                           kafka_text(group) + " is no share group, so its consumers choose their topics"});
    *request->mutable_topics() = found->groups(0).topics();
    // A reset would drop the progress in a topic that the group reads already.
    auto& added = *topics->added.mutable_topics();
    const auto is_read = [&](const auto& topic) { return names_topic(*request, topic.name()); };
    added.erase(std::remove_if(added.begin(), added.end(), is_read), added.end());
    request->mutable_topics()->MergeFrom(added);
    if (const Result<void> checked = check_sources(line, *request, share); !checked) return fail(line, checked.error());
    request->clear_topics();
    request->set_action(KafkaRequest::CONFIGURE);
    const auto change = [&](Review& review) -> Result<void> {
        if (request->settings().empty()) review.add("updates " + server::kafka_group_with_lag(found->groups(0)), false);
        // An older server's preview must still show all steps.
        if (!request->settings().empty()) MR_TRY_VOID(review.finish(configure_group(line, review, *request, share)));
        for (const KafkaRequest& next : {topics->added, topics->removed}) {
            if (next.topics().empty()) continue;
            const auto reply = send_change(review, next);
            // A dry run has not added the topics that would stay.
            if (reply || (review.is_preview() && !added.empty() && reply.error().is(ErrorReason::kLastTopic))) continue;
            MR_TRY_VOID(review.finish(reply.error()));
        }
        return ok();
    };
    records::KafkaGroup changed = found->groups(0);
    for (const auto& [name, value] : request->settings()) {
        (*changed.mutable_settings())[name] = value;
        if (value.empty()) changed.mutable_settings()->erase(name);
    }
    remark_on_settings(line, "group " + kafka_text(group), server::group_setting_notes(changed));
    const auto client = connect(line);
    if (!client) return fail(line, client.error());
    const std::optional<int> code = confirm_change(line, **client, words.confirmation, change);
    return code ? *code : report_group_change(line, *request, "updated", true);
}

int retry_share_group(const CommandLine& line, const std::string& group, const Confirmation& confirmation) {
    Result<KafkaRequest> request = request_about(group, {});
    if (!request) return fail_usage(line, request.error());
    request->set_action(KafkaRequest::RETRY);
    std::optional<records::KafkaGroups> reply;
    if (const auto code = confirm_kafka_change(line, confirmation, *request, reply)) return *code;
    if (!reply->troubles().empty()) return fail(line, server::unfinished_retry(*reply));
    const auto dead = [](std::int64_t count) { return counted(static_cast<std::uint64_t>(count), "dead record"); };
    const nlohmann::ordered_json json{{"scope", request->scope()},
                                      {"group", request->group()},
                                      {"retried_records", reply->retried()},
                                      {"unavailable_records", reply->not_retried()}};
    const int code =
        report_done(line, line.json() ? server::json_text(json)
                                      : "group " + kafka_text(group) + " gets " + dead(reply->retried()) + " again");
    if (reply->not_retried() == 0) return code;
    return fail(line, {ErrorCode::kNotFound,
                       "the queue cannot find " + dead(reply->not_retried()) +
                           " in its topics any more. If there are dead letters, write them to a topic again"});
}

int run_kafka_group(const CommandLine& line, const KafkaGroupWords& words, std::optional<Error> if_missing) {
    Result<KafkaRequest> parsed_name = request_about(words.group, {});
    if (!parsed_name) return fail_usage(line, parsed_name.error());
    KafkaRequest& request = *parsed_name;
    const bool changes = words.action != KafkaRequest::DESCRIBE;
    const auto found = call_kafka_groups(line, request);
    if (!found && if_missing)
        return fail(line, found.error().is(ErrorCode::kUnavailable) || found.error().is(ErrorCode::kPermissionDenied)
                              ? found.error()
                              : *if_missing);
    request.set_action(words.action);
    request.set_force(words.is_forced);
    if (words.action == KafkaRequest::RESET) {
        if (const Result<void> parsed = add_reset(line, words, request); !parsed)
            return fail_usage(line, parsed.error());
    }
    if (!changes && !found) return fail(line, found.error());
    std::optional<records::KafkaGroups> reply;
    if (const auto code = changes ? confirm_kafka_change(line, words.confirmation, request, reply) : std::nullopt)
        return *code;
    const std::string name = "Kafka group " + TableText{}.field(words.group);
    if (words.action == KafkaRequest::DELETE) {
        const nlohmann::ordered_json json{
            {"scope", request.scope()}, {"group", request.group()}, {"kind", "kafka"}, {"deleted", true}};
        return report_done(line, line.json() ? server::json_text(json) : name + " deleted");
    }
    const records::KafkaGroup& group = changes ? reply->groups(0) : found->groups(0);
    nlohmann::ordered_json json = server::kafka_group_as_json(group, true);
    if (words.action == KafkaRequest::DESCRIBE)
        return print_line(line, line.json() ? server::json_text(json) : kafka_group_as_tables(group)) ? kDone : kFailed;
    json["reset"] = true;
    if (const std::string old = found ? old_offsets(found->groups(0), request) : ""; !old.empty())
        remark(line, "the old offsets, as TOPIC,PARTITION,OFFSET:" + old);
    return report_done(
        line, line.json() ? server::json_text(json) : name + " reset; its lag in records is " + kafka_lag(group));
}

Result<void> refuse_kafka_namesake(const CommandLine& line, const std::string& group) {
    const auto found = describe_kafka_group(line, group);
    // Other errors mean that the server has no such group for this user.
    constexpr std::array kNoAnswer{ErrorCode::kUnavailable, ErrorCode::kTimedOut, ErrorCode::kCancelled};
    if (!found && std::ranges::count(kNoAnswer, found.error().code()) == 0) return ok();
    if (!found) return Error{found.error().code(), found.error().detail() + "; for the reader group, add --no-kafka"};
    const std::string kind = found->type() == "share" ? "share group" : "Kafka group";
    return Error{ErrorCode::kFailedPrecondition,
                 group + " names both a " + kind + " and a reader group. Choose one with --kafka or --no-kafka"};
}

Result<records::KafkaGroups> list_kafka_groups(const CommandLine& line, const std::string& scope) {
    MR_TRY_VOID(scope.empty() ? ok() : check_internal_name("scope", scope));
    KafkaRequest request;
    request.set_scope(scope);
    return call_kafka_groups(line, request);
}

int print_kafka_groups(const CommandLine& line, const std::string& scope, bool in_detail) {
    const auto list = list_kafka_groups(line, scope);
    if (!list) return fail(line, list.error());
    auto json = nlohmann::ordered_json::array();
    std::vector<std::string> names;
    for (const records::KafkaGroup& group : list->groups()) {
        json.push_back(in_detail ? server::kafka_group_as_json(group, false) : nlohmann::ordered_json(group.id()));
        names.push_back(TableText{}.field(group.id()));
    }
    const std::string text = line.json() ? server::json_text({{"kafka_groups", json}})
                             : in_detail ? kafka_groups_as_table(*list)
                                         : join(names, "\n");
    if (!text.empty() && !print_line(line, text)) return kFailed;
    return list->troubles().empty()
               ? kDone
               : fail(line, {ErrorCode::kUnavailable, "groups may be missing: " + list->troubles(0)});
}

}  // namespace millrace::cli
