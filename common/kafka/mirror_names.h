// SPDX-License-Identifier: Apache-2.0
//
// The names by which a mirror asks a Millrace for what librdkafka has no call for (docs/formats/copies.md#topics). They
// mean nothing to other clients.
#pragma once

#include <cstdint>
#include <string_view>

namespace millrace::kafka {

inline constexpr std::string_view kMirrorClientId = "millrace-mirror";
inline constexpr std::string_view kTopicIdSetting = "millrace.topic.id";
inline constexpr std::string_view kTopicHashSetting = "millrace.topic.hash";
inline constexpr std::string_view kTopicSizeSetting = "millrace.topic.size";
// No topic can have this name. Its settings list the scope's reader groups and bookmarks.
inline constexpr std::string_view kReadersResource = "millrace:readers";
// Added to a time in ListOffsets, this asks by the records' age and not by their timestamps.
inline constexpr std::int64_t kByAge = std::int64_t{1} << 62;

}  // namespace millrace::kafka
