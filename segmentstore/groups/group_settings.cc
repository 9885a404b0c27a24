// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/group_settings.h"

#include <algorithm>
#include <array>

#include "common/base/text.h"

namespace millrace::kafka::groups {
namespace {

constexpr auto kWhole = TopicSetting::Type::kInt;
constexpr auto kSwitch = TopicSetting::Type::kBoolean;

constexpr auto kGroupSettings = std::to_array<TopicSetting>({
    {"consumer.assignment.interval.ms", kWhole, "1000", 0, 15'000},
    {"consumer.assignor.offload.enable", kSwitch, "true"},
    {"consumer.heartbeat.interval.ms", kWhole, "1000", 100, 60'000},
    {"consumer.session.timeout.ms", kWhole, "45000", 6000, 1'800'000},
    {"errors.deadletterqueue.copy.record.enable", kSwitch, "false"},
    {.name = kDeadLettersSetting, .initial = ""},
    {.name = "millrace.share.order", .initial = "none", .choices = "none,key"},
    {"millrace.share.retry.ms", kWhole, "0", 0, 3'600'000},
    {kSubscriberSetting, kSwitch, "false"},
    {.name = kTopicsSetting, .initial = "any", .choices = "any,named"},
    {"share.assignment.interval.ms", kWhole, "1000", 0, 15'000},
    {"share.assignor.offload.enable", kSwitch, "true"},
    {.name = kStartSetting, .initial = "latest"},
    {"share.delivery.count.limit", kWhole, "5", 1, INT16_MAX},
    {"share.heartbeat.interval.ms", kWhole, "1000", 100, 60'000},
    {.name = "share.isolation.level", .initial = "read_uncommitted", .choices = "read_committed,read_uncommitted"},
    {"share.partition.max.record.locks", kWhole, "2000", 1, 16'384},
    {"share.record.lock.duration.ms", kWhole, "30000", 1000, 3'600'000},
    {"share.renew.acknowledge.enable", kSwitch, "true"},
    {"share.session.timeout.ms", kWhole, "45000", 6000, 1'800'000},
});
static_assert(std::ranges::is_sorted(kGroupSettings, {}, &TopicSetting::name));

// Reads "by_duration:" and a duration of ISO 8601 with days as its largest unit, such as P1DT2H30M0.5S.
std::optional<Time> start_duration(std::string_view value) {
    constexpr std::string_view kPrefix = "by_duration:p";
    const std::string text = lower_case(value);
    if (!text.starts_with(kPrefix) || text == kPrefix || text.ends_with('t')) return std::nullopt;
    std::string_view time = std::string_view{text}.substr(kPrefix.size());
    std::string_view date = take_until(time, 't');
    double seconds = 0;
    for (const auto& [unit, length] : {std::pair{'d', 86'400}, {'h', 3600}, {'m', 60}, {'s', 1}}) {
        std::string_view& rest = unit == 'd' ? date : time;
        if (rest.find(unit) == std::string_view::npos) continue;
        const auto number = parse_number<double>(take_until(rest, unit));
        if (!(number >= 0.0 && number <= 1e10)) return std::nullopt;
        seconds += *number * length;
    }
    if (!date.empty() || !time.empty()) return std::nullopt;
    return Time{static_cast<std::int64_t>(seconds * 1000)};
}

// A stored value that this version would refuse counts as the default.
std::string setting_text(const GroupSettings& given, std::string_view name) {
    if (const auto found = given.find(name); found != given.end()) {
        if (Result<std::string> value = checked_group_setting(name, found->second)) return std::move(value).value();
    }
    return std::string{std::ranges::find(kGroupSettings, name, &TopicSetting::name)->initial};
}

std::int32_t setting_number(const GroupSettings& given, std::string_view name) {
    return parse_number<std::int32_t>(setting_text(given, name)).value_or(0);
}

}  // namespace

std::span<const TopicSetting> group_settings() { return kGroupSettings; }

Result<std::string> checked_group_setting(std::string_view name, std::optional<std::string_view> value) {
    const auto setting = std::ranges::find(kGroupSettings, name, &TopicSetting::name);
    if (setting == kGroupSettings.end()) {
        return Error{ErrorCode::kInvalidArgument, "groups have no setting " + shown_setting(name) +
                                                      ". Use a name such as share.record.lock.duration.ms"};
    }
    if (!value) return std::string{};
    MR_TRY(std::string usual, checked_setting(*setting, *value));
    if (name == kDeadLettersSetting && !usual.empty()) MR_TRY_VOID(check_topic_name(usual));
    if (name == kStartSetting && usual != "latest" && usual != "earliest" && !start_duration(usual)) {
        return Error{ErrorCode::kInvalidArgument, std::string{name} + " cannot be " + shown_setting(usual) +
                                                      ". Use latest, earliest, or a duration such as by_duration:PT1H"};
    }
    return usual;
}

Result<std::string> checked_group_default(std::string_view name, std::string_view value) {
    // A change of the first needs permissions for the group's topics, and one of the second a group without members.
    // With the third, no consumer could create a group.
    if (name == kDeadLettersSetting || name == "millrace.share.order" || name == kTopicsSetting)
        return Error{ErrorCode::kInvalidArgument, std::string{name} + " has no default; set it for each group"};
    return checked_group_setting(name, value);
}

GroupSettings with_defaults(GroupSettings given, const GroupSettings& defaults) {
    given.insert(defaults.begin(), defaults.end());
    return given;
}

ShareSettings share_settings(const GroupSettings& given) {
    using enum ShareSettings::Start;
    const std::string start = setting_text(given, kStartSetting);
    constexpr const char* kLimit = "share.delivery.count.limit";
    const bool has_limit = given.contains(kLimit) || !setting_text(given, kDeadLettersSetting).empty();
    return {.start = start == "latest"     ? kLatest
                     : start == "earliest" ? kEarliest
                                           : kByDuration,
            .start_before = start_duration(start).value_or(Time{0}),
            .lock = Time{setting_number(given, "share.record.lock.duration.ms")},
            .retry = Time{setting_number(given, "millrace.share.retry.ms")},
            .delivery_limit = static_cast<std::int16_t>(has_limit ? setting_number(given, kLimit) : 0),
            .locks_max = setting_number(given, "share.partition.max.record.locks"),
            .is_committed = setting_text(given, "share.isolation.level") == "read_committed",
            .is_ordered = setting_text(given, "millrace.share.order") == "key",
            .may_renew = setting_text(given, "share.renew.acknowledge.enable") == "true",
            .dead_letters = setting_text(given, kDeadLettersSetting),
            .copies_dead = setting_text(given, "errors.deadletterqueue.copy.record.enable") == "true",
            .has_named_topics = setting_text(given, kTopicsSetting) == "named"};
}

Pace pace_of(const GroupSettings& given, const GroupSettings& defaults, GroupType type) {
    const GroupSettings all = with_defaults(given, defaults);
    const std::string prefix = type == GroupType::kShare ? "share." : "consumer.";
    const Time session{setting_number(all, prefix + "session.timeout.ms")};
    return {std::min(Time{setting_number(all, prefix + "heartbeat.interval.ms")}, session / 3), session,
            Time{setting_number(all, prefix + "assignment.interval.ms")}};
}

}  // namespace millrace::kafka::groups
