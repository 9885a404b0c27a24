// SPDX-License-Identifier: Apache-2.0
//
// Removes the ledgers that no log needs from a built-in bookie. It acts on positive evidence only: a log's record that
// names a newer ledger and not this one. A record of any age proves that, because the ids of a log's ledgers only rise.
// A missing or unreadable record proves nothing (docs/internals/decisions/ledger.md).
// Thread rule: one executor. Lifetime: close() must have completed before destruction; sessions and bookie outlive it.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/metadata/sessions.h"
#include "segmentstore/log/bookie/bookie.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::server {

struct CollectorOptions {
    std::string cluster;  // as in the headers of ledgers
    std::uint32_t logs = 0;
};

class LedgerCollector {
public:
    static constexpr std::chrono::seconds kEvery{1};
    // After a change of ZooKeeper's leader even a synced read can lag, but not by this much.
    static constexpr std::chrono::minutes kLagMax{1};

    LedgerCollector(Runtime runtime, metadata::Sessions& sessions, bookie::Bookie& bookie, CollectorOptions options);

    // Makes the rounds more frequent from now on, for a caller that waits for is_written_to().
    void speed_up();
    // Whether some log may still send entries to this member, as of the last round.
    bool is_written_to(const ledger::BookieId& member) const;
    // Counts the rounds that have left no ledger on the bookie that could be garbage.
    std::uint64_t clean_rounds() const { return clean_rounds_; }
    // Names ledgers that stay because their log has no readable record; empty: there are none.
    std::string trouble() const;

    Task<void> close();

private:
    struct Log {
        std::optional<ledger::LogRecord> record;
        std::shared_ptr<bool> is_watched = std::make_shared<bool>(false);  // shared with the watcher
        std::optional<MonotonicTime> unreadable_since;
        std::string error;
    };

    Task<void> run();
    Task<void> collect();
    Task<void> read_record(ContainerId log);
    bool is_garbage(ledger::LedgerId ledger, const ledger::LogRecord& record) const;
    // Returns the garbage among ledgers that do not say whose they are.
    Task<std::vector<ledger::LedgerId>> sift_ownerless(std::vector<ledger::LedgerId> ledgers);

    const Runtime runtime_;
    metadata::Sessions& sessions_;
    bookie::Bookie& bookie_;
    const CollectorOptions options_;
    std::map<ContainerId, Log> logs_;  // logs that have had a ledger here
    std::set<ContainerId> present_;    // logs that have a ledger here now
    std::map<ledger::LedgerId, MonotonicTime> ownerless_since_;
    std::uint64_t clean_rounds_ = 0;
    // The bookie's count of changes when the last round began. A watcher resets it when a record changes.
    const std::shared_ptr<std::optional<std::uint64_t>> seen_ = std::make_shared<std::optional<std::uint64_t>>();
    bool was_clean_ = false;
    bool is_urgent_ = false;
    bool urgent_round_done_ = false;  // a whole round has run since speed_up()
    Signal wake_;
    Gate gate_;
};

}  // namespace millrace::server
