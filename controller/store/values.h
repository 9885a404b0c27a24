// SPDX-License-Identifier: Apache-2.0
//
// Encodes records as the values of metadata nodes (docs/formats/controller-metadata.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/error_reasons.h"
#include "common/base/result.h"
#include "common/metadata/tree_rules.h"

namespace millrace::controller::store {

// The layout version of every record. The earliest records have no version and read as 0.
inline constexpr std::uint32_t kRecordVersion = 1;

template <class Record>
Result<Record> parsed(const std::string& path, const std::string& value) {
    Record record;
    if (!record.ParseFromString(value))
        return Error{ErrorCode::kCorrupt, kRecordAt + path + " cannot be read"}.because(ErrorReason::kDamagedRecord);
    if (record.version() > kRecordVersion) {
        return Error{ErrorCode::kUnsupported, kRecordAt + path + " has version " + std::to_string(record.version()) +
                                                  kThisOneKnows + std::to_string(kRecordVersion)};
    }
    return record;
}

// Serializes a record for storage.
template <class Record>
std::string stored(Record record) {
    record.set_version(kRecordVersion);
    return record.SerializeAsString();
}

inline Result<void> fits(const std::string& path, const std::string& value) {
    if (value.size() <= metadata::kMaxValueBytes) return ok();
    return Error{ErrorCode::kTooLarge, kRecordAt + path + " would have " + std::to_string(value.size()) +
                                           " bytes; at most " + std::to_string(metadata::kMaxValueBytes)};
}

}  // namespace millrace::controller::store
