// SPDX-License-Identifier: Apache-2.0
//
// Implements group commit: writes queued records to disk and acknowledges them. rotation.cc starts the next file.
#include "segmentstore/log/journal/journal.h"

#include <algorithm>

#include "common/base/crc32c_pieces.h"
#include "common/runtime/assert_on.h"
#include "common/runtime/executor.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/journal/journal_impl.h"
#include "segmentstore/log/journal/single_log.h"

namespace millrace::log {

namespace {

constexpr std::uint64_t kMinFileBytes = 1024 * 1024;
constexpr std::uint64_t kMaxFileBytes = 1024ull * 1024 * 1024;
// After this much idle time, the journal writes a witness: an empty batch that proves that the last one was synced.
constexpr std::chrono::milliseconds kWitnessDelay{20};
// The part of each file reserved for promises, truncations and lists of retired files.
constexpr std::uint64_t kReserveMax = 1024 * 1024;
constexpr std::uint64_t kReserveFraction = 8;
// Record headers have their own limit, this fraction of batch_bytes_max, so entries can use all of batch_bytes_max.
constexpr std::uint64_t kHeaderPart = 16;
// The loop gets a turn between two commits only if the second has at most this many bytes so far.
constexpr std::size_t kTurnBytesMax = 64 * 1024;
// A turn is long if a fast disk could have made a commit meanwhile.
constexpr std::chrono::microseconds kLongTurn{400};
// After a long turn, the journal offers none for this many times as long.
constexpr int kRestPerLongTurn = 20;
constexpr std::chrono::nanoseconds kTurnRestMax = std::chrono::milliseconds{100};

Result<void> check_options(const JournalOptions& options) {
    const std::uint64_t bytes = options.file_bytes;
    if (bytes < kMinFileBytes || bytes > kMaxFileBytes || bytes % kBlockBytes != 0) {
        return Error{ErrorCode::kInvalidArgument, "journal files of " + std::to_string(bytes) +
                                                      " bytes: it can be 1 MiB to 1 GiB, in multiples of 4096"};
    }
    if (options.directory.empty()) return Error{ErrorCode::kInvalidArgument, "the journal needs a directory"};
    return ok();
}

}  // namespace

Task<Result<std::unique_ptr<Journal>>> Journal::open(Runtime runtime, JournalOptions options) {
    auto journal = std::make_unique<JournalImpl>(runtime, std::move(options));
    MR_CO_TRY_VOID(co_await journal->recover_and_start());
    std::unique_ptr<Journal> opened = std::move(journal);
    co_return std::move(opened);
}

// A batch and a file's initial records each get a quarter of a file. Both therefore always fit into a new file, so
// recovery can rewrite an unproven batch.
JournalImpl::JournalImpl(Runtime runtime, JournalOptions options, JournalVariant variant)
    : runtime_{runtime},
      options_{std::move(options)},
      variant_{std::move(variant)},
      entry_bytes_max_{std::min<std::size_t>(variant_.entry_bytes_max, options_.file_bytes / 4)},
      batch_bytes_max_{std::min<std::size_t>(options_.batch_bytes_max, options_.file_bytes / 4)},
      reader_{runtime_, options_.directory, !MR_MUTANT("journal.skip_record_checksum")},
      files_{runtime_,
             options_,
             variant_,
             {[this] { return needs_next_file(); },
              [this] {
                  if (options_.on_space_freed) options_.on_space_freed();
              },
              [this] { ask_for_truncation(); }}} {}

Task<Result<void>> JournalImpl::recover_and_start() {
    MR_CO_TRY_VOID(check_options(options_));
    MR_CO_TRY_VOID(co_await runtime_.disk.create_directories(options_.directory));
    MR_CO_TRY(Recovered recovered, co_await recover(runtime_, options_.directory, variant_));
    MR_CO_TRY_VOID(check_store(recovered, options_.store, options_.directory));
    if (recovered.store) {
        store_ = *recovered.store;
    } else {
        runtime_.random.fill(store_);
    }
    for (auto& [id, log] : recovered.logs) {
        LogSlot& slot = slot_of(ContainerId{id});
        slot.epoch = log.epoch;
        slot.entries = std::move(log.entries);
        slot.anchor = Bytes::copy_of(log.anchor);
    }
    batches_before_open_ = recovered.next_batch_seq - 1;
    salvaged_ = recovered.salvaged;
    if (!recovered.torn.empty()) MR_LOG_WARN("journal tail dropped", {"where", recovered.torn});
    MR_CO_TRY_VOID(co_await files_.open(store_, recovered.next_file_seq, recovered.total_bytes));
    MR_CO_TRY_VOID(co_await start_first_file(recovered));
    co_await tidy_up(recovered);
    co_await files_.fill_reserve();

    stats_.direct = active_.file->direct();
    std::uint64_t entries = 0;
    for (const auto& [id, slot] : slots_) entries += slot->entries.next().number() - slot->entries.first().number();
    MR_LOG_INFO("journal opened", {"directory", options_.directory}, {"logs", slots_.size()}, {"entries", entries},
                {"files", sealed_.size() + 1}, {"direct_io", stats_.direct ? "yes" : "no"});
    gate_.spawn(runtime_.executor, [this] { return commit_loop(); });
    gate_.spawn(runtime_.executor, [this] { return erase_now_and_then(); });
    co_return ok();
}

Task<Result<std::unique_ptr<DurableLog>>> JournalImpl::take_over(ContainerId log) {
    MR_ASSERT_ON(runtime_.executor);
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    LogSlot& slot = slot_of(log);
    if (slot.owned) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "log " + to_string(log) + " has an owner in this process, which must close it first"};
    }
    slot.owned = true;
    const Result<PendingPtr> promise = submit(slot, RecordType::kPromise, {}, 0);
    Result<Index> durable = promise ? Result<Index>{} : Result<Index>{promise.error()};
    if (promise) durable = co_await (*promise)->done.wait();
    if (!durable) {
        slot.owned = false;
        co_return std::move(durable).error().while_doing("take over log " + to_string(log));
    }
    std::unique_ptr<DurableLog> owner = std::make_unique<SingleLog>(*this, slot);
    co_return std::move(owner);
}

LogSlot& JournalImpl::slot_of(ContainerId log) {
    std::unique_ptr<LogSlot>& place = slots_[log];
    if (!place) {
        place = std::make_unique<LogSlot>();
        place->id = log;
    }
    return *place;
}

Result<PendingPtr> JournalImpl::promise(LogSlot& slot) {
    if (closing_) return Error{ErrorCode::kClosed, "the journal is closed"};
    return submit(slot, RecordType::kPromise, {}, 0);
}

Task<void> JournalImpl::close() {
    MR_ASSERT_ON(runtime_.executor);
    gate_.shut();
    files_.shut();
    closing_ = true;
    wake_.notify_all();
    gathered_.notify_all();
    erasure_wake_.notify_all();
    co_await gate_.close();
    co_await files_.close();
}

Journal::Stats JournalImpl::stats() const {
    Stats stats = stats_;
    stats.files = sealed_.size() + 1 + files_.ready();
    stats.recycled = files_.recycled();
    stats.failed = failure_.has_value();
    return stats;
}

std::chrono::nanoseconds JournalImpl::waits_for() const {
    return writing_since_ ? runtime_.clock.now() - *writing_since_ : std::chrono::nanoseconds{0};
}

std::string JournalImpl::stall() const {
    if (waits_for() <= kStallAfter) return {};
    return "the disk has stalled: a write to '" + options_.directory + "' has taken more than " +
           std::to_string(kStallAfter.count()) + " seconds. Check the disk with dmesg, and thaw a frozen file system";
}

Result<PendingPtr> JournalImpl::append(LogSlot& slot, std::vector<Bytes> pieces, bool may_use_reserve,
                                       std::optional<std::uint32_t> crc) {
    if (closing_) return Error{ErrorCode::kClosed, "the journal is closed"};
    std::size_t bytes = 0;
    for (const Bytes& piece : pieces) bytes += piece.size();
    if (bytes == 0 || bytes > entry_bytes_max_) {
        return Error{ErrorCode::kTooLarge, "an entry of " + std::to_string(bytes) + " bytes: it can have 1 to " +
                                               std::to_string(entry_bytes_max_)};
    }
    MR_TRY(PendingPtr pending, submit(slot, RecordType::kEntry, std::move(pieces), bytes, crc));
    pending->may_use_reserve = may_use_reserve;
    return pending;
}

Result<PendingPtr> JournalImpl::truncate(LogSlot& slot, Index first_needed, Bytes anchor) {
    if (closing_) return Error{ErrorCode::kClosed, "the journal is closed"};
    if (anchor.size() > DurableLog::kMaxAnchorBytes) {
        return Error{ErrorCode::kTooLarge, "an anchor of " + std::to_string(anchor.size()) + " bytes: it can have " +
                                               std::to_string(DurableLog::kMaxAnchorBytes)};
    }
    if (first_needed < slot.entries.first() || first_needed > slot.entries.next()) {
        return Error{ErrorCode::kInvalidArgument, "log " + to_string(slot.id) + " cannot be truncated to entry " +
                                                      to_string(first_needed) + ": it has " +
                                                      to_string(slot.entries.first()) + " up to before " +
                                                      to_string(slot.entries.next())};
    }
    const std::size_t bytes = anchor.size();
    MR_TRY(PendingPtr pending, submit(slot, RecordType::kTruncate, {std::move(anchor)}, bytes));
    pending->first_needed = first_needed;
    return pending;
}

Task<Result<Bytes>> JournalImpl::read(LogSlot& slot, Index index, std::size_t offset, std::size_t length) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const auto missing = [&] {
        return Error{ErrorCode::kNotFound, "log " + to_string(slot.id) + " has no entry " + to_string(index) +
                                               "; it has " + to_string(slot.entries.first()) + " up to before " +
                                               to_string(slot.entries.next())};
    };
    if (!slot.entries.contains(index)) co_return missing();
    Result<Bytes> bytes = co_await reader_.read(slot.entries, index, offset, length, slot.reads);
    // The entry was truncated during the read, and its file may already be recycled.
    if (!bytes && !slot.entries.contains(index)) co_return missing();
    co_return bytes;
}

Result<PendingPtr> JournalImpl::submit(LogSlot& slot, RecordType type, std::vector<Bytes> pieces, std::size_t bytes,
                                       std::optional<std::uint32_t> crc) {
    if (failure_) return Error{ErrorCode::kClosed, "the journal has failed: " + failure_->detail()};
    if (queue_bytes_ + bytes > options_.queue_bytes_max) {
        return Error{ErrorCode::kTooLarge,
                     "the journal's queue would hold more than " + std::to_string(options_.queue_bytes_max) + " bytes"};
    }
    auto pending = std::make_shared<Pending>();
    pending->slot = &slot;
    pending->type = type;
    pending->pieces = std::move(pieces);
    pending->bytes = bytes;
    pending->crc = crc ? *crc : crc32c_of_pieces(pending->pieces);
    gathering_.note_arrival(queue_.empty());
    queue_.push_back(pending);
    queue_bytes_ += bytes;
    wake_.notify_all();
    if (type != RecordType::kEntry || has_gathered_enough()) gathered_.notify_all();
    return pending;
}

Task<void> JournalImpl::commit_loop() {
    bool was_idle = true;
    std::optional<MonotonicTime> next_sync;
    MonotonicTime next_turn = MonotonicTime::min();
    while (!failure_) {
        if (must_leave_active_file()) {
            writing_since_ = runtime_.clock.now();
            co_await leave_active_file();
        } else if (!queue_.empty()) {
            if (options_.sync_interval.count() > 0) {
                while (next_sync && runtime_.clock.now() < *next_sync && queue_bytes_ < batch_bytes_max_ / 2 &&
                       !closing_)
                    co_await wake_.wait_until(runtime_.clock, *next_sync);
                next_sync = runtime_.clock.now() + options_.sync_interval;
            }
            if (const auto end = gathering_.begin(was_idle)) co_await gather_until(*end);
            // The logs hold their newest operations back until the last commit has completed. Let them add those now,
            // or they would miss this commit. A loop with many busy connections would leave the disk idle for too long.
            if (variant_.yields_between_commits && !was_idle && queue_bytes_ <= kTurnBytesMax &&
                runtime_.clock.now() >= next_turn) {
                const MonotonicTime began = runtime_.clock.now();
                co_await yield();
                const std::chrono::nanoseconds took = runtime_.clock.now() - began;
                if (took > kLongTurn) next_turn = began + std::min(kRestPerLongTurn * took, kTurnRestMax);
            }
            writing_since_ = runtime_.clock.now();
            co_await commit_some();
            if (options_.on_written) options_.on_written();
            was_idle = queue_.empty();
        } else if (closing_) {
            // Sync the witness, so that a clean shutdown leaves no unproven batch for the next start.
            if (witness_due_) {
                co_await write_witness(true);
            } else if (active_.last_batch > synced_through_) {
                const Result<void> synced = co_await active_.file->sync();
                if (!synced) fail(synced.error());
            }
            break;
        } else if (witness_due_) {
            const bool woken = co_await wake_.wait_until(runtime_.clock, runtime_.clock.now() + kWitnessDelay);
            if (!woken && queue_.empty() && !closing_) {
                writing_since_ = runtime_.clock.now();
                co_await write_witness(false);
            }
        } else {
            co_await wake_.wait();
        }
        writing_since_.reset();
    }
}

bool JournalImpl::has_gathered_enough() const {
    return queue_.size() >= Gathering::kEnoughEntries || queue_bytes_ >= Gathering::kEnoughBytes;
}

// Only entries wait. A takeover must not wait for its fence.
Task<void> JournalImpl::gather_until(MonotonicTime end) {
    const auto is_urgent = [this] {
        return closing_ ||
               std::ranges::any_of(queue_, [](const PendingPtr& one) { return one->type != RecordType::kEntry; });
    };
    if (!has_gathered_enough() && !is_urgent()) co_await gathered_.wait_until(runtime_.clock, end);
    if (has_gathered_enough() || !is_urgent()) gathering_.end(has_gathered_enough());
}

Task<void> JournalImpl::commit_some() {
    if (!head_fits()) {
        const Result<void> rotated = co_await rotate(queue_.front()->may_use_reserve);
        if (!rotated && !rotated.error().is(ErrorCode::kNoSpace)) {
            fail(rotated.error());
            co_return;
        }
        if (!head_fits()) {
            // If an entry does not fit, refuse only entries. Records that free space can still use the reserve.
            refuse_queued(rotated
                              ? Error{ErrorCode::kNoSpace, "journal files of " + std::to_string(options_.file_bytes) +
                                                               " bytes are too small for the current number of files"}
                              : rotated.error(),
                          queue_.front()->type == RecordType::kEntry);
            co_return;
        }
    }
    const std::vector<PendingPtr> batch = take_batch();
    std::size_t body_bytes = 0;
    for (const PendingPtr& pending : batch) body_bytes += pending->bytes;

    builder_.start(batch.size(), body_bytes);
    std::map<LogSlot*, std::pair<std::uint64_t, std::uint64_t>> positions;  // next index and epoch
    std::vector<EntryLocation> locations;
    locations.reserve(batch.size());
    for (const PendingPtr& pending : batch) {
        LogSlot& slot = *pending->slot;
        auto& [next_index, epoch] =
            positions.try_emplace(&slot, slot.entries.next().number(), slot.epoch).first->second;
        RecordHeader header;
        header.type = pending->type;
        header.log = slot.id.number();
        if (pending->type == RecordType::kRetired) {
            header.log = 0;
        } else if (pending->type == RecordType::kPromise) {
            header.epoch = epoch = std::max(epoch + 1, options_.epoch_min);
        } else {
            header.epoch = epoch;
            header.index = pending->type == RecordType::kEntry ? next_index++ : pending->first_needed.number();
        }
        const std::uint32_t body_at = builder_.add(header, pending->pieces, pending->crc);
        locations.push_back(EntryLocation{active_.header.file_seq, static_cast<std::uint32_t>(active_.end + body_at),
                                          header.body_bytes, header.body_crc});
    }
    BatchHeader header = next_batch_header();
    const ByteView bytes = builder_.finish(header, active_.header.salt);
    active_.previous_crc = header.header_crc;
    const MonotonicTime began = runtime_.clock.now();

    const bool ahead = MR_MUTANT("journal.acknowledge_before_sync");
    const Result<void> durable = co_await write_batch(bytes, !ahead);
    if (!durable) {
        for (const PendingPtr& pending : batch) {
            pending->done.set(Error{ErrorCode::kIo, "journal: " + durable.error().detail(), Fate::kUnknown});
        }
        fail(durable.error());
        co_return;
    }
    if (ahead) {
        publish(batch, locations);
        const Result<void> synced = co_await active_.file->sync();
        if (!synced) fail(synced.error());
        synced_through_ = next_batch_ - 1;
        co_return;
    }
    synced_through_ = active_.last_batch;
    witness_due_ = true;
    const std::chrono::nanoseconds took = runtime_.clock.now() - began;
    metrics_.commit_seconds.observe(std::chrono::duration<double>{took}.count());
    if (variant_.on_commit) variant_.on_commit(took);
    publish(batch, locations);
    files_.set_active_used(static_cast<double>(active_.end) / static_cast<double>(active_.header.file_bytes));
    files_.prepare_in_background();
}

std::vector<PendingPtr> JournalImpl::take_batch() {
    std::vector<PendingPtr> batch;
    std::uint64_t bodies = 0;
    bool entries = false;
    while (!queue_.empty()) {
        const std::size_t bytes = queue_.front()->bytes;
        const std::uint64_t records = batch.size() + 1;
        entries = entries || queue_.front()->type == RecordType::kEntry;
        const bool small_enough =
            bodies + bytes <= batch_bytes_max_ && records * RecordHeader::kBytes <= batch_bytes_max_ / kHeaderPart;
        const bool has_room = fits(batch_bytes(records, bodies + bytes), entries ? entry_reserve() : kBlockBytes);
        if (!batch.empty() && (!small_enough || !has_room || !may_enter_active(*queue_.front()))) break;
        bodies += bytes;
        batch.push_back(std::move(queue_.front()));
        queue_.pop_front();
    }
    queue_bytes_ -= bodies;
    return batch;
}

// Always keeps at least one block free for the kContinued mark.
bool JournalImpl::fits(std::uint64_t batch, std::uint64_t kept_back) const {
    return active_.end + batch + kept_back <= active_.header.file_bytes;
}

std::uint64_t JournalImpl::entry_reserve() const {
    return align_up(std::min(kReserveMax, active_.header.file_bytes / kReserveFraction));
}

bool JournalImpl::head_fits() const {
    const Pending& head = *queue_.front();
    return may_enter_active(head) &&
           fits(batch_bytes(1, head.bytes), head.type == RecordType::kEntry ? entry_reserve() : kBlockBytes);
}

Task<Result<void>> JournalImpl::write_batch(ByteView batch, bool sync) {
    File& file = *active_.file;
    Task<Result<void>> write = sync ? file.write_and_sync(active_.end, batch) : file.write_at(active_.end, batch);
    Result<void> written = co_await std::move(write);
    if (written) {
        active_.end += batch.size();
        active_.last_batch = next_batch_++;
        ++stats_.batches;
        metrics_.batches.add();
        metrics_.written_bytes.add(batch.size());
    }
    co_return written;
}

void JournalImpl::publish(const std::vector<PendingPtr>& batch, const std::vector<EntryLocation>& locations) {
    for (std::size_t i = 0; i < batch.size(); ++i) {
        Pending& pending = *batch[i];
        LogSlot& slot = *pending.slot;
        switch (pending.type) {
            case RecordType::kEntry:
                publish_entry(pending, locations[i]);
                break;
            case RecordType::kPromise:
                slot.epoch = std::max(slot.epoch + 1, options_.epoch_min);
                pending.done.set(slot.entries.next());
                break;
            case RecordType::kTruncate:
                slot.entries.drop_before(pending.first_needed);
                all_files_live_ = false;
                slot.reads.ahead = nullptr;
                slot.anchor = std::move(pending.pieces.front());
                pending.done.set(pending.first_needed);
                break;
            case RecordType::kRetired:
                retiring_ = false;
                dispose_of_retired(pending.pieces.front());
                break;
            case RecordType::kLogState:
            case RecordType::kFileList:
                MR_CHECK(false);  // only a file's first batch holds these record types
        }
    }
    metrics_.queue_bytes.set(static_cast<double>(queue_bytes_));
    retire_dead_files();
}

void JournalImpl::publish_entry(Pending& pending, EntryLocation location) {
    LogSlot& slot = *pending.slot;
    const Index index = slot.entries.next();
    slot.entries.push_back(location);
    active_.use.add(slot.id.number(), index.number());
    ++stats_.entries;
    stats_.entry_bytes += pending.bytes;
    metrics_.entries.add();
    metrics_.entry_bytes.add(pending.bytes);
    stats_.full = false;
    pending.done.set(index);
}

Task<void> JournalImpl::write_witness(bool sync) {
    witness_due_ = false;
    if (!fits(kBlockBytes)) co_return;  // the next file's first batch serves as the witness
    builder_.start(0, 0);
    BatchHeader header = next_batch_header();
    const ByteView bytes = builder_.finish(header, active_.header.salt);
    active_.previous_crc = header.header_crc;
    const Result<void> written = co_await write_batch(bytes, sync);
    if (!written) fail(written.error());
}

void JournalImpl::refuse_queued(const Error& error, bool entries_only) {
    if (!stats_.full) MR_LOG_WARN("journal full", {"reason", error.detail()});
    stats_.full = true;
    // Refuse all queued entries, so that none overtakes the one that did not fit.
    std::deque<PendingPtr> kept;
    for (PendingPtr& pending : std::exchange(queue_, {})) {
        if (entries_only && pending->type != RecordType::kEntry) {
            kept.push_back(std::move(pending));
            continue;
        }
        queue_bytes_ -= pending->bytes;
        metrics_.refused.add();
        if (pending->type == RecordType::kRetired) retiring_ = false;
        pending->done.set(Error{ErrorCode::kNoSpace, error.detail()});
    }
    queue_ = std::move(kept);
}

void JournalImpl::fail(const Error& error) {
    if (failure_) return;
    failure_ = error;
    // kClosed is expected during shutdown, so do not log it.
    if (!error.is(ErrorCode::kClosed)) {
        MR_LOG_ERROR("journal failed", {"directory", options_.directory}, {"error", error.to_string()});
    }
    for (const PendingPtr& pending : queue_) {
        pending->done.set(Error{ErrorCode::kClosed, "the journal has failed: " + error.detail()});
    }
    queue_.clear();
    queue_bytes_ = 0;
    files_.stop();
    if (options_.on_failure) options_.on_failure(error);
}

}  // namespace millrace::log
