// SPDX-License-Identifier: Apache-2.0
//
// A round flushes the servers, takes each container's newest snapshot, and copies the objects that these need. If the
// servers remove one of them meanwhile, its container takes a newer snapshot. Long after the flush, that would not fit
// the metadata and the other snapshots, so another round follows. It is shorter, because it copies only new objects.
#include "server/recovery/backup.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/storage/open/open_storage.h"
#include "segmentstore/tiering/history.h"
#include "server/recovery/object_copy.h"
#include "server/recovery/salvage.h"

namespace millrace::recovery {

namespace {

constexpr int kBackupAttempts = 10;
// A flush postpones the compression of old objects for compaction-grace-seconds, whose default is three times this.
constexpr std::chrono::minutes kFlushEvery{5};
// A snapshot is at most this much newer than the flush.
constexpr std::chrono::seconds kSnapshotLagMax{30};

Result<void> unless_gone(const Result<void>& result) {
    return !result && result.error().is(ErrorCode::kNotFound) ? ok() : result;
}

// An object ends with a checksum of its contents, or of their checksums.
Task<Result<std::string>> read_size_and_end(storage::ObjectStorage& storage, storage::ObjectName name) {
    constexpr std::uint64_t kEndBytes = 64;
    MR_CO_TRY(const std::uint64_t size, co_await storage.size(name));
    MR_CO_TRY(const Bytes end, co_await storage.read(name, size - std::min(size, kEndBytes), kEndBytes));
    co_return std::to_string(size) + ":" + to_hex(end.view());
}

class BackupRun {
public:
    BackupRun(Runtime runtime, storage::LongTermStorage& source, BackupRequest request)
        : runtime_{runtime}, source_{source}, request_{std::move(request)} {}

    Task<Result<BackupResult>> run() {
        // A wrong server or storage must not claim the place.
        MR_CO_TRY_VOID(co_await flush());
        MR_CO_TRY_VOID(co_await open_target());
        for (int attempt = 1;; ++attempt) {
            const Result<void> copied = co_await copy_round();
            if (copied) break;
            if (copied.error().is(ErrorCode::kCorrupt))
                co_return Error{ErrorCode::kCorrupt, copied.error().detail() + ". Run 'millrace storage verify'"};
            if (!copied.error().is(ErrorCode::kNotFound)) co_return copied.error();
            if (attempt == kBackupAttempts) {
                co_return Error{ErrorCode::kUnavailable, "the storage changes faster than the backup can follow: " +
                                                             copied.error().detail() + ". Run the command again"};
            }
            MR_CO_TRY_VOID(co_await flush());
        }
        // S3 has no lock, and another run may have removed objects that this one relies on.
        MR_CO_TRY(const std::vector<std::uint64_t> numbers, co_await list_manifests(*target_));
        if (numbers != earlier_)
            co_return Error{ErrorCode::kInUse, "another backup has changed '" + target_->place() + "' meanwhile"};
        manifest_.number = earlier_.empty() ? 1 : earlier_.back() + 1;
        MR_CO_TRY_VOID(co_await store_manifest(*target_, manifest_));
        MR_CO_TRY(const std::size_t removed, co_await prune());
        co_return BackupResult{std::move(manifest_), copied_bytes_, removed};
    }

private:
    // Begins a manifest with the metadata that the flush has stored.
    Task<Result<void>> flush() {
        MR_CO_TRY(const std::vector<CopyName> before, co_await list_copies(source_));
        const std::int64_t began_ms = runtime_.clock.wall_now().time_since_epoch().count();
        MR_CO_TRY_VOID(co_await request_.flush());
        flushed_at_ = runtime_.clock.now();
        MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(source_));
        if (copies.empty() || copies == before) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "the flush has stored no metadata in '" + source_.place() +
                                "'. Check that this storage belongs to the server at --controller"};
        }
        manifest_ = {};
        manifest_.generation = copies.back().generation;
        MR_CO_TRY(manifest_.metadata, co_await load_copy(source_, copies.back()));
        manifest_.metadata.taken_ms = began_ms;
        MR_CO_TRY(containers_, manifest_.containers());
        co_return ok();
    }

    Task<Result<void>> open_target() {
        MR_CO_TRY(target_, co_await claim_backups(runtime_, request_.backups, source_.id()));
        if (const std::string directory = storage::directory_of_place(request_.backups); !directory.empty()) {
            MR_CO_TRY(lock_, co_await runtime_.disk.lock_directory(directory));
        }
        MR_CO_TRY(earlier_, co_await list_manifests(*target_));
        MR_CO_TRY(const Listing listing, co_await list_objects(*target_, containers_));
        for (const auto& names : listing) present_.insert(names.begin(), names.end());
        co_return ok();
    }

    // kNotFound: the snapshots of this round are of no use.
    Task<Result<void>> copy_round() {
        const MonotonicTime began = runtime_.clock.now();
        Listing needed(containers_);
        std::vector<Result<void>> states(containers_, ok());
        const auto take = [&](std::size_t number) -> Task<Result<void>> {
            states[number] = co_await take_snapshot(ContainerId{static_cast<std::uint32_t>(number)}, needed[number]);
            co_return unless_gone(states[number]);
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, containers_, take, kCopiesAtOnce));
        Result<void> is_whole = ok();
        for (std::uint32_t number = 0; number < containers_; ++number) {
            for (int attempt = 1;; ++attempt) {
                if (states[number]) states[number] = co_await copy_container(needed, ContainerId{number});
                MR_CO_TRY_VOID(unless_gone(states[number]));
                if (states[number] || attempt == kBackupAttempts || runtime_.clock.now() > began + kSnapshotLagMax)
                    break;
                MR_CO_TRY_VOID(co_await take(number));
            }
            // The next round needs most objects of the other containers too.
            if (!states[number]) is_whole = states[number];
        }
        if (!is_whole) co_return is_whole;
        for (const auto& names : needed) {
            for (const storage::ObjectName& name : names) manifest_.objects[name] = verified_.at(name);
        }
        co_return ok();
    }

    // kNotFound: the container needs a newer snapshot.
    Task<Result<void>> copy_container(const Listing& needed, ContainerId id) {
        std::size_t done = 0;
        std::size_t all = 0;
        for (std::uint32_t number = 0; number < containers_; ++number) {
            if (number == id.number()) done = all;
            all += needed[number].size();
        }
        Result<void> is_whole = ok();
        const auto copy = [&](storage::ObjectName name) -> Task<Result<void>> {
            const Result<void> secured = co_await secure(name);
            if (!secured) is_whole = secured;
            request_.progress(++done, all);
            if (runtime_.clock.now() >= flushed_at_ + kFlushEvery) {
                flushed_at_ = runtime_.clock.now();
                (void)co_await request_.flush();  // a failure only lets the servers rewrite objects
            }
            co_return unless_gone(secured);
        };
        // Compaction soon replaces the newest objects, so they come first.
        const std::vector<storage::ObjectName>& names = needed[id.number()];
        MR_CO_TRY_VOID(co_await for_each_at_once(std::vector(names.rbegin(), names.rend()), copy, kCopiesAtOnce));
        if (!is_whole) co_return is_whole;
        MR_CO_TRY(const SalvagedContainer salvaged,
                  co_await salvage(*target_, id, names, {.generation = manifest_.generation}));
        if (!salvaged.is_damaged && !salvaged.lacks_old_data) co_return ok();
        // A snapshot can fall between the parts of a table checkpoint, or precede the copy of a topic's cleaner.
        co_return Error{ErrorCode::kNotFound, "the snapshot of container " + to_string(id) + " lacks older data"};
    }

    // Copies the snapshot at once, because a busy container soon replaces it. `needed` gets its name and its objects.
    Task<Result<void>> take_snapshot(ContainerId id, std::vector<storage::ObjectName>& needed) {
        MR_CO_TRY(const std::vector<storage::ObjectName> listed, co_await source_.list(id));
        SalvagedContainer found;
        found.generation = manifest_.generation;
        MR_CO_TRY(const auto snapshot, co_await read_newest_snapshot(source_, listed, found));
        if (found.is_damaged) co_return Error{ErrorCode::kCorrupt, found.findings.front().text};
        if (!snapshot) {
            if (needed.empty() && (listed.empty() || generation_of(listed.front().epoch) > manifest_.generation))
                co_return ok();
            // The first snapshot is under way, or the listing fell between two.
            co_return Error{ErrorCode::kNotFound, "container " + to_string(id) + " has no snapshot"};
        }
        MR_CO_TRY_VOID(co_await secure(*found.snapshot));
        std::map<container::ObjectId, container::ObjectTable::Object> objects;
        for (const container::ObjectTable::Object& object : snapshot->objects) objects[object.id] = object;
        tiering::History history{source_, id};
        MR_CO_TRY(objects, co_await history.objects(std::move(objects)));
        MR_CO_TRY_VOID(history.check_whole());
        needed = {*found.snapshot};
        for (const auto& [object_id, object] : objects) {
            if (object.in_use()) needed.push_back({id, object_id.epoch, object_id.sequence});
        }
        std::ranges::sort(needed);
        co_return ok();
    }

    // Makes sure that the target has an intact copy of the object.
    Task<Result<void>> secure(storage::ObjectName name) {
        if (verified_.contains(name)) co_return ok();
        if (present_.contains(name)) {
            MR_CO_TRY(const bool is_usable, co_await check_earlier_copy(name));
            if (is_usable) {
                MR_CO_TRY(const std::uint64_t size, co_await target_->size(name));
                verified_[name] = size;
                co_return ok();
            }
            MR_CO_TRY_VOID(co_await target_->remove(name));
            present_.erase(name);
        }
        MR_CO_TRY(const std::uint64_t bytes, co_await copy_object(source_, *target_, name));
        present_.insert(name);
        copied_bytes_ += verified_[name] = bytes;
        co_return ok();
    }

    // False: the copy is damaged, and the source can replace it.
    Task<Result<bool>> check_earlier_copy(storage::ObjectName name) {
        MR_CO_TRY(const std::string original, co_await read_size_and_end(source_, name));
        MR_CO_TRY(const std::string copy, co_await read_size_and_end(*target_, name));
        const Result<inspect::CheckedObject> checked = co_await inspect::check_object(*target_, name);
        if (!checked && !checked.error().is(ErrorCode::kCorrupt)) co_return checked.error();
        if (checked && copy == original) co_return true;
        MR_CO_TRY_VOID(co_await inspect::check_object(source_, name));
        if (!checked) co_return false;
        co_return Error{ErrorCode::kFailedPrecondition,
                        "'" + target_->place() + "' has another object " + name.to_string() +
                            ", so the server was rolled back since an earlier backup. Name a new or empty place"};
    }

    // Removes the manifests first, so that no listed backup ever lacks an object.
    Task<Result<std::size_t>> prune() {
        if (request_.keep == 0) co_return 0;
        const std::size_t surplus = earlier_.size() - std::min(earlier_.size(), request_.keep - 1);
        for (const auto& [name, size] : manifest_.objects) present_.erase(name);
        for (std::size_t i = surplus; i < earlier_.size(); ++i) {
            const Result<Manifest> kept = co_await load_manifest(*target_, earlier_[i]);
            if (!kept)
                co_return Error{kept.error()}.while_doing("the new backup is complete, but --keep has removed nothing");
            for (const auto& [name, size] : kept->objects) present_.erase(name);
        }
        for (std::size_t i = 0; i < surplus; ++i) MR_CO_TRY_VOID(co_await remove_manifest(*target_, earlier_[i]));
        const auto remove = [this](storage::ObjectName name) { return target_->remove(name); };
        MR_CO_TRY_VOID(co_await for_each_at_once(std::vector(present_.begin(), present_.end()), remove, kCopiesAtOnce));
        co_return surplus;
    }

    const Runtime runtime_;
    storage::LongTermStorage& source_;
    const BackupRequest request_;
    std::unique_ptr<storage::LongTermStorage> target_;
    std::unique_ptr<DirectoryLock> lock_;
    std::vector<std::uint64_t> earlier_;
    std::set<storage::ObjectName> present_;                  // in the target
    std::map<storage::ObjectName, std::uint64_t> verified_;  // by this run, with their sizes
    Manifest manifest_;
    std::uint32_t containers_ = 0;
    std::uint64_t copied_bytes_ = 0;
    MonotonicTime flushed_at_;
};

}  // namespace

Task<Result<BackupResult>> back_up(Runtime runtime, storage::LongTermStorage& source, BackupRequest request) {
    BackupRun run{runtime, source, std::move(request)};
    co_return co_await run.run();
}

}  // namespace millrace::recovery
