// SPDX-License-Identifier: Apache-2.0
//
// The settings of a cluster that running nodes follow, and its feature level. Values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/cluster/chore.h"

namespace millrace::cluster {

inline constexpr std::string_view kSettingsPath = "/cluster";

// Checks the level of stored settings, which may lie below kOldestLevel.
// kUnsupported: this version cannot open such a cluster. `cluster` names it in the message.
Result<void> check_level(std::uint32_t level, const std::string& cluster);

// Which bookies take new ledgers. The numbers are those of records::LogKind.
enum class LogKind : std::uint8_t { kBookKeeper = 0, kBuiltIn = 1, kBoth = 2 };
// "bookkeeper", "built-in" or "both".
std::string_view to_string(LogKind kind);
std::optional<LogKind> parse_log_kind(std::string_view text);

struct Settings {
    std::uint32_t level = 0;  // 0: the settings are not read yet
    LogKind log = LogKind::kBookKeeper;
    std::uint32_t copies = 0;
    std::uint32_t acks = 0;
    std::uint64_t roll_call = 0;      // each node repeats it in its report, which proves that the report is fresh
    std::uint64_t trust_calls = 0;    // counts the calls of `millrace cluster trust-disks`
    ByChore<std::uint64_t> chores{};  // the latest request for each chore
    bool operator==(const Settings&) const = default;
};

// Decodes a records::ClusterSettings of any level. kCorrupt.
Result<Settings> decode_settings(const std::string& bytes);

}  // namespace millrace::cluster
