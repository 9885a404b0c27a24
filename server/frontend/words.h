// SPDX-License-Identifier: Apache-2.0
//
// Words sizes, limits and groups for people, in previews and in the commands. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "common/model/topic_limits.h"
#include "millrace/stream_config.h"

namespace millrace::records {
class KafkaGroup;
}

namespace millrace::server {

// Each of these bytes is written as a backslash and the letter at its index.
inline constexpr std::string_view kFieldEscapeBytes = "\t\n\r\\";
inline constexpr std::string_view kFieldEscapeLetters = "tnr\\";
// Escapes what a terminal would not show as it is.
std::string printable_field(std::string_view bytes);

// 1234, "byte" -> "1,234 bytes"
std::string counted_with_commas(std::uint64_t count, std::string_view one);
// "950 B", "37.7 KiB": three digits, as in the console.
std::string rounded_size(double bytes);
// The server counts ages in milliseconds, so they can exceed the 292 years of a config::Duration.
inline constexpr std::array<std::pair<std::string_view, std::int64_t>, 5> kAgeUnits{
    {{"d", 86'400'000}, {"h", 3'600'000}, {"m", 60'000}, {"s", 1000}, {"ms", 1}}};
// "7d" or "10GiB", exactly.
std::string spell_kept(std::int64_t amount, RetentionPolicy::By type, bool in_days = true);
// "to keep at least 168h or 1GiB in each partition and at most 10GiB"
std::string spelled(const TopicLimits& limits, bool in_days = false);
// "queue shop/mail, with 3 unread records"
std::string kafka_group_with_lag(const records::KafkaGroup& group);

}  // namespace millrace::server
