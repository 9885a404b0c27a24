// SPDX-License-Identifier: Apache-2.0
//
// The logs of a cluster's containers, with entries on bookies and records in ZooKeeper.
// docs/internals/decisions/ledger.md gives the rules that keep entries safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "common/runtime/other_loops.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/accepted_loss.h"
#include "segmentstore/log/ledger/bookie_client.h"
#include "segmentstore/log/ledger/log_record.h"
#include "segmentstore/log/logs.h"

namespace millrace::ledger {

struct LedgerLogsOptions {
    std::string cluster;           // its id, for the headers of ledgers; at most 32 bytes
    std::uint32_t copies = 3;      // members of a ledger; fewer when fewer bookies are there
    std::uint32_t ack_quorum = 2;  // members that must have an entry; a ledger never has fewer
    // The log starts a new ledger at this payload size, or at this age if the ledger has entries.
    std::uint64_t ledger_bytes_max = 64ull * 1024 * 1024;
    std::chrono::nanoseconds ledger_age_max = std::chrono::minutes{10};
    // When the ledgers of all logs together hold more than this, the largest logs leave theirs and ask to be truncated.
    std::uint64_t all_bytes_max = 512ull * 1024 * 1024;
    // If a member is unreachable for this long, the log starts a new ledger without it.
    std::chrono::nanoseconds member_timeout = std::chrono::seconds{5};
    // At this interval, each log leaves its ledgers and asks to be truncated past them. 0: only on Logs::erase().
    std::chrono::nanoseconds erase_every{0};
    // Called on the executor when a log has many ledgers, or old ones that lack copies.
    std::function<void(ContainerId log)> wants_truncation = nullptr;
    // Whether the owners admit only operations that free space, because too few bookies have room. Any thread.
    std::function<bool()> lacks_room = [] { return false; };
    // Asked before each attempt to claim a log. After kUnavailable the takeover tries again; any other error ends it.
    std::function<Task<Result<void>>(ContainerId log)> may_claim = nullptr;
    // Called after may_claim, once enough bookies answer. It may wait for the present owner. Errors as may_claim.
    std::function<Task<Result<void>>(ContainerId log)> await_release = nullptr;
    // It must outlive the logs. Null: a takeover never ends a log without proof.
    AcceptedLoss* accepted_loss = nullptr;
    // The loops that Logs::take_over_for() may name. They must outlive the logs.
    const loops::OtherLoops* loops = nullptr;
};

class LedgerLogs : public log::Logs {
public:
    struct Activity {
        // The start of the longest wait of an append, a takeover or a replay, counted from its last progress.
        std::optional<MonotonicTime> waiting_since;
        MonotonicTime committed_at = MonotonicTime::min();  // the last commit of any open log
    };
    virtual Activity activity() const = 0;
    // When the log last committed an entry, or its takeover came a step further. A retry is no progress.
    // MonotonicTime::min() if this process has not claimed the log.
    virtual MonotonicTime progressed_at(ContainerId log) const = 0;
    // Ends the log's takeover and its appends with kFenced, without waiting for bookies to say so. `ends_reads` also
    // ends a replay. This has no effect on a log that this process has not claimed.
    virtual void yield_log(ContainerId log, bool ends_reads) = 0;

    // How many of this process's logs have a ledger with fewer than `copies` healthy members.
    virtual std::uint32_t under_replicated() const = 0;
    // How many have a ledger with an ack quorum in one zone.
    virtual std::uint32_t unspread() const = 0;
    // How many of this process's logs have a ledger on a bookie that `matches`.
    virtual std::uint32_t logs_on(const std::function<bool(const BookieId&)>& matches) const = 0;
    // The logs that another process has taken over, but whose containers here have not closed them yet.
    virtual std::set<ContainerId> fenced() const = 0;
    // As DurableLog::confirm_ownership(). kNotFound: the log is not open here.
    virtual Task<Result<void>> confirm_ownership(ContainerId log) = 0;
};

// `records` and `bookies` must outlive the result.
std::unique_ptr<LedgerLogs> make_ledger_logs(Runtime runtime, LogRecords& records, Bookies& bookies,
                                             LedgerLogsOptions options = {});

}  // namespace millrace::ledger
