// SPDX-License-Identifier: Apache-2.0
//
// Finds the first entry of a log that was lost with the disks that an operator has given up. A remaining member may
// lack any entry: it may have been slow or down, or no member of a ledger at all. So the search reads the whole log.
// Thread rule: one executor. Lifetime: find() must have ended before destruction; its arguments outlive it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "segmentstore/log/ledger/accepted_loss.h"
#include "segmentstore/log/ledger/ledger_reader.h"

namespace millrace::ledger {

class GapFinder {
public:
    // `ledgers` are those of the log's record.
    GapFinder(Clock& clock, BookieWatch& watch, const AcceptedLoss& accepted, ContainerId log,
              std::vector<LedgerRun> ledgers);

    // Returns the first gap in [begin, end), or `end`. It waits at an entry that no member returns, for as long as one
    // of them may still have it. Errors: kClosed, after stop().
    Task<Result<log::Index>> find(log::Index begin, log::Index end);
    void stop();

    // Names the members that find() is waiting for; empty if it is not waiting.
    const std::string& trouble() const { return trouble_; }

private:
    enum class Verdict : std::uint8_t { kExists, kLost, kUnknown };

    LedgerReader::Place place_of(log::Index index) const;
    std::optional<LedgerReader::Place> remaining_place_of(log::Index index) const;
    Task<Verdict> ask_all_members(log::Index index);

    Clock& clock_;
    BookieWatch& watch_;
    const AcceptedLoss& accepted_;
    const ContainerId log_;
    const std::vector<LedgerRun> ledgers_;
    LedgerReader reader_;
    log::Index end_;
    std::string trouble_;
    bool stopped_ = false;
    Signal stop_;
};

}  // namespace millrace::ledger
