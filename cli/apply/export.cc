// SPDX-License-Identifier: Apache-2.0
//
// millrace export
#include "cli/apply/export.h"

#include <algorithm>
#include <set>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/apply/server_setup.h"
#include "cli/apply/yaml_text.h"
#include "cli/commands.h"
#include "cli/commands/scope_contents.h"
#include "cli/commands/stream_policy.h"
#include "cli/commands/user_command_io.h"
#include "cli/input/table_text.h"
#include "cli/registry_call.h"
#include "common/base/utf8.h"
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
    MR_TRY(const auto subjects, names_in_scope(line, client, scope, "schema"));
    if (rule.compatibility() != schema::kBackward || !subjects.empty())
        file["compatibility"] = schema::compatibility_name(rule.compatibility());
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

// Skips an object that was deleted since the listing. The key is new, so this need not search for it.
template <class Setup>
void add_entry(EntryKeys& section, const std::string& key, const std::optional<Setup>& setup) {
    if (!setup) return;
    if (section.is_null()) section = EntryKeys::object();
    section.get_ref<EntryKeys::object_t&>().emplace_back(key, keys_of(*setup));
}

Result<std::string> export_scope(const CommandLine& line, const std::string& scope) {
    MR_TRY(const auto client, connect(line));
    EntryKeys file{{"scope", scope}, {"streams", {}}, {"topics", {}}, {"groups", {}}, {"queues", {}}, {"tables", {}}};
    ServerStreams server_streams{*client};
    MR_TRY(const auto streams, server_streams.load(scope));
    for (const std::string& name : streams) {
        MR_TRY(const auto found, server_streams.find({scope, name}));
        if (!found) continue;
        const std::string& topic = found->setup.topic;
        add_entry(file[topic.empty() ? "streams" : "topics"], topic.empty() ? name : topic,
                  std::optional{found->setup});
    }
    MR_TRY(const auto groups, client->groups().list(scope));
    for (const std::string& name : groups) {
        MR_TRY(const auto group, find_group(*client, {scope, name}));
        add_entry(file["groups"], name, group);
    }
    MR_TRY(const auto queues, names_in_scope(line, *client, scope, "queue"));
    for (const std::string& name : queues) {
        if (!is_utf8(name)) {
            remark(line, "the file lacks queue " + TableText{}.field(name) + ", because its name is not UTF-8");
            continue;
        }
        MR_TRY(const auto found, find_queue(line, scope, name));
        if (found) add_entry(file["queues"], name, std::optional{found->setup});
    }
    MR_TRY(const auto tables, client->tables().list(scope));
    for (const std::string& name : tables) {
        MR_TRY(const auto table, find_table(*client, {scope, name}));
        add_entry(file["tables"], name, table);
    }
    MR_TRY_VOID(export_schemas(line, *client, scope, file));
    for (auto section = file.begin(); section != file.end();)
        section = section->is_null() ? file.erase(section) : ++section;
    return line.json() ? server::json_text(file) + "\n" : to_yaml(file);
}

Result<std::string> export_users(const CommandLine& line) {
    MR_TRY(const auto client, connect(line));
    MR_TRY(const server::UserListing listing, list_server_users(*client));
    if (!listing.state.damage().empty()) return Error{ErrorCode::kFailedPrecondition, listing.state.damage()};
    EntryKeys file{{"users", EntryKeys::object()}};
    for (const auto& [name, user] : listing.users.all()) {
        if (listing.in_file.contains(name)) continue;
        if (is_utf8(name))
            file["users"].get_ref<EntryKeys::object_t&>().emplace_back(name, server::keys_of(*user));
        else
            remark(line, "the file lacks user " + TableText{}.field(name) + ", because its name is not UTF-8");
    }
    return line.json() ? server::json_text(file) + "\n" : to_yaml(file);
}

}  // namespace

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
    // Java writes the largest number for "no bound".
    const auto add_bound = [&keys](const char* key, std::int64_t amount, By by) {
        const bool fits = amount > 0 && amount < INT64_MAX;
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
        if (value != value_of({}, name)) keys["settings"][name] = value.empty() ? EntryKeys::array() : EntryKeys(value);
    }
    return keys;
}

EntryKeys keys_of(const GroupSetup& group) {
    using enum GroupConfig::Subscription;
    const GroupConfig& config = group.config;
    EntryKeys keys{{"streams", EntryKeys::array()}};
    const auto spell = [&](const StreamName& one) {
        return one.scope == group.name.scope ? one.stream : one.to_string();
    };
    for (const GroupStream& one : config.streams) keys["streams"].push_back(spell(one.stream));
    for (const StreamName& one : group.deleted) keys["deleted"].push_back(spell(one));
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
    if (!queue.deleted.empty()) keys["deleted"] = queue.deleted;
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
    CLI::App* command =
        root.add_subcommand("export", "Print a scope's set-up or the users as YAML, for 'millrace apply'");
    const auto scope = std::make_shared<std::string>();
    const auto users = std::make_shared<bool>(false);
    CLI::Option* of_scope = command->add_option("SCOPE", *scope, "The scope");
    command->add_flag("--users", *users, "Print the stored users instead, without passwords")->excludes(of_scope);
    add_client_options(*command, line);
    command->footer(
        "The file has streams, topics, reader groups, queues, tables and schemas, but no events or positions.\n"
        "Examples:\n  millrace export shop > shop.yaml\n  millrace export --users > users.yaml");
    command->callback([&line, scope, users, of_scope] {
        if (!*users && of_scope->empty()) throw CLI::RequiredError{"SCOPE"};
        line.action = [&line, scope, users] {
            if (const auto legal = check_user_name("scope", *scope); !legal && !*users)
                return fail_usage(line, legal.error());
            const Result<std::string> text = *users ? export_users(line) : export_scope(line, *scope);
            if (!text) return fail(line, text.error());
            return print_line(line, text->substr(0, text->size() - 1)) ? kDone : kFailed;
        };
    });
}

}  // namespace millrace::cli
