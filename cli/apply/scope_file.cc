// SPDX-License-Identifier: Apache-2.0
//
// A key has the name of an option of the object's `create` command, and CLI11 parses it as that option.
#include "cli/apply/scope_file.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>

#include <CLI/CLI.hpp>

#include "cli/apply/yaml_text.h"
#include "cli/command_tree.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/stream_policy.h"
#include "cli/commands/stream_scale.h"
#include "cli/registry_call.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/config/nearest.h"
#include "common/config/units.h"
#include "common/schema/registry_terms.h"
#include "common/schema/schema_files.h"
#include "segmentstore/groups/group_settings.h"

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
    for (const YamlNode& item : entry.items) {
        if (std::ranges::count(known, item.key) == 0) {
            return item.mistake("unknown key '" + config::shown(item.key) + "'." + config::hint_for(item.key, known) +
                                " Keys: " + join(known, ", "));
        }
        if (std::ranges::count(others, item.key) > 0) continue;
        MR_TRY_VOID(item.expect(kScalar));
        if (item.text.empty()) return item.mistake("'" + item.key + "' has no value");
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

// The items of a list or a mapping of single values.
Result<std::vector<YamlNode>> scalars_in(const YamlNode& node, YamlNode::Kind kind) {
    MR_TRY_VOID(node.expect(kind));
    for (const YamlNode& item : node.items) MR_TRY_VOID(item.expect(kScalar));
    return node.items;
}

struct ScopeReader {
    const CommandLine& line;
    std::filesystem::path directory;
    ScopeSetup scope{};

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
        std::vector<std::string> others{"compatibility"};
        for (const Section& section : kSections) others.emplace_back(section.first);
        MR_TRY_VOID(parse_keys(document, options, others));
        if (scope.name.empty()) return document.mistake("the key 'scope' is missing");
        scope.place = document["scope"].place;
        MR_TRY_VOID(at_place(scope.place, check_user_name("scope", scope.name)));
        MR_TRY(scope.compatibility, compatibility_in(document, schema::kBackward));
        for (const auto& [key, read_entry] : kSections) {
            MR_TRY_VOID(document[key].expect(kMapping));
            for (const YamlNode& entry : document[key].items) MR_TRY_VOID((this->*read_entry)(entry));
        }
        return ok();
    }

    Result<void> read_plain_stream(const YamlNode& entry) { return read_stream(entry, false); }
    Result<void> read_topic(const YamlNode& entry) { return read_stream(entry, true); }

    Result<void> read_stream(const YamlNode& entry, bool is_topic) {
        MR_TRY_VOID(
            at_place(entry.place, is_topic ? check_topic_name(entry.key) : check_user_name("stream", entry.key)));
        StreamSetup stream{entry.place, {scope.name, stream_of_topic(entry.key)}};
        if (std::ranges::count(scope.streams, stream.name, &StreamSetup::name) > 0)
            return entry.mistake("the file has stream " + stream.name.to_string() + " already");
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
        MR_TRY(const auto settings, scalars_in(entry["settings"], kMapping));
        for (const YamlNode& one : settings) {
            MR_TRY(const std::string value, at_place(one.place, checked_topic_setting(one.key, one.text)));
            if (!stream.settings.emplace(one.key, value).second) return one.mistake(one.key + " is set by another key");
        }
        MR_TRY_VOID(at_place(entry.place, check_together(stream.settings)));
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
        GroupSetup group{entry.place, {scope.name, entry.key}};
        std::string from = "head";
        std::string interval = "30s";
        std::string subscriber = "false";
        CLI::App options;
        options.add_option("--from", from);
        options.add_option("--checkpoint-interval", interval);
        options.add_option("--subscriber", subscriber)
            ->transform(CLI::IsMember({"true", "false", "manual"}, CLI::ignore_case));
        MR_TRY_VOID(parse_keys(entry, options, {"streams"}));
        MR_TRY(group.from, in_entry(entry, parse_place(line, "--from", from, std::nullopt)));
        if (group.from.position) return entry["from"].mistake("'from' takes head, tail or a time");
        MR_TRY(const auto pause, at_place(entry["checkpoint-interval"].place,
                                          config::parse_duration(interval, config::TimeUnit::kSeconds)));
        group.config.checkpoint_interval = std::chrono::ceil<std::chrono::milliseconds>(pause);
        if (subscriber == "true") group.config.subscription = GroupConfig::Subscription::kReleaseAtCheckpoint;
        if (subscriber == "manual") group.config.subscription = GroupConfig::Subscription::kManualRelease;
        MR_TRY(const auto streams, scalars_in(entry["streams"], kList));
        std::set<StreamName> names;
        for (const YamlNode& one : streams) {
            const std::string whole = one.text.find('/') == one.text.npos ? scope.name + "/" + one.text : one.text;
            MR_TRY(const StreamName name, at_place(one.place, StreamName::parse(stream_of_topic(whole))));
            names.insert(name);
        }
        if (names.empty()) return entry.mistake("a group needs streams, as in 'streams: [web]'");
        for (const StreamName& name : names) group.config.streams.push_back({name});
        scope.groups.push_back(std::move(group));
        return ok();
    }

    Result<void> read_queue(const YamlNode& entry) {
        KafkaGroupWords words{records::KafkaGroupsRequest::CREATE_SHARE, scope.name + "/" + entry.key, "head"};
        ShareGroupWords share;
        CLI::App options;
        options.add_option("--from", words.to);
        options.add_option("--order", share.order)->check(CLI::IsMember({"key", "none"}));
        options.add_option("--dead-letters", share.dead_letters);
        options.add_option("--subscriber", share.is_subscriber);
        MR_TRY_VOID(parse_keys(entry, options, {"topics", "settings"}));
        MR_TRY(const auto topics, scalars_in(entry["topics"], kList));
        for (const YamlNode& one : topics) words.topics.push_back(one.text);
        MR_TRY(const auto settings, scalars_in(entry["settings"], kMapping));
        for (const YamlNode& one : settings) {
            const auto given = one.text.empty() ? std::nullopt : std::optional<std::string_view>{one.text};
            MR_TRY(const std::string value, at_place(one.place, kafka::groups::checked_group_setting(one.key, given)));
            share.settings.push_back(one.key + "=" + value);
        }
        MR_TRY(auto creation, in_entry(entry, share_creation(line, words, share)));
        auto& chosen = *creation.mutable_settings();
        for (auto one = chosen.begin(); one != chosen.end();) one = one->second.empty() ? chosen.erase(one) : ++one;
        const auto target = chosen.find(kafka::groups::kDeadLettersSetting);
        for (StreamSetup& stream : scope.streams) {
            if (target != chosen.end() && stream.topic == target->second)
                stream.settings.emplace(kafka::groups::kTakesDeadLettersSetting, "true");
        }
        scope.queues.push_back({entry.place, std::move(creation)});
        return ok();
    }

    Result<void> read_table(const YamlNode& entry) {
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
        SubjectSetup& subject = scope.subjects.emplace_back(SubjectSetup{entry.place, entry.key});
        CLI::App options;
        MR_TRY_VOID(parse_keys(entry, options, {"compatibility", "versions"}));
        MR_TRY(subject.compatibility, compatibility_in(entry, schema::kInherited));
        MR_TRY_VOID(entry["versions"].expect(kList));
        for (const YamlNode& version : entry["versions"].items) {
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
        MR_TRY_VOID(entry["text"].expect(kScalar));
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
        MR_TRY(const auto references, scalars_in(entry["references"], kList));
        for (const YamlNode& one : references) MR_TRY_VOID(in_entry(one, add_schema_reference(one.text, record)));
        return record;
    }

    static Result<schema::Compatibility> compatibility_in(const YamlNode& entry, schema::Compatibility otherwise) {
        const YamlNode& node = entry["compatibility"];
        return node.place.empty() ? otherwise : at_place(node.place, schema::parse_compatibility(node.text));
    }
};

}  // namespace

Result<std::vector<ScopeSetup>> read_scope_file(const CommandLine& line, const std::string& path) {
    // An export has the texts of all schemas.
    constexpr std::size_t kBytesMax = 64 << 20;
    MR_TRY(const std::string text, load_text_file(path == "-" ? "/dev/stdin" : path, kBytesMax));
    MR_TRY(const std::vector<YamlNode> documents, parse_yaml(path == "-" ? "stdin" : path, text));
    if (documents.empty()) return Error{ErrorCode::kInvalidArgument, path + " is empty. Begin it with 'scope: NAME'"};
    std::vector<ScopeSetup> scopes;
    for (const YamlNode& document : documents) {
        ScopeReader reader{line, std::filesystem::path{path}.parent_path()};
        MR_TRY_VOID(reader.read(document));
        if (std::ranges::count(scopes, reader.scope.name, &ScopeSetup::name) > 0)
            return document["scope"].mistake("the file has scope " + reader.scope.name + " already");
        scopes.push_back(std::move(reader.scope));
    }
    return scopes;
}

}  // namespace millrace::cli
