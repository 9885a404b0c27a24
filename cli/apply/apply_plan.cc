// SPDX-License-Identifier: Apache-2.0
#include "cli/apply/apply_plan.h"

#include <algorithm>
#include <map>

#include <nlohmann/json.hpp>

#include "cli/apply/export.h"
#include "cli/commands/confirmation.h"
#include "cli/commands/group_positions.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/stream_topic.h"
#include "cli/input/table_text.h"
#include "cli/render/kafka_group_description.h"
#include "client/core_of.h"
#include "client/group/skips.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "segmentstore/groups/group_settings.h"
#include "server/frontend/group_notes.h"
#include "server/frontend/previews.h"

namespace millrace::cli {
namespace {

// "retention: 7d -> 30d, segments: 2 -> 4"; empty if the entries are equal.
template <class Setup>
std::string differences(const Setup& now, const Setup& wanted) {
    std::map<std::string, std::array<std::string, 2>> values;
    for (std::size_t side = 0; side < 2; ++side) {
        nlohmann::ordered_json keys = keys_of(side == 0 ? now : wanted);
        if (keys.contains("settings")) keys.update(nlohmann::ordered_json(keys["settings"]));
        keys.erase("settings");
        for (const auto& one : keys.items()) {
            const std::string text = one.value().is_string() ? one.value().get<std::string>() : one.value().dump();
            values.try_emplace(one.key(), std::array<std::string, 2>{"default", "default"}).first->second[side] =
                text.empty() ? "''" : text;
        }
    }
    std::vector<std::string> parts;
    for (const auto& [key, both] : values) {
        if (both[0] != both[1]) parts.push_back(key + ": " + both[0] + " -> " + both[1]);
    }
    return join(parts, ", ");
}

Error refused_change(std::string detail) { return {ErrorCode::kFailedPrecondition, std::move(detail)}; }

// Without a scaling policy, a new minimum gives the stream exactly that many segments, which would undo a scale.
std::int32_t minimum_without_merge(const StreamConfig& wanted, const StreamDescription& now) {
    const auto count = static_cast<std::int32_t>(now.segments.size());
    if (wanted.scaling.by != ScalingPolicy::By::kHand || count <= wanted.min_segments) return wanted.min_segments;
    return now.config.scaling.by == ScalingPolicy::By::kHand ? now.config.min_segments : count;
}

// It names every wanted setting, because a change of retention.bytes may otherwise end another limit.
TopicSettingChanges setting_changes(const TopicSettings& now, const TopicSettings& wanted) {
    TopicSettingChanges changes{wanted.begin(), wanted.end()};
    for (const auto& [name, value] : now) {
        // A removal would return to the server's default for the topic, which may be the present value.
        if (value != value_of(wanted, name)) changes[name] = value_of(wanted, name);
    }
    return changes;
}

Result<void> check_skips(Client& client, const GroupName& group) {
    MR_TRY(const GroupDescription now, client.groups().describe(group));
    MR_TRY(const auto skips, client::call_core<client::group::PendingSkips>(client, [&](client::ClientCore& core) {
               return client::group::pending_skips(core, group, now);
           }));
    if (skips.empty()) return ok();
    return refused_change("group " + group.to_string() + " has yet to pass a skipped event of " +
                          skips.front().first.stream.to_string() +
                          ", and a change would forget the skip. Let its readers pass the event first");
}

struct Planner {
    const CommandLine& line;
    Client& client;
    ApplyPlan plan{};
    std::map<StreamName, StreamSetup> streams_of_file{};

    static std::string group_with_lag(Client& asked, const GroupName& group, const StreamName* stream = nullptr) {
        const auto word = [&](client::ClientCore& core) -> Task<Result<std::string>> {
            co_return co_await server::group_with_lag(core, group, stream);
        };
        const Result<std::string> text = client::call_core<std::string>(asked, word);
        return text ? *text : "group " + group.to_string();
    }

    void add_losses(const Preview& preview) {
        if (!preview.has_loss) return;
        plan.losses.has_loss = true;
        plan.losses.lines.insert(plan.losses.lines.end(), preview.lines.begin(), preview.lines.end());
    }

    // The stream as it will be when the file's streams are done.
    Result<StreamSetup> future_stream(const StreamName& name) {
        if (const auto listed = streams_of_file.find(name); listed != streams_of_file.end()) return listed->second;
        MR_TRY(const auto found, if_present(client.streams().describe(name)));
        if (!found) return refused_change("neither the file nor the server has stream " + name.to_string());
        return setup_of(name, *found);
    }

    Result<void> visit(const StreamSetup& wanted) {
        streams_of_file.emplace(wanted.name, wanted);
        const bool is_topic = !wanted.topic.empty();
        const std::string name =
            is_topic ? "topic " + wanted.name.scope + "/" + wanted.topic : "stream " + wanted.name.to_string();
        const auto make = [&client = client, &wanted] { return make_stream(client.streams(), wanted); };
        MR_TRY(const auto found, if_present(client.streams().describe(wanted.name)));
        const auto add = [&](const std::string& change) {
            remark_on_settings(line, name, setting_notes(wanted.settings));
            return plan.add(change, make);
        };
        if (!found) return add("create " + name);
        const StreamSetup now = setup_of(wanted.name, *found);
        if (now.topic.empty() && is_topic)
            return refused_change(name +
                                  " is a stream on the server. 'millrace stream update --partitions' converts it");
        if (now.topic != wanted.topic) return refused_change(name + " is the topic '" + now.topic + "' on the server");
        if (wanted.partitions < now.partitions)
            return refused_change(name + " has " + std::to_string(now.partitions) + " partitions, and cannot lose any");
        if (!wanted.hash.empty() && wanted.hash != now.hash)
            return refused_change(name + " has the hash '" + now.hash + "', which cannot change");
        StreamSetup next = wanted;
        next.hash = now.hash;
        next.config.min_segments = std::max(minimum_without_merge(wanted.config, *found), wanted.partitions);
        if (next.config.min_segments != wanted.config.min_segments)
            remark(line, name + " keeps its " + counted(found->segments.size(), "segment") +
                             "; only 'millrace stream scale' merges them");
        const std::string changed = differences(now, next);
        if (changed.empty()) return ok();
        if (found->sealed) return refused_change(name + " is sealed, so it cannot change: " + changed);
        if (wanted.partitions > now.partitions) {
            MR_TRY_VOID(check_growth(now, wanted, *found->topic));
            add_losses({{"gives " + name + " " + std::to_string(wanted.partitions) + " partitions for good"}});
        }
        MR_TRY(const Preview preview, preview_change(client, [&](Review& review) -> Result<void> {
                   const TopicSettingChanges changes = setting_changes(now.settings, wanted.settings);
                   MR_TRY_VOID(
                       await(review, server::review_limits(review, wanted.name, wanted.config.retention, changes)));
                   return changes.empty() ? ok() : client.streams().change_topic_settings(wanted.name, changes);
               }));
        add_losses(preview);
        return add("update " + name + ": " + changed);
    }

    // The settings change first, so the server's dry run would judge by an outdated cleanup.policy.
    Result<void> check_growth(const StreamSetup& now, const StreamSetup& wanted, const TopicDescription& topic) {
        const bool compacts = to_partition_settings(wanted.settings, 0).compacts;
        const auto has_records = [](const PartitionDescription& one) { return one.start_offset < one.end_offset; };
        if (compacts && std::ranges::any_of(topic.partitions, has_records)) {
            return compacted_keys_would_move(wanted.name.scope, wanted.topic, wanted.settings, topic.kafka_hash,
                                             wanted.partitions);
        }
        if (!compacts && to_partition_settings(now.settings, 0).compacts) return ok();
        MR_TRY_VOID(client.streams().set_partitions(wanted.name, wanted.partitions, true));
        return ok();
    }

    // It looks at the stream again, because that may have scaled while the user read the plan.
    static Result<void> make_stream(StreamManager& streams, const StreamSetup& wanted) {
        const StreamName& name = wanted.name;
        const bool is_topic = !wanted.topic.empty();
        MR_TRY(std::optional<StreamDescription> now, if_present(streams.describe(name)));
        if (!now) {
            TopicConfig topic{wanted.partitions,
                              {wanted.settings.begin(), wanted.settings.end()},
                              wanted.config,
                              wanted.hash != "millrace"};
            topic.stream.min_segments = wanted.partitions;
            MR_TRY_VOID(is_topic ? streams.create_topic(name.scope, wanted.topic, topic)
                                 : streams.create_stream(name, wanted.config));
        } else if (is_topic) {
            const TopicSettingChanges changes = setting_changes(setup_of(name, *now).settings, wanted.settings);
            if (!changes.empty()) MR_TRY_VOID(streams.change_topic_settings(name, changes));
            if (now->topic && wanted.partitions > std::ssize(now->topic->partitions))
                MR_TRY_VOID(streams.set_partitions(name, wanted.partitions));
        }
        MR_TRY(now, streams.describe(name));
        return streams.change_configuration(name, [&](StreamConfig& config) -> Result<void> {
            now->config = config;
            config = wanted.config;
            config.min_segments = minimum_without_merge(wanted.config, *now);
            config.writer_timeout = wanted.config.writer_timeout.value_or(std::chrono::milliseconds{0});
            if (is_topic) config.retention = now->config.retention;
            return ok();
        });
    }

    Result<void> visit(const GroupSetup& wanted) {
        const std::string name = "group " + wanted.name.to_string();
        MR_TRY(const auto now, if_present(client.groups().configuration(wanted.name)));
        for (const GroupStream& one : wanted.config.streams) MR_TRY_VOID(future_stream(one.stream));
        const auto make = [&client = client, &wanted, is_new = !now] { return make_group(client, wanted, is_new); };
        if (!now) return plan.add("create " + name, make);
        MR_TRY(const GroupDescription group, client.groups().describe(wanted.name));
        std::string changed = differences(GroupSetup{"", wanted.name, *now}, wanted);
        for (const GroupDescription::Stream& one : group.streams) {
            if (one.deleted)
                changed += (changed.empty() ? "" : ", ") + one.position.stream.to_string() + " was deleted";
        }
        if (changed.empty()) return ok();
        // The change is a reset, after which workers with state refuse their table.
        if (group.marked)
            return refused_change(name + " has readers with bookmarks or state, so it cannot change: " + changed);
        MR_TRY_VOID(check_skips(client, wanted.name));
        for (const GroupDescription::Stream& one : group.streams) {
            const StreamName& stream = one.position.stream;
            if (one.deleted || std::ranges::count(wanted.config.streams, stream, &GroupStream::stream) > 0) continue;
            add_losses({{"takes " + stream.to_string() + " out of " + group_with_lag(client, wanted.name, &stream) +
                         ", at " + one.position.to_string()}});
        }
        if (wanted.config.subscription == GroupConfig::Subscription::kNone &&
            now->subscription != wanted.config.subscription)
            add_losses({{"ends the wait of retention for " + group_with_lag(client, wanted.name)}});
        return plan.add("update " + name + ": " + changed, make);
    }

    static Result<void> make_group(Client& client, const GroupSetup& wanted, bool is_new) {
        GroupConfig config;
        if (!is_new) {
            MR_TRY_VOID(client.groups().recover_readers(wanted.name));
            MR_TRY_VOID(check_skips(client, wanted.name));
            MR_TRY(config, config_at_stored_positions(client, wanted.name));
        }
        const std::vector<GroupStream> known = std::exchange(config.streams, wanted.config.streams);
        for (GroupStream& one : config.streams) {
            if (const auto old = std::ranges::find(known, one.stream, &GroupStream::stream); old != known.end()) {
                one = *old;
            } else if (wanted.from.tail || wanted.from.time) {
                MR_TRY(one.from, locate(wanted.from, one.stream, client.streams()));
            }
        }
        config.checkpoint_interval = wanted.config.checkpoint_interval;
        config.subscription = wanted.config.subscription;
        if (!is_new) return client.groups().reset(wanted.name, config);
        MR_TRY_VOID(client.groups().create(wanted.name, config));
        return ok();
    }

    // A queue of a file has only the topics that the file names. It stays open while the server cannot ensure that.
    void choose_topics_rule(records::KafkaGroupsRequest& wanted, const records::KafkaGroup& now) const {
        using kafka::groups::kTopicsSetting;
        auto& settings = *wanted.mutable_settings();
        if (settings.contains(kTopicsSetting)) {
            if (settings[kTopicsSetting] == "any") settings.erase(kTopicsSetting);
            return;
        }
        records::KafkaGroupsRequest trial = wanted;
        trial.clear_topics();
        trial.clear_settings();
        (*trial.mutable_settings())[kTopicsSetting] = "named";
        if (now.settings().contains(kTopicsSetting) || check_group_settings(line, trial))
            settings[kTopicsSetting] = "named";
    }

    // A queue keeps the name of a deleted topic, and would read a later topic of that name.
    Result<void> add_deleted_topics(QueueSetup& queue, const records::KafkaGroup& now) const {
        records::KafkaGroupsRequest request;
        request.set_action(records::KafkaGroupsRequest::DESCRIBE);
        request.set_scope(now.scope());
        request.set_group(now.id());
        request.set_only_checks(true);
        MR_TRY(const records::KafkaGroups stored, call_kafka_groups(line, request));
        for (const auto& topic : stored.groups(0).topics()) {
            if (!names_topic(queue.creation, topic.name())) queue.creation.add_topics()->set_name(topic.name());
        }
        return ok();
    }

    Result<void> visit(const QueueSetup& wanted) {
        using Request = records::KafkaGroupsRequest;
        const std::string& scope = wanted.creation.scope();
        const std::string id = scope + "/" + wanted.creation.group();
        const std::string name = "queue " + TableText{}.field(id);
        MR_TRY(const auto found, if_present(describe_kafka_group(line, id)));
        const records::KafkaGroup now = found.value_or(records::KafkaGroup{});
        const bool is_new = now.type() != "share";
        if (is_new && (now.member_count() > 0 || !now.topics().empty()))
            return refused_change(name + " is a consumer group on the server");
        QueueSetup next = wanted;
        if (!is_new) choose_topics_rule(next.creation, now);
        QueueSetup current = setup_of(now);
        if (!is_new && next.creation.settings().contains(kafka::groups::kTopicsSetting) &&
            !next.creation.topics().empty())
            MR_TRY_VOID(add_deleted_topics(current, now));
        Request removal;
        removal.set_action(Request::REMOVE_TOPICS);
        removal.set_scope(scope);
        removal.set_group(wanted.creation.group());
        for (const auto& topic : current.creation.topics()) {
            if (!names_topic(wanted.creation, topic.name())) removal.add_topics()->set_name(topic.name());
        }
        Request reset = wanted.creation;
        reset.clear_topics();
        for (const auto& topic : wanted.creation.topics()) {
            if (names_topic(now, topic.name())) continue;
            MR_TRY(const StreamSetup source, future_stream({scope, stream_of_topic(topic.name())}));
            if (source.topic != topic.name()) return refused_change("'" + topic.name() + "' is no topic");
            *reset.add_topics() = topic;
        }
        const std::string changed = differences(removal.topics().empty() ? setup_of(now) : current, next);
        if (!is_new && changed.empty()) return ok();
        if (next.creation.topics().empty() && (is_new || !removal.topics().empty()))
            return refused_change("a queue needs topics, as in 'topics: [orders]'");

        Request change = next.creation;
        auto& settings = *change.mutable_settings();
        for (const auto& [setting, value] : now.settings()) {
            if (settings[setting] == value) settings.erase(setting);
        }
        const auto& all = wanted.creation.settings();
        if (const auto target = all.find(kafka::groups::kDeadLettersSetting); target != all.end()) {
            const auto reads = [&](const auto& topic) { return topic.name() == target->second; };
            bool is_fit =
                std::ranges::none_of(next.creation.topics(), reads) && std::ranges::none_of(now.topics(), reads);
            if (is_fit && settings.contains(target->first)) {
                MR_TRY(const StreamSetup letters, future_stream({scope, stream_of_topic(target->second)}));
                is_fit = letters.topic == target->second &&
                         value_of(letters.settings, kafka::groups::kTakesDeadLettersSetting) == "true";
            }
            if (!is_fit) return refused_change("dead letters need a topic of the file that the queue does not read");
        }
        std::vector<Request> requests{change};
        if (!is_new) {
            change.set_action(Request::CONFIGURE);
            change.clear_topics();
            reset.set_action(Request::RESET);
            reset.clear_settings();
            requests = {change};
            for (const Request& one : {reset, removal}) {
                if (!one.topics().empty()) requests.push_back(one);
            }
            if (!removal.topics().empty()) {
                MR_TRY(const Preview preview, preview_change(client, [&](Review& review) -> Result<void> {
                           const auto reply = await(review, server::change_kafka_group(review, removal));
                           return reply || reply.error().is(ErrorReason::kLastTopic) ? ok() : reply.error();
                       }));
                add_losses(preview);
            }
            if (now.settings().contains(kafka::groups::kDeadLettersSetting) &&
                !all.contains(kafka::groups::kDeadLettersSetting))
                add_losses({{"stops the dead letters of " + name}});
            if (subscribes(now.settings()) && !subscribes(wanted.creation.settings()))
                add_losses({{"ends the wait of retention for " + server::kafka_group_with_lag(now)}});
            MR_TRY_VOID(check_group_settings(line, change));
        }
        remark_on_settings(line, name, server::group_setting_notes(wanted.creation.settings(), "share"));
        return plan.add(is_new ? "create " + name : "update " + name + ": " + changed,
                        [&line = line, requests]() -> Result<void> {
                            for (const Request& request : requests) MR_TRY_VOID(call_kafka_groups(line, request));
                            return ok();
                        });
    }

    Result<void> visit(const TableSetup& wanted) {
        const std::string name = "table " + wanted.name.to_string();
        MR_TRY(const auto table, if_present(client.tables().open(wanted.name)));
        if (table) {
            const std::string changed = differences(TableSetup{"", wanted.name, (*table)->config()}, wanted);
            return changed.empty() ? ok() : refused_change(name + " cannot change: " + changed);
        }
        return plan.add("create " + name,
                        [&client = client, &wanted] { return client.tables().create(wanted.name, wanted.config); });
    }

    template <class Setup>
    Result<void> visit_all(const std::vector<Setup>& entries) {
        for (const Setup& entry : entries) MR_TRY_VOID(at_place(entry.place, visit(entry)));
        return ok();
    }
};

}  // namespace

Result<ApplyPlan> plan_apply(const CommandLine& line, Client& client, const std::vector<ScopeSetup>& scopes) {
    Planner planner{line, client};
    // A group may read a stream of a later scope.
    for (const ScopeSetup& scope : scopes) {
        MR_TRY(const auto found, if_present(client.streams().list_streams(scope.name)));
        const auto create = [&client, &scope] { return client.streams().create_scope(scope.name); };
        if (!found) MR_TRY_VOID(planner.plan.add("create scope " + scope.name, create));
        MR_TRY_VOID(planner.visit_all(scope.streams));
    }
    for (const ScopeSetup& scope : scopes) {
        MR_TRY_VOID(planner.visit_all(scope.groups));
        MR_TRY_VOID(planner.visit_all(scope.queues));
        MR_TRY_VOID(planner.visit_all(scope.tables));
        MR_TRY_VOID(plan_schemas(line, scope, planner.plan));
    }
    return std::move(planner.plan);
}

}  // namespace millrace::cli
