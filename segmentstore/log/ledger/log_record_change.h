// SPDX-License-Identifier: Apache-2.0
//
// Computes how each operation on a log changes its record and its ledgers' nodes. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"
#include "segmentstore/log/ledger/log_record.h"
#include "segmentstore/log/ledger/log_record_format.h"

namespace millrace::ledger {

struct NodeChange {
    enum class Kind : std::uint8_t {
        kCreate,
        kClose,   // writes the end into the node
        kKeep,    // only checks its version
        kRemove,  // regardless of its version
    };
    Kind kind = Kind::kKeep;
    LedgerRun ledger;
    EntryId last = kNoEntry;         // kClose only
    std::uint64_t ledger_bytes = 0;  // kClose only
    // The version that kClose and kKeep expect. 0 means unchanged since creation.
    metadata::Version version{0};
};

struct LogChange {
    StoredRecord next;
    std::vector<NodeChange> nodes;
};

// Each function implements the method of the same name in OwnedRecord or LogRecords.
LogChange claim(const StoredRecord& now, std::string owner, LedgerId ledger, std::vector<BookieId> members,
                std::uint32_t ack_quorum);
LogChange prepare(const StoredRecord& now, LedgerId ledger, std::vector<BookieId> members, std::uint32_t ack_quorum);
// REQUIRES: a ledger is prepared.
LogChange switch_to_prepared(const StoredRecord& now, EntryId last, std::uint64_t ledger_bytes, log::Index first);
LogChange truncate(const StoredRecord& now, log::Index first_needed, Bytes anchor);
LogChange finish(const StoredRecord& now, EntryId last, std::uint64_t ledger_bytes, log::Index next);

}  // namespace millrace::ledger
