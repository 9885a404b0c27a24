// SPDX-License-Identifier: Apache-2.0
#include "common/keyvalue/rocksdb/core.h"

#include <rocksdb/write_batch.h>

#include <algorithm>
#include <array>
#include <chrono>

#include "common/keyvalue/rocksdb/errors.h"
#include "common/keyvalue/rocksdb/log_check.h"
#include "common/telemetry/log.h"

namespace millrace::keyvalue {

namespace {

// The retry interval during a write stall. The pool thread stays free meanwhile.
constexpr std::chrono::milliseconds kStallPause{2};
// A stalled write requests a compaction at this interval, because RocksDB 7.8 can fail to schedule the one that would
// unblock it (rocksdb issue 10257, fixed in 8.7).
constexpr std::chrono::minutes kStuck{1};

rocksdb::Slice slice(std::string_view text) { return {text.data(), text.size()}; }

// Converts a group to a RocksDB batch. The batch is built once, even if writing it takes several attempts.
rocksdb::WriteBatch merge(const DbHandle& handle, const WriteQueue::Group& group) {
    std::size_t bytes = 0;
    for (const WriteBatch& batch : group.batches) bytes += batch.bytes() + 16 * batch.count();
    rocksdb::WriteBatch merged{bytes + 64};
    if (handle.options.log) put_synced_through(merged, handle.synced_through.load());
    for (const WriteBatch& batch : group.batches) {
        batch.for_each([&merged](WriteBatch::Kind kind, std::string_view key, std::string_view value) {
            const std::array<rocksdb::Slice, 2> key_parts{rocksdb::Slice{&kUserKeys, 1}, slice(key)};
            const rocksdb::SliceParts stored{key_parts.data(), 2};
            rocksdb::Status status;
            switch (kind) {
                case WriteBatch::Kind::kPut: {
                    const rocksdb::Slice value_part = slice(value);
                    status = merged.Put(stored, rocksdb::SliceParts{&value_part, 1});
                    break;
                }
                case WriteBatch::Kind::kRemove:
                    status = merged.Delete(stored);
                    break;
                case WriteBatch::Kind::kRemoveRange:
                    status = merged.DeleteRange(slice(stored_key(key)), slice(stored_end(value)));
                    break;
            }
            MR_CHECK(status.ok());  // cannot fail: it only writes to memory
        });
    }
    return merged;
}

// Makes RocksDB reconsider its compactions. The range contains no user key, so it causes no extra work.
void plan_compaction(DbHandle& handle) {
    const rocksdb::Slice nothing;
    handle.db->SuggestCompactRange(handle.db->DefaultColumnFamily(), &nothing, &nothing).PermitUncheckedError();
}

// Records that the log is synced through `sequence`. Calls may run concurrently.
void note_synced(DbHandle& handle, std::uint64_t sequence) {
    std::uint64_t known = handle.synced_through.load();
    while (known < sequence && !handle.synced_through.compare_exchange_weak(known, sequence)) {
    }
}

rocksdb::Status sync_log(DbHandle& handle) {
    const std::uint64_t sequence = handle.db->GetLatestSequenceNumber();
    rocksdb::Status status = handle.db->SyncWAL();
    if (status.ok()) note_synced(handle, sequence);
    return status;
}

// For a store with a log, syncing the log is enough.
Result<void> flush_handle(DbHandle& handle) {
    rocksdb::Status status;
    if (handle.options.log) {
        status = sync_log(handle);
    } else {
        rocksdb::FlushOptions options;
        options.allow_write_stall = true;  // our writers never block inside RocksDB
        status = handle.db->Flush(options);
    }
    if (!status.ok()) return to_error(status, "flushing " + handle.options.directory).with_unknown_fate();
    return ok();
}

std::vector<std::string> live_files(rocksdb::DB& db) {
    std::vector<rocksdb::LiveFileMetaData> files;
    db.GetLiveFilesMetaData(&files);
    std::vector<std::string> names;
    for (const rocksdb::LiveFileMetaData& file : files) names.push_back(file.name);
    std::ranges::sort(names);
    return names;
}

rocksdb::Status rewrite_files(DbHandle& handle) {
    rocksdb::DB& db = *handle.db;
    rocksdb::CompactRangeOptions options;
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
    options.allow_write_stall = true;
    if (handle.options.log) return db.CompactRange(options, nullptr, nullptr);
    rocksdb::FlushOptions flush;
    flush.allow_write_stall = true;
    rocksdb::Status status = db.Flush(flush);
    const std::vector<std::string> old = live_files(db);
    const auto is_old = [&old](const std::string& name) { return std::ranges::binary_search(old, name); };
    if (status.ok()) status = db.CompactRange(options, nullptr, nullptr);
    // The first pass may only have moved a file to the last level, with its removed keys.
    if (status.ok() && std::ranges::any_of(live_files(db), is_old)) status = db.CompactRange(options, nullptr, nullptr);
    // The manifest describes the state before its last change, so make one more.
    rocksdb::WriteOptions write;
    write.disableWAL = true;
    if (status.ok()) status = db.Put(write, slice(kFormatKey), slice(kFormat));
    if (status.ok()) status = db.Flush(flush);
    return status;
}

}  // namespace

void FailureListener::OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) {
    if (reason == rocksdb::BackgroundErrorReason::kCompaction && status->IsNoSpace()) {
        // The compaction's input files still exist, and RocksDB retries it.
        *status = rocksdb::Status::OK();
        return;
    }
    const MutexLock lock{mutex_};
    if (error_) return;
    error_ = to_error(*status, "in the background");
    if (executor_) post(*executor_, std::move(notify_));
}

std::optional<Error> FailureListener::error() const {
    const MutexLock lock{mutex_};
    return error_;
}

void FailureListener::attach(Executor executor, UniqueFunction<void()> notify) {
    const MutexLock lock{mutex_};
    if (error_) return post(executor, std::move(notify));
    executor_ = std::move(executor);
    notify_ = std::move(notify);
}

Core::Core(Runtime runtime, std::shared_ptr<DbHandle> handle)
    : runtime_{runtime},
      options_{handle->options},
      handle_{std::move(handle)},
      queue_{runtime_.executor,
             [this](std::shared_ptr<const WriteQueue::Group> group) { return write_group(std::move(group)); }} {}

void Core::start() {
    handle_->listener->attach(runtime_.executor, [weak = weak_from_this()] {
        const auto core = weak.lock();
        if (core && core->handle_) core->stop(*core->handle_->listener->error());
    });
}

Result<Gate::Pass> Core::enter() {
    if (closing_) return Error{ErrorCode::kClosed, "the store " + options_.directory + " is closed"};
    if (failed_) {
        return Error{ErrorCode::kUnavailable, "the store " + options_.directory + " stopped: " + failed_->to_string()};
    }
    return gate_.enter();
}

Result<void> Core::check_writable() const {
    if (!options_.read_only) return ok();
    return Error{ErrorCode::kInvalidArgument, "the store " + options_.directory + " was opened to read only"};
}

void Core::stop(Error error) {
    if (failed_) return;
    failed_ = std::move(error);
    failed_changed_.notify_all();
}

Task<Error> Core::failed() {
    const auto self = shared_from_this();
    while (!failed_ && !closing_) co_await failed_changed_.wait();
    if (failed_) co_return *failed_;
    co_return Error{ErrorCode::kClosed, "the store " + options_.directory + " is closed"};
}

Task<Result<void>> Core::write(WriteBatch batch, Durability durability, Purpose purpose) {
    MR_CO_TRY_VOID(check_writable());
    if (durability == Durability::kSynced && !options_.log) {
        co_return Error{ErrorCode::kInvalidArgument, "the store " + options_.directory + " has no log: flush() it"};
    }
    if (batch.removes_ranges() && !options_.removes_ranges) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "the store " + options_.directory + " was opened without support for range removal"};
    }
    MR_CO_TRY(const Gate::Pass pass, enter());
    co_return co_await queue_.write(std::move(batch), durability, purpose);
}

Task<Result<void>> Core::write_group(std::shared_ptr<const WriteQueue::Group> group) {
    struct Attempt {
        Result<void> result;
        bool wait = false;
    };
    const auto merged = std::make_shared<std::optional<rocksdb::WriteBatch>>();
    std::optional<MonotonicTime> stuck_at;
    int minutes = 0;
    for (;;) {
        if (failed_) {
            co_return Error{ErrorCode::kUnavailable,
                            "the store " + options_.directory + " stopped: " + failed_->to_string()};
        }
        Attempt attempt = co_await run_blocking(runtime_.blocking, [handle = handle_, group, merged]() -> Attempt {
            if (!*merged) merged->emplace(merge(*handle, *group));
            Result<void> admitted = handle->space->admit(*handle->db, group->purpose, (*merged)->GetDataSize());
            if (!admitted) return {std::move(admitted)};
            rocksdb::WriteOptions options;
            options.disableWAL = !handle->options.log;
            options.sync = group->synced;
            // Fail instead of blocking a pool thread during a write stall.
            options.no_slowdown = true;
            // An empty batch would not reach the log.
            const rocksdb::Status status = (*merged)->Count() > 0 ? handle->db->Write(options, &**merged)
                                           : group->synced        ? sync_log(*handle)
                                                                  : rocksdb::Status::OK();
            if (status.ok() && group->synced) note_synced(*handle, handle->db->GetLatestSequenceNumber());
            if (status.ok()) {
                handle->space->wrote(*handle->db, (*merged)->GetDataSize());
                if (!handle->options.log) handle->shared->buffer_users.relieve(*handle->shared->write_buffers);
                return {ok()};
            }
            if (must_wait(status)) return {ok(), true};
            return {to_error(status, "writing to " + handle->options.directory).with_unknown_fate()};
        });
        if (attempt.wait) {
            const MonotonicTime now = runtime_.clock.now();
            if (!stuck_at) {
                ++slowed_writes_;
                stuck_at = now + kStuck;
            } else if (now >= *stuck_at) {
                ++stuck_writes_;
                stuck_at = now + kStuck;
                ++minutes;
                MR_LOG_WARN("a write waits for the disk", {"directory", options_.directory}, {"minutes", minutes});
                co_await run_blocking(runtime_.blocking, [handle = handle_] {
                    plan_compaction(*handle);
                    return true;
                });
            }
            co_await sleep_for(runtime_.clock, kStallPause);
            continue;
        }
        if (!attempt.result && attempt.result.error().fate() == Fate::kUnknown) stop(attempt.result.error());
        co_return std::move(attempt.result);
    }
}

Task<Result<void>> Core::flush() {
    MR_CO_TRY(const Gate::Pass pass, enter());
    co_return co_await flush_inside();
}

Task<Result<void>> Core::flush_inside() {
    co_await queue_.settled();
    if (options_.read_only) co_return ok();
    if (failed_) {
        co_return Error{ErrorCode::kUnavailable,
                        "the store " + options_.directory + " stopped: " + failed_->to_string()};
    }
    Result<void> flushed =
        co_await run_blocking(runtime_.blocking, [handle = handle_] { return flush_handle(*handle); });
    if (!flushed) stop(flushed.error());
    co_return flushed;
}

Task<Result<void>> Core::compact() {
    MR_CO_TRY_VOID(check_writable());
    Result<void> compacted = co_await on_pool([](DbHandle& handle) -> Result<void> {
        const rocksdb::Status status = rewrite_files(handle);
        if (!status.ok()) return to_error(status, "compacting " + handle.options.directory);
        return ok();
    });
    // A background failure stops the store through the listener.
    co_return compacted;
}

Task<Result<void>> Core::verify() {
    return on_pool([](DbHandle& handle) -> Result<void> {
        const rocksdb::Status status = handle.db->VerifyChecksum();
        if (!status.ok()) return to_error(status, "verifying " + handle.options.directory);
        return ok();
    });
}

Task<Result<Statistics>> Core::statistics() {
    Result<Statistics> statistics = co_await on_pool([](DbHandle& handle) -> Result<Statistics> {
        Statistics numbers;
        handle.db->GetIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &numbers.unflushed_bytes);
        std::vector<rocksdb::LiveFileMetaData> files;
        handle.db->GetLiveFilesMetaData(&files);
        numbers.files = files.size();
        for (const rocksdb::LiveFileMetaData& file : files) numbers.file_bytes += file.size;
        return numbers;
    });
    if (statistics) {
        statistics->batches = queue_.batches();
        statistics->groups = queue_.groups();
        statistics->slowed_writes = slowed_writes_;
        statistics->stuck_writes = stuck_writes_;
    }
    co_return statistics;
}

Task<Result<void>> Core::check_free_space() {
    return on_pool([](DbHandle& handle) -> Result<void> {
        handle.space->look();
        return ok();
    });
}

void Core::release_soon(UniqueFunction<void(DbHandle&)> release) {
    // If the gate is already shut, this does nothing, and close() releases everything.
    gate_.spawn(runtime_.executor, [self = shared_from_this(), release = std::move(release)]() mutable -> Task<void> {
        if (!self->handle_) co_return;
        co_await run_blocking(self->runtime_.blocking,
                              [handle = self->handle_, release = std::move(release)]() mutable {
                                  release(*handle);
                                  return true;
                              });
    });
}

Task<void> Core::close() {
    const auto self = shared_from_this();
    const bool first = !std::exchange(closing_, true);
    failed_changed_.notify_all();
    co_await gate_.close();
    if (!first || !handle_) co_return;
    if (!failed_) {
        // Ignore the result; a caller that needs it calls flush() first.
        (void)co_await flush_inside();
    }
    co_await run_blocking(runtime_.blocking,
                          [handle = std::move(handle_), snapshots = std::move(snapshots_)]() mutable {
                              for (const auto& [id, snapshot] : snapshots) handle->db->ReleaseSnapshot(snapshot);
                              handle->shared->buffer_users.remove(*handle->db);
                              handle->db->Close().PermitUncheckedError();
                              handle.reset();
                              return true;
                          });
    handle_.reset();
    snapshots_.clear();
}

}  // namespace millrace::keyvalue
