// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_topic.h"

#include <algorithm>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/render/text_table.h"
#include "client/streams/topic_calls.h"
#include "common/base/text.h"
#include "common/model/topic_settings.h"
#include "server/frontend/previews.h"

namespace millrace::cli {
namespace {

CLI::Option* add_set_option(CLI::App& command, TopicWords& words) {
    return command
        .add_option("--set", words.set, "Give a topic one of Kafka's settings, such as cleanup.policy=compact")
        ->type_name("NAME=VALUE")
        ->allow_extra_args(false);
}

std::string conversion_notice(const StreamName& name, std::int32_t partitions, const PartitionChange& change) {
    std::string text =
        "stream " + name.to_string() + " will become a topic with " +
        counted(static_cast<std::uint64_t>(partitions), "partition") +
        ". This cannot be undone.\n"
        "  Kafka's consumers can then read its whole history. Those events have no keys, and their offsets count "
        "bytes.\n"
        "  They get an event above 8 MiB as an empty value.\n"
        "  Writers and readers go on as after a scale, but byte streams and synchronizers cannot use a topic.\n"
        "  They may get the new events of a key that is not valid UTF-8 before its old ones, because it moves.\n"
        "  New transactions wait until the open ones have ended, for at most 30 seconds.\n"
        "  A partition has at most 64 segments, and all of them share one core.";
    if (change.containers < change.containers_before) {
        text += "\n  Its events will go to " + counted(static_cast<std::uint64_t>(change.containers), "container") +
                " instead of " + std::to_string(change.containers_before) + ", which can lower its highest throughput.";
    }
    return text;
}

}  // namespace

void add_topic_creation_options(CLI::App& command, TopicWords& words) {
    CLI::Option* const partitions =
        command
            .add_option("--partitions", words.partitions, "Make it a topic for Kafka's clients; its name may have _")
            ->check(CLI::Range(1, kMaxPartitions))
            ->type_name("N")
            ->excludes("--segments");
    add_set_option(command, words)->needs(partitions);
    command
        .add_option("--hash", words.hash,
                    "How writers choose a key's partition: kafka as Kafka's Java producer does, or millrace as "
                    "Pravega's writers do (kafka)")
        ->check(CLI::IsMember({"kafka", "millrace"}))
        ->type_name("NAME")
        ->needs(partitions);
}

void add_topic_update_options(CLI::App& command, TopicWords& words) {
    command.add_option("--partitions", words.partitions, "Make the stream a topic, or give a topic more partitions")
        ->check(CLI::Range(1, kMaxPartitions))
        ->type_name("N");
    add_confirmation_options(command, words.confirmation);
    add_set_option(command, words);
    command.add_option("--unset", words.unset, "Return a topic's setting to its default")
        ->type_name("NAME")
        ->allow_extra_args(false);
}

Result<TopicSettingChanges> parse_settings(const TopicWords& words) {
    TopicSettingChanges changes;
    const auto add = [&changes](std::string_view name, std::optional<std::string> value) -> Result<void> {
        if (value || find_topic_setting(name) == nullptr) MR_TRY_VOID(checked_topic_setting(name, value.value_or("")));
        if (changes.emplace(name, std::move(value)).second) return ok();
        return Error{ErrorCode::kInvalidArgument, "the setting " + std::string{name} + " is named twice"};
    };
    for (std::string_view text : words.set) {
        if (text.find('=') == std::string_view::npos)
            return Error{ErrorCode::kInvalidArgument, "--set takes NAME=VALUE"};
        const std::string_view name = take_until(text, '=');
        MR_TRY_VOID(add(name, std::string{text}));
    }
    for (const std::string& name : words.unset) MR_TRY_VOID(add(name, std::nullopt));
    return changes;
}

void remark_on_settings(const CommandLine& line, const std::string& owner, const TopicSettings& notes) {
    for (const auto& [name, note] : notes) remark(line, join(std::vector{owner, name, note}, ": "));
}

int create_topic(const CommandLine& line, const std::string& text, const TopicWords& words, const StreamConfig& config,
                 bool if_not_exists) {
    const std::size_t slash = text.find('/');
    const std::string topic = slash == std::string::npos ? text : text.substr(slash + 1);
    if (const auto legal = check_topic_name(topic); !legal) return fail_usage(line, legal.error());
    const auto name = StreamName::parse(text.substr(0, text.size() - topic.size()) + stream_of_topic(topic));
    if (!name) return fail_usage(line, name.error());
    const auto settings = parse_settings(words);
    if (!settings) return fail_usage(line, settings.error());
    TopicConfig wanted{.partitions = words.partitions, .stream = config, .kafka_hash = words.hash != "millrace"};
    for (const auto& [setting, value] : *settings) wanted.settings.emplace(setting, value.value_or(""));

    const auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const auto created = (*client)->streams().create_topic(name->scope, topic, wanted);
    if (!created) return fail(line, created.error());
    if (!*created && !if_not_exists)
        return fail(line, {ErrorCode::kAlreadyExists, "topic '" + text + "' exists already"});
    if (*created)
        remark_on_settings(line, "topic " + text, setting_notes({wanted.settings.begin(), wanted.settings.end()}));
    if (!line.json()) return report_done(line, "topic " + text + (*created ? " created" : " exists already"));
    const nlohmann::ordered_json json{
        {"scope", name->scope}, {"stream", name->stream}, {"topic", topic}, {"created", *created}};
    return report_done(line, json.dump());
}

std::optional<int> set_partitions(const CommandLine& line, const StreamName& name, Client& client,
                                  const TopicWords& words) {
    const Result<PartitionChange> change = client.streams().set_partitions(name, words.partitions, true);
    if (!change) return fail(line, change.error());
    Confirmation confirmation = words.confirmation;
    if (change->partitions_before == 0) {
        remark(line, conversion_notice(name, words.partitions, *change));
        confirmation.is_required = true;
        confirmation.question = "Make it a topic?";
    } else if (change->partitions_before != words.partitions) {
        remark(
            line,
            "keys change their partition now. Kafka's consumers, except share consumers with key order, may get a "
            "key's new records before its old ones. So may all readers if a Kafka producer writes that key before it "
            "learns of the change");
    }
    return confirm_change(line, client, confirmation, [&](Review& review) -> Result<void> {
        MR_TRY_VOID(await(review, server::review_partitions(review, name, words.partitions)));
        MR_TRY_VOID(client.streams().set_partitions(name, words.partitions));
        return ok();
    });
}

Result<void> change_limits(const CommandLine& line, Review& review, const StreamName& name, StreamManager& streams,
                           const PolicyWords& words, const RetentionPolicy& applied) {
    MR_TRY(const StreamDescription stream, streams.describe(name));
    if (!stream.topic) return Error{ErrorCode::kFailedPrecondition, "the stream has just changed. Try again"};
    const TopicSettings before{stream.topic->settings.begin(), stream.topic->settings.end()};
    TopicSettingChanges changes = limit_changes(words, applied);
    std::erase_if(changes, [&](const auto& one) { return !one.second && number_of(before, one.first) < 0; });
    std::vector<std::string> removed;
    for (const auto& [limit, value] : changes) {
        if (!value) removed.push_back(limit + "=" + std::string{value_of(before, limit)});
    }
    if (removed.size() < changes.size() && !to_partition_settings(before, 0).deletes) {
        return Error{
            ErrorCode::kInvalidArgument,
            "topic '" + stream.topic->name + "' deletes no old records. Add delete to its cleanup.policy first"};
    }
    MR_TRY_VOID(await(review, client::change_topic_limits(review.client.controller, name, changes)));
    if (!review.is_preview() && !removed.empty()) remark(line, "removed " + join(removed, ", "));
    return ok();
}

std::string spelled(const TopicDescription& topic, const std::vector<SegmentDescription>& segments) {
    std::string text = "topic " + topic.name + ": " + counted(topic.partitions.size(), "partition");
    const TopicSettings notes = setting_notes({topic.settings.begin(), topic.settings.end()});
    for (const auto& [name, value] : topic.settings)
        text += ", " + name + "=" + value + (notes.contains(name) ? " (" + notes.at(name) + ")" : "");
    if (topic.kafka_hash) text += "\nwriters choose partitions with Kafka's hash";
    if (topic.scale_waits) text += "\na scale waits for the open transaction of a Kafka producer";
    const bool has_prelude = std::ranges::any_of(topic.partitions, [](auto& one) { return one.prelude_bytes > 0; });
    std::vector<std::vector<std::string>> rows{{"PARTITION", "SEGMENTS", "START_OFFSET", "END_OFFSET"}};
    if (has_prelude) rows.front().emplace_back("PRELUDE_BYTES");
    const auto offset = [](std::optional<std::int64_t> known) { return known ? std::to_string(*known) : "?"; };
    const auto below = [&segments](double key) {
        return std::ranges::lower_bound(segments, key, {}, [](auto& one) { return one.range.low; });
    };
    for (const PartitionDescription& one : topic.partitions) {
        rows.push_back({std::to_string(rows.size() - 1), std::to_string(below(one.range.high) - below(one.range.low)),
                        offset(one.start_offset), offset(one.end_offset)});
        if (has_prelude) rows.back().push_back(std::to_string(one.prelude_bytes));
    }
    return text + "\n" + format_table(rows);
}

}  // namespace millrace::cli
