// SPDX-License-Identifier: Apache-2.0
//
// The functions of the value types in millrace/table.h.
#include <charconv>

#include "common/model/segment_name.h"
#include "millrace/table.h"

namespace millrace {

Result<TableName> TableName::parse(std::string_view text) {
    const std::size_t slash = text.find('/');
    if (slash == std::string_view::npos) {
        return Error{ErrorCode::kInvalidArgument,
                     "'" + std::string{text} + "' is not a table name; it should be SCOPE/TABLE"};
    }
    TableName name{std::string{text.substr(0, slash)}, std::string{text.substr(slash + 1)}};
    MR_TRY_VOID(check_user_name("scope", name.scope));
    MR_TRY_VOID(check_user_name("table", name.table));
    return name;
}

Result<void> TableConfig::check() const {
    if (partitions < 1 || partitions > 4096) {
        return Error{ErrorCode::kInvalidArgument,
                     "a table has 1 to 4096 partitions, not " + std::to_string(partitions)};
    }
    if (primary_key_bytes < 1 || secondary_key_bytes < 0 ||
        secondary_key_bytes > static_cast<int>(kMaxTableKeyBytes) - primary_key_bytes) {
        return Error{
            ErrorCode::kInvalidArgument,
            "key lengths of " + std::to_string(primary_key_bytes) + " and " + std::to_string(secondary_key_bytes) +
                " bytes are not possible: the primary key has at least 1 byte, and both keys together at most 256"};
    }
    return ok();
}

TableKey TableKey::trimmed() const {
    const auto trim = [](const std::string& part) { return part.substr(0, part.find_last_not_of('\0') + 1); };
    return {trim(primary), trim(secondary)};
}

std::string TableVersion::to_string() const { return std::to_string(partition) + ":" + std::to_string(number); }

Result<TableVersion> TableVersion::parse(std::string_view text) {
    const auto read = [](std::string_view digits, std::int64_t& into) {
        const char* const end = digits.data() + digits.size();
        const auto result = std::from_chars(digits.data(), end, into);
        return result.ec == std::errc{} && result.ptr == end && !digits.starts_with('-');
    };
    TableVersion version;
    const std::size_t colon = text.find(':');
    if (colon != std::string_view::npos && read(text.substr(0, colon), version.partition) &&
        read(text.substr(colon + 1), version.number)) {
        return version;
    }
    return Error{ErrorCode::kInvalidArgument,
                 "'" + std::string{text} + "' is not the version of an entry; it should look like 3:1042"};
}

}  // namespace millrace
