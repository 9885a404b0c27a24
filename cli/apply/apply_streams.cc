// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of a scope's streams and topics.
#include <algorithm>
#include <memory>

#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/apply/export.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/stream_topic.h"
#include "cli/input/table_text.h"
#include "common/base/text.h"
#include "segmentstore/groups/group_settings.h"
#include "server/frontend/previews.h"

namespace millrace::cli {
namespace {

using kafka::groups::kTakesDeadLettersSetting;

// Without a scaling policy, a new minimum gives the stream exactly that many segments, which would undo a scale.
std::int32_t minimum_without_merge(const StreamConfig& wanted, const StreamConfig& now, std::int32_t segments) {
    if (wanted.scaling.by != ScalingPolicy::By::kHand || segments <= wanted.min_segments) return wanted.min_segments;
    return now.scaling.by == ScalingPolicy::By::kHand ? now.min_segments : segments;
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

bool is_compacted(const StreamSetup& stream) { return to_partition_settings(stream.settings, 0).compacts; }

Result<void> create_listed_stream(Client& client, const StreamSetup& wanted) {
    TopicConfig topic{
        wanted.partitions, {wanted.settings.begin(), wanted.settings.end()}, wanted.config, wanted.hash != "millrace"};
    topic.stream.min_segments = wanted.partitions;
    MR_TRY(const bool is_new, wanted.topic.empty()
                                  ? client.streams().create_stream(wanted.name, wanted.config)
                                  : client.streams().create_topic(wanted.name.scope, wanted.topic, topic));
    return is_new ? ok() : changed_meanwhile("stream " + wanted.name.to_string());
}

// It counts the segments again, because the stream may have scaled while the user read the plan.
Change reconfiguration(Client& client, const StreamSetup& wanted) {
    return [&client, &wanted](Review& review) -> Result<void> {
        if (wanted.topic.empty())
            MR_TRY_VOID(await(review, server::review_limits(review, wanted.name, wanted.config.retention, {})));
        MR_TRY(const auto now, find_stream(client, wanted.name));
        if (!now) return changed_meanwhile("stream " + wanted.name.to_string());
        return client.streams().change_configuration(wanted.name, [&](StreamConfig& config) -> Result<void> {
            const StreamConfig before = std::exchange(config, wanted.config);
            config.min_segments = minimum_without_merge(wanted.config, before, now->segments);
            config.writer_timeout = wanted.config.writer_timeout.value_or(std::chrono::milliseconds{0});
            if (!wanted.topic.empty()) config.retention = before.retention;
            return ok();
        });
    };
}

struct StreamPlanner {
    const ScopeSetup& scope;
    ApplyPlan& plan;
    std::optional<bool> may_create_any{};
    std::optional<records::KafkaGroups> groups{};
    // Holds the one ticket of all creations. It must be younger than the scope, so the first creation takes it.
    std::shared_ptr<std::string> creations_token = std::make_shared<std::string>();

    Result<void> visit(const StreamSetup& wanted) {
        const std::string name =
            wanted.topic.empty() ? "stream " + wanted.name.to_string() : "topic " + scope.name + "/" + wanted.topic;
        MR_TRY(const auto found, plan.server_streams.find(wanted.name));
        const std::size_t changes_before = plan.changes.size();
        StreamSetup& next = plan.streams_of_file[wanted.name] = wanted;
        MR_TRY_VOID(found ? update(name, *found, next) : create(name, wanted));
        if (plan.changes.size() > changes_before) remark_on_settings(plan.line, name, setting_notes(wanted.settings));
        return ok();
    }

    Result<void> create(const std::string& name, const StreamSetup& wanted) {
        Client& client = plan.client;
        const Change creation = [&client, &wanted](Review&) { return create_listed_stream(client, wanted); };
        if (!allows_every_name()) MR_TRY_VOID(preview_change(client, creation));
        const auto make = [&client, creation, token = creations_token]() -> Result<void> {
            const Change begin = [](Review& review) { return await(review, review.begin("create streams")); };
            if (token->empty()) MR_TRY_VOID(preview_change(client, begin, token.get()));
            const Change with_ticket = [&](Review& review) -> Result<void> {
                MR_TRY_VOID(begin(review));
                return creation(review);
            };
            return make_change(client, with_ticket, *token);
        };
        plan.changes.push_back({"create " + name, {make}});
        // A new topic has one segment for each partition.
        if (wanted.topic.empty() || wanted.config.min_segments == wanted.partitions) return ok();
        return plan.add_step(reconfiguration(client, wanted), false);
    }

    // An internal name needs the right on the whole scope. So one dry run stands for those of all new streams, whose
    // values the reader of the file has checked with the server's own functions.
    bool allows_every_name() {
        if (plan.new_scopes.contains(scope.name)) return true;
        const auto probe = [this](Review& review) -> Result<void> {
            MR_TRY_VOID(await(review, review.client.controller.create_stream({scope.name, "_apply"}, {})));
            return ok();
        };
        if (!may_create_any) may_create_any = preview_change(plan.client, probe).ok();
        return *may_create_any;
    }

    // The queues of other files may write their dead letters to this file's topic.
    Result<void> keep_letters_of_others(const std::string& name, const StreamSetup& now, StreamSetup& next) {
        if (value_of(now.settings, kTakesDeadLettersSetting) != "true" ||
            value_of(next.settings, kTakesDeadLettersSetting) == "true")
            return ok();
        if (!groups) {
            MR_TRY(groups, list_kafka_groups(plan.line, scope.name));
        }
        if (!groups->troubles().empty())
            return Error{ErrorCode::kUnavailable,
                         "cannot find the queues that need " + name + ": " + groups->troubles(0)};
        for (const records::KafkaGroup& group : groups->groups()) {
            const auto target = group.settings().find(kafka::groups::kDeadLettersSetting);
            const auto is_it = [&group](const QueueSetup& queue) { return queue.creation.group() == group.id(); };
            if (target == group.settings().end() || target->second != now.topic ||
                std::ranges::any_of(scope.queues, is_it))
                continue;
            if (next.settings.emplace(kTakesDeadLettersSetting, "true").second) return ok();
            return refused_change(name + " must go on taking the dead letters of queue " +
                                  TableText{}.field(scope.name + "/" + group.id()));
        }
        return ok();
    }

    // `next` is the file's entry, and gets the values that stay.
    Result<void> update(const std::string& name, const FoundStream& found, StreamSetup& next) {
        const StreamSetup& now = found.setup;
        if (now.topic.empty() && !next.topic.empty())
            return refused_change(name +
                                  " is a stream on the server. 'millrace stream update --partitions' converts it");
        if (now.topic != next.topic) return refused_change(name + " is the topic '" + now.topic + "' on the server");
        if (next.partitions < now.partitions)
            return refused_change(name + " has " + std::to_string(now.partitions) + " partitions, and cannot lose any");
        if (!next.hash.empty() && next.hash != now.hash)
            return refused_change(name + " has the hash '" + now.hash + "', which cannot change");
        if (next.hash.empty() && now.hash == "millrace") plan.keep(name, "the hash 'millrace', which cannot change");
        next.hash = now.hash;
        MR_TRY_VOID(keep_letters_of_others(name, now, next));
        StreamSetup result = next;
        result.config.min_segments =
            std::max(minimum_without_merge(next.config, now.config, found.segments), next.partitions);
        if (result.config.min_segments != next.config.min_segments) {
            plan.keep(name, counted(static_cast<std::uint64_t>(found.segments), "segment") +
                                ", which only 'millrace stream scale' merges");
        }
        const std::string changed = differences(keys_of(now), keys_of(result));
        if (changed.empty()) return ok();
        plan.changes.push_back({"update " + name + ": " + changed});
        if (next.topic.empty()) return plan.add_step(reconfiguration(plan.client, next));

        StreamSetup with_settings = now;
        with_settings.settings = next.settings;
        if (!differences(keys_of(now), keys_of(with_settings)).empty()) MR_TRY_VOID(change_settings(now, next));
        // The server would refuse the next steps for the compaction that the first one ends.
        const bool ends_compaction = is_compacted(now) && !is_compacted(next);
        const bool grows = next.partitions > now.partitions;
        if (grows) MR_TRY_VOID(grow(name, now, next, !ends_compaction));
        if (!grows && differences(keys_of(with_settings), keys_of(result)).empty()) return ok();
        return plan.add_step(reconfiguration(plan.client, next), !grows && !ends_compaction);
    }

    Result<void> change_settings(const StreamSetup& now, const StreamSetup& next) {
        return plan.add_step([&client = plan.client, stream = next.name,
                              changes = setting_changes(now.settings, next.settings)](Review& review) -> Result<void> {
            MR_TRY_VOID(await(review, server::review_limits(review, stream, {}, changes)));
            return client.streams().change_topic_settings(stream, changes);
        });
    }

    Result<void> grow(const std::string& name, const StreamSetup& now, const StreamSetup& next, bool can_check) {
        // The server would allow it now, and refuse it after the compaction that the first step begins.
        if (is_compacted(next) && !is_compacted(now)) {
            MR_TRY(const StreamDescription stream, plan.client.streams().describe(next.name));
            const auto has_records = [](const PartitionDescription& one) { return one.start_offset < one.end_offset; };
            if (stream.topic && std::ranges::any_of(stream.topic->partitions, has_records))
                return compacted_keys_would_move(scope.name, next.topic, next.settings, now.hash == "kafka",
                                                 next.partitions);
        }
        if (!can_check)
            plan.losses.push_back("gives " + name + " " + std::to_string(next.partitions) + " partitions for good");
        const auto growth = [&client = plan.client, &next](Review& review) -> Result<void> {
            MR_TRY_VOID(await(review, server::review_partitions(review, next.name, next.partitions)));
            MR_TRY_VOID(client.streams().set_partitions(next.name, next.partitions));
            return ok();
        };
        return plan.add_step(growth, can_check);
    }
};

}  // namespace

Result<void> plan_streams(const ScopeSetup& scope, ApplyPlan& plan) {
    StreamPlanner planner{scope, plan};
    for (const StreamSetup& stream : scope.streams) MR_TRY_VOID(at_place(stream.place, planner.visit(stream)));
    return ok();
}

}  // namespace millrace::cli
