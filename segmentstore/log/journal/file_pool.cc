// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/journal/file_pool.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::log {

namespace {

// The first file is small, so zero-filling it barely delays startup. Full-size files follow in the background.
constexpr std::uint64_t kFirstFileBytes = 8 * 1024 * 1024;
// Files made from the reserve are small, so that a second one fits before the first is freed. An entry can be 1 MiB.
constexpr std::uint64_t kReserveFileBytes = 8 * 1024 * 1024;
constexpr std::uint64_t kLeastReserveFileBytes = 1024 * 1024;
// More ready files than this would only waste space.
constexpr std::size_t kReadyMax = 2;
// Truncation often retires many files at once. The pool keeps those beyond kReadyMax as spares, because filling new
// files with zeros would double the journal's writes and delay its syncs. The spares stay between bursts, however
// rare those are. They go when the disk has less than kFreeBesideSpares free, and in each round of erasure.
constexpr std::uint64_t kSpareBytesMax = 2ull * 1024 * 1024 * 1024;
constexpr std::uint64_t kFreeBesideSpares = 2 * kSpareBytesMax;
// How often the pool checks a full disk for free space.
constexpr std::chrono::seconds kFullDiskLook{1};

}  // namespace

FilePool::FilePool(Runtime runtime, const JournalOptions& options, const JournalVariant& variant, Events events)
    : runtime_{runtime},
      options_{options},
      format_version_{variant.format_version},
      backlog_bytes_{variant.backlog_bytes},
      reserve_part_{variant.reserve_part},
      events_{std::move(events)},
      reserve_{runtime_.disk, options_.directory, "reserve", options_.reserve_bytes} {}

Task<Result<void>> FilePool::open(const StoreUuid& store, std::uint64_t next_file_seq, std::uint64_t total_bytes) {
    store_ = store;
    next_file_seq_ = recyclable_from_ = next_file_seq;
    total_bytes_ = total_bytes;
    MR_CO_TRY(const DiskSpace disk, co_await runtime_.disk.space(options_.directory));
    keep_free_bytes_ = std::min(options_.keep_free_bytes, disk.total / 8);
    if (options_.reserve_bytes > 0)
        co_await reserve_.fit(options_.reserve_bytes, options_.leave_free_bytes, reserve_part_);
    co_await reserve_.fill();
    co_return ok();
}

FileHeader FilePool::new_header(std::uint64_t file_bytes, std::uint64_t previous_seq) {
    FileHeader header;
    header.store = store_;
    header.file_seq = next_file_seq_++;
    header.salt = runtime_.random.next();
    header.previous_seq = previous_seq;
    header.file_bytes = file_bytes;
    return header;
}

Task<Result<std::unique_ptr<File>>> FilePool::make(FileHeader header, FillPace& pace) {
    return make_journal_file(runtime_, options_.directory, header, format_version_, pace,
                             !MR_MUTANT("journal.skip_directory_sync"));
}

Task<Result<FilePool::NewFile>> FilePool::make_first(std::uint64_t least_bytes, std::uint64_t previous_seq,
                                                     std::vector<std::string> unused) {
    NewFile next;
    FillPace pace;
    std::uint64_t file_bytes = std::max(least_bytes, std::min(options_.file_bytes, kFirstFileBytes));
    bool is_tight = co_await reserve_.is_tight(file_bytes);
    for (;;) {
        next.header = new_header(file_bytes, previous_seq);
        Result<std::unique_ptr<File>> made = Error{ErrorCode::kNoSpace, "the disk is nearly full"};
        if (!is_tight) made = co_await make(next.header, pace);
        if (made) {
            next.file = std::move(*made);
            break;
        }
        if (!made.error().is(ErrorCode::kNoSpace)) co_return std::move(made).error();
        // The disk is full. Remove unused files first, then release part of the reserve, and finally accept a small
        // file. That is enough to start, serve reads and run operations that free space.
        const bool any_unused = !unused.empty();
        for (const std::string& name : std::exchange(unused, {})) {
            MR_CO_TRY_VOID(co_await runtime_.disk.remove(options_.directory + "/" + name));
        }
        if (any_unused) {
            is_tight = co_await reserve_.is_tight(file_bytes);
            continue;
        }
        const std::uint64_t smaller = std::max(least_bytes, std::min(file_bytes, align_down(reserve_.held() / 2)));
        const std::uint64_t before = std::exchange(file_bytes, smaller);
        const bool given = co_await reserve_.give(file_bytes);
        if (!given && file_bytes == before && !is_tight) co_return std::move(made).error();
        is_tight = false;
        next.of_reserve = next.of_reserve || given;
    }
    total_bytes_ += next.header.file_bytes;
    // The throttle needs to know the free space from the start.
    MR_CO_TRY_VOID(co_await check_disk());
    co_return std::move(next);
}

Task<Result<FilePool::NewFile>> FilePool::take(std::uint64_t first_batch_bytes, bool may_use_reserve) {
    while (ready_.empty() && preparing_) {
        pace_.urgent = true;
        pace_.changed.notify_all();
        co_await changed_.wait();
    }
    if (ready_.empty()) {
        pace_.urgent = true;
        preparing_ = true;
        Result<void> made = co_await prepare_file();
        if (!made && made.error().is(ErrorCode::kNoSpace) && may_use_reserve) {
            if (co_await prepare_from_reserve(first_batch_bytes)) made = ok();
        }
        preparing_ = false;
        changed_.notify_all();
        watch_space();
        if (!made) co_return std::move(made).error();
    }
    NewFile next = std::move(ready_.front());
    ready_.pop_front();
    co_return std::move(next);
}

Task<void> FilePool::fill_reserve() {
    co_await reserve_.fill();
    watch_space();
}

std::uint64_t FilePool::ready_bytes(bool of_reserve) const {
    std::uint64_t bytes = 0;
    for (const NewFile& file : ready_) {
        if (file.of_reserve == of_reserve) bytes += file.header.file_bytes;
    }
    return bytes;
}

std::uint64_t FilePool::bytes_to_limit() const {
    const std::uint64_t left = options_.total_bytes_max - std::min(total_bytes_, options_.total_bytes_max);
    return left / options_.file_bytes * options_.file_bytes + spare_bytes();
}

// On a shared disk, the two other replicas make their files at the same moment, and long-term storage needs a fourth.
std::uint64_t FilePool::free_bytes_needed(std::uint64_t file_bytes) const {
    return keep_free_bytes_ + (backlog_bytes_ ? backlog_bytes_() + 4 * file_bytes : file_bytes);
}

bool FilePool::disk_takes_a_file() const {
    return disk_free_ >= free_bytes_needed(std::min(options_.file_bytes, kFirstFileBytes));
}

// Returns the size of the next file, which is small on a nearly full disk. kNoSpace explains the shortage.
Result<std::uint64_t> FilePool::next_file_bytes(bool small) const {
    const bool all = !small && disk_free_ >= free_bytes_needed(options_.file_bytes);
    const std::uint64_t file_bytes = all ? options_.file_bytes : std::min(options_.file_bytes, kFirstFileBytes);
    if (options_.total_bytes_max != 0 && total_bytes_ + file_bytes > options_.total_bytes_max) {
        return Error{ErrorCode::kNoSpace, "the journal has " + std::to_string(total_bytes_) + " of at most " +
                                              std::to_string(options_.total_bytes_max) + " bytes"};
    }
    if (!disk_takes_a_file()) {
        return Error{ErrorCode::kNoSpace, "the disk of " + options_.directory + " has " + std::to_string(disk_free_) +
                                              " free bytes, the next journal file needs " +
                                              std::to_string(free_bytes_needed(file_bytes))};
    }
    return file_bytes;
}

// Creates a file and adds it to ready_. Returns kNoSpace if it does not fit.
// REQUIRES: preparing_, which keeps ready_ in the order of the file numbers.
Task<Result<void>> FilePool::prepare_file(bool small) {
    MR_CO_TRY_VOID(co_await check_disk());
    if (co_await prepare_from_spare()) co_return ok();
    const Result<std::uint64_t> file_bytes = next_file_bytes(small);
    prepare_failed_ = !file_bytes;
    lack_of_space_ = file_bytes ? std::string{} : file_bytes.error().detail();
    MR_CO_TRY_VOID(file_bytes);
    NewFile next;
    next.header = new_header(*file_bytes, active_seq_);
    Result<std::unique_ptr<File>> made = co_await make(next.header, pace_);
    claimed_ = 0;
    prepare_failed_ = !made;
    if (!made) {
        if (made.error().is(ErrorCode::kNoSpace)) lack_of_space_ = made.error().detail();
        co_return std::move(made).error();
    }
    next.file = std::move(*made);
    total_bytes_ += next.header.file_bytes;
    disk_free_ -= std::min(disk_free_, next.header.file_bytes);
    ready_.push_back(std::move(next));
    events_.on_space_freed();
    co_return ok();
}

// Recycles a spare and adds it to ready_. Returns false if there is none, or if that fails. REQUIRES: preparing_.
Task<bool> FilePool::prepare_from_spare() {
    if (spares_.empty()) co_return false;
    std::string name = take_spare();
    if (!co_await recycle_into_ready(name)) {
        co_await remove(name, options_.file_bytes);
        co_return false;
    }
    prepare_failed_ = false;
    lack_of_space_.clear();
    events_.on_space_freed();
    co_return true;
}

// The fallback when prepare_file() lacks space: creates a small file from the reserve, for records that free space.
Task<Result<void>> FilePool::prepare_from_reserve(std::uint64_t first_batch_bytes) {
    const std::uint64_t least = first_batch_bytes + kLeastReserveFileBytes / 2;
    const std::uint64_t part = std::min(kReserveFileBytes, std::max(reserve_.held() / 2, kLeastReserveFileBytes));
    std::uint64_t bytes = align_down(std::min(part, reserve_.held()));
    Error why{ErrorCode::kNoSpace, "the reserve of " + options_.directory + " is used up"};
    while (bytes >= least) {
        if (!co_await reserve_.give(bytes)) break;
        NewFile next;
        next.of_reserve = true;
        next.header = new_header(bytes, active_seq_);
        Result<std::unique_ptr<File>> made = co_await make(next.header, pace_);
        if (made) {
            next.file = std::move(*made);
            total_bytes_ += bytes;
            ready_.push_back(std::move(next));
            co_return ok();
        }
        why = std::move(made).error();
        if (!why.is(ErrorCode::kNoSpace)) break;
        // Another writer took the released space first.
        bytes = align_down(bytes / 2);
    }
    co_return why;
}

void FilePool::prepare_in_background() {
    if (!ready_.empty() || preparing_ || prepare_failed_ || stopped_ || !events_.needs_next()) return;
    spawn_preparation(false);
}

void FilePool::prepare_now() {
    if (ready_.empty() && !preparing_ && !prepare_failed_ && !stopped_) spawn_preparation(true);
}

Task<std::uint64_t> FilePool::stop_recycling() {
    while (preparing_ && !stopped_) co_await changed_.wait();
    const std::uint64_t first_clean = next_file_seq_;
    if (MR_MUTANT("journal.erasure_recycles")) co_return first_clean;
    recyclable_from_ = first_clean;
    const std::vector<std::string> spares = std::exchange(spares_, {});
    for (const std::string& name : spares) co_await remove(name, options_.file_bytes);
    co_return first_clean;
}

void FilePool::spawn_preparation(bool small) {
    preparing_ = true;
    pace_.urgent = false;
    pace_.claimed = [this](std::uint64_t bytes) {
        claimed_ = bytes;
        events_.on_space_freed();
    };
    gate_.spawn(runtime_.executor, [this, small]() -> Task<void> {
        const Result<void> made = co_await prepare_file(small);
        if (!made && !pace_.cancelled) {
            MR_LOG_WARN("next journal file not made", {"reason", made.error().to_string()});
            events_.starved();
        }
        preparing_ = false;
        changed_.notify_all();
        watch_space();
    });
}

Task<Result<void>> FilePool::check_disk() {
    MR_CO_TRY(disk_free_, co_await runtime_.disk.free_bytes(options_.directory));
    co_return ok();
}

bool FilePool::has_space_again() {
    if (!next_file_bytes()) return false;
    prepare_failed_ = false;
    lack_of_space_.clear();
    prepare_in_background();
    return true;
}

// Polls, because the kernel does not announce free space.
void FilePool::watch_space() {
    const bool is_short = prepare_failed_ || !reserve_.whole();
    if (!is_short || std::exchange(watching_space_, true)) return;
    gate_.spawn(runtime_.executor, [this] { return watch_short_space(); });
}

Task<void> FilePool::watch_short_space() {
    while ((prepare_failed_ || !reserve_.whole()) && !stopped_) {
        co_await changed_.wait_until(runtime_.clock, runtime_.clock.now() + kFullDiskLook);
        if (stopped_) break;
        co_await reserve_.fill();
        const Result<void> looked = co_await check_disk();
        if (!looked || !prepare_failed_) continue;
        if (has_space_again())
            events_.on_space_freed();
        else
            events_.starved();  // ask again: tiering may have failed, or logs have grown
    }
    watching_space_ = false;
}

void FilePool::give_back(SealedFile file) {
    gate_.spawn(runtime_.executor, [this, file = std::move(file)]() mutable { return dispose_of(std::move(file)); });
}

Task<void> FilePool::dispose_of(SealedFile file) {
    const Result<void> looked = co_await check_disk();
    const auto fits = [&] {
        // An older process's file may share blocks with a copy-on-write clone, so overwriting it could need new space.
        const bool ours = file.item.file_seq >= recyclable_from_;
        // On a nearly full disk, free the space instead: long-term storage, for example, may need it.
        const bool disk_has_room =
            !looked || disk_free_ >= (backlog_bytes_ ? free_bytes_needed(options_.file_bytes) : keep_free_bytes_);
        return ours && disk_has_room && file.disk_bytes == options_.file_bytes &&
               (options_.total_bytes_max == 0 || total_bytes_ <= options_.total_bytes_max);
    };
    // A fill can take seconds, and a removal need not wait for it.
    while (preparing_ && !stopped_ && fits()) co_await changed_.wait();
    std::string name = file_name(file.item.file_seq);
    if (fits() && !stopped_) {
        preparing_ = true;
        bool kept = false;
        if (ready_.size() < kReadyMax)
            kept = co_await recycle_into_ready(name);
        else if (looked)
            kept = co_await keep_as_spare(name);
        preparing_ = false;
        changed_.notify_all();
        if (kept) {
            events_.on_space_freed();
            co_return;
        }
    }
    co_await remove(name, file.disk_bytes);
}

Task<void> FilePool::remove(std::string name, std::uint64_t bytes) {
    // If this fails, the next start removes the file, because it is no longer listed.
    const Result<void> removed = co_await runtime_.disk.remove(options_.directory + "/" + name);
    if (removed || removed.error().is(ErrorCode::kNotFound)) {
        shrunk(bytes);
        co_await reserve_.fill();
        (void)co_await check_disk();
        has_space_again();
        events_.on_space_freed();
    } else if (!stopped_) {
        MR_LOG_WARN("retired journal file not removed", {"reason", removed.error().to_string()});
    }
}

bool FilePool::may_keep_spares() const { return !stopped_ && disk_free_ >= keep_free_bytes_ + kFreeBesideSpares; }

// Names the file as unfinished, so that readers of the journal ignore it and the next start removes it. Returns false
// if the file is not kept. `name` then holds its current name. REQUIRES: preparing_.
Task<bool> FilePool::keep_as_spare(std::string& name) {
    if (!may_keep_spares() || spare_bytes() + options_.file_bytes > kSpareBytesMax) co_return false;
    const std::string path = options_.directory + "/" + name;
    const Result<void> renamed = co_await runtime_.disk.rename(path, path + std::string{kUnfinishedSuffix});
    if (renamed) name += kUnfinishedSuffix;
    if (!renamed || stopped_) co_return false;
    spares_.push_back(name);
    // The next file needs no new space now.
    prepare_failed_ = false;
    lack_of_space_.clear();
    if (!std::exchange(watching_spares_, true)) gate_.spawn(runtime_.executor, [this] { return watch_spares(); });
    co_return true;
}

std::string FilePool::take_spare() {
    std::string name = std::move(spares_.back());
    spares_.pop_back();
    return name;
}

Task<void> FilePool::watch_spares() {
    while (!spares_.empty()) {
        if (may_keep_spares()) {
            co_await changed_.wait_until(runtime_.clock, runtime_.clock.now() + kFullDiskLook);
            (void)co_await check_disk();
        } else {
            co_await remove(take_spare(), options_.file_bytes);
        }
    }
    watching_spares_ = false;
}

// REQUIRES: preparing_. On return, `name` holds the file's current name.
Task<bool> FilePool::recycle_into_ready(std::string& name) {
    NewFile next;
    next.header = new_header(options_.file_bytes, active_seq_);
    const Result<void> recycled = co_await recycle(name, next);
    if (!recycled) {
        if (!stopped_) MR_LOG_WARN("journal file not recycled", {"reason", recycled.error().to_string()});
        co_return false;
    }
    ready_.push_back(std::move(next));
    ++recycled_;
    co_return true;
}

// Gives the file a new number and salt. The header changes only after the old name is durably gone. A crash therefore
// leaves either the intact old file, which is unlisted, or an unfinished new one. On return, even after an error,
// `name` holds the file's current name.
Task<Result<void>> FilePool::recycle(std::string& name, NewFile& next) {
    const std::string new_name = file_name(next.header.file_seq);
    const std::string path = options_.directory + "/" + new_name;
    const std::string unfinished = path + std::string{kUnfinishedSuffix};
    MR_CO_TRY_VOID(co_await runtime_.disk.rename(options_.directory + "/" + name, unfinished));
    name = new_name + std::string{kUnfinishedSuffix};
    MR_CO_TRY_VOID(co_await runtime_.disk.sync_directory(options_.directory));
    MR_CO_TRY(next.file, co_await runtime_.disk.open(unfinished, {.mode = OpenMode::kReadWrite, .direct = true}));
    AlignedBuffer block{kBlockBytes};
    encode_file_header(next.header, format_version_, block.mutable_view());
    MR_CO_TRY_VOID(co_await next.file->write_and_sync(0, block.view()));
    MR_CO_TRY_VOID(co_await runtime_.disk.rename(unfinished, path));
    name = new_name;
    MR_CO_TRY_VOID(co_await runtime_.disk.sync_directory(options_.directory));
    MR_CO_TRY(next.file, co_await runtime_.disk.open(path, {.mode = OpenMode::kReadWrite, .direct = true}));
    co_return ok();
}

void FilePool::stop() {
    stopped_ = true;
    pace_.cancelled = true;
    pace_.changed.notify_all();
    changed_.notify_all();
}

void FilePool::shut() {
    gate_.shut();
    stop();
}

Task<void> FilePool::close() {
    shut();
    co_await gate_.close();
}

}  // namespace millrace::log
