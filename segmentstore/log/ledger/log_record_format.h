// SPDX-License-Identifier: Apache-2.0
//
// A log's record as ZooKeeper has it: docs/formats/records.md. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/model/ids.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

struct StoredRecord {
    LogRecord record;
    LedgerId highest;            // the highest ledger id that this log has used
    std::uint64_t op_nonce = 0;  // identifies the change that wrote this value
};

std::string encode_record(ContainerId log, const StoredRecord& stored);

// kCorrupt: the record is damaged, invalid or another log's. kUnsupported: it has a newer layout.
Result<StoredRecord> decode_record(ContainerId log, std::string_view value);

}  // namespace millrace::ledger
