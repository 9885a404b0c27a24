// SPDX-License-Identifier: Apache-2.0
//
// The records of logs in a metadata store, beside the ledgers' own nodes. Both trees are in one ensemble, so one
// transaction changes them together (docs/formats/zookeeper.md).
#pragma once

#include <memory>
#include <string>

#include "common/metadata/sessions.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

struct LogRecordsOptions {
    std::string cluster;               // its id, for people and tools that look at a ledger
    std::string owner;                 // where this process runs, for diagnostics
    LedgerId first_ledger{1LL << 62};  // the ids of the cluster's ledgers begin here
    std::string password;              // of the cluster's ledgers
};

// `sessions` must have a session, and outlive the result and its records. The node /cluster must exist.
std::unique_ptr<LogRecords> make_log_records(Runtime runtime, metadata::Sessions& sessions, LogRecordsOptions options);

// Reads a record without owning the log. Errors: as MetadataStore::get(); kCorrupt, kUnsupported.
Task<Result<LogRecord>> read_log_record(std::shared_ptr<metadata::MetadataStore> session, ContainerId log,
                                        metadata::ReadOptions options = {});

}  // namespace millrace::ledger
