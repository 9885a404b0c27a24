// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of a queue.
#include <algorithm>

#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/apply/export.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/stream_topic.h"
#include "cli/input/table_text.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "segmentstore/groups/group_settings.h"
#include "server/frontend/group_notes.h"
#include "server/frontend/previews.h"

namespace millrace::cli {
namespace {

using kafka::groups::kDeadLettersSetting;
using kafka::groups::kTopicsSetting;
using QueueCall = records::KafkaGroupsRequest;

kafka::groups::ShareSettings rules_of(const QueueCall& creation) {
    return kafka::groups::share_settings({creation.settings().begin(), creation.settings().end()});
}

Error queue_without_topics() { return {ErrorCode::kInvalidArgument, "a queue needs topics, as in 'topics: [orders]'"}; }

Change sending(QueueCall request) {
    return [request = std::move(request)](Review& review) -> Result<void> {
        const auto reply = await(review, server::change_kafka_group(review, request));
        // A dry run has not added the topics that will stay.
        if (reply || (review.is_preview() && reply.error().is(ErrorReason::kLastTopic))) return ok();
        return reply.error().is(ErrorCode::kAlreadyExists) ? changed_meanwhile("the queue") : reply.error();
    };
}

struct QueuePlanner {
    const QueueSetup& wanted;
    ApplyPlan& plan;
    const std::string& scope = wanted.creation.scope();
    std::string name = "queue " + TableText{}.field(scope + "/" + wanted.creation.group());
    QueueSetup now{};
    QueueSetup next = wanted;

    // A request about this queue, with the file's start.
    QueueCall call(QueueCall::Action action) const {
        QueueCall request = wanted.creation;
        request.set_action(action);
        request.clear_topics();
        request.clear_settings();
        return request;
    }

    Result<void> visit() {
        std::optional<FoundQueue> found;
        if (!plan.new_scopes.contains(scope)) {
            MR_TRY(found, find_queue(plan.line, scope, wanted.creation.group()));
        }
        if (found) now = found->setup;
        // The queue reads a deleted topic again as soon as the plan has created it.
        for (const std::string& topic : std::set{now.deleted}) {
            const auto created = plan.streams_of_file.find({scope, stream_of_topic(topic)});
            if (created == plan.streams_of_file.end() || created->second.topic != topic) continue;
            now.creation.add_topics()->set_name(topic);
            now.deleted.erase(topic);
        }
        const bool is_new = !found || found->group.type() != "share";
        if (is_new && found && (found->group.member_count() > 0 || !found->group.topics().empty()))
            return refused_change(name + " is a consumer group on the server");
        if (is_new && wanted.creation.topics().empty() && !wanted.deleted.empty()) {
            plan.kept.push_back("skip " + name + ": all its topics were deleted");
            return ok();
        }
        if (!is_new) MR_TRY_VOID(choose_topics());
        const std::string changed = differences(keys_of(now), keys_of(next));
        if (!is_new && changed.empty()) return ok();
        plan.changes.push_back({is_new ? "create " + name : "update " + name + ": " + changed});
        remark_on_settings(plan.line, name, server::group_setting_notes(wanted.creation.settings(), "share"));
        return is_new ? create() : update();
    }

    // A queue of a file has only the topics that the file names. It stays open while the server cannot ensure that.
    Result<void> choose_topics() {
        auto& settings = *next.creation.mutable_settings();
        if (!settings.contains(kTopicsSetting)) {
            QueueCall trial = call(QueueCall::CONFIGURE);
            trial.set_only_checks(true);
            (*trial.mutable_settings())[kTopicsSetting] = "named";
            const auto closed =
                rules_of(now.creation).has_named_topics ? records::KafkaGroups{} : call_kafka_groups(plan.line, trial);
            if (!closed && !closed.error().is(ErrorCode::kFailedPrecondition) &&
                !closed.error().is(ErrorCode::kInvalidArgument))
                return closed.error();
            const auto stays = [this](const auto& topic) { return names_topic(wanted.creation, topic.name()); };
            if (!closed && !std::ranges::all_of(now.creation.topics(), stays))
                return refused_change(name + " can lose a topic only from feature level 7 on. Upgrade the server");
            settings[kTopicsSetting] = closed ? "named" : "any";
        }
        const bool is_open = settings[kTopicsSetting] == "any";
        if (is_open) settings.erase(kTopicsSetting);
        next.deleted.clear();
        for (const std::string& topic : now.deleted) {
            const bool stays = is_open || wanted.creation.topics().empty() || wanted.deleted.contains(topic);
            if (stays && !names_topic(wanted.creation, topic)) next.deleted.insert(topic);
        }
        return ok();
    }

    // The change of the settings. An empty value restores the default.
    QueueCall configuration(QueueCall::Action action) const {
        QueueCall request = call(action);
        auto& settings = *request.mutable_settings() = next.creation.settings();
        for (const auto& [setting, value] : now.creation.settings()) {
            if (settings[setting] == value) settings.erase(setting);
        }
        return request;
    }

    // Adds the topics that are new to the queue. The trial gets those that the server could add now.
    Result<void> add_new_topics(QueueCall& request, QueueCall& trial) const {
        for (const auto& topic : wanted.creation.topics()) {
            if (names_topic(now.creation, topic.name()) || names_topic(request, topic.name())) continue;
            MR_TRY(const auto source, plan.future_stream({scope, stream_of_topic(topic.name())}));
            if (!source) return missing_stream({scope, topic.name()});
            if (source->topic != topic.name()) return refused_change("'" + topic.name() + "' is no topic");
            *request.add_topics() = topic;
            MR_TRY(const bool exists, plan.has_stream(source->name));
            if (exists && topic.name() != rules_of(now.creation).dead_letters) *trial.add_topics() = topic;
        }
        return ok();
    }

    // The server cannot judge a topic for dead letters that the plan has yet to prepare, so the trial leaves it out.
    Result<void> check_letters(QueueCall& trial) const {
        const std::string target = rules_of(trial).dead_letters;
        if (target.empty()) return ok();
        const StreamName stream{scope, stream_of_topic(target)};
        MR_TRY(const auto letters, plan.future_stream(stream));
        if (!letters) return wanted.needs_letters_topic ? Result<void>{missing_stream(stream)} : ok();
        if (letters->topic != target || names_topic(now.creation, target) || now.deleted.contains(target))
            return refused_change("dead letters need a topic that the queue does not read");
        MR_TRY(const auto present, plan.server_streams.find(stream));
        if (!present) return ok();
        if (present->segments == 0)
            return refused_change("topic '" + target + "' is sealed, so it takes no dead letters");
        if (!plan.streams_of_file.contains(stream) ||
            value_of(present->setup.settings, kafka::groups::kTakesDeadLettersSetting) == "true")
            return ok();
        // The server checks the user's rights before it looks at the topic.
        QueueCall probe = call(QueueCall::CONFIGURE);
        (*probe.mutable_settings())[kDeadLettersSetting] = target;
        const auto allowed = preview_change(plan.client, sending(probe));
        if (!allowed && allowed.error().is(ErrorCode::kPermissionDenied)) return allowed.error();
        trial.mutable_settings()->erase(kDeadLettersSetting);
        return ok();
    }

    Result<void> add_call(const QueueCall& request, const QueueCall& trial, bool can_check) {
        if (trial.topics_size() == request.topics_size() && trial.settings_size() == request.settings_size())
            return plan.add_step(sending(request), can_check);
        if (can_check) MR_TRY_VOID(plan.check(sending(trial)));
        return plan.add_step(sending(request), false);
    }

    Result<void> create() {
        if (wanted.creation.topics().empty()) return queue_without_topics();
        QueueCall request = configuration(QueueCall::CREATE_SHARE);
        QueueCall trial = request;
        MR_TRY_VOID(add_new_topics(request, trial));
        MR_TRY_VOID(check_letters(trial));
        // Settings may precede their group.
        if (trial.topics().empty()) trial.set_action(QueueCall::CONFIGURE);
        if (!plan.new_scopes.contains(scope)) MR_TRY_VOID(preview_change(plan.client, sending(trial)));
        return plan.add_step(sending(request), false);
    }

    Result<void> update() {
        add_losses();
        // A token binds a call only to the queue's identity. Adding a topic that it has meanwhile would reset that.
        plan.changes.back().steps.emplace_back(
            [&line = plan.line, &wanted = wanted, name = name, planned = keys_of(now)]() -> Result<void> {
                MR_TRY(const auto found, find_queue(line, wanted.creation.scope(), wanted.creation.group()));
                return found && keys_of(found->setup) == planned ? ok() : changed_meanwhile(name);
            });
        if (const QueueCall request = configuration(QueueCall::CONFIGURE); !request.settings().empty()) {
            QueueCall trial = request;
            MR_TRY_VOID(check_letters(trial));
            MR_TRY_VOID(add_call(request, trial, true));
        }
        QueueCall added = call(QueueCall::RESET);
        QueueCall trial = added;
        MR_TRY_VOID(add_new_topics(added, trial));
        if (!added.topics().empty()) MR_TRY_VOID(add_call(added, trial, !trial.topics().empty()));

        QueueCall removed = call(QueueCall::REMOVE_TOPICS);
        for (const auto& topic : now.creation.topics()) {
            if (!names_topic(wanted.creation, topic.name())) removed.add_topics()->set_name(topic.name());
        }
        for (const std::string& topic : now.deleted) {
            if (!names_topic(wanted.creation, topic) && !next.deleted.contains(topic))
                removed.add_topics()->set_name(topic);
        }
        if (removed.topics().empty()) return ok();
        if (wanted.creation.topics().empty()) return queue_without_topics();
        return plan.add_step(sending(removed));
    }

    // The server's preview names the end of a subscription, of dead letters and of a topic.
    void add_losses() const {
        const kafka::groups::ShareSettings before = rules_of(now.creation);
        const kafka::groups::ShareSettings after = rules_of(next.creation);
        const auto add_if = [this](bool applies, const std::string& loss) {
            if (applies) plan.losses.push_back("lets " + name + " " + loss);
        };
        add_if(before.is_ordered && !after.is_ordered, "deliver a key's records out of order");
        add_if(before.is_committed && !after.is_committed, "deliver the records of aborted transactions");
        add_if(before.has_named_topics && !after.has_named_topics, "read any topic that a consumer names");
        add_if(before.copies_dead && !after.copies_dead && !before.dead_letters.empty() && !after.dead_letters.empty(),
               "write dead letters without their records");
        add_if(after.dead_letters.empty() && after.delivery_limit > 0 &&
                   (before.delivery_limit == 0 || after.delivery_limit < before.delivery_limit),
               "drop a record after " + counted(static_cast<std::uint64_t>(after.delivery_limit), "failure"));
    }
};

}  // namespace

Result<void> plan_queue(const QueueSetup& wanted, ApplyPlan& plan) { return QueuePlanner{wanted, plan}.visit(); }

}  // namespace millrace::cli
