// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_reader.h"

#include <algorithm>
#include <utility>

#include "common/runtime/rare.h"
#include "segmentstore/log/ledger/accepted_loss.h"

namespace millrace::ledger {

namespace {

constexpr std::chrono::milliseconds kReadRetry{200};
constexpr std::size_t kStretchEntries = 256;

Bytes in_one_piece(std::vector<Bytes> pieces) {
    if (pieces.size() == 1) return std::move(pieces.front());
    ByteBuffer whole;
    for (const Bytes& piece : pieces) whole.append(piece.view());
    return Bytes{std::move(whole)};
}

// Tries the members in turn. The first choice varies, to spread the load. It stays the same for a stretch of entries,
// because a bookie serves consecutive entries from one read of its disk.
Task<Result<Bytes>> read_from_members(Clock& clock, BookieWatch& watch, LedgerRun run, EntryId entry,
                                      std::chrono::nanoseconds max_wait) {
    const std::string name = "entry " + to_string(entry) + " of ledger " + to_string(run.id);
    const auto first =
        static_cast<std::size_t>(run.id.number()) + static_cast<std::size_t>(entry.number()) / kStretchEntries;
    std::vector<BookieId> order;
    for (const bool suspects : {false, true})
        for (std::size_t i = 0; i < run.members.size(); ++i) {
            const BookieId& bookie = run.members[(first + i) % run.members.size()];
            if (watch.is_suspect(bookie) == suspects) order.push_back(bookie);
        }
    const MonotonicTime latest = clock.now() + max_wait;
    for (;;) {
        std::string answers;
        bool all_said_no = true;
        for (const BookieId& bookie : order) {
            Result<ConnectionPtr> connection = co_await watch.connect(bookie);
            Result<Entry> read;
            if (connection)
                read = co_await watch.read_soon(*connection, run.id, entry);
            else
                read = connection.error();
            if (read) co_return in_one_piece(std::move(read->payload));
            const Error& error = read.error();
            if (error.is(ErrorCode::kClosed)) co_return error;
            if (error.is(ErrorCode::kCorrupt))
                MR_PROBE("ledger.read_damaged");
            else if (!error.is(ErrorCode::kNotFound))
                all_said_no = false;
            answers += (answers.empty() ? "" : "; ") + bookie + ": " + error.to_string();
        }
        if (all_said_no)
            co_return Error{ErrorCode::kCorrupt,
                            name + " is on none of its bookies (" + answers + "). " + kWayOutOfLoss};
        if (watch.closed()) co_return Error{ErrorCode::kClosed, "the process ends"};
        if (clock.now() >= latest)
            co_return Error{ErrorCode::kUnavailable, name + " cannot be read now (" + answers + ")"};
        co_await sleep_for(clock, kReadRetry);
    }
}

}  // namespace

LedgerReader::LedgerReader(Clock& clock, BookieWatch& watch, Finder finder, std::chrono::nanoseconds max_wait)
    : clock_{clock}, watch_{watch}, finder_{std::move(finder)}, max_wait_{max_wait} {}

LedgerReader::FetchPtr LedgerReader::fetch(log::Index index) {
    if (const auto known = fetches_.find(index); known != fetches_.end()) return known->second;
    std::optional<Place> place = finder_(index);
    if (!place) return nullptr;
    const auto fetch = std::make_shared<Fetch>();
    fetches_.emplace(index, fetch);
    watch_.spawn(
        [&clock = clock_, &watch = watch_, fetch, place = std::move(*place), max_wait = max_wait_]() -> Task<void> {
            fetch->body.emplace(co_await read_from_members(clock, watch, place.run, place.entry, max_wait));
            fetch->done.notify_all();
        });
    return fetch;
}

Task<Result<Bytes>> LedgerReader::read(log::Index index) {
    if (closed_ || watch_.closed()) co_return Error{ErrorCode::kClosed, "the log is closed"};
    used_ = true;
    in_order_ = index == next(last_) ? in_order_ + 1 : index == last_ ? in_order_ : 0;
    last_ = index;
    // Drop earlier entries, but keep this one: callers read an entry in several parts.
    fetches_.erase(fetches_.begin(), fetches_.lower_bound(index));
    // Also drop entries that were prefetched for a reader further ahead.
    fetches_.erase(fetches_.upper_bound(log::Index{index.number() + kAheadEntries}), fetches_.end());
    const FetchPtr wanted = fetch(index);
    if (!wanted)
        co_return Error{ErrorCode::kNotFound, "the log has no entry " + to_string(index) +
                                                  ": it has been truncated away, or is not written yet"};
    if (in_order_ > 0) read_ahead(index);
    awaited_.push_back(wanted);
    while (!wanted->body && !closed_) co_await wanted->done.wait();
    awaited_.erase(std::ranges::find(awaited_, wanted));
    if (!wanted->body) co_return Error{ErrorCode::kClosed, "the log is closed"};
    if (*wanted->body) {
        largest_ = std::max(largest_ / 2, (*wanted->body)->size());
    } else {
        // Do not cache the failure.
        const auto kept = fetches_.find(index);
        if (kept != fetches_.end() && kept->second == wanted) fetches_.erase(kept);
    }
    co_return *wanted->body;
}

void LedgerReader::read_ahead(log::Index index) {
    const std::size_t count =
        std::clamp<std::size_t>(kAheadBytes / std::max<std::size_t>(largest_, 1), 1, kAheadEntries);
    for (std::size_t i = 0; i < count; ++i) {
        index = next(index);
        if (!fetch(index)) return;
    }
}

void LedgerReader::look() {
    if (!std::exchange(used_, false)) fetches_.clear();
}

void LedgerReader::close() {
    closed_ = true;
    for (const FetchPtr& fetch : awaited_) fetch->done.notify_all();
}

}  // namespace millrace::ledger
