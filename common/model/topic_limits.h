// SPDX-License-Identifier: Apache-2.0
//
// The limits by which a topic deletes old records (docs/use/retention.md). Each is one of the topic's settings, and
// applies whatever the others say. Pure; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "common/model/topic_settings.h"

namespace millrace {

inline constexpr const char* kAgeSetting = "retention.ms";
inline constexpr const char* kPartitionSizeSetting = "retention.bytes";
inline constexpr const char* kWholeSizeSetting = "millrace.retention.topic.bytes";
inline constexpr const char* kMaxAgeSetting = "millrace.retention.max.ms";
inline constexpr const char* kMaxSizeSetting = "millrace.retention.max.bytes";
// Kafka has no names for these, so topic_settings() lacks them.
inline constexpr std::array kOwnLimitSettings{kWholeSizeSetting, kMaxAgeSetting, kMaxSizeSetting};
inline constexpr std::array kLimitSettings{kAgeSetting, kPartitionSizeSetting, kWholeSizeSetting, kMaxAgeSetting,
                                           kMaxSizeSetting};

struct TopicLimits {
    // These wait for subscribers.
    std::optional<std::int64_t> age_ms{};
    std::optional<std::int64_t> partition_bytes{};
    std::optional<std::int64_t> topic_bytes{};
    // These are "at most", and do not wait. The size is for the whole topic.
    std::optional<std::int64_t> max_age_ms{};
    std::optional<std::int64_t> max_bytes{};
    bool operator==(const TopicLimits&) const = default;
};

// They apply only while cleanup.policy has `delete`.
TopicLimits limits_in(const TopicSettings& settings);

// Saturates instead of overflowing.
std::int64_t size_of_all(std::int64_t partition_bytes, std::int64_t partitions);

}  // namespace millrace
