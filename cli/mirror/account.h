// SPDX-License-Identifier: Apache-2.0
//
// The list of what a move has copied and what it leaves behind (docs/use/from-kafka.md). Values; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace millrace::mirror {

// A user accepts each kind on its own, so that an expected loss does not hide another.
enum class Lack : std::uint8_t {
    kRecords,
    kTombstones,
    kRetention,
    kGroups,
    kSettings,
    kCopies,
    kTables,
    kTopics,
    kSchemas
};
inline constexpr auto kLackNames = std::to_array<std::string_view>(
    {"records", "tombstones", "retention", "groups", "settings", "copies", "tables", "topics", "schemas"});

struct Account {
    std::set<std::string> copied;
    std::set<std::string> remarks;                   // on what the mirror cannot see
    std::set<std::pair<Lack, std::string>> lacking;  // each prevents the finish, unless the user accepts its kind
};

}  // namespace millrace::mirror
