// SPDX-License-Identifier: Apache-2.0
//
// One open RocksDB database. A Store, its snapshots and its pins share it and forward their calls to it.
// Thread rule: the executor of its runtime; functions on DbHandle: pool threads.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/mutex.h"
#include "common/keyvalue/keyvalue.h"
#include "common/keyvalue/rocksdb/directory.h"
#include "common/keyvalue/rocksdb/options.h"
#include "common/keyvalue/rocksdb/space_guard.h"
#include "common/keyvalue/write_queue.h"
#include "common/runtime/gate.h"

namespace millrace::keyvalue {

// Receives background failures on RocksDB's threads.
class FailureListener final : public rocksdb::EventListener {
public:
    void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) override;
    // Otherwise RocksDB resumes by itself after a full disk, regardless of Options::max_bgerror_resume_count.
    void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, rocksdb::Status, bool* auto_recovery) override {
        *auto_recovery = false;
    }

    std::optional<Error> error() const;
    // Posts `notify` to `executor` at the first failure, or immediately if one has already occurred.
    void attach(Executor executor, UniqueFunction<void()> notify);

private:
    mutable Mutex mutex_;
    std::optional<Error> error_ MR_GUARDED_BY(mutex_);
    std::optional<Executor> executor_ MR_GUARDED_BY(mutex_);
    UniqueFunction<void()> notify_ MR_GUARDED_BY(mutex_);
};

// The state that pool threads use. Outlives their calls.
struct DbHandle {
    std::shared_ptr<const SharedParts> shared;
    StoreOptions options;
    // Declared before the database, so that the directory's lock is released last.
    std::unique_ptr<Directory> directory;
    std::unique_ptr<SpaceGuard> space;  // must also outlive the database
    std::shared_ptr<FailureListener> listener;
    std::unique_ptr<rocksdb::DB> db;
    std::atomic<std::uint64_t> synced_through{0};  // the log is synced up to this sequence number

    ~DbHandle() {
        if (db) shared->buffer_users.remove(*db);
    }

    // This call blocks.
    static Result<std::shared_ptr<DbHandle>> open(std::shared_ptr<const SharedParts> shared, StoreOptions options);
};

class Core : public std::enable_shared_from_this<Core> {
public:
    using SnapshotId = std::uint64_t;

    Core(Runtime runtime, std::shared_ptr<DbHandle> handle);
    void start();

    Task<Result<void>> write(WriteBatch batch, Durability durability, Purpose purpose);
    Task<Result<void>> flush();
    Task<Result<void>> compact();
    Task<Result<void>> verify();
    Task<Result<Statistics>> statistics();
    std::string lack_of_space() const { return handle_ ? handle_->space->lack() : std::string{}; }
    Task<Result<void>> check_free_space();
    std::optional<Error> stopped() const { return failed_; }
    Task<Error> failed();
    Task<void> close();

    // These read the snapshot `at`, or the current state if it is empty.
    Task<Result<std::optional<std::string>>> get(std::string key, std::optional<SnapshotId> at);
    Task<Result<std::vector<std::optional<std::string>>>> multi_get(std::vector<std::string> keys,
                                                                    std::optional<SnapshotId> at);
    Task<Result<Page>> scan(std::string begin, std::string end, PageLimit limit, std::optional<SnapshotId> at);

    Task<Result<SnapshotId>> take_snapshot();
    // Releases the snapshot in the background. Safe at any time, even after close().
    void drop_snapshot(SnapshotId id);

    struct Pin {
        std::vector<PinnedFiles::File> files;
        std::map<std::string, Bytes> small;  // small files, which are served from memory
    };
    Task<Result<Pin>> pin();
    Task<Result<Bytes>> read_pinned(std::string name, std::uint64_t file_bytes, std::uint64_t offset,
                                    std::size_t length);
    void unpin();

private:
    Result<Gate::Pass> enter();
    Result<void> check_writable() const;
    Result<const rocksdb::Snapshot*> find_snapshot(std::optional<SnapshotId> at) const;
    Task<Result<void>> write_group(std::shared_ptr<const WriteQueue::Group> group);
    Task<Result<void>> flush_inside();
    void stop(Error error);
    void release_soon(UniqueFunction<void(DbHandle&)> release);

    // Runs `work(handle)` on the blocking pool, inside the gate.
    template <class F, class R = std::invoke_result_t<F&, DbHandle&>>
    Task<R> on_pool(F work) {
        MR_CO_TRY(const Gate::Pass pass, enter());
        co_return co_await run_blocking(
            runtime_.blocking, [handle = handle_, work = std::move(work)]() mutable -> R { return work(*handle); });
    }

    const Runtime runtime_;
    const StoreOptions options_;
    std::shared_ptr<DbHandle> handle_;  // null once closed
    WriteQueue queue_;
    std::map<SnapshotId, const rocksdb::Snapshot*> snapshots_;
    SnapshotId last_snapshot_ = 0;
    std::uint64_t slowed_writes_ = 0;
    std::uint64_t stuck_writes_ = 0;
    std::optional<Error> failed_;
    Signal failed_changed_;
    bool closing_ = false;
    Gate gate_;
};

// The one record that is not the caller's.
inline constexpr std::string_view kFormatKey = "format";
inline constexpr std::string_view kFormat = "1";

// A database key is a one-letter prefix followed by the caller's key
// (docs/formats/metadata-store.md#the-key-value-store).
inline constexpr char kUserKeys = 'k';
inline std::string stored_key(std::string_view key) { return std::string{kUserKeys}.append(key); }
// Converts the end of a range. An empty `end` maps to just past all user keys.
inline std::string stored_end(std::string_view end) {
    return end.empty() ? std::string{static_cast<char>(kUserKeys + 1)} : stored_key(end);
}

}  // namespace millrace::keyvalue
