// SPDX-License-Identifier: Apache-2.0
//
// The storage gets a note, the objects, and then the metadata, without which no recovery begins. The note's name stands
// for the backup and the target, so only a repetition of the same restore may write to a storage in use.
#include "server/recovery/restore.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/model/routing_hash.h"
#include "common/runtime/at_once.h"
#include "common/runtime/fresh_directory.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/recovery/new_cluster.h"
#include "server/recovery/object_copy.h"

namespace millrace::recovery {

namespace {

bool is_damage(const Error& error) { return error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kNotFound); }

class RestoreRun {
public:
    RestoreRun(Runtime runtime, RestoreRequest request) : runtime_{runtime}, request_{std::move(request)} {}

    Task<Result<Manifest>> verify(metadata::MetadataStore* session) {
        MR_CO_TRY_VOID(co_await open_backup());
        if (!request_.storage.empty()) MR_CO_TRY_VOID(co_await open_target(session, true));
        MR_CO_TRY_VOID(co_await for_each_object([this](storage::ObjectName name) -> Task<Result<void>> {
            MR_CO_TRY_VOID(co_await inspect::check_object(*backups_, name));
            co_return ok();
        }));
        MR_CO_TRY_VOID(co_await check_tails());
        if (pairs_.damaged.empty()) co_return std::move(manifest_);
        co_return Error{ErrorCode::kCorrupt,
                        "backup " + std::to_string(manifest_.number) + " restores whole, but meta/" +
                            pairs_.damaged.front() +
                            " is damaged. 'millrace backup --verify' repairs it from its other copy"};
    }

    Task<Result<void>> restore(metadata::MetadataStore* session) {
        MR_CO_TRY_VOID(co_await open_backup());
        for (const auto& [name, size] : manifest_.objects) {
            if (size == 0) MR_CO_TRY_VOID(judge(Error{ErrorCode::kCorrupt, "it lacks object " + name.to_string()}));
        }
        MR_CO_TRY_VOID(co_await open_target(session, false));
        MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(*target_));
        MR_CO_TRY_VOID(co_await check_tails());
        // Only the copying finds damage, so a repetition that allows some must look again.
        if (copies.empty() || request_.allows_damage)
            MR_CO_TRY_VOID(co_await for_each_object([this](storage::ObjectName name) { return copy(name); }));
        if (copies.empty()) {
            const Bytes metadata{controller::backup::encode_copy(manifest_.metadata)};
            MR_CO_TRY_VOID(co_await target_->create_document(CopyName{manifest_.generation, 1}.document(), metadata));
        }
        const SavedMoment saved{moment_, *backups_};
        MR_CO_TRY_VOID(co_await request_.recover(manifest_.moment.empty() || has_damage_ ? nullptr : &saved));
        // The recovery has given the storage another id.
        MR_CO_TRY(target_, co_await storage::open_storage(runtime_, request_.storage));
        co_return co_await target_->remove_document(note_);
    }

private:
    Task<Result<void>> open_backup() {
        MR_CO_TRY(backups_, co_await open_backups(runtime_, request_.backups));
        MR_CO_TRY(const std::vector<std::uint64_t> numbers, co_await list_manifests(*backups_));
        const std::uint64_t number = request_.number == 0 && !numbers.empty() ? numbers.back() : request_.number;
        Result<Manifest> manifest = co_await load_manifest(*backups_, number, &pairs_);
        if (!manifest && is_damage(manifest.error()))
            co_return Error{manifest.error().code(), manifest.error().detail() + ". --list shows the other backups"};
        MR_CO_TRY(manifest_, std::move(manifest));
        if (manifest_.moment.empty()) co_return ok();
        MR_CO_TRY(const std::uint32_t containers, manifest_.containers());
        MR_CO_TRY(moment_, decode_moment(manifest_.moment, containers));
        co_return ok();
    }

    Task<Result<void>> open_target(metadata::MetadataStore* session, bool only_looks) {
        const std::string identity = std::to_string(manifest_.metadata.taken_ms) + manifest_.metadata.settings +
                                     (session != nullptr ? request_.zookeeper : request_.data_directory);
        note_ = "restores/" + hex_digits(murmur3_x64_128(as_bytes(identity), 0), 16);
        auto opened = co_await storage::open_storage(runtime_, request_.storage);
        if (!opened && !opened.error().is(ErrorCode::kNotFound)) co_return opened.error();
        bool has_note = false;
        if (opened) {
            const Result<Bytes> found = co_await (*opened)->read_document(note_);
            if (!found && !found.error().is(ErrorCode::kNotFound)) co_return found.error();
            has_note = found.ok();
        }
        if (session != nullptr) {
            NewCluster cluster{runtime_, *session, request_.zookeeper};
            MR_CO_TRY_VOID(co_await cluster.look());
            if (cluster.finished() || (cluster.unfinished() && !has_note)) co_return cluster.occupied();
        } else if (!has_note) {
            // An operator may have put the secrets back already, or have mounted the storage.
            MR_CO_TRY_VOID(
                co_await check_unused(runtime_.disk, request_.data_directory, "audit", "secrets", "storage"));
        }
        if (opened) {
            target_ = std::move(*opened);
            if (has_note) co_return ok();
            MR_CO_TRY(const bool is_blank, co_await adopt_blank(runtime_, *target_, "restores", only_looks));
            if (!is_blank) co_return not_empty(target_->place(), "a long-term storage");
        } else if (!only_looks) {
            MR_CO_TRY(target_, co_await storage::open_storage(runtime_, request_.storage, storage::IfMissing::kFormat));
        } else if (const std::string directory = storage::directory_of_place(request_.storage); !directory.empty()) {
            MR_CO_TRY_VOID(co_await check_unused(runtime_.remote_disk, directory, "STORAGE.tmp"));
        } else {
            MR_CO_TRY_VOID(co_await storage::check_empty_prefix(runtime_, request_.storage));
        }
        if (only_looks) co_return ok();
        co_return co_await target_->create_document(note_, Bytes::copy_of("'millrace restore' has not finished.\n"));
    }

    template <class... Names>
    static Task<Result<void>> check_unused(Disk& disk, std::string directory, Names... allowed) {
        const Result<std::vector<std::string>> names = co_await disk.list(directory);
        if (!names) co_return names.error().is(ErrorCode::kNotFound) ? ok() : names.error();
        for (const std::string& name : *names) {
            if (((name != allowed) && ...) && !left_by_file_system(name))
                co_return not_empty(directory, "'" + name + "'");
        }
        co_return ok();
    }

    static Error not_empty(const std::string& place, const std::string& content) {
        return {ErrorCode::kFailedPrecondition,
                "'" + place + "' is not empty: it has " + content +
                    ". A restore overwrites nothing, so move that away or name a new place"};
    }

    Task<Result<void>> for_each_object(std::function<Task<Result<void>>(storage::ObjectName)> work) {
        std::vector<storage::ObjectName> names;
        for (const auto& [name, size] : manifest_.objects) names.push_back(name);
        std::size_t done = 0;
        const auto one = [&](storage::ObjectName name) -> Task<Result<void>> {
            const Result<void> result = co_await work(name);
            request_.progress(++done, manifest_.objects.size());
            co_return judge(result);
        };
        co_return co_await for_each_at_once(std::move(names), one, kCopiesAtOnce);
    }

    Task<Result<void>> check_tails() {
        const SavedMoment saved{moment_, *backups_};
        for (std::uint32_t number = 0; std::cmp_less(number, moment_.cuts_size()); ++number) {
            const Result<std::vector<Bytes>> tail = co_await saved.read_tail(ContainerId{number}, &pairs_);
            if (!tail) MR_CO_TRY_VOID(judge(tail.error()));
        }
        co_return ok();
    }

    Result<void> judge(const Result<void>& result) {
        if (result || !is_damage(result.error())) return result;
        has_damage_ = true;
        if (request_.allows_damage) return ok();
        return Error{
            ErrorCode::kCorrupt,
            "backup " + std::to_string(manifest_.number) + " is damaged: " + result.error().detail() +
                ". Restore it with --allow-damage, or choose another with --number" +
                (target_ ? " and a new target, because this run has begun to fill '" + target_->place() + "'" : "")};
    }

    Task<Result<void>> copy(storage::ObjectName name) {
        // An earlier attempt may have copied it.
        const Result<inspect::CheckedObject> earlier = co_await inspect::check_object(*target_, name);
        if (earlier) co_return ok();
        if (!is_damage(earlier.error())) co_return earlier.error();
        // The other extents of a damaged object stay readable.
        MR_CO_TRY(const CopiedObject copied, co_await copy_object(*backups_, *target_, name, request_.allows_damage));
        co_return copied.source;
    }

    const Runtime runtime_;
    const RestoreRequest request_;
    std::unique_ptr<storage::LongTermStorage> backups_;
    std::unique_ptr<storage::LongTermStorage> target_;
    Manifest manifest_;
    PairCheck pairs_;
    records::Moment moment_;
    bool has_damage_ = false;
    std::string note_;  // its name in the target
};

}  // namespace

Task<Result<Manifest>> verify_backup(Runtime runtime, metadata::MetadataStore* session, RestoreRequest request) {
    RestoreRun run{runtime, std::move(request)};
    co_return co_await run.verify(session);
}

Task<Result<void>> restore_backup(Runtime runtime, metadata::MetadataStore* session, RestoreRequest request) {
    RestoreRun run{runtime, std::move(request)};
    co_return co_await run.restore(session);
}

}  // namespace millrace::recovery
