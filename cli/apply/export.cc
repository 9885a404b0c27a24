// SPDX-License-Identifier: Apache-2.0
//
// millrace export
#include "cli/apply/export.h"

#include <algorithm>
#include <set>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/apply/yaml_text.h"
#include "cli/commands.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/scope_contents.h"
#include "cli/commands/stream_policy.h"
#include "cli/registry_call.h"
#include "common/schema/registry_terms.h"
#include "segmentstore/groups/group_settings.h"
#include "server/frontend/json_text.h"
#include "server/frontend/share_creation.h"

namespace millrace::cli {
namespace {

using EntryKeys = nlohmann::ordered_json;

// Adds the scope's compatibility and its subjects to `file`.
Result<void> export_schemas(const CommandLine& line, Client& client, const std::string& scope, EntryKeys& file) {
    using Request = records::SchemaRequest;
    MR_TRY(const auto rule, call_registry(line, registry_request(Request::GET_COMPATIBILITY, scope, "")));
    if (rule.compatibility() != schema::kBackward)
        file["compatibility"] = schema::compatibility_name(rule.compatibility());
    MR_TRY(const auto subjects, names_in_scope(line, client, scope, "schema"));
    std::map<std::string, records::SchemaReply> lists;
    for (const std::string& subject : subjects) {
        MR_TRY(lists[subject], call_registry(line, registry_request(Request::LIST_VERSIONS, scope, subject)));
    }
    for (const std::string& subject : subjects) {
        const records::SchemaReply& list = lists[subject];
        EntryKeys& keys = file["schemas"][subject];
        if (!list.inherited()) keys["compatibility"] = schema::compatibility_name(list.compatibility());
        for (const auto& version : list.versions()) {
            MR_TRY(const auto reply,
                   call_registry(line, registry_request(Request::GET_VERSION, scope, subject, version.number())));
            EntryKeys one{{"type", lower_case(schema::format_name(schema::source_in(reply).format))}};
            for (const auto& reference : reply.schema().references()) {
                // Deleted versions leave gaps in the numbers, which another server would not have.
                const auto position = std::ranges::count_if(
                    lists[reference.subject()].versions(), [&](auto& it) { return it.number() <= reference.number(); });
                one["references"].push_back(reference.name() + "=" + reference.subject() + "@" +
                                            std::to_string(position));
            }
            one["text"] = reply.schema().text();
            keys["versions"].push_back(std::move(one));
        }
    }
    return ok();
}

Result<std::string> export_scope(const CommandLine& line, const std::string& scope) {
    MR_TRY(const auto client, connect(line));
    EntryKeys file{{"scope", scope}, {"streams", {}}, {"topics", {}}, {"groups", {}}, {"queues", {}}, {"tables", {}}};
    MR_TRY(const auto streams, client->streams().list_streams(scope));
    for (const std::string& name : streams) {
        MR_TRY(const StreamDescription stream, client->streams().describe({scope, name}));
        (stream.topic ? file["topics"][stream.topic->name] : file["streams"][name]) =
            keys_of(setup_of({scope, name}, stream));
    }
    MR_TRY(const auto groups, client->groups().list(scope));
    for (const std::string& name : groups) {
        MR_TRY(const GroupConfig config, client->groups().configuration({scope, name}));
        file["groups"][name] = keys_of(GroupSetup{"", {scope, name}, config});
    }
    MR_TRY(const auto queues, names_in_scope(line, *client, scope, "queue"));
    for (const std::string& name : queues) {
        MR_TRY(const records::KafkaGroup group, describe_kafka_group(line, scope + "/" + name));
        file["queues"][name] = keys_of(setup_of(group));
    }
    MR_TRY(const auto tables, client->tables().list(scope));
    for (const std::string& name : tables) {
        MR_TRY(const auto table, client->tables().open({scope, name}));
        file["tables"][name] = keys_of(TableSetup{"", {scope, name}, table->config()});
    }
    MR_TRY_VOID(export_schemas(line, *client, scope, file));
    for (auto section = file.begin(); section != file.end();)
        section = section->is_null() ? file.erase(section) : ++section;
    return line.json() ? server::json_text(file) + "\n" : to_yaml(file);
}

}  // namespace

StreamSetup setup_of(const StreamName& name, const StreamDescription& stream) {
    if (!stream.topic) return {"", name, stream.config};
    const TopicDescription& topic = *stream.topic;
    StreamSetup setup{"",
                      name,
                      stream.config,
                      topic.name,
                      static_cast<std::int32_t>(topic.partitions.size()),
                      topic.kafka_hash ? "kafka" : "millrace",
                      {topic.settings.begin(), topic.settings.end()}};
    // A newer server may know more settings, which this version must leave alone.
    std::erase_if(setup.settings, [](const auto& one) { return find_topic_setting(one.first) == nullptr; });
    setup.config.retention = {};
    return setup;
}

QueueSetup setup_of(const records::KafkaGroup& group) {
    QueueSetup queue;
    *queue.creation.mutable_settings() = group.settings();
    for (const auto& topic : group.topics()) queue.creation.add_topics()->set_name(topic.name());
    return queue;
}

EntryKeys keys_of(const StreamSetup& stream) {
    using By = RetentionPolicy::By;
    EntryKeys keys = EntryKeys::object();
    const auto& [segments, scaling, retention, writer_timeout] = stream.config;
    if (stream.partitions > 0) keys["partitions"] = stream.partitions;
    if (stream.hash == "millrace") keys["hash"] = stream.hash;
    if (segments != stream.partitions) keys["segments"] = segments;
    if (scaling.by != ScalingPolicy::By::kHand) {
        keys["target-rate"] =
            std::to_string(scaling.target_rate) + (scaling.by == ScalingPolicy::By::kEvents ? "events/s" : "KiB/s");
        if (scaling.split_max != 2) keys["scale-factor"] = std::max(scaling.split_max, 1);
    }
    // A longer age would overflow the parser of durations. Java writes the largest number for "no bound".
    const auto add_bound = [&keys](const char* key, std::int64_t amount, By by) {
        const bool fits = amount > 0 && amount < (by == By::kBytes ? INT64_MAX : INT64_MAX / 1'000'000);
        if (!fits || by == By::kNothing || keys.contains(key)) return false;
        keys[key] = spell_kept(amount, by);
        return true;
    };
    add_bound("retention", retention.least, retention.by);
    if (retention.most > 0) add_bound("keep-at-most", std::max(retention.most, retention.least), retention.by);
    add_bound("writer-timeout", writer_timeout ? writer_timeout->count() : 0, By::kMilliseconds);
    TopicSettings settings = stream.settings;
    for (const auto& [key, limit, by] : {std::tuple{"retention", kAgeSetting, By::kMilliseconds},
                                         {"retention", kWholeSizeSetting, By::kBytes},
                                         {"keep-at-most", kMaxAgeSetting, By::kMilliseconds},
                                         {"keep-at-most", kMaxSizeSetting, By::kBytes}}) {
        if (add_bound(key, number_of(settings, limit), by)) settings.erase(limit);
    }
    for (const auto& [name, value] : settings) {
        if (value != value_of({}, name)) keys["settings"][name] = value;
    }
    return keys;
}

EntryKeys keys_of(const GroupSetup& group) {
    using enum GroupConfig::Subscription;
    const GroupConfig& config = group.config;
    EntryKeys keys;
    for (const GroupStream& one : config.streams)
        keys["streams"].push_back(one.stream.scope == group.name.scope ? one.stream.stream : one.stream.to_string());
    if (config.subscription != kNone)
        keys["subscriber"] = config.subscription == kManualRelease ? EntryKeys("manual") : EntryKeys(true);
    if (config.checkpoint_interval != GroupConfig{}.checkpoint_interval)
        keys["checkpoint-interval"] =
            spell_kept(config.checkpoint_interval.count(), RetentionPolicy::By::kMilliseconds);
    return keys;
}

EntryKeys keys_of(const QueueSetup& queue) {
    std::set<std::string> topics;
    for (const auto& topic : queue.creation.topics()) topics.insert(topic.name());
    EntryKeys keys{{"topics", topics}};
    records::KafkaGroupsRequest usual;
    server::make_share_creation(usual);
    std::map<std::string, std::string> settings{queue.creation.settings().begin(), queue.creation.settings().end()};
    // A queue that a Kafka client has made lacks these, and an empty value says so.
    for (const auto& [name, value] : usual.settings()) {
        if (settings[name] == value) settings.erase(name);
    }
    // The server adds this one when it creates a queue.
    if (const auto topics_rule = settings.try_emplace(kafka::groups::kTopicsSetting, "any").first;
        topics_rule->second == "named")
        settings.erase(topics_rule);
    if (!settings.empty()) keys["settings"] = settings;
    return keys;
}

EntryKeys keys_of(const TableSetup& table) {
    EntryKeys keys{{"partitions", table.config.partitions}, {"key-bytes", table.config.primary_key_bytes}};
    if (table.config.secondary_key_bytes > 0) keys["secondary-key-bytes"] = table.config.secondary_key_bytes;
    return keys;
}

void add_export_command(CLI::App& root, CommandLine& line) {
    CLI::App* command = root.add_subcommand("export", "Print a scope's set-up as YAML, for 'millrace apply'");
    const auto scope = std::make_shared<std::string>();
    command->add_option("SCOPE", *scope, "The scope")->required();
    add_client_options(*command, line);
    command->footer(
        "The file has streams, topics, reader groups, queues, tables and schemas, but no events or positions.\n"
        "Examples:\n  millrace export shop > shop.yaml");
    command->callback([&line, scope] {
        line.action = [&line, scope] {
            if (const auto legal = check_user_name("scope", *scope); !legal) return fail_usage(line, legal.error());
            const Result<std::string> text = export_scope(line, *scope);
            if (!text) return fail(line, text.error());
            return print_line(line, text->substr(0, text->size() - 1)) ? kDone : kFailed;
        };
    });
}

}  // namespace millrace::cli
