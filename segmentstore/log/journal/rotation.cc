// SPDX-License-Identifier: Apache-2.0
//
// File rotation and retirement. A durable record first removes old files from the list of required files; only then do
// they return to the pool.
#include <algorithm>
#include <limits>
#include <set>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/journal/journal_impl.h"

namespace millrace::log {

namespace {

// The pool prepares the next file once the active one reaches this fraction or this size. That is early enough that
// writers need not wait, and late enough that an idle store keeps only one small file.
constexpr std::uint64_t kPrepareAtFraction = 8;
constexpr std::uint64_t kPrepareAtBytes = 1024 * 1024;
// The most space that entries may leave unused in a file: one largest entry that does not fit, plus the reserved part.
constexpr std::uint64_t kWasteMax = 2 * 1024 * 1024;

// A failed write or sync leaves the file in an unknown state, so callers must not retry it, even after kNoSpace.
Error not_to_be_repeated(const Error& error) {
    return {error.is(ErrorCode::kNoSpace) ? ErrorCode::kIo : error.code(), error.detail(), Fate::kUnknown};
}

}  // namespace

BatchHeader JournalImpl::next_batch_header() const {
    BatchHeader header;
    header.file_seq = active_.header.file_seq;
    header.batch_seq = next_batch_;
    header.synced_through = synced_through_;
    header.previous_crc = active_.previous_crc;
    header.wall_time_ms = static_cast<std::uint64_t>(runtime_.clock.wall_now().time_since_epoch().count());
    return header;
}

std::vector<LogStateItem> JournalImpl::log_states() const {
    std::vector<LogStateItem> states;
    for (const auto& [id, slot] : slots_) {
        if (slot->epoch == 0) continue;  // the log never had a durable owner
        states.push_back({id.number(), slot->epoch, slot->entries.first().number(), slot->entries.next().number(),
                          std::string{as_text(slot->anchor)}});
    }
    return states;
}

std::vector<SealedFile> JournalImpl::files_with_active() const {
    std::vector<SealedFile> files = sealed_;
    files.push_back({{active_.header.file_seq, active_.header.salt, active_.end, active_.last_batch},
                     active_.header.file_bytes,
                     active_.use});
    return files;
}

Task<Result<void>> JournalImpl::start_first_file(Recovered& recovered) {
    for (const std::string& name : recovered.unfinished) {
        MR_CO_TRY_VOID(co_await runtime_.disk.remove(options_.directory + "/" + name));
    }
    next_batch_ = recovered.next_batch_seq;
    synced_through_ = next_batch_ - 1;

    std::uint64_t tail_bytes = 0;
    for (const TailRecord& record : recovered.tail) tail_bytes += record.body.size();
    // Room for the header, the first batch, the takeovers of the logs and the final mark.
    const std::uint64_t least =
        first_batch_most(recovered.files.size()) + batch_bytes(recovered.tail.size(), tail_bytes) + 64 * kBlockBytes;
    const std::uint64_t previous = recovered.files.empty() ? 0 : recovered.files.back().item.file_seq;
    MR_CO_TRY(FilePool::NewFile first,
              co_await files_.make_first(least, previous, std::exchange(recovered.unused, {})));
    co_return co_await begin_file(std::move(first), recovered.files, std::move(recovered.tail));
}

// Makes a file active. Its first batch holds the state of the logs, the list of older files, and the rewritten tail.
// They share one batch, because the list and the tail must take effect atomically.
Task<Result<void>> JournalImpl::begin_file(FilePool::NewFile file, std::vector<SealedFile> older,
                                           std::vector<TailRecord> tail) {
    OpenFile next;
    next.file = std::move(file.file);
    next.header = file.header;
    next.of_reserve = file.of_reserve;
    ByteBuffer states;
    encode_log_states(log_states(), states);
    std::vector<FileListItem> items;
    for (const SealedFile& one : older) items.push_back(one.item);
    ByteBuffer list;
    encode_file_list(items, list);
    std::size_t body_bytes = states.size() + list.size();
    for (const TailRecord& record : tail) body_bytes += record.body.size();

    next.end = kBlockBytes;
    if (next.end + batch_bytes(2 + tail.size(), body_bytes) + kBlockBytes > next.header.file_bytes) {
        co_return Error{ErrorCode::kNoSpace, "a journal file of " + std::to_string(next.header.file_bytes) +
                                                 " bytes cannot hold the list of " + std::to_string(older.size()) +
                                                 " files"};
    }
    builder_.start(2 + tail.size(), body_bytes);
    RecordHeader state_header;
    state_header.type = RecordType::kLogState;
    builder_.add(state_header, states.view());
    RecordHeader list_header;
    list_header.type = RecordType::kFileList;
    builder_.add(list_header, list.view());
    std::vector<EntryLocation> locations;
    for (TailRecord& record : tail) {
        const std::uint32_t body_at = builder_.add(record.header, record.body.view());
        locations.push_back(EntryLocation{next.header.file_seq, static_cast<std::uint32_t>(next.end + body_at),
                                          record.header.body_bytes, record.header.body_crc});
    }
    BatchHeader header = next_batch_header();
    header.file_seq = next.header.file_seq;
    header.flags = BatchHeader::kFirstOfFile;
    header.previous_crc = 0;
    const ByteView bytes = builder_.finish(header, next.header.salt);
    // Even kNoSpace is fatal here: the batch may have reached the disk, which would make this file the newest.
    const Result<void> written = co_await next.file->write_and_sync(next.end, bytes);
    if (!written) co_return not_to_be_repeated(written.error());

    next.end += bytes.size();
    next.previous_crc = header.header_crc;
    next.last_batch = next_batch_++;
    synced_through_ = next.last_batch;
    witness_due_ = true;
    ++stats_.batches;
    sealed_ = std::move(older);
    all_files_live_ = false;
    active_ = std::move(next);
    files_.set_active(active_.header.file_seq);
    metrics_.files.set(static_cast<double>(sealed_.size() + 1));

    // Recovery has already checked the sequence of these records.
    for (std::size_t i = 0; i < tail.size(); ++i) {
        const RecordHeader& record = tail[i].header;
        LogSlot& slot = slot_of(ContainerId{record.log});
        if (record.type == RecordType::kPromise) {
            slot.epoch = record.epoch;
        } else if (record.type == RecordType::kTruncate) {
            slot.entries.drop_before(Index{record.index});
            slot.anchor = Bytes::copy_of(tail[i].body.view());
        } else {
            slot.entries.push_back(locations[i]);
            active_.use.add(record.log, record.index);
        }
    }
    co_return ok();
}

// Frees unneeded space. Ignores failures, because the next start retries.
Task<void> JournalImpl::tidy_up(Recovered& recovered) {
    for (const std::string& name : recovered.useless) {
        (void)co_await runtime_.disk.remove(options_.directory + "/" + name);
    }
    for (const std::size_t place : recovered.oversized) {
        const FileListItem item = recovered.files[place].item;
        const std::string path = options_.directory + "/" + file_name(item.file_seq);
        auto file = co_await runtime_.disk.open(path, OpenOptions{.mode = OpenMode::kReadWrite, .direct = true});
        if (!file) continue;
        const Result<std::uint64_t> before = co_await (*file)->size();
        if (!before) continue;
        const auto sealed = std::find_if(sealed_.begin(), sealed_.end(), [&](const SealedFile& sealed) {
            return sealed.item.file_seq == item.file_seq;
        });
        MR_CHECK(sealed != sealed_.end());
        if (!co_await (*file)->truncate(item.end)) continue;
        files_.shrunk(*before - item.end);
        sealed->disk_bytes = item.end;
    }
}

Task<Result<void>> JournalImpl::rotate(bool may_use_reserve) {
    MR_CO_TRY(FilePool::NewFile next, co_await files_.take(first_batch_most(sealed_.size() + 1), may_use_reserve));
    const std::shared_ptr<File> old_file = active_.file;
    // The new file records the old one's length. That includes any witness, so sync the witness first.
    if (active_.last_batch > synced_through_) {
        const Result<void> synced = co_await old_file->sync();
        if (!synced) co_return not_to_be_repeated(synced.error());
        synced_through_ = active_.last_batch;
    }
    const std::uint64_t old_end = active_.end;
    const std::uint64_t old_salt = active_.header.salt;
    BatchHeader mark = next_batch_header();
    std::vector<SealedFile> older = files_with_active();
    MR_CO_TRY_VOID(co_await begin_file(std::move(next), std::move(older), {}));

    // Mark the old file as continued, so that recovery notices if the new one goes missing. Wait for the write, because
    // the old file may soon be recycled.
    builder_.start(0, 0);
    mark.synced_through = mark.batch_seq - 1;
    mark.flags = BatchHeader::kContinued;
    const ByteView bytes = builder_.finish(mark, old_salt);
    (void)co_await old_file->write_and_sync(old_end, bytes);
    ask_for_truncation();
    co_return ok();
}

// Includes the files that total_bytes_max still allows.
std::uint64_t JournalImpl::room() const {
    if (options_.total_bytes_max == 0) return std::numeric_limits<std::uint64_t>::max();
    return files_.bytes_to_limit() + bytes_in_files(false);
}

std::uint64_t JournalImpl::room_in_hand() const { return bytes_in_files(false) + files_.claimed_bytes(); }

std::uint64_t JournalImpl::waste_in_hand() const { return std::min(kWasteMax, options_.file_bytes / 4); }

std::uint64_t JournalImpl::reserve_in_hand() const { return files_.reserve_bytes() + bytes_in_files(true); }

std::uint64_t JournalImpl::used_bytes() const {
    std::uint64_t bytes = active_.end;
    for (const SealedFile& file : sealed_) bytes += file.disk_bytes;
    return bytes;
}

// The free space in existing files.
std::uint64_t JournalImpl::bytes_in_files(bool of_reserve) const {
    std::uint64_t left = 0;
    if (active_.of_reserve == of_reserve)
        left = active_.header.file_bytes - std::min(active_.end, active_.header.file_bytes);
    return left + files_.ready_bytes(of_reserve);
}

bool JournalImpl::needs_next_file() const {
    const std::uint64_t enough = std::min(active_.header.file_bytes / kPrepareAtFraction, kPrepareAtBytes);
    return active_.of_reserve || active_.end >= enough;
}

// The maximum size of a file's first batch, excluding the rewritten tail.
std::uint64_t JournalImpl::first_batch_most(std::size_t files) const {
    return batch_bytes(
        2, slots_.size() * (LogStateItem::kBytes + LogStateItem::kMaxAnchorBytes) + files * FileListItem::kBytes);
}

// Without this request, a log with few entries could pin whole files indefinitely.
void JournalImpl::ask_for_truncation() {
    if (!options_.on_over_limit) return;
    const auto first_needed = [this](std::uint32_t log) {
        return slots_.at(ContainerId{log})->entries.first().number();
    };
    constexpr std::uint64_t kSoftLimitBytes = 2ull * 1024 * 1024 * 1024;
    const bool starved = files_.is_starved();
    const std::uint64_t limit = starved                          ? 0
                                : options_.soft_limit_bytes != 0 ? options_.soft_limit_bytes
                                : options_.total_bytes_max != 0  ? options_.total_bytes_max / 2
                                                                 : kSoftLimitBytes;
    std::uint64_t bytes = 0;
    for (const SealedFile& file : sealed_) bytes += file.disk_bytes;
    std::set<std::uint32_t> logs;
    for (const SealedFile& file : sealed_) {
        if (bytes < limit) break;
        file.use.holders(first_needed, logs);
        bytes -= file.disk_bytes;
    }
    for (const std::uint32_t log : logs) options_.on_over_limit(ContainerId{log});
}

// Called when truncations are durable. The list of retired files goes through the queue like any other record.
void JournalImpl::retire_dead_files() {
    if (retiring_ || failure_ || all_files_live_) return;
    const auto first_needed = [this](std::uint32_t log) {
        return slots_.at(ContainerId{log})->entries.first().number();
    };
    std::vector<std::uint64_t> dead;
    for (const SealedFile& file : sealed_) {
        if (file.use.dead(first_needed)) dead.push_back(file.item.file_seq);
    }
    all_files_live_ = dead.empty();
    if (all_files_live_) return;
    ByteBuffer body;
    encode_retired(dead, body);
    const std::size_t bytes = body.size();
    Bytes list{std::move(body)};
    if (MR_MUTANT("journal.retire_before_durable")) {
        dispose_of_retired(list);
        return;
    }
    // The record belongs to no log, but submit() needs a slot, so pass any.
    LogSlot& any = slots_.empty() ? slot_of(ContainerId{0}) : *slots_.begin()->second;
    retiring_ = submit(any, RecordType::kRetired, {std::move(list)}, bytes).ok();
}

void JournalImpl::dispose_of_retired(ByteView body) {
    const auto dead = decode_retired(body);
    MR_CHECK(dead.ok());
    for (const std::uint64_t seq : *dead) {
        const auto found = std::find_if(sealed_.begin(), sealed_.end(),
                                        [&](const SealedFile& file) { return file.item.file_seq == seq; });
        MR_CHECK(found != sealed_.end());
        SealedFile file = std::move(*found);
        sealed_.erase(found);
        reader_.forget(file.item.file_seq);
        files_.give_back(std::move(file));
    }
    ++stats_.retirements;
    metrics_.files.set(static_cast<double>(sealed_.size() + 1));
}

}  // namespace millrace::log
