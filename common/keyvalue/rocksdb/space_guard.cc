// SPDX-License-Identifier: Apache-2.0
#include "common/keyvalue/rocksdb/space_guard.h"

#include <algorithm>

#include "common/keyvalue/write_queue.h"

namespace millrace::keyvalue {

namespace {

constexpr std::uint64_t kGuardMiB = 1024 * 1024;
// Space for the database's own files. Flushing the newest writes needs their size again, but at most kNewestMost,
// because the guard flushes early.
constexpr std::uint64_t kLeastSpace = 2 * kGuardMiB;
constexpr std::uint64_t kNewestMost = 4 * kGuardMiB;
// While space is short, flush whenever the log has grown by this much.
constexpr std::uint64_t kShortLog = kGuardMiB;
// Larger than any disk. The guard limits compactions by telling RocksDB to keep all of this, except the available
// space, as a buffer.
constexpr std::uint64_t kAllSpace = 1ull << 60;

}  // namespace

SpaceGuard::SpaceGuard(std::shared_ptr<rocksdb::FileSystem> files, const StoreOptions& options)
    : files_{std::move(files)},
      directory_{options.directory},
      keep_free_{options.keep_free_bytes},
      reserve_{options.reserve_bytes == 0 || options.read_only
                   ? nullptr
                   : std::make_shared<SpaceReserve>(files_, directory_ + "/reserve", options.reserve_bytes)} {}

void SpaceGuard::prepare(rocksdb::Options& options) {
    look();
    if (!reserve_) return;
    environment_ = rocksdb::NewCompositeEnv(make_reserving_file_system(files_, reserve_));
    options.env = environment_.get();
    compactions_.reset(rocksdb::NewSstFileManager(environment_.get(), environment_->GetFileSystem()));
    compactions_->SetMaxAllowedSpaceUsage(kAllSpace);
    options.sst_file_manager = compactions_;
}

Error SpaceGuard::no_space() const { return lack_of_space(directory_, free_, keep_free_); }

void SpaceGuard::look() {
    const bool refused = reserve_ && reserve_->held() < reserve_->bytes() && !reserve_->fill();
    std::uint64_t free = 0;
    // Assume enough space if the file system cannot report it.
    if (!files_->GetFreeSpace(directory_, rocksdb::IOOptions{}, &free, nullptr).ok()) free = kAllSpace;
    if (refused) free = 0;
    free_ = free;
    if (!compactions_) return;
    const std::uint64_t room = std::min(free / 2 + reserve_->bytes() / 2, kAllSpace / 2);
    compactions_->SetCompactionBufferSize(kAllSpace - std::min(kAllSpace, compactions_->GetTotalSize() + room));
}

Result<void> SpaceGuard::admit(rocksdb::DB& database, Purpose purpose, std::size_t bytes) {
    look();
    if (!is_short()) return ok();
    const std::uint64_t held = reserve_ ? reserve_->held() : 0;
    std::uint64_t newest = kNewestMost;
    database.GetIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &newest);
    const std::uint64_t needed = kLeastSpace + std::min<std::uint64_t>(newest + bytes, kNewestMost);
    if (purpose == Purpose::kMakesRoom && free_ + held >= needed) return ok();
    return no_space();
}

void SpaceGuard::wrote(rocksdb::DB& database, std::size_t bytes) {
    if (!is_short()) {
        log_bytes_ = 0;
        return;
    }
    if (log_bytes_ += bytes; log_bytes_ < kShortLog) return;
    log_bytes_ = 0;
    rocksdb::FlushOptions soon;
    soon.wait = false;
    soon.allow_write_stall = true;
    // Ignore errors: a failure is also reported in the background, where it stops the store.
    database.Flush(soon).PermitUncheckedError();
}

std::string SpaceGuard::lack() const { return is_short() ? no_space().detail() : std::string{}; }

}  // namespace millrace::keyvalue
