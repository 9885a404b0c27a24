// SPDX-License-Identifier: Apache-2.0
//
// A log's record in ZooKeeper names its owner, its ledgers and its first needed entry. The record and the ledgers'
// nodes always change together, in one transaction (docs/internals/decisions/ledger.md, R3 and R8).
// Thread rule: one executor. Lifetime: LogRecords outlives its OwnedRecords.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/runtime/task.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/log/ledger/ids.h"

namespace millrace::ledger {

// A run of a log's entries. It ends where the next one begins.
struct LedgerRun {
    LedgerId id;
    OwnerEpoch epoch;               // the epoch of the owner that created it
    log::Index first;               // index of entry kFirstEntry; unknown while the ledger is prepared
    std::vector<BookieId> members;  // fixed for the ledger's lifetime
    std::uint32_t ack_quorum = 0;   // members that must have an entry before it commits
};

struct LogRecord {
    OwnerEpoch epoch;
    std::string owner;  // for diagnostics: where the owning process runs
    log::Index first_needed{1};
    Bytes anchor;                       // see DurableLog::truncate()
    std::vector<LedgerRun> ledgers;     // oldest first
    std::optional<LedgerRun> prepared;  // becomes current with the next switch
    // Set: the last owner closed the log, all ledgers have ended, and the next entry gets this index. Not set: the last
    // ledger is current, if there is any.
    std::optional<log::Index> end;
    bool lost_tail = false;  // see DurableLog::has_lost_tail()

    bool has_current() const { return !ledgers.empty() && !end; }
};

// An owner's handle to its log's record. Calls must not overlap. A call returns only when its outcome is certain, so it
// may wait for ZooKeeper until close().
// Lifetime: all calls must have ended before destruction.
// Errors of all calls:
// - kFenced: another process took the log over.
// - kFailedPrecondition: another program changed a ledger's node; the detail names it.
// - kUnavailable [not applied]: ZooKeeper is unreachable, or refused the request for now.
// - kClosed.
class OwnedRecord {
public:
    virtual ~OwnedRecord() = default;

    virtual const LogRecord& record() const = 0;

    // Creates a ledger's node with these members, and records it as the prepared ledger in place of any earlier one.
    // The owner may then send entries to it.
    virtual Task<Result<void>> prepare(std::vector<BookieId> members, std::uint32_t ack_quorum) = 0;

    // Ends the current ledger, if any, at `last` with `ledger_bytes` of payload. The prepared ledger becomes current,
    // and its entry kFirstEntry gets the index `first`. A ledger that ends below kFirstEntry leaves the record.
    // So do all ledgers that begin at `first` or later, which cuts the log at a gap.
    virtual Task<Result<void>> switch_to_prepared(EntryId last, std::uint64_t ledger_bytes, log::Index first) = 0;

    // Sets LogRecord::lost_tail.
    virtual Task<Result<void>> note_lost_tail() = 0;

    // Stores both values, clears `lost_tail`, and deletes the ledgers that lie entirely below `first_needed`.
    virtual Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) = 0;

    // Ends the current ledger; the log has no owner any more. The next owner has nothing to recover.
    virtual Task<Result<void>> finish(EntryId last, std::uint64_t ledger_bytes, log::Index next) = 0;

    // Succeeds once it is certain that the caller still owned the log when the call began.
    virtual Task<Result<void>> confirm() = 0;

    // Ends the call that is in progress, and every later one, with kClosed [unknown]: an owner that closes its log does
    // not wait for ZooKeeper.
    virtual void close() = 0;
};

class LogRecords {
public:
    virtual ~LogRecords() = default;

    // Raises the log's epoch and prepares a ledger on these members, in one transaction; the predecessor's prepared one
    // is deleted. From then on no earlier owner can change the record. Errors as those of OwnedRecord; kCorrupt,
    // kUnsupported.
    virtual Task<Result<std::unique_ptr<OwnedRecord>>> claim(ContainerId log, std::vector<BookieId> members,
                                                             std::uint32_t ack_quorum) = 0;

    // Explains why calls are waiting, with ZooKeeper's address; empty if they are not.
    virtual std::string trouble() const = 0;

    // Fails waiting and later claims with kClosed. Owned records keep working. Logs::close() calls it.
    virtual void close() = 0;
};

}  // namespace millrace::ledger
