// SPDX-License-Identifier: Apache-2.0
//
// What ZooKeeper keeps about a log: who owns it, in which ledgers its entries are, and where it begins. The log's
// record and the nodes of its ledgers always change together, in one transaction (docs/internals/decisions/ledger.md,
// R3 and R8). Thread rule: one executor. Lifetime: LogRecords outlives its OwnedRecords.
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
    OwnerEpoch epoch;               // of the owner that made it
    log::Index first;               // index of entry kFirstEntry; unknown while the ledger is prepared
    std::vector<BookieId> members;  // for life
    std::uint32_t ack_quorum = 0;   // members that must have an entry before it counts
};

struct LogRecord {
    OwnerEpoch epoch;
    std::string owner;  // for people: where the process is that holds the epoch
    log::Index first_needed{1};
    Bytes anchor;                       // see DurableLog::truncate()
    std::vector<LedgerRun> ledgers;     // oldest first
    std::optional<LedgerRun> prepared;  // becomes current with the next switch
    // Set: the last owner closed the log, all ledgers have ended, and the next entry gets this index. Not set: the last
    // ledger is current, if there is any.
    std::optional<log::Index> end;

    bool has_current() const { return !ledgers.empty() && !end; }
};

// A log's record in the hands of an owner. Calls one after the other. Each ends only when its outcome is certain; while
// ZooKeeper is away in that moment, it waits, until close().
// Lifetime: no call may be under way when it is destroyed.
// Errors of all: kFenced (another process took the log over), kFailedPrecondition (another program changed the node of
// a ledger; the detail names it), kUnavailable [not applied; ZooKeeper is away, or the ensemble refused for now],
// kClosed.
class OwnedRecord {
public:
    virtual ~OwnedRecord() = default;

    virtual const LogRecord& record() const = 0;

    // Makes the node of another ledger on these members and names it in the record as the prepared one, instead of the
    // one that was prepared. From now on entries may be sent to it.
    virtual Task<Result<void>> prepare(std::vector<BookieId> members, std::uint32_t ack_quorum) = 0;

    // Ends the current ledger, if there is one, at `last` with so many payload bytes, and makes the prepared one
    // current; the index of its entry kFirstEntry is `first`. A ledger that ends below kFirstEntry leaves the record.
    virtual Task<Result<void>> switch_to_prepared(EntryId last, std::uint64_t ledger_bytes, log::Index first) = 0;

    // Deletes the ledgers that lie below.
    virtual Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) = 0;

    // Ends the current ledger; the log has no owner any more. The next owner has nothing to recover.
    virtual Task<Result<void>> finish(EntryId last, std::uint64_t ledger_bytes, log::Index next) = 0;

    // Completes when it is certain that nobody had taken the log over when the call was made.
    virtual Task<Result<void>> confirm() = 0;

    // Ends the call that is under way, and every later one, with kClosed [unknown]: an owner that closes its log does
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

    // Why calls wait, with the address of ZooKeeper; empty: they do not.
    virtual std::string trouble() const = 0;

    // Ends claims that wait, and every later one, with kClosed. Logs::close() does that; owned records go on.
    virtual void close() = 0;
};

}  // namespace millrace::ledger
