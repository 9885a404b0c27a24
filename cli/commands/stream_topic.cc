// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_topic.h"

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands/stream_scale.h"
#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "common/model/topic_settings.h"

namespace millrace::cli {
namespace {

CLI::Option* add_set_option(CLI::App& command, TopicWords& words) {
    return command
        .add_option("--set", words.set, "Give a topic one of Kafka's settings, such as cleanup.policy=compact")
        ->type_name("NAME=VALUE")
        ->allow_extra_args(false);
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
}

void add_topic_update_options(CLI::App& command, TopicWords& words) {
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

int create_topic(const CommandLine& line, const std::string& text, const TopicWords& words, const StreamConfig& config,
                 bool if_not_exists) {
    const std::size_t slash = text.find('/');
    const std::string topic = slash == std::string::npos ? text : text.substr(slash + 1);
    if (const auto legal = check_topic_name(topic); !legal) return fail_usage(line, legal.error());
    const auto name = StreamName::parse(text.substr(0, text.size() - topic.size()) + stream_of_topic(topic));
    if (!name) return fail_usage(line, name.error());
    const auto settings = parse_settings(words);
    if (!settings) return fail_usage(line, settings.error());
    TopicConfig wanted{.partitions = words.partitions, .stream = config};
    for (const auto& [setting, value] : *settings) wanted.settings.emplace(setting, value.value_or(""));

    const auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const auto created = (*client)->streams().create_topic(name->scope, topic, wanted);
    if (!created) return fail(line, created.error());
    if (!*created && !if_not_exists)
        return fail(line, {ErrorCode::kAlreadyExists, "topic '" + text + "' exists already"});
    if (!line.json()) return report_done(line, "topic " + text + (*created ? " created" : " exists already"));
    const nlohmann::ordered_json json{
        {"scope", name->scope}, {"stream", name->stream}, {"topic", topic}, {"created", *created}};
    return report_done(line, json.dump());
}

std::string spelled(const TopicDescription& topic) {
    std::string text = "topic " + topic.name + ": " + counted(topic.partitions.size(), "partition");
    for (const auto& [name, value] : topic.settings) text += ", " + name + "=" + value;
    std::vector<std::vector<std::string>> rows{{"PARTITION", "SEGMENT", "START_OFFSET", "END_OFFSET"}};
    const auto offset = [](std::optional<std::int64_t> known) { return known ? std::to_string(*known) : "?"; };
    for (const PartitionDescription& one : topic.partitions)
        rows.push_back({std::to_string(rows.size() - 1), spell_segment(one.first_segment), offset(one.start_offset),
                        offset(one.end_offset)});
    return text + "\n" + format_table(rows);
}

}  // namespace millrace::cli
