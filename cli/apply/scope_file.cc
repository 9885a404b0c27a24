// SPDX-License-Identifier: Apache-2.0
//
// A key has the name of an option of the object's `create` command, and CLI11 parses it as that option.
#include "cli/apply/scope_file.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <system_error>

#include <CLI/CLI.hpp>

#include "cli/apply/yaml_text.h"
#include "cli/command_tree.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/stream_policy.h"
#include "cli/commands/stream_scale.h"
#include "cli/registry_call.h"
#include "common/auth/roles.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/config/nearest.h"
#include "common/config/units.h"
#include "common/schema/registry_terms.h"
#include "common/schema/schema_files.h"
#include "segmentstore/groups/group_settings.h"
#include "server/frontend/share_creation.h"
#include "server/frontend/users.h"

namespace millrace::cli {
namespace {

using enum YamlNode::Kind;

// Rewords a message about options for the keys of `entry`, and gives it the line of the first key that it names.
std::string about_keys(const YamlNode& entry, std::string text) {
    std::string place;
    for (std::size_t at = 0; (at = text.find("--", at)) != text.npos; ++at) {
        if (at > 0 && text[at - 1] != ' ') continue;
        text.erase(at, 2);
        if (place.empty()) place = entry[text.substr(at, text.find_first_of(" :,", at) - at)].place;
    }
    return (place.empty() ? entry.place : place) + ": " + text;
}

template <class T>
Result<T> in_entry(const YamlNode& entry, Result<T> result) {
    if (result) return result;
    return Error{ErrorCode::kInvalidArgument, about_keys(entry, result.error().detail())};
}

// `others` are the keys that the caller reads by itself.
Result<void> parse_keys(const YamlNode& entry, CLI::App& options, std::vector<std::string> others = {}) {
    MR_TRY_VOID(entry.expect(kMapping));
    std::vector<std::string> known = others;
    options.set_help_flag();
    for (const std::string& option : option_names(options)) known.push_back(option.substr(2));
    for (const YamlNode& item : entry.items()) {
        // As in Compose, such a key is a place for anchors.
        if (item.key.starts_with("x-")) continue;
        if (std::ranges::count(known, item.key) == 0) {
            return item.mistake("unknown key '" + config::shown(item.key) + "'." + config::hint_for(item.key, known) +
                                " Keys: " + join(known, ", "));
        }
        if (item.is_null() || std::ranges::count(others, item.key) > 0) continue;
        MR_TRY_VOID(item.expect(kScalar));
        std::string text = item.text;
        // CLI11 reads a number with a leading zero as octal.
        if (type_of(*options.get_option("--" + item.key)) == "N") {
            const auto number = parse_number<std::int64_t>(text);
            if (!number) return item.mistake("'" + item.key + "' must be a whole decimal number");
            text = std::to_string(*number);
        }
        try {
            options.parse(std::vector{text, "--" + item.key});
        } catch (const CLI::ParseError& error) {
            return Error{ErrorCode::kInvalidArgument, about_keys(entry, error.what())};
        }
    }
    return ok();
}

Result<std::span<const YamlNode>> names_in(const YamlNode& list) {
    MR_TRY_VOID(list.expect(kList));
    for (const YamlNode& item : list.items()) MR_TRY_VOID(item.expect(kScalar));
    return list.items();
}

// Returns the settings that are not null, with a list joined by commas. Those in `removable` may have the value ''.
Result<std::vector<YamlNode>> settings_in(const YamlNode& entry,
                                          const google::protobuf::Map<std::string, std::string>& removable = {}) {
    MR_TRY_VOID(entry["settings"].expect(kMapping));
    std::vector<YamlNode> settings;
    for (YamlNode one : entry["settings"].items()) {
        if (one.is_null() || one.key.starts_with("x-")) continue;
        if (one.kind == kList) {
            MR_TRY(const auto items, names_in(one));
            for (const YamlNode& item : items) one.text += (one.text.empty() ? "" : ",") + item.text;
        } else if (one.kind != kScalar || !removable.contains(one.key)) {
            MR_TRY_VOID(one.expect(kScalar));
        }
        settings.push_back(std::move(one));
    }
    return settings;
}

// Takes the words of YAML 1.1 for true and false.
Result<GroupConfig::Subscription> subscription_in(const YamlNode& entry, bool may_be_manual) {
    using Subscription = GroupConfig::Subscription;
    const YamlNode& node = entry["subscriber"];
    if (node.is_null()) return Subscription::kNone;
    MR_TRY_VOID(node.expect(kScalar));
    const std::string word = lower_case(node.text);
    if (std::ranges::count(split("true yes y on 1", " "), word) > 0) return Subscription::kReleaseAtCheckpoint;
    if (std::ranges::count(split("false no n off 0", " "), word) > 0) return Subscription::kNone;
    if (word == "manual" && may_be_manual) return Subscription::kManualRelease;
    return node.mistake(may_be_manual ? "'subscriber' takes true, false or manual"
                                      : "'subscriber' takes true or false");
}

Result<UserSetup> read_user(const YamlNode& entry, const std::filesystem::path& directory) {
    UserSetup user{entry.place, entry.key};
    std::vector<std::string> lists{"rules", "login", "acls"};
    for (const auth::GrantOption& option : auth::grant_options()) lists.emplace_back(option.name);
    CLI::App options;
    options.add_option("--password-file", user.password_file);
    options.add_option("--scram", user.scram);
    MR_TRY_VOID(parse_keys(entry, options, lists));
    if (!user.password_file.empty()) user.password_file = directory / user.password_file;
    for (const std::string& key : lists) {
        const YamlNode& node = entry[key];
        if (node.is_null()) continue;
        // An unset variable of a template must not pass for an empty list.
        if (node.kind != kList) MR_TRY_VOID(node.expect(kScalar));
        MR_TRY(const auto items, node.kind == kList ? names_in(node) : std::span{&node, 1});
        std::vector<std::string>& values = user.keys[key];
        for (const YamlNode& item : items) values.push_back(item.text);
    }
    MR_TRY_VOID(at_place(user.place, server::user_of_keys(user.name, user.keys, nullptr)));
    return user;
}

// Collects the documents of one scope.
struct ScopeReader {
    const CommandLine& line;
    std::filesystem::path directory;
    ScopeSetup scope{};
    std::set<std::string> objects{};  // such as "stream shop/clicks"

    Result<void> read(const YamlNode& document) {
        using Section = std::pair<const char*, Result<void> (ScopeReader::*)(const YamlNode&)>;
        static constexpr std::array<Section, 6> kSections{{{"streams", &ScopeReader::read_plain_stream},
                                                           {"topics", &ScopeReader::read_topic},
                                                           {"groups", &ScopeReader::read_group},
                                                           {"queues", &ScopeReader::read_queue},
                                                           {"tables", &ScopeReader::read_table},
                                                           {"schemas", &ScopeReader::read_subject}}};
        CLI::App options;
        options.add_option("--scope", scope.name);
        std::vector<std::string> others{"compatibility", "users"};
        for (const Section& section : kSections) others.emplace_back(section.first);
        MR_TRY_VOID(parse_keys(document, options, others));
        scope.place = document["scope"].place;
        if (scope.place.empty()) return document.mistake("the key 'scope' is missing");
        MR_TRY_VOID(document["scope"].expect(kScalar));
        MR_TRY_VOID(at_place(scope.place, check_user_name("scope", scope.name)));
        MR_TRY(const std::uint32_t rule, compatibility_in(document));
        if (rule != 0 && scope.compatibility != 0 && rule != scope.compatibility)
            return document["compatibility"].mistake("the file has another rule for scope " + scope.name + " already");
        if (rule != 0) scope.compatibility = rule;
        for (const auto& [key, read_entry] : kSections) {
            MR_TRY_VOID(document[key].expect(kMapping));
            for (const YamlNode& entry : document[key].items()) MR_TRY_VOID((this->*read_entry)(entry));
        }
        return ok();
    }

    Result<void> claim(const YamlNode& entry, const std::string& kind, const std::string& name) {
        const std::string object = kind + " " + scope.name + "/" + name;
        if (objects.insert(object).second) return ok();
        return entry.mistake("the file has " + config::shown(object) + " already");
    }

    // The file's topics take the dead letters of its queues.
    Result<void> open_letters_topics() {
        for (const QueueSetup& queue : scope.queues) {
            const auto target = queue.creation.settings().find(kafka::groups::kDeadLettersSetting);
            if (target == queue.creation.settings().end()) continue;
            const auto topic = std::ranges::find(scope.streams, target->second, &StreamSetup::topic);
            const bool is_closed =
                topic != scope.streams.end() &&
                topic->settings.emplace(kafka::groups::kTakesDeadLettersSetting, "true").first->second != "true";
            if (is_closed || names_topic(queue.creation, target->second)) {
                return YamlNode{queue.place}.mistake(
                    "dead letters need a topic that takes them, and that the queue does not read");
            }
        }
        return ok();
    }

    Result<void> read_plain_stream(const YamlNode& entry) { return read_stream(entry, false); }
    Result<void> read_topic(const YamlNode& entry) { return read_stream(entry, true); }

    Result<void> read_stream(const YamlNode& entry, bool is_topic) {
        MR_TRY_VOID(
            at_place(entry.place, is_topic ? check_topic_name(entry.key) : check_user_name("stream", entry.key)));
        StreamSetup stream{entry.place, {scope.name, stream_of_topic(entry.key)}};
        MR_TRY_VOID(claim(entry, "stream", stream.name.stream));
        PolicyWords words;
        CLI::App options;
        options.add_option("--segments", words.min_segments)->check(CLI::Range(1, kStreamSegmentsMax));
        add_policy_options(options, words);
        if (is_topic) {
            stream.topic = entry.key;
            options.add_option("--partitions", stream.partitions = 1)->check(CLI::Range(1, kMaxPartitions));
            options.add_option("--hash", stream.hash)->check(CLI::IsMember({"kafka", "millrace"}));
        }
        MR_TRY_VOID(
            parse_keys(entry, options, is_topic ? std::vector<std::string>{"settings"} : std::vector<std::string>{}));
        // A topic's limits are independent, so its two bounds may have different units.
        PolicyWords most;
        if (is_topic) std::swap(most.keep_at_most, words.keep_at_most);
        for (const PolicyWords& part : {most, words}) {
            MR_TRY(stream.config, in_entry(entry, apply(part, {.min_segments = std::max(stream.partitions, 1)})));
            for (const std::string& doubt : doubtful_amounts(part, stream.config.retention))
                remark(line, about_keys(entry, doubt));
            if (!is_topic) continue;
            for (const auto& [name, value] : limit_changes(part, std::exchange(stream.config.retention, {}))) {
                if (value) stream.settings.emplace(name, *value);
            }
        }
        MR_TRY(const auto settings, settings_in(entry));
        for (const YamlNode& one : settings) {
            MR_TRY(const std::string value, at_place(one.place, checked_topic_setting(one.key, one.text)));
            if (!stream.settings.emplace(one.key, value).second) return one.mistake(one.key + " is set by another key");
        }
        MR_TRY_VOID(at_place(entry.place, check_together(stream.settings)));
        // The server could judge these only after it has created the topic, or has changed its partitions.
        const std::int32_t segments = stream.config.min_segments;
        if (is_topic && (segments < stream.partitions ||
                         segments > std::min(stream.partitions * int{kMaxPartitionSegments}, int{kMaxTopicSegments})))
            return entry["segments"].mistake("a partition has 1 to " + counted(kMaxPartitionSegments, "segment"));
        if (to_partition_settings(stream.settings, 0).compacts &&
            (segments != stream.partitions || stream.config.scaling.by != ScalingPolicy::By::kHand))
            return entry.mistake("a compacted topic does not scale. Give it more partitions instead");
        scope.streams.push_back(std::move(stream));
        return ok();
    }

    Result<void> read_group(const YamlNode& entry) {
        MR_TRY_VOID(at_place(entry.place, check_user_name("group", entry.key)));
        MR_TRY_VOID(claim(entry, "group", entry.key));
        GroupSetup group{entry.place, {scope.name, entry.key}};
        std::string from = "head";
        std::string interval = "30s";
        CLI::App options;
        options.add_option("--from", from);
        options.add_option("--checkpoint-interval", interval);
        MR_TRY_VOID(parse_keys(entry, options, {"streams", "deleted", "subscriber"}));
        MR_TRY(group.from, in_entry(entry, parse_place(line, "--from", from, std::nullopt)));
        if (group.from.position) return entry["from"].mistake("'from' takes head, tail or a time");
        MR_TRY(const auto pause, at_place(entry["checkpoint-interval"].place,
                                          config::parse_duration(interval, config::TimeUnit::kSeconds)));
        group.config.checkpoint_interval = std::chrono::ceil<std::chrono::milliseconds>(pause);
        MR_TRY(group.config.subscription, subscription_in(entry, true));
        MR_TRY(const std::set<StreamName> names, streams_in(entry["streams"]));
        MR_TRY(group.deleted, streams_in(entry["deleted"]));
        if (names.empty() && group.deleted.empty())
            return entry.mistake("a group needs streams, as in 'streams: [web]'");
        for (const StreamName& name : names) {
            group.config.streams.push_back({name});
            group.deleted.erase(name);
        }
        scope.groups.push_back(std::move(group));
        return ok();
    }

    Result<std::set<StreamName>> streams_in(const YamlNode& list) const {
        MR_TRY(const auto items, names_in(list));
        std::set<StreamName> names;
        for (const YamlNode& one : items) {
            const std::string whole = one.text.find('/') == one.text.npos ? scope.name + "/" + one.text : one.text;
            MR_TRY(const StreamName name, at_place(one.place, StreamName::parse(stream_of_topic(whole))));
            names.insert(name);
        }
        return names;
    }

    Result<void> read_queue(const YamlNode& entry) {
        MR_TRY_VOID(claim(entry, "queue", entry.key));
        KafkaGroupWords words{records::KafkaGroupsRequest::CREATE_SHARE, scope.name + "/" + entry.key, "head"};
        ShareGroupWords share;
        CLI::App options;
        options.add_option("--from", words.to);
        options.add_option("--order", share.order)->check(CLI::IsMember({"key", "none"}));
        options.add_option("--dead-letters", share.dead_letters);
        MR_TRY_VOID(parse_keys(entry, options, {"topics", "deleted", "subscriber", "settings"}));
        MR_TRY(const auto subscription, subscription_in(entry, false));
        share.is_subscriber = subscription != GroupConfig::Subscription::kNone;
        MR_TRY(const auto topics, names_in(entry["topics"]));
        for (const YamlNode& one : topics) words.topics.push_back(one.text);
        records::KafkaGroupsRequest usual;
        server::make_share_creation(usual);
        MR_TRY(const auto settings, settings_in(entry, usual.settings()));
        for (const YamlNode& one : settings) {
            const auto given = one.text.empty() ? std::nullopt : std::optional<std::string_view>{one.text};
            MR_TRY(const std::string value, at_place(one.place, kafka::groups::checked_group_setting(one.key, given)));
            share.settings.push_back(one.key + "=" + value);
        }
        QueueSetup queue{.place = entry.place, .needs_letters_topic = share.dead_letters.has_value()};
        MR_TRY(queue.creation, in_entry(entry, share_creation(line, words, share)));
        auto& chosen = *queue.creation.mutable_settings();
        for (auto one = chosen.begin(); one != chosen.end();) one = one->second.empty() ? chosen.erase(one) : ++one;
        MR_TRY(const auto deleted, names_in(entry["deleted"]));
        for (const YamlNode& one : deleted) {
            if (!names_topic(queue.creation, one.text)) queue.deleted.insert(one.text);
        }
        scope.queues.push_back(std::move(queue));
        return ok();
    }

    Result<void> read_table(const YamlNode& entry) {
        MR_TRY_VOID(claim(entry, "table", entry.key));
        MR_TRY(const TableName name, at_place(entry.place, TableName::parse(scope.name + "/" + entry.key)));
        TableConfig& config = scope.tables.emplace_back(TableSetup{entry.place, name}).config;
        CLI::App options;
        options.add_option("--partitions", config.partitions);
        options.add_option("--key-bytes", config.primary_key_bytes);
        options.add_option("--secondary-key-bytes", config.secondary_key_bytes);
        MR_TRY_VOID(parse_keys(entry, options));
        return at_place(entry.place, config.check());
    }

    Result<void> read_subject(const YamlNode& entry) {
        MR_TRY_VOID(at_place(entry.place, schema::check_subject(entry.key)));
        MR_TRY_VOID(claim(entry, "schema", entry.key));
        SubjectSetup& subject = scope.subjects.emplace_back(SubjectSetup{entry.place, entry.key});
        CLI::App options;
        MR_TRY_VOID(parse_keys(entry, options, {"compatibility", "versions"}));
        MR_TRY(subject.compatibility, compatibility_in(entry));
        MR_TRY_VOID(entry["versions"].expect(kList));
        for (const YamlNode& version : entry["versions"].items()) {
            MR_TRY(records::SchemaRecord record, read_version(version));
            subject.versions.push_back({version.place, std::move(record)});
        }
        return subject.versions.empty() ? Result<void>{entry.mistake("a subject needs versions")} : ok();
    }

    Result<records::SchemaRecord> read_version(const YamlNode& entry) const {
        std::string type;
        std::string file;
        CLI::App options;
        options.add_option("--type", type)->check(CLI::IsMember({"avro", "protobuf", "json"}));
        options.add_option("--file", file);
        MR_TRY_VOID(parse_keys(entry, options, {"text", "references"}));
        if (!entry["text"].is_null()) MR_TRY_VOID(entry["text"].expect(kScalar));
        std::string text = entry["text"].text;
        if (file.empty() == text.empty()) return entry.mistake("a version needs either 'file' or 'text'");
        if (!file.empty()) {
            MR_TRY(text, at_place(entry["file"].place, load_text_file(directory / file)));
        }
        const std::optional<schema::Format> named = schema::parse_format(type);
        MR_TRY(const schema::Format format, named ? *named : in_entry(entry, schema::guess_format(file, text)));
        records::SchemaRecord record;
        record.set_format(static_cast<std::uint32_t>(format));
        record.set_text(schema::fitted(text));
        MR_TRY(const auto references, names_in(entry["references"]));
        for (const YamlNode& one : references) MR_TRY_VOID(in_entry(one, add_schema_reference(one.text, record)));
        return record;
    }

    static Result<schema::Compatibility> compatibility_in(const YamlNode& entry) {
        const YamlNode& node = entry["compatibility"];
        if (node.is_null()) return schema::kInherited;
        MR_TRY_VOID(node.expect(kScalar));
        return at_place(node.place, schema::parse_compatibility(node.text));
    }
};

// A pipe shows its size only at its end. So all but its first megabytes wait in a temporary file until then.
Result<std::string> load_piped_yaml(const std::string& source) {
    constexpr std::size_t kBytesInMemory = 4 << 20;
    using File = std::unique_ptr<std::FILE, int (*)(std::FILE*)>;
    const auto failure = [&source](const char* verb) {
        const std::string cause = std::generic_category().message(errno);
        return Error{ErrorCode::kIo, std::string{verb} + " '" + source + "': " + cause};
    };
    const File pipe{std::fopen(source.c_str(), "rbe"), std::fclose};
    if (!pipe) return failure("cannot open");
    File rest{nullptr, std::fclose};
    std::string bytes;
    std::size_t size = 0;
    for (std::string chunk(64 << 10, '\0'); std::feof(pipe.get()) == 0;) {
        const std::size_t count = std::fread(chunk.data(), 1, chunk.size(), pipe.get());
        if (std::ferror(pipe.get()) != 0 && errno != EINTR) return failure("cannot read");
        if (std::ferror(pipe.get()) != 0) std::clearerr(pipe.get());
        size += count;
        if (size > kYamlBytesMax) return file_too_large(source, kYamlBytesMax);
        if (size <= kBytesInMemory) {
            bytes.append(chunk, 0, count);
            continue;
        }
        if (!rest) rest.reset(std::tmpfile());
        if (!rest || std::fwrite(chunk.data(), 1, count, rest.get()) != count)
            return failure("/tmp cannot hold a copy of");
    }
    const std::size_t kept = bytes.size();
    bytes.resize(size);
    if (rest && (std::fseek(rest.get(), 0, SEEK_SET) != 0 ||
                 std::fread(bytes.data() + kept, 1, size - kept, rest.get()) != size - kept))
        return failure("/tmp cannot hold a copy of");
    return at_place("'" + source + "'", decode_text(bytes));
}

Result<std::string> load_yaml(const std::string& source) {
    std::error_code is_unknown;
    if (std::filesystem::is_other(source, is_unknown)) return load_piped_yaml(source);
    if (std::filesystem::file_size(source, is_unknown) > kYamlBytesMax && !is_unknown)
        return file_too_large(source, kYamlBytesMax);
    return load_text_file(source, kYamlBytesMax);
}

}  // namespace

Result<FileSetup> read_scope_file(const CommandLine& line, const std::string& path) {
    MR_TRY(const std::string text, load_yaml(path == "-" ? "/dev/stdin" : path));
    MR_TRY(const std::vector<YamlNode> documents, parse_yaml(path == "-" ? "stdin" : path, text));
    if (documents.empty()) return Error{ErrorCode::kInvalidArgument, path + " is empty. Begin it with 'scope: NAME'"};
    std::map<std::string, ScopeReader> readers;
    const ScopeReader fresh{line, std::filesystem::path{path}.parent_path()};
    FileSetup setup;
    std::set<std::string> users;
    for (const YamlNode& document : documents) {
        MR_TRY_VOID(document["users"].expect(kMapping));
        for (const YamlNode& entry : document["users"].items()) {
            if (!users.insert(entry.key).second)
                return entry.mistake("the file has user " + config::shown(entry.key) + " already");
            MR_TRY(setup.users.emplace_back(), read_user(entry, fresh.directory));
        }
        const auto needs_scope = [](const YamlNode& item) {
            return item.key != "users" && !item.key.starts_with("x-");
        };
        if (!document["users"].place.empty() && std::ranges::none_of(document.items(), needs_scope)) continue;
        MR_TRY_VOID(readers.emplace(document["scope"].text, fresh).first->second.read(document));
    }
    for (auto& [name, reader] : readers) {
        MR_TRY_VOID(reader.open_letters_topics());
        setup.scopes.push_back(std::move(reader.scope));
    }
    return setup;
}

}  // namespace millrace::cli
