// SPDX-License-Identifier: Apache-2.0
//
// The part of the call kafkaGroups that concerns the settings of groups and the starts of share groups.
#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "proto/controller/ticket.h"
#include "server/groups/group_admin.h"

namespace millrace::kafka::group_service {
namespace {

// A share group can refuse the topics that its creator has not named, and a user can remove a topic.
inline constexpr Feature kNamedTopics{7};

bool allows_named_topics(const Shared& shared) {
    return allows(shared.loops.front()->shard.commons().options.level(), kNamedTopics);
}

Error workers_hold(std::uint64_t locks) {
    return Error{ErrorCode::kFailedPrecondition,
                 "workers hold " + counted(locks, "record") +
                     " of the share group. Stop them, and wait until their locks have ended, or force the change"}
        .because(ErrorReason::kRecordsLocked);
}

Error named_topics_need_upgrade() {
    return {ErrorCode::kFailedPrecondition,
            "a queue can refuse or lose a topic from feature level 7 on. Run 'millrace cluster finish-upgrade'"};
}

}  // namespace

groups::Starts to_starts(const google::protobuf::RepeatedPtrField<records::KafkaGroup::Topic>& topics) {
    groups::Starts starts;
    for (const auto& topic : topics) {
        groups::TopicStarts& own = starts[topic.id()] = {topic.name()};
        for (const auto& one : topic.partitions()) {
            if (one.index() >= 0 && one.offset() >= 0) own.partitions[one.index()] = {one.reset(), one.offset()};
        }
    }
    return starts;
}

Task<Result<groups::Starts>> GroupAdmin::find_starts(std::string scope, std::vector<std::string> names,
                                                     groups::ShareSettings settings) {
    using enum groups::ShareSettings::Start;
    Request request;
    request.set_scope(std::move(scope));
    request.set_to(settings.start == kLatest     ? Request::TAIL
                   : settings.start == kEarliest ? Request::HEAD
                                                 : Request::TIME);
    const auto now = std::chrono::floor<groups::Time>(shared_.main.clock.wall_now().time_since_epoch());
    request.set_time_ms((now - settings.start_before).count());
    for (std::string& name : names) request.add_topics()->set_name(std::move(name));
    MR_CO_TRY_VOID(co_await locate(request, Request::default_instance()));
    co_return to_starts(request.topics());
}

Task<Result<void>> GroupAdmin::check_settings(const Caller& caller, Request& request,
                                              const records::KafkaGroup& group) {
    const std::string& scope = request.scope();
    if (request.group().empty()) co_return Error{ErrorCode::kInvalidArgument, "a group's id cannot be empty"};
    if (co_await is_missing_scope(shared_, scope))
        co_return Error{ErrorCode::kFailedPrecondition,
                        "the scope " + scope + " does not exist. Run 'millrace scope create " + scope + "'"}
            .because(ErrorReason::kNoScope);
    groups::GroupSettings asked{request.settings().begin(), request.settings().end()};
    // The tools leave this to the server, because only that knows the level.
    if (request.action() == Request::CREATE_SHARE && allows_named_topics(shared_))
        asked.try_emplace(groups::kTopicsSetting, "named");
    request.clear_settings();
    for (const auto& [name, text] : asked) {
        MR_CO_TRY(std::string value, groups::checked_group_setting(name, text.empty() ? NullableString{} : text));
        if (name == groups::kTopicsSetting && value == "any") value.clear();
        if (name == groups::kTopicsSetting && !value.empty() && !allows_named_topics(shared_))
            co_return named_topics_need_upgrade();
        if (value == (group.settings().contains(name) ? group.settings().at(name) : "")) continue;
        (*request.mutable_settings())[name] = value;
        if (name == groups::kSubscriberSetting && value == "true") {
            // It holds retention back, and the group may later gain any topic of the scope.
            MR_CO_TRY_VOID(need_for_group_call(caller, Permission::kReadUpdate, auth::scope_resource(scope)));
        }
        // The node writes dead letters with its own rights. Without a target, the other setting has no effect.
        const bool has_target =
            name == groups::kDeadLettersSetting || group.settings().contains(groups::kDeadLettersSetting);
        if (!has_target || !name.starts_with("errors.")) continue;
        // A right on the group is not enough, because the group may later gain any topic of the scope.
        MR_CO_TRY_VOID(need_for_group_call(caller, Permission::kReadUpdate, auth::scope_resource(scope)));
        // Otherwise the letters could show the user a topic that it may not read.
        const auto may_read = [&](const auto& topic) { return may_read_topic(caller, scope, topic.name()); };
        if (!std::ranges::all_of(group.topics(), may_read))
            co_return refuse_group_call(
                caller, group_resource(scope, request.group()),
                "user '" + std::string{caller.name()} + "' needs READ on every topic of the group");
        if (name != groups::kDeadLettersSetting || value.empty()) continue;
        MR_CO_TRY_VOID(need_for_group_call(caller, Permission::kAppend, auth::stream_resource(scope, value)));
        co_await shared_.topics.refresh();
        const Result<TopicHandle> target = co_await shared_.topics.find(scope, value);
        if (!target && !target.error().is(ErrorCode::kNotFound) && !target.error().is(ErrorCode::kInUse))
            co_return target.error();
        // As in Kafka, the topic may be created later. Dying records wait for it.
        if (target ? value_of((*target)->settings, groups::kTakesDeadLettersSetting) != "true"
                   : target.error().is(ErrorCode::kInUse)) {
            co_return Error{ErrorCode::kInvalidArgument, "cannot write dead letters to '" + value +
                                                             "'. It must be a topic with the setting " +
                                                             groups::kTakesDeadLettersSetting + "=true"};
        }
    }
    co_return ok();
}

Result<void> GroupAdmin::name_removed_topics(const Caller& caller, Request& request, const records::KafkaGroup& group,
                                             const std::set<std::string>& topics) const {
    if (!allows_named_topics(shared_)) return named_topics_need_upgrade();
    if (group.nonce() == 0) return Error{ErrorCode::kFailedPrecondition, "only a share group can lose a topic"};
    for (const std::string& name : topics) {
        MR_TRY_VOID(check_topic_name(name));
        MR_TRY_VOID(need_for_group_call(caller, Permission::kRead, auth::stream_resource(request.scope(), name)));
        request.add_topics()->set_name(name);
    }
    return ok();
}

Task<Result<void>> GroupAdmin::refresh_queues(std::string scope, std::string group, bool is_forced) {
    Request request;
    request.set_action(Request::REFRESH_QUEUES);
    request.set_force(is_forced);
    request.set_scope(std::move(scope));
    request.set_group(std::move(group));
    const records::KafkaGroups all = co_await ask_all(std::move(request));
    if (all.troubles().empty()) co_return ok();
    co_return Error{ErrorCode::kUnavailable,
                    "the group has changed, but some of its queues may learn of it only later: " + all.troubles(0),
                    Fate::kUnknown};
}

Task<records::KafkaGroups> GroupAdmin::ask_partitions(Request request, const std::set<std::string>& topics) {
    if (request.topics().empty()) {
        for (const std::string& name : topics) request.add_topics()->set_name(name);
    }
    co_await shared_.topics.refresh();
    records::KafkaGroups all = co_await ask_all(request);
    std::set<groups::PartitionKey> answered;
    for (const records::KafkaQueue& queue : all.queues()) answered.insert({queue.topic_id(), queue.index()});
    for (const std::string& name : topics) {
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), name);
        if (!topic && !topic.error().is(ErrorCode::kNotFound) && !topic.error().is(ErrorCode::kInUse))
            all.add_troubles(topic.error().detail());
        for (std::int32_t index = 0; topic && index < std::ssize((*topic)->partitions); ++index) {
            if (all.troubles().empty() && !answered.contains({(*topic)->id, index}))
                all.add_troubles("partition " + std::to_string(index) + " of topic " + name + " does not answer");
        }
    }
    co_return all;
}

Task<Result<void>> GroupAdmin::suspend_queues(std::string scope, std::string group, std::set<std::string> topics) {
    if (topics.empty()) co_return ok();
    Request request;
    request.set_action(Request::QUEUES);
    request.set_scope(scope);
    request.set_group(group);
    request.set_holds(true);
    const records::KafkaGroups all = co_await ask_partitions(std::move(request), topics);
    std::uint64_t locks = 0;
    for (const records::KafkaQueue& queue : all.queues()) locks += static_cast<std::uint64_t>(queue.locked());
    if (locks == 0 && all.troubles().empty()) co_return ok();
    (void)co_await refresh_queues(std::move(scope), std::move(group));
    if (locks == 0)
        co_return Error{ErrorCode::kUnavailable,
                        "workers may hold records, because " + all.troubles(0) + ". Try again, or force the change"}
            .because(ErrorReason::kRecordsLocked);
    co_return workers_hold(locks);
}

Task<Result<void>> GroupAdmin::check_unlocked(records::KafkaGroup group, std::set<std::string> topics) {
    records::KafkaGroups described;
    *described.add_groups() = std::move(group);
    co_await local_.queues().add_statuses(described, true);
    std::uint64_t locks = 0;
    for (const auto& topic : described.groups(0).topics()) {
        if (!topics.contains(topic.name())) continue;
        for (const auto& one : topic.partitions()) locks += static_cast<std::uint64_t>(one.queue().locked());
    }
    co_return locks == 0 ? ok() : workers_hold(locks);
}

GroupAdmin::Answer GroupAdmin::retry_dead_records(Request request, std::set<std::string> topics) {
    Request to_queues;
    to_queues.set_action(Request::RETRY_QUEUES);
    to_queues.set_scope(request.scope());
    to_queues.set_group(request.group());
    to_queues.set_only_checks(true);
    records::KafkaGroups all = co_await ask_partitions(to_queues, topics);
    // The caller's ticket is spent only now, so the queues' tickets belong to the group that the caller saw.
    if (request.ticket() != 0) MR_CO_TRY_VOID(co_await ask_owner(std::move(request)));
    to_queues.set_only_checks(false);
    std::map<std::uint64_t, records::KafkaGroup::Topic*> named;
    for (const records::KafkaQueue& queue : all.queues()) {
        records::KafkaGroup::Topic*& topic = named[queue.topic_id()];
        if (topic == nullptr) topic = to_queues.add_topics();
        topic->set_name(queue.topic());
        topic->set_id(queue.topic_id());
        records::KafkaGroup::Partition& partition = *topic->add_partitions();
        partition.set_index(queue.index());
        partition.set_ticket(queue.ticket());
    }
    if (!named.empty()) all = co_await ask_partitions(std::move(to_queues), topics);
    all.clear_queues();
    co_return all;
}

}  // namespace millrace::kafka::group_service
