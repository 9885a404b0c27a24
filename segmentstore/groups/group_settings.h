// SPDX-License-Identifier: Apache-2.0
//
// The settings of groups, under Kafka's names (docs/use/kafka-groups.md). Pure; any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "common/model/topic_settings.h"
#include "segmentstore/groups/change.h"

namespace millrace::kafka::groups {

inline constexpr const char* kStartSetting = "share.auto.offset.reset";
inline constexpr const char* kDeadLettersSetting = "errors.deadletterqueue.topic.name";
inline constexpr const char* kSubscriberSetting = "millrace.share.subscriber";
// With the value "named", a consumer cannot add a topic to the share group.
inline constexpr const char* kTopicsSetting = "millrace.share.topics";
// A topic takes dead letters only while this setting of its own is true.
inline constexpr const char* kTakesDeadLettersSetting = "errors.deadletterqueue.group.enable";

// All known settings, sorted by name.
std::span<const TopicSetting> group_settings();
// Returns the value in its usual form. Without a value it checks only the name, and returns "". kInvalidArgument.
Result<std::string> checked_group_setting(std::string_view name, std::optional<std::string_view> value);

// Like that, for a value that the server gives to every group without its own.
Result<std::string> checked_group_default(std::string_view name, std::string_view value);
GroupSettings with_defaults(GroupSettings given, const GroupSettings& defaults);

inline constexpr std::int16_t kUsualDeliveryLimit = 5;

// The defaults are Kafka's, except that a record never dies by default unless it gets a dead letter.
struct ShareSettings {
    enum class Start : std::uint8_t { kLatest, kEarliest, kByDuration };

    Start start = Start::kLatest;               // in a topic that is new to the group
    std::chrono::milliseconds start_before{0};  // with kByDuration
    std::chrono::milliseconds lock{30'000};
    std::chrono::milliseconds retry{0};
    std::int16_t delivery_limit = 0;  // 0: none
    std::int32_t locks_max = 2000;
    bool is_committed = false;  // read_committed
    bool is_ordered = false;    // by key
    bool may_renew = true;
    std::string dead_letters{};  // a topic of the group's scope; empty: none
    bool copies_dead = false;    // a letter has the record's key and value
    bool has_named_topics = false;
    bool operator==(const ShareSettings&) const = default;
};
ShareSettings share_settings(const GroupSettings& given);

struct Pace {
    Time heartbeat{0};
    Time session{0};
    Time assignment{0};  // the least time between two computations of the targets
};
Pace pace_of(const GroupSettings& given, const GroupSettings& defaults, GroupType type);

}  // namespace millrace::kafka::groups
