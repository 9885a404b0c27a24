// SPDX-License-Identifier: Apache-2.0
//
// The background work of a LedgerStore: it watches space and speed, compacts nearly empty files, and scrubs.
#include <algorithm>
#include <utility>

#include "common/runtime/beat.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/bookie/ledger_store.h"
#include "segmentstore/log/journal/journal_impl.h"

namespace millrace::bookie {

namespace {

using namespace std::chrono_literals;

constexpr auto kSpaceCheckEvery = 1s;
// Entries and compaction leave this much of the reserve to fences and removals.
constexpr std::uint64_t kReserveFloor = 1024 * 1024;
// Large ones leave more, because the entries of truncations and deletions are small.
constexpr std::uint64_t kLargeEntryBytes = 64 * 1024;
constexpr std::uint64_t kReserveFloorOfLarge = 4 * kReserveFloor;
// A bookie with room for less than one file is nearly full. On a small disk, this part of it counts instead.
constexpr std::uint64_t kLeastFreePart = 32;

constexpr auto kSlowSync = 250ms;
constexpr auto kStuckSync = 1s;
constexpr auto kSyncPeriod = 5s;

// Compaction empties a file once at most this part of it is needed. It leaves young files alone, because most ledgers
// are removed soon anyway. When space is short, it takes fuller files, and at once.
constexpr std::uint64_t kLivePart = 8;
constexpr std::uint64_t kLivePartWhenShort = 2;
// An erasure empties a file however much of it is needed.
constexpr std::uint64_t kAnyLivePart = 0;
constexpr auto kCompactAfter = 30s;
constexpr auto kCompactCheckEvery = 2s;
// Moving this much is always worth a file, so the small files that restarts leave do not pile up.
constexpr std::uint64_t kAlwaysWorthMoving = 64 * 1024;
// Each entry costs a read, so a tiny one counts as this large.
constexpr std::uint64_t kLeastEntryCost = 256;
// Compaction holds about this much in memory.
constexpr std::uint64_t kMoveStepBytes = 1024 * 1024;

// A scrub reads at 8 MiB/s.
constexpr std::uint64_t kScrubStepBytes = 1024 * 1024;
constexpr auto kScrubPause = 125ms;

}  // namespace

void LedgerStore::start_upkeep() {
    upkeep_.spawn(runtime_.executor, [this] { return watch_space(); });
    upkeep_.spawn(runtime_.executor, [this] { return compact_now_and_then(); });
    if (options_.scrub_interval > 0s) upkeep_.spawn(runtime_.executor, [this] { return scrub_now_and_then(); });
}

// False when the work should end.
Task<bool> LedgerStore::pause(std::chrono::nanoseconds duration) {
    if (!stopping_) co_await stop_.wait_until(runtime_.clock, runtime_.clock.now() + duration);
    co_return !stopping_ && failure_.empty();
}

Task<void> LedgerStore::watch_space() {
    while (co_await pause(next_beat(runtime_.clock, kSpaceCheckEvery) - runtime_.clock.now())) co_await check_disk();
}

Task<void> LedgerStore::check_disk() {
    const Result<DiskSpace> disk = co_await runtime_.disk.space(options_.directory);
    if (disk) {
        const std::uint64_t kept = std::min(options_.keep_free_bytes, disk->total / 8) +
                                   (options_.shares_disk_with_storage ? ledger_bytes() : 0);
        disk_room_ = disk->free - std::min(disk->free, kept);
        disk_bytes_ = disk->total;
    }
    journal_->prepare_next_file();
    pinning_lanes_.clear();
    journal_->ask_for_truncation();
    const BookieStatus now = status();
    metrics_.ledgers.set(static_cast<double>(now.ledgers));
    metrics_.damaged_ledgers.set(static_cast<double>(now.damaged_ledgers));
    metrics_.used_bytes.set(static_cast<double>(now.used_bytes));
    metrics_.free_bytes.set(static_cast<double>(now.free_bytes));
}

std::uint64_t LedgerStore::ledger_bytes() const {
    std::uint64_t bytes = 0;
    for (const auto& [id, ledger] : ledgers_) bytes += ledger->bytes;
    return bytes;
}

// The journal learns that it cannot get another file long before it needs one. Ordinary adds then stop a little before
// the end of the last file, and the rest of it serves fences and removals.
bool LedgerStore::is_full() const {
    return journal_->room_in_hand() <= journal_->waste_in_hand() && !journal_->lack_of_space().empty();
}

bool LedgerStore::reserve_takes(std::uint64_t bytes) const {
    const std::uint64_t floor = bytes > kLargeEntryBytes ? kReserveFloorOfLarge : kReserveFloor;
    return journal_->reserve_in_hand() >= std::min(floor, options_.reserve_bytes / 2) + bytes;
}

BookieStatus LedgerStore::status() const {
    BookieStatus status;
    status.full = is_full();
    status.used_bytes = journal_->used_bytes();
    if (status.full) {
        status.lack_of_space = journal_->lack_of_space();
    } else {
        status.free_bytes = std::min(journal_->room(), journal_->room_in_hand() + journal_->spare_bytes() + disk_room_);
    }
    const std::uint64_t least_free = std::min(journal_->file_bytes(), disk_bytes_ / kLeastFreePart);
    status.nearly_full = status.free_bytes < std::max(least_free, (status.used_bytes + status.free_bytes) / 5);
    status.slow = is_slow();
    status.stall = journal_->stall();
    status.slow_syncs = slow_syncs_;
    status.ledgers = ledgers_.size();
    status.changes = changes_;
    status.has_pinning = !pinning_lanes_.empty();
    if (had_damage_ || is_distrusted()) {
        for (const auto& [id, ledger] : ledgers_) status.damaged_ledgers += is_damaged(*ledger) ? 1 : 0;
    }
    if (status.damaged_ledgers > 0)
        status.damage = damage_.empty() ? options_.directory + " lost data before this start" : damage_;
    status.failure = failure_;
    return status;
}

void LedgerStore::note_commit(std::chrono::nanoseconds took) {
    const std::int64_t period = runtime_.clock.now().time_since_epoch() / kSyncPeriod;
    Syncs& syncs = recent_syncs_[static_cast<std::size_t>(period) % recent_syncs_.size()];
    if (syncs.period != period) syncs = {period, 0, 0};
    ++syncs.all;
    if (took <= kSlowSync) return;
    ++syncs.slow;
    ++slow_syncs_;
    metrics_.slow_syncs.add();
}

bool LedgerStore::is_slow() const {
    const MonotonicTime now = runtime_.clock.now();
    if (journal_->waits_for() > kStuckSync) return true;
    const std::int64_t period = now.time_since_epoch() / kSyncPeriod;
    Syncs sum;
    for (const Syncs& syncs : recent_syncs_) {
        if (syncs.period + 1 < period) continue;
        sum.all += syncs.all;
        sum.slow += syncs.slow;
    }
    return sum.slow > 1 && 2 * sum.slow > sum.all;
}

void LedgerStore::erase() { journal_->erase(); }

std::string LedgerStore::erasure_obstacle() const { return journal_->erasure_obstacle(); }

Task<void> LedgerStore::compact_now_and_then() {
    const auto newest_sealed = [this] {
        return journal_->sealed_files().empty() ? std::uint64_t{0} : journal_->sealed_files().back().item.file_seq;
    };
    std::uint64_t aging = newest_sealed();
    MonotonicTime aged_at = runtime_.clock.now() + kCompactAfter;
    while (co_await pause(kCompactCheckEvery)) {
        if (const std::uint64_t below = journal_->erases_below(); below > 0) co_await compact(below - 1, kAnyLivePart);
        if (status().nearly_full) {
            co_await compact(newest_sealed(), kLivePartWhenShort);
        } else if (runtime_.clock.now() >= aged_at) {
            co_await compact(aging, kLivePart);
            aging = newest_sealed();
            aged_at = runtime_.clock.now() + kCompactAfter;
        }
    }
}

// Looks at the files up to `newest_file`, oldest first.
Task<void> LedgerStore::compact(std::uint64_t newest_file, std::uint64_t live_part) {
    for (std::uint64_t seq = 0; !stopping_;) {
        const std::vector<log::SealedFile>& files = journal_->sealed_files();
        const auto file = std::ranges::upper_bound(files, seq, {}, [](const auto& one) { return one.item.file_seq; });
        if (file == files.end() || file->item.file_seq > newest_file) break;
        seq = file->item.file_seq;
        const std::vector<LedgerPtr> holders = worth_moving(*file, live_part);
        for (const LedgerPtr& ledger : holders) {
            const Result<void> moved = co_await move_out(ledger, seq);
            if (moved || moved.error().is(ErrorCode::kCancelled)) continue;
            if (moved.error().is(ErrorCode::kNoSpace) || moved.error().is(ErrorCode::kClosed)) co_return;
            MR_LOG_WARN("journal file not compacted", {"file", log::file_name(seq)}, {"reason", moved.error()});
            break;
        }
        co_await yield();
    }
}

// The ledgers that keep the file, or none if moving them costs too much. A lane can only lose its front, so their
// entries in older files count as well.
std::vector<LedgerStore::LedgerPtr> LedgerStore::worth_moving(const log::SealedFile& file,
                                                              std::uint64_t live_part) const {
    std::set<std::uint32_t> lanes;
    file.use.holders(
        [this](std::uint32_t lane) { return journal_->slots().at(ContainerId{lane})->entries.first().number(); },
        lanes);
    // A move that stops halfway frees nothing, and would leave the logs without a reserve.
    std::uint64_t budget = status().free_bytes + journal_->reserve_in_hand() / 2;
    if (live_part != kAnyLivePart) budget = std::min(budget, file.disk_bytes / live_part);
    budget = std::max(budget, kAlwaysWorthMoving);
    std::uint64_t cost = 0;
    std::vector<LedgerPtr> holders;
    for (const std::uint32_t lane : lanes) {
        const LedgerPtr& ledger = holders.emplace_back(by_lane_.at(lane));
        const log::EntryIndex& entries = ledger->lane->entries;
        for (log::Index at = entries.first(); at < entries.next(); at = next(at)) {
            if (entries.at(at).file_seq > file.item.file_seq) break;
            cost += std::max<std::uint64_t>(entries.at(at).bytes, kLeastEntryCost);
            if (cost > budget) return {};
        }
    }
    return holders;
}

// Copies the ledger's entries in the files up to `file_seq` to the end of its lane, and truncates the originals.
Task<Result<void>> LedgerStore::move_out(LedgerPtr ledger, std::uint64_t file_seq) {
    if (ledger->removing || stopping_) co_return ok();
    const Writer writer{*ledger};
    const log::EntryIndex& entries = ledger->lane->entries;
    std::uint64_t end = ledger->first_needed;
    while (end < entries.next().number() && entries.at(log::Index{end}).file_seq <= file_seq) ++end;
    // An add that is still in flight has no position yet, so it could not be copied.
    for (const auto& [entry, adding] : ledger->adding) end = std::min(end, adding.least_index);

    std::vector<Place> places;
    for (const Place& place : ledger->places) {
        if (place.index < end) places.push_back(place);
    }
    for (std::size_t done = 0; done < places.size();) {
        if (ledger->removing || stopping_) co_return ok();
        std::vector<Place> step;
        for (std::uint64_t bytes = 0; done < places.size() && bytes < kMoveStepBytes; ++done) {
            step.push_back(places[done]);
            bytes += std::max<std::uint64_t>(entries.at(log::Index{places[done].index}).bytes, kLeastEntryCost);
        }
        MR_CO_TRY_VOID(co_await copy_forward(ledger, std::move(step)));
    }
    ledger->first_needed = std::max(ledger->first_needed, end);
    if (MR_MUTANT("bookie.compaction_drops_fence")) ledger->state.fenced = false;
    co_return co_await store_state(ledger);
}

// Forgets the entries that are damaged, which makes the ledger unsure.
Task<Result<void>> LedgerStore::copy_forward(LedgerPtr ledger, std::vector<Place> places) {
    std::vector<std::pair<EntryId, Bytes>> copies;
    std::uint64_t bytes = 0;
    for (const Place& place : places) {
        if (stopping_) co_return Error{ErrorCode::kClosed, "the bookie is closing"};
        Result<Bytes> read = co_await read_entry(ledger, place.id);
        if (read) {
            bytes += read->size();
            copies.emplace_back(place.id, std::move(*read));
            continue;
        }
        if (ledger->removing) co_return Error{ErrorCode::kCancelled, "the ledger is being removed"};
        if (!read.error().is(ErrorCode::kCorrupt)) co_return std::move(read).error();
        const auto lost = std::ranges::lower_bound(ledger->places, place.id, {}, &Place::id);
        ledger->bytes -= ledger->lane->entries.at(log::Index{lost->index}).bytes;
        ledger->places.erase(lost);
        ledger->unreadable.erase(place.id);
        ledger->state.lost_entries = true;
    }
    // Queue all copies first, so that they share a sync. Wait for all, even after an error: the caller is a Writer.
    const bool may_use_reserve = reserve_takes(bytes);
    std::vector<Result<log::PendingPtr>> queued;
    for (auto& [id, copy] : copies)
        queued.push_back(journal_->append(*ledger->lane, {std::move(copy)}, may_use_reserve));
    Result<void> result = ok();
    for (std::size_t i = 0; i < queued.size(); ++i) {
        Result<log::Index> index;
        if (queued[i]) {
            index = co_await (*queued[i])->done.wait();
        } else {
            index = queued[i].error();
        }
        if (index) {
            put(*ledger, {copies[i].first, index->number()});
            ledger->unreadable.erase(copies[i].first);
        } else {
            result = std::move(index).error();
        }
    }
    if (result) metrics_.moved_bytes.add(bytes);
    co_return result;
}

// Reading an entry verifies it and records any damage.
Task<void> LedgerStore::scrub_now_and_then() {
    while (co_await pause(options_.scrub_interval)) {
        std::uint64_t since_pause = 0;
        const std::vector<HeldLedger> held = ledgers();
        for (const HeldLedger& one : held) {
            const LedgerPtr ledger = find(one.id);
            for (std::size_t at = 0;
                 ledger && !ledger->removing && at < std::min<std::size_t>(one.entries, ledger->places.size()); ++at) {
                const Result<Bytes> bytes = co_await read_entry(ledger, ledger->places[at].id);
                if (bytes) metrics_.scrubbed_bytes.add(bytes->size());
                since_pause += std::max(bytes ? bytes->size() : 0, log::kBlockBytes);
                if (stopping_) co_return;
                if (since_pause < kScrubStepBytes) continue;
                since_pause = 0;
                if (!co_await pause(kScrubPause)) co_return;
            }
        }
    }
}

}  // namespace millrace::bookie
