// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/settings.h"

#include "common/cluster/migrations.h"
#include "common/cluster/records.h"

namespace millrace::cluster {

Result<void> check_level(std::uint32_t level, const std::string& cluster) {
    const std::string has = "feature level " + std::to_string(level);
    if (level > kNewestLevel) {
        return Error{ErrorCode::kUnsupported, cluster + " belongs to a newer version of Millrace: it has " + has +
                                                  ", and this version knows levels up to " +
                                                  std::to_string(kNewestLevel) + ". Upgrade this node"};
    }
    if (level >= kOldestStoredLevel) return ok();
    return Error{ErrorCode::kUnsupported, cluster + " has " + has + ", which no release of Millrace has written"};
}

std::string_view to_string(LogKind kind) {
    if (kind == LogKind::kBoth) return "both";
    return kind == LogKind::kBuiltIn ? "built-in" : "bookkeeper";
}

std::optional<LogKind> parse_log_kind(std::string_view text) {
    for (const LogKind kind : {LogKind::kBookKeeper, LogKind::kBuiltIn, LogKind::kBoth}) {
        if (text == to_string(kind)) return kind;
    }
    return std::nullopt;
}

LogKind to_log_kind(records::LogKind kind) {
    return records::LogKind_IsValid(kind) ? static_cast<LogKind>(kind) : LogKind::kBoth;
}

Settings to_settings(const records::ClusterSettings& record) {
    return {record.version(),   to_log_kind(record.log()), record.copies(),  record.acks(),
            record.roll_call(), record.trust_calls(),      chores_of(record)};
}

Result<Settings> decode_settings(const std::string& bytes) {
    records::ClusterSettings record;
    if (record.ParseFromString(bytes) && record.version() != 0) return to_settings(record);
    return Error{ErrorCode::kCorrupt, "the settings of the cluster are damaged"};
}

}  // namespace millrace::cluster
