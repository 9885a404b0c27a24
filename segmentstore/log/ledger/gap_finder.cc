// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/gap_finder.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/check.h"
#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::ledger {

namespace {
constexpr std::chrono::milliseconds kAskAgainAfter{200};
}

GapFinder::GapFinder(Clock& clock, BookieWatch& watch, const AcceptedLoss& accepted, ContainerId log,
                     std::vector<LedgerRun> ledgers)
    : clock_{clock},
      watch_{watch},
      accepted_{accepted},
      log_{log},
      ledgers_{std::move(ledgers)},
      reader_{clock, watch, std::bind_front(&GapFinder::remaining_place_of, this), std::chrono::nanoseconds{0}} {}

void GapFinder::stop() {
    stopped_ = true;
    reader_.close();
    stop_.notify_all();
}

LedgerReader::Place GapFinder::place_of(log::Index index) const {
    const auto after = std::ranges::upper_bound(ledgers_, index, {}, &LedgerRun::first);
    MR_CHECK(after != ledgers_.begin());
    const LedgerRun& run = *std::prev(after);
    return {run, EntryId{static_cast<std::int64_t>(index.number() - run.first.number()) + kFirstEntry.number()}};
}

// Each attempt to reach a removed bookie may take a second.
std::optional<LedgerReader::Place> GapFinder::remaining_place_of(log::Index index) const {
    if (index >= end_) return std::nullopt;
    LedgerReader::Place place = place_of(index);
    std::erase_if(place.run.members, [this](const BookieId& bookie) { return accepted_.is_removed(bookie); });
    return place;
}

Task<Result<log::Index>> GapFinder::find(log::Index begin, log::Index end) {
    if (ledgers_.empty()) co_return end;
    end_ = end;
    for (log::Index index = std::max(begin, ledgers_.front().first); index < end && accepted_.covers(log_);) {
        Verdict verdict = Verdict::kExists;
        if (!co_await reader_.read(index) && !stopped_) verdict = co_await ask_all_members(index);
        if (stopped_ || watch_.closed()) co_return Error{ErrorCode::kClosed, "the takeover was given up"};
        if (verdict == Verdict::kLost) co_return index;
        if (verdict == Verdict::kExists) {
            trouble_.clear();
            index = next(index);
        } else {
            co_await stop_.wait_until(clock_, clock_.now() + kAskAgainAfter);
        }
    }
    co_return end;
}

Task<GapFinder::Verdict> GapFinder::ask_all_members(log::Index index) {
    const LedgerReader::Place place = place_of(index);
    std::vector<std::string> awaited;
    for (const BookieId& bookie : place.run.members) {
        const Result<ConnectionPtr> connection = co_await watch_.connect(bookie);
        if (!connection) {
            if (!accepted_.is_removed(bookie) && !MR_MUTANT("ledger.silence_is_gap")) awaited.push_back(bookie);
            continue;
        }
        const Result<Entry> entry = co_await watch_.read_soon(*connection, place.run.id, place.entry);
        if (entry) co_return Verdict::kExists;
        if (!entry.error().is(ErrorCode::kNotFound) || !accepted_.has_same_disk(**connection))
            awaited.push_back(bookie);
    }
    if (awaited.empty() && accepted_.covers(log_)) co_return Verdict::kLost;
    trouble_ = "log " + to_string(log_) + " needs entry " + to_string(place.entry) + " of ledger " +
               to_string(place.run.id) + ", and waits for " + join(awaited, ", ") + ". " + kWayOutOfLoss;
    co_return Verdict::kUnknown;
}

}  // namespace millrace::ledger
