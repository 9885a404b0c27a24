// SPDX-License-Identifier: Apache-2.0
#include "common/model/topic_settings.h"

#include <algorithm>
#include <array>
#include <functional>
#include <optional>
#include <vector>

#include "common/base/text.h"
#include "common/model/topic_limits.h"

namespace millrace {
namespace {

using SettingType = TopicSetting::Type;

constexpr std::string_view kLongestText = "9223372036854775807";
// With all settings at this size, a stream's record still has room for its partitions.
constexpr std::size_t kSettingBytesMax = 1024;

// The initial values are Kafka's, except that a topic keeps its records for ever.
constexpr auto kTopicSettings = std::to_array<TopicSetting>({
    {.name = "cleanup.policy", .type = SettingType::kList, .initial = "delete", .choices = "compact,delete"},
    {"compression.gzip.level", SettingType::kInt, "-1", -1, 9},
    {"compression.lz4.level", SettingType::kInt, "9", 1, 17},
    {.name = "compression.type", .initial = "producer", .choices = "uncompressed,zstd,lz4,snappy,gzip,producer"},
    {"compression.zstd.level", SettingType::kInt, "3", -131'072, 22},
    {"delete.retention.ms", SettingType::kLong, "86400000", 0},
    {"errors.deadletterqueue.group.enable", SettingType::kBoolean, "false"},
    {"file.delete.delay.ms", SettingType::kLong, "60000", 0},
    {"flush.messages", SettingType::kLong, kLongestText, 1},
    {"flush.ms", SettingType::kLong, kLongestText, 0},
    {"follower.replication.throttled.replicas", SettingType::kList, ""},
    {"index.interval.bytes", SettingType::kInt, "4096", 0, INT32_MAX},
    {"leader.replication.throttled.replicas", SettingType::kList, ""},
    {"local.retention.bytes", SettingType::kLong, "-2", -2},
    {"local.retention.ms", SettingType::kLong, "-2", -2},
    {"max.compaction.lag.ms", SettingType::kLong, kLongestText, 1},
    {"max.message.bytes", SettingType::kInt, "1048588", 0, INT32_MAX},
    {"message.downconversion.enable", SettingType::kBoolean, "true"},
    {"message.format.version", SettingType::kString, "3.0-IV1"},
    {"message.timestamp.after.max.ms", SettingType::kLong, kLongestText, 0},
    {"message.timestamp.before.max.ms", SettingType::kLong, kLongestText, 0},
    {"message.timestamp.difference.max.ms", SettingType::kLong, kLongestText, 0},
    {.name = "message.timestamp.type", .initial = "CreateTime", .choices = "CreateTime,LogAppendTime"},
    {"min.cleanable.dirty.ratio", SettingType::kDouble, "0.5"},
    {"min.compaction.lag.ms", SettingType::kLong, "0", 0},
    {"min.insync.replicas", SettingType::kInt, "1", 1, INT32_MAX},
    {"preallocate", SettingType::kBoolean, "false"},
    {"remote.log.copy.disable", SettingType::kBoolean, "false"},
    {"remote.log.delete.on.disable", SettingType::kBoolean, "false"},
    {"remote.storage.enable", SettingType::kBoolean, "false"},
    {"retention.bytes", SettingType::kLong, "-1"},
    {"retention.ms", SettingType::kLong, "-1", -1},
    {"segment.bytes", SettingType::kInt, "1073741824", 14, INT32_MAX},
    {"segment.index.bytes", SettingType::kInt, "10485760", 4, INT32_MAX},
    {"segment.jitter.ms", SettingType::kLong, "0", 0},
    {"segment.ms", SettingType::kLong, "604800000", 1},
    {"unclean.leader.election.enable", SettingType::kBoolean, "false"},
});
constexpr auto kOwnTopicSettings = std::to_array<TopicSetting>({
    {kWholeSizeSetting, SettingType::kLong, "-1", -1},
    {kMaxAgeSetting, SettingType::kLong, "-1", -1},
    {kMaxSizeSetting, SettingType::kLong, "-1", -1},
});
static_assert(std::ranges::is_sorted(kTopicSettings, {}, &TopicSetting::name));

bool is_printable(char c) { return c >= 0x20 && c < 0x7F; }

bool has_item(std::string_view list, std::string_view item) { return std::ranges::count(split(list, ","), item) > 0; }

// Empty if the text does not suit the setting.
std::optional<std::string> usual_form(const TopicSetting& setting, std::string_view text) {
    if (text.size() > kSettingBytesMax || !std::ranges::all_of(text, is_printable)) return std::nullopt;
    const auto is_choice = [&](std::string_view one) {
        return setting.choices.empty() || has_item(setting.choices, one);
    };
    switch (setting.type) {
        case SettingType::kBoolean:
            if (std::string word = lower_case(text); word == "true" || word == "false") return word;
            break;
        case SettingType::kString:
            if (is_choice(text)) return std::string{text};
            break;
        case SettingType::kInt:
        case SettingType::kLong:
            if (const auto number = parse_number<std::int64_t>(text); number >= setting.min && number <= setting.max)
                return std::to_string(*number);
            break;
        case SettingType::kDouble:
            if (const auto ratio = parse_number<double>(text); ratio >= 0.0 && ratio <= 1.0) return std::string{text};
            break;
        case SettingType::kList: {
            std::vector<std::string> items;
            for (const std::string_view item : split(text, ", ")) {
                if (!is_choice(item)) return std::nullopt;
                if (std::ranges::count(items, item) == 0) items.emplace_back(item);
            }
            return join(items, ",");
        }
    }
    return std::nullopt;
}

std::string suitable_values(const TopicSetting& setting) {
    if (setting.type == SettingType::kBoolean) return "true or false";
    if (setting.type == SettingType::kDouble) return "a number from 0 to 1";
    if (!setting.choices.empty())
        return (setting.type == SettingType::kList ? "any of " : "one of ") + std::string{setting.choices};
    if (setting.type == SettingType::kString || setting.type == SettingType::kList)
        return "at most " + std::to_string(kSettingBytesMax) + " characters of ASCII";
    return "a whole number" + (setting.min == INT64_MIN ? "" : " from " + std::to_string(setting.min)) +
           (setting.max == INT64_MAX ? "" : " to " + std::to_string(setting.max));
}

}  // namespace

std::string shown_setting(std::string_view text) {
    std::string shown{text.substr(0, 80)};
    std::ranges::replace_if(shown, std::not_fn(is_printable), '?');
    return "'" + shown + (shown.size() < text.size() ? "...'" : "'");
}

std::span<const TopicSetting> topic_settings() { return kTopicSettings; }

const TopicSetting* find_topic_setting(std::string_view name) {
    const auto found = std::ranges::find(kTopicSettings, name, &TopicSetting::name);
    if (found != kTopicSettings.end()) return &*found;
    const auto own = std::ranges::find(kOwnTopicSettings, name, &TopicSetting::name);
    return own == kOwnTopicSettings.end() ? nullptr : &*own;
}

bool takes_effect(std::string_view name) {
    if (std::ranges::count(kOwnLimitSettings, name) > 0) return true;
    return has_item(
        "cleanup.policy,compression.type,delete.retention.ms,max.compaction.lag.ms,max.message.bytes,"
        "message.timestamp.after.max.ms,message.timestamp.before.max.ms,message.timestamp.type,"
        "min.compaction.lag.ms,retention.bytes,retention.ms,errors.deadletterqueue.group.enable",
        name);
}

std::string setting_note(std::string_view name, std::string_view value) {
    if (!takes_effect(name)) return "no effect";
    if (name == "max.message.bytes" && parse_number<std::int64_t>(value) > 8 * 1024 * 1024)
        return "a record still has at most 8 MiB, and a batch 16 MiB";
    if (name != "compression.type" || value == "producer") return "";
    return value == "uncompressed" ? "no effect: a batch keeps its producer's compression"
                                   : "only for Kafka's batches that arrive uncompressed";
}

TopicSettings setting_notes(const TopicSettings& settings) {
    const PartitionSettings applied = to_partition_settings(settings, 0);
    TopicSettings notes;
    for (const auto& [name, value] : settings) {
        std::string note = setting_note(name, value);
        if (note.empty() && value != value_of({}, name)) {
            if (!applied.deletes && std::ranges::count(kLimitSettings, name) > 0)
                note = "no effect without delete in cleanup.policy";
            if (!applied.compacts && (name.ends_with(".compaction.lag.ms") || name == "delete.retention.ms"))
                note = "no effect without compact in cleanup.policy";
            if (applied.log_append_time && name.starts_with("message.timestamp.") && name.ends_with(".max.ms"))
                note = "no effect with LogAppendTime";
        }
        if (!note.empty()) notes.emplace(name, std::move(note));
    }
    return notes;
}

Result<std::string> checked_topic_setting(std::string_view name, std::string_view value) {
    const TopicSetting* const setting = find_topic_setting(name);
    if (setting == nullptr) {
        return Error{ErrorCode::kInvalidArgument, "topics have no setting " + shown_setting(name) +
                                                      ". Use one of Kafka's names, such as retention.ms"};
    }
    return checked_setting(*setting, value);
}

Result<std::string> checked_setting(const TopicSetting& setting, std::string_view value) {
    if (std::optional<std::string> usual = usual_form(setting, trimmed(value))) return std::move(*usual);
    return Error{ErrorCode::kInvalidArgument, std::string{setting.name} + " cannot be " + shown_setting(value) +
                                                  ". Use " + suitable_values(setting)};
}

Result<void> check_together(const TopicSettings& settings) {
    if (number_of(settings, "min.compaction.lag.ms") <= number_of(settings, "max.compaction.lag.ms")) return ok();
    return Error{ErrorCode::kInvalidArgument, "min.compaction.lag.ms cannot be above max.compaction.lag.ms"};
}

Error compacted_keys_would_move(const std::string& scope, const std::string& topic, const TopicSettings& settings,
                                bool kafka_hash, std::int32_t partitions) {
    const std::string name = scope + "/" + topic;
    const std::string copy = name + "-" + std::to_string(partitions);
    std::string options = " --partitions " + std::to_string(partitions) + (kafka_hash ? "" : " --hash millrace");
    for (const auto& [setting, value] : settings) {
        if (takes_effect(setting)) options.append(" --set ").append(setting).append("=").append(value);
    }
    return {ErrorCode::kFailedPrecondition,
            "a compacted topic with records cannot get more partitions, because a key that moves would keep its old "
            "value, even after its deletion. Stop the writers, and copy it: 'millrace stream create " +
                copy + options + " && millrace write " + copy + " --framing json --atomic -- millrace read " + name +
                " --framing json'"};
}

std::string_view value_of(const TopicSettings& settings, std::string_view name) {
    if (const auto given = settings.find(name); given != settings.end()) return given->second;
    const TopicSetting* const setting = find_topic_setting(name);
    MR_CHECK(setting != nullptr);
    return setting->initial;
}

std::int64_t number_of(const TopicSettings& settings, std::string_view name) {
    if (const auto given = parse_number<std::int64_t>(value_of(settings, name))) return *given;
    return parse_number<std::int64_t>(value_of({}, name)).value();
}

PartitionSettings to_partition_settings(const TopicSettings& settings, std::int64_t version) {
    return {.version = version,
            .compacts = has_item(value_of(settings, "cleanup.policy"), "compact"),
            .deletes = has_item(value_of(settings, "cleanup.policy"), "delete"),
            .log_append_time = value_of(settings, "message.timestamp.type") == "LogAppendTime",
            .max_batch_bytes = static_cast<std::int32_t>(number_of(settings, "max.message.bytes")),
            .retention_ms = number_of(settings, "retention.ms"),
            .delete_retention_ms = number_of(settings, "delete.retention.ms"),
            .min_compaction_lag_ms = number_of(settings, "min.compaction.lag.ms"),
            .max_compaction_lag_ms = number_of(settings, "max.compaction.lag.ms")};
}

TopicSettings to_topic_settings(const PartitionSettings& settings) {
    std::vector<std::string> cleanup;
    if (settings.compacts) cleanup.emplace_back("compact");
    if (settings.deletes) cleanup.emplace_back("delete");
    TopicSettings all{{"cleanup.policy", join(cleanup, ",")},
                      {"delete.retention.ms", std::to_string(settings.delete_retention_ms)},
                      {"max.compaction.lag.ms", std::to_string(settings.max_compaction_lag_ms)},
                      {"max.message.bytes", std::to_string(settings.max_batch_bytes)},
                      {"message.timestamp.type", settings.log_append_time ? "LogAppendTime" : "CreateTime"},
                      {"min.compaction.lag.ms", std::to_string(settings.min_compaction_lag_ms)},
                      {"retention.ms", std::to_string(settings.retention_ms)}};
    std::erase_if(all, [](const auto& one) { return one.second == value_of({}, one.first); });
    return all;
}

}  // namespace millrace
