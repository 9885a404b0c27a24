// SPDX-License-Identifier: Apache-2.0
//
// Opening, fences, reads and removals. ledger_adds.cc has the adds, and ledger_upkeep.cc the background work.
#include "segmentstore/log/bookie/ledger_store.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/journal/journal_impl.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::bookie {

namespace {

constexpr std::uint64_t kQuotaFilesLeast = 4;
constexpr std::uint64_t kSmallFileBytes = 8 * 1024 * 1024;
// Every new journal file repeats the state of all lanes.
constexpr std::size_t kLedgersMax = 16 * 1024;
constexpr std::size_t kRunsMax = 32 * 1024;

std::uint64_t file_bytes_for(const BookieOptions& options) {
    if (options.quota_bytes == 0) return options.file_bytes;
    return std::min<std::uint64_t>(options.file_bytes,
                                   std::max<std::uint64_t>(kSmallFileBytes, align_down(options.quota_bytes / 8)));
}

Task<Result<void>> until_durable(Result<log::PendingPtr> queued) {
    MR_CO_TRY(const log::PendingPtr pending, std::move(queued));
    MR_CO_TRY_VOID(co_await pending->done.wait());
    co_return ok();
}

}  // namespace

LedgerStore::Place* LedgerStore::Ledger::place_of(EntryId entry) {
    if (places.empty() || entry > places.back().id) return nullptr;
    // Every add looks for the header.
    if (entry == places.front().id) return &places.front();
    const auto found = std::ranges::lower_bound(places, entry, {}, &Place::id);
    return found->id == entry ? &*found : nullptr;
}

LedgerStore::LedgerStore(Runtime runtime, BookieOptions options) : runtime_{runtime}, options_{std::move(options)} {
    log::JournalOptions journal;
    journal.directory = options_.directory;
    journal.file_bytes = file_bytes_for(options_);
    journal.total_bytes_max = options_.quota_bytes;
    journal.keep_free_bytes = options_.keep_free_bytes;
    journal.reserve_bytes = options_.reserve_bytes;
    journal.leave_free_bytes = options_.leave_free_bytes;
    journal.erase_every = options_.erase_every;
    journal.on_over_limit = [this](ContainerId lane) { pinning_lanes_.insert(lane.number()); };
    ledgers_max_ = std::min<std::size_t>(
        kLedgersMax, journal.file_bytes / 4 / (log::LogStateItem::kBytes + log::LogStateItem::kMaxAnchorBytes));

    log::JournalVariant variant;
    variant.format_version = log::kBookieFormatVersion;
    variant.entry_bytes_max = kEntryBytesMax;
    variant.salvage = true;
    variant.numbers_only_rise = true;
    variant.yields_between_commits = false;
    variant.gather_max = options_.gather_max;
    if (options_.shares_disk_with_storage)
        variant.backlog_bytes = [this] { return ledger_bytes() + journal_->room_in_hand(); };
    // Takeovers may copy all that a small journal holds, so its reserve gets as much of the disk as its entries can. On
    // the storage's disk, that is a quarter of a half, because three journals and the storage each have a copy.
    variant.reserve_part = options_.shares_disk_with_storage ? 8 : 2;
    variant.on_entry = [this](std::uint32_t lane, log::Index index, ByteView body) {
        if (const auto name = name_of_entry(body)) replayed_[lane].push_back({index.number(), *name});
    };
    variant.on_commit = [this](std::chrono::nanoseconds took) { note_commit(took); };
    journal.on_failure = [this](const Error& error) {
        failure_ = error.detail();
        if (options_.on_failure) options_.on_failure(error);
    };
    journal_ = std::make_unique<log::JournalImpl>(runtime_, std::move(journal), std::move(variant));
}

LedgerStore::~LedgerStore() = default;

Task<Result<void>> LedgerStore::open() {
    const std::uint64_t least = kQuotaFilesLeast * file_bytes_for(options_);
    if (options_.quota_bytes != 0 && options_.quota_bytes < least) {
        co_return Error{ErrorCode::kInvalidArgument, "a journal quota of " + std::to_string(options_.quota_bytes) +
                                                         " bytes is too small: a bookie needs " +
                                                         std::to_string(least)};
    }
    MR_CO_TRY_VOID(co_await journal_->recover_and_start());
    MR_CO_TRY_VOID(co_await load_ledgers());
    co_await check_disk();
    if (!failure_.empty()) co_return Error{ErrorCode::kIo, failure_};
    upkeep_.spawn(runtime_.executor, [this] { return finish_writes(); });
    start_upkeep();
    co_return ok();
}

Task<void> LedgerStore::close() {
    stopping_ = true;
    stop_.notify_all();
    write_queued_.notify_all();
    co_await upkeep_.close();
    co_await journal_->close();
}

Task<Result<void>> LedgerStore::load_ledgers() {
    for (const auto& [lane_id, lane] : journal_->slots()) {
        if (lane_id.number() == log::kLossLog) continue;
        next_lane_ = lane_id.number() + 1;
        std::optional<LedgerState> state;
        if (!lane->anchor.empty()) {
            auto decoded = decode_state(lane->anchor);
            if (!decoded) co_return std::move(decoded).error().while_doing(options_.directory);
            state = std::move(*decoded);
        }
        const std::optional<LedgerState> stored = state;
        const std::vector<Replayed>& replayed = replayed_[lane_id.number()];
        if (!state && !replayed.empty() && lane->entries.contains(log::Index{replayed.back().index})) {
            // Damage took the ledger's state, but its entries are worth serving.
            state = {.id = replayed.back().name.ledger, .fenced = true, .lost_entries = true};
        }
        if (!state || ledgers_.contains(state->id)) {
            // Only damage leaves anything here, such as a ledger whose removal was lost.
            if (state || lane->entries.first() < lane->entries.next()) MR_CO_TRY_VOID(co_await clear(*lane));
            free_lanes_.insert(lane_id.number());
            continue;
        }
        const auto ledger = std::make_shared<Ledger>();
        ledger->lane = lane.get();
        ledger->state = *state;
        ledger->stored = stored;
        ledger->first_needed = lane->entries.first().number();
        load_entries(*ledger);
        had_damage_ = had_damage_ || state->lost_entries;
        ledgers_.emplace(state->id, ledger);
        by_lane_.emplace(lane_id.number(), ledger);
    }
    replayed_.clear();
    if (!journal_->salvaged().empty()) damage_ = journal_->salvaged();
    co_return ok();
}

void LedgerStore::load_entries(Ledger& ledger) {
    const log::EntryIndex& lane = ledger.lane->entries;
    std::uint64_t lost = lane.next().number() - lane.first().number();
    for (const Replayed& one : replayed_[ledger.lane->id.number()]) {
        if (!lane.contains(log::Index{one.index}) || one.name.ledger != ledger.state.id) continue;
        put(ledger, {one.name.id, one.index});
        ledger.last_confirmed = std::max(ledger.last_confirmed, one.name.last_confirmed);
        --lost;
    }
    if (lost == 0 || MR_MUTANT("bookie.damage_is_absence")) return;
    ledger.state.lost_entries = true;
    found_damage(options_.directory + " has lost " + counted(lost, "entry", "entries") + " of ledger " +
                 to_string(ledger.state.id));
}

LedgerStore::LedgerPtr LedgerStore::find(LedgerId id) const {
    const auto found = ledgers_.find(id);
    return found == ledgers_.end() ? nullptr : found->second;
}

// A new ledger exists only in memory until store_state().
Result<LedgerStore::LedgerPtr> LedgerStore::find_or_create(LedgerId id, bool by_its_writer) {
    if (LedgerPtr known = find(id)) return known;
    if (ledgers_.size() >= ledgers_max_) {
        return Error{
            ErrorCode::kNoSpace,
            "the bookie holds " + std::to_string(ledgers_.size()) +
                " ledgers, its limit; old ones go once long-term storage has their events, and more nodes share them"};
    }
    const std::uint32_t lane = free_lanes_.empty() ? next_lane_++ : free_lanes_.extract(free_lanes_.begin()).value();
    auto ledger = std::make_shared<Ledger>();
    ledger->lane = &journal_->slot_of(ContainerId{lane});
    // Only its writer's header proves that a ledger is new. Otherwise a loss may have taken all trace of it.
    ledger->state = {.id = id, .fenced = !by_its_writer, .loss_epoch = by_its_writer ? loss_epoch() : 0};
    ledger->first_needed = ledger->lane->entries.next().number();
    ledgers_.emplace(id, ledger);
    by_lane_.emplace(lane, ledger);
    ++changes_;
    return ledger;
}

Status LedgerStore::refuse(Status status, LedgerId id, const std::string& why) {
    MR_LOG_WARN("bookie refused a request", {"ledger", id.number()}, {"status", to_string(status)}, {"reason", why});
    return status;
}

// A later copy of an entry replaces the earlier one.
void LedgerStore::put(Ledger& ledger, Place place) {
    const log::EntryIndex& lane = ledger.lane->entries;
    ledger.bytes += lane.at(log::Index{place.index}).bytes;
    if (ledger.places.empty() || ledger.places.back().id < place.id) {
        ledger.places.push_back(place);
    } else if (Place* known = ledger.place_of(place.id)) {
        ledger.bytes -= lane.at(log::Index{known->index}).bytes;
        known->index = place.index;
    } else {
        ledger.places.insert(std::ranges::lower_bound(ledger.places, place.id, {}, &Place::id), place);
    }
}

// Makes the ledger's state and first_needed durable. The caller is a Writer, or adds an entry.
Task<Result<void>> LedgerStore::store_state(LedgerPtr ledger) {
    log::LogSlot& lane = *ledger->lane;
    while (ledger->stored != ledger->state || lane.entries.first().number() < ledger->first_needed) {
        if (ledger->storing) {
            co_await ledger->changed.wait();
            continue;
        }
        // The journal refuses the promise only together with the record behind it, so one wait covers both.
        if (lane.epoch == 0) MR_CO_TRY_VOID(journal_->promise(lane));
        const LedgerState state = ledger->state;
        ledger->storing = true;
        const Result<void> stored =
            co_await until_durable(journal_->truncate(lane, log::Index{ledger->first_needed}, encode_state(state)));
        ledger->storing = false;
        ledger->changed.notify_all();
        MR_CO_TRY_VOID(stored);
        ledger->stored = state;
    }
    co_return ok();
}

Task<Status> LedgerStore::fence(LedgerId id) {
    if (id.number() < 0) co_return refuse(Status::kBadRequest, id, "the ledger's id is negative");
    for (LedgerPtr old = find(id); old && old->removing; old = find(id)) co_await old->changed.wait();
    const Result<LedgerPtr> found = find_or_create(id, false);
    if (!found) co_return refuse(Status::kIo, id, found.error().detail());
    const LedgerPtr& ledger = *found;
    const Writer writer{*ledger};
    if (!ledger->state.fenced || !ledger->stored) metrics_.fences.add();
    ledger->state.fenced = true;
    if (!MR_MUTANT("bookie.fence_in_memory_only")) {
        const Result<void> stored = co_await store_state(ledger);
        if (!stored) co_return refuse(Status::kIo, id, "the fence was not stored: " + stored.error().detail());
    }
    if (!MR_MUTANT("bookie.fence_overtakes_adds")) co_await wait_for_adds(ledger);
    co_return Status::kOk;
}

Task<void> LedgerStore::wait_for_adds(LedgerPtr ledger) {
    const auto is_earlier = [last = last_ticket_](const auto& one) { return one.second.ticket <= last; };
    while (std::ranges::any_of(ledger->adding, is_earlier)) co_await ledger->changed.wait();
}

Task<Status> LedgerStore::settle(LedgerId id) {
    if (LedgerPtr ledger = find(id)) co_await wait_for_adds(std::move(ledger));
    co_return failure_.empty() ? Status::kOk : Status::kIo;
}

Task<LedgerStore::Found> LedgerStore::read(LedgerId id, EntryId entry, ledger::Fence fencing) {
    if (fencing == ledger::Fence::kYes) {
        if (const Status fenced = co_await fence(id); fenced != Status::kOk) co_return Found{fenced};
    }
    // After a failure, an add of unknown fate may appear at the next start.
    if (!failure_.empty()) co_return Found{Status::kIo};
    const LedgerPtr ledger = find(id);
    if (!ledger) co_return Found{is_distrusted() ? Status::kIo : Status::kNoLedger};
    if (entry == ledger::kNoEntry && !ledger->places.empty()) entry = ledger->places.back().id;
    Result<Bytes> bytes = co_await read_entry(ledger, entry);
    if (bytes) co_return Found{Status::kOk, std::move(*bytes)};
    if (bytes.error().is(ErrorCode::kNotFound)) co_return Found{is_unsure(*ledger) ? Status::kIo : Status::kNoEntry};
    if (MR_MUTANT("bookie.damage_is_absence")) co_return Found{Status::kNoEntry};
    co_return Found{refuse(Status::kIo, id, bytes.error().detail())};
}

// kNotFound only if the ledger has no place for the entry.
Task<Result<Bytes>> LedgerStore::read_entry(LedgerPtr ledger, EntryId entry) {
    for (const Place* place = ledger->place_of(entry); place != nullptr;) {
        const std::uint64_t index = place->index;
        Result<Bytes> bytes = co_await journal_->read(*ledger->lane, log::Index{index}, 0, kEntryBytesMax);
        if (bytes) {
            ledger->unreadable.erase(entry);
            co_return bytes;
        }
        place = ledger->place_of(entry);
        if (place == nullptr || place->index != index) continue;  // compaction moved or dropped it meanwhile
        if (ledger->removing || bytes.error().is(ErrorCode::kNotFound))
            co_return Error{ErrorCode::kUnavailable,
                            "the ledger is being removed or its file is gone: " + bytes.error().detail()};
        if (!bytes.error().is(ErrorCode::kClosed) && ledger->unreadable.insert(entry).second) {
            found_damage("entry " + to_string(entry) + " of ledger " + to_string(ledger->state.id) +
                         " is unreadable: " + bytes.error().detail());
        }
        co_return bytes;
    }
    co_return Error{ErrorCode::kNotFound, "no such entry"};
}

std::size_t LedgerStore::bytes_at_most(LedgerId id, EntryId entry) const {
    const LedgerPtr ledger = find(id);
    const Place* place = ledger && !ledger->removing ? ledger->place_of(entry) : nullptr;
    return place == nullptr ? kEntryBytesMax : ledger->lane->entries.at(log::Index{place->index}).bytes;
}

Status LedgerStore::list_entries(LedgerId id, std::vector<Run>& runs) const {
    const LedgerPtr ledger = find(id);
    if (!ledger) return is_distrusted() ? Status::kIo : Status::kNoLedger;
    if (is_damaged(*ledger)) return Status::kIo;
    for (const Place& place : ledger->places) {
        if (runs.empty() || place.id.number() - runs.back().first.number() != runs.back().count) {
            if (runs.size() == kRunsMax) return refuse(Status::kIo, id, "the ledger has too many gaps to list");
            runs.push_back({place.id, 0});
        }
        ++runs.back().count;
    }
    return Status::kOk;
}

EntryId LedgerStore::last_confirmed(LedgerId id) const {
    const LedgerPtr ledger = find(id);
    return ledger ? ledger->last_confirmed : ledger::kNoEntry;
}

Bytes LedgerStore::announcement(LedgerId id) const {
    const LedgerPtr ledger = find(id);
    return ledger ? ledger->announcement : Bytes{};
}

Status LedgerStore::announce(LedgerId id, EntryId confirmed, Bytes announcement) {
    const LedgerPtr ledger = find(id);
    if (!ledger) return Status::kNoLedger;
    if (confirmed >= ledger->last_confirmed) {
        ledger->last_confirmed = confirmed;
        ledger->announcement = std::move(announcement);
    }
    return Status::kOk;
}

Task<Result<void>> LedgerStore::remove(LedgerId id) {
    LedgerPtr ledger = find(id);
    while (ledger && ledger->removing) {
        co_await ledger->changed.wait();
        ledger = find(id);
    }
    if (!ledger) co_return ok();
    ledger->removing = true;
    while (ledger->writers > 0 || !ledger->adding.empty()) co_await ledger->changed.wait();
    Result<void> cleared = co_await clear(*ledger->lane);
    ledger->changed.notify_all();
    if (!cleared) {
        ledger->removing = false;
        co_return std::move(cleared).error().while_doing("remove ledger " + to_string(id));
    }
    const std::uint32_t lane = ledger->lane->id.number();
    ledgers_.erase(id);
    ++changes_;
    by_lane_.erase(lane);
    pinning_lanes_.erase(lane);
    free_lanes_.insert(lane);
    co_return ok();
}

Task<Result<void>> LedgerStore::clear(log::LogSlot& lane) {
    if (lane.epoch == 0) co_return ok();  // nothing was ever written to it
    co_return co_await until_durable(journal_->truncate(lane, lane.entries.next(), {}));
}

std::vector<HeldLedger> LedgerStore::ledgers() const {
    std::vector<HeldLedger> all;
    all.reserve(ledgers_.size());
    for (const auto& [id, ledger] : ledgers_) {
        all.push_back({id, ledger->state.owner, ledger->places.size(), ledger->bytes, ledger->state.fenced,
                       is_damaged(*ledger), pinning_lanes_.contains(ledger->lane->id.number())});
    }
    return all;
}

Task<Result<void>> LedgerStore::distrust(std::string reason) {
    MR_CO_TRY_VOID(co_await until_durable(journal_->promise(journal_->slot_of(ContainerId{log::kLossLog}))));
    found_damage(std::move(reason));
    co_return ok();
}

// The anchor of kLossLog holds the loss epoch that an operator has accepted.
Task<Result<void>> LedgerStore::trust() {
    if (!is_distrusted()) co_return ok();
    ByteBuffer accepted;
    LittleEndianWriter{accepted}.u64(loss_epoch());
    log::LogSlot& slot = journal_->slot_of(ContainerId{log::kLossLog});
    co_return co_await until_durable(journal_->truncate(slot, slot.entries.first(), Bytes{std::move(accepted)}));
}

bool LedgerStore::is_distrusted() const {
    if (loss_epoch() == 0) return false;
    const Bytes& accepted = journal_->slots().at(ContainerId{log::kLossLog})->anchor;
    return accepted.empty() || LittleEndianReader{accepted.view()}.u64() != loss_epoch();
}

std::uint64_t LedgerStore::loss_epoch() const {
    const auto found = journal_->slots().find(ContainerId{log::kLossLog});
    return found == journal_->slots().end() ? 0 : found->second->epoch;
}

bool LedgerStore::is_unsure(const Ledger& ledger) const {
    if (MR_MUTANT("bookie.damage_is_absence")) return false;
    return ledger.state.lost_entries || (ledger.state.loss_epoch != loss_epoch() && is_distrusted());
}

void LedgerStore::found_damage(std::string what) {
    had_damage_ = true;
    damage_ = std::move(what);
    MR_LOG_WARN("bookie found damage", {"damage", damage_});
}

const InstanceId& LedgerStore::instance() const { return journal_->store(); }

std::uint64_t LedgerStore::written() const { return journal_->durable_batches(); }

std::uint64_t LedgerStore::written_before_open() const { return journal_->batches_before_open(); }

}  // namespace millrace::bookie
