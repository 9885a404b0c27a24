// SPDX-License-Identifier: Apache-2.0
//
// A round flushes the servers, takes a moment, and copies the objects that it needs. If the servers remove one of them
// meanwhile, another round follows. It is shorter, because it copies only new objects.
//
// Without a moment, a round takes each container's newest snapshot, and a newer one if an object goes. Long after the
// flush, that would not fit the metadata and the other snapshots, so another round follows then too.
#include "server/recovery/backup.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/transient.h"
#include "common/runtime/at_once.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/index_rebuilder.h"
#include "server/recovery/backup_pruner.h"
#include "server/recovery/object_saver.h"
#include "server/recovery/salvage.h"

namespace millrace::recovery {

namespace {

constexpr int kBackupAttempts = 10;
// A flush postpones the compression of old objects for compaction-grace-seconds, whose default is three times this.
constexpr std::chrono::minutes kFlushEvery{5};
// A snapshot is at most this much newer than the flush.
constexpr std::chrono::seconds kSnapshotLagMax{30};
// Longer than a failover takes. Each attempt pauses the writers, so the attempts are few.
constexpr std::chrono::minutes kMomentWithin{2};
constexpr Backoff kMomentBackoff{std::chrono::milliseconds{500}, std::chrono::seconds{10}};

Result<void> unless_gone(const Result<void>& result) {
    return !result && result.error().is(ErrorCode::kNotFound) ? ok() : result;
}

class BackupRun {
public:
    BackupRun(Runtime runtime, storage::LongTermStorage& source, BackupRequest request)
        : runtime_{runtime}, source_{source}, request_{std::move(request)} {}

    Task<Result<BackupResult>> run() {
        MR_CO_TRY_VOID(co_await open_target());
        for (int attempt = 1;; ++attempt) {
            Result<void> copied = ok();
            if (wants_moment_) copied = co_await copy_moment();
            if (copied && !wants_moment_) copied = co_await copy_round();
            if (copied) break;
            if (!copied.error().is(ErrorCode::kNotFound)) co_return copied.error();
            if (attempt == kBackupAttempts) {
                co_return Error{ErrorCode::kUnavailable, "the storage changes faster than the backup can follow: " +
                                                             copied.error().detail() + ". Run the command again"};
            }
            MR_CO_TRY_VOID(co_await flush());
        }
        // Protobuf merges messages that follow each other.
        records::ClusterSettings added;
        added.set_had_users(request_.has_users);
        manifest_.metadata.settings += added.SerializeAsString();
        MR_CO_TRY_VOID(co_await pruner_->add_backup(manifest_, saver_->present()));
        PairCheck pairs{.repairs = true};
        MR_CO_TRY_VOID(co_await check_older_backups(pairs));
        damage_.insert(saver_->damage().begin(), saver_->damage().end());
        damage_.insert(pruner_->damage().begin(), pruner_->damage().end());
        co_return BackupResult{std::move(manifest_), saver_->copied_bytes(), pruner_->removed(),
                               saver_->repaired() + pairs.damaged.size(), std::move(damage_)};
    }

private:
    // Repairs the manifests and tails of a share of the earlier backups, which includes the previous one.
    Task<Result<void>> check_older_backups(PairCheck& pairs) {
        MR_CO_TRY(const std::vector<std::uint64_t> numbers, co_await list_manifests(*target_));
        for (const std::uint64_t number : numbers) {
            const bool is_due = request_.verifies_all || (manifest_.number - number) % ObjectSaver::kRunsPerCheck == 1;
            if (number >= manifest_.number || !is_due) continue;
            const Result<void> checked = co_await check_documents(number, pairs);
            if (!checked && checked.error().is(ErrorCode::kCorrupt))
                damage_.insert("backup " + std::to_string(number) + " is damaged: " + checked.error().detail());
        }
        co_return ok();
    }

    Task<Result<void>> check_documents(std::uint64_t number, PairCheck& pairs) {
        MR_CO_TRY(const Manifest older, co_await load_manifest(*target_, number, &pairs));
        if (older.moment.empty()) co_return ok();
        MR_CO_TRY(const records::Moment moment, decode_moment(older.moment, containers_));
        const SavedMoment saved{moment, *target_};
        for (std::uint32_t id = 0; id < containers_; ++id)
            MR_CO_TRY_VOID(co_await saved.read_tail(ContainerId{id}, &pairs));
        co_return ok();
    }

    // Begins a manifest with the metadata that the flush has stored.
    Task<Result<void>> flush() {
        MR_CO_TRY(const std::vector<CopyName> before, co_await list_copies(source_));
        const std::int64_t began_ms = runtime_.clock.wall_now().time_since_epoch().count();
        const Result<void> flushed = co_await request_.flush();
        is_stuck_ = !flushed && flushed.error().is(ErrorCode::kTimedOut);
        if (!flushed && !is_stuck_ && !flushed.error().is(ErrorCode::kCorrupt) &&
            !flushed.error().is(ErrorCode::kFailedPrecondition))
            co_return flushed;
        flushed_at_ = runtime_.clock.now();
        MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(source_));
        // Without container 0, a cluster stores only its regular copies.
        if (copies.empty() || (copies == before && !is_stuck_)) {
            if (!flushed) co_return flushed;
            co_return Error{ErrorCode::kFailedPrecondition,
                            "the flush has stored no metadata in '" + source_.place() +
                                "'. Check that this storage belongs to the server at --controller"};
        }
        if (!flushed) damage_.insert((is_stuck_ ? "the flush is incomplete: " : "") + flushed.error().detail());
        manifest_ = {};
        manifest_.generation = copies.back().generation;
        MR_CO_TRY(manifest_.metadata, co_await load_copy(source_, copies.back()));
        manifest_.metadata.taken_ms = began_ms;
        MR_CO_TRY(containers_, manifest_.containers());
        co_return ok();
    }

    // The flush follows the look at earlier backups, so that this one is newer than all of them.
    Task<Result<void>> open_target() {
        // A wrong server or storage must not claim a new place.
        MR_CO_TRY(target_,
                  co_await claim_backups(runtime_, request_.backups, source_.id(), [this] { return flush(); }));
        pruner_.emplace(runtime_, *target_, request_.keep);
        MR_CO_TRY(std::optional<Manifest> previous, co_await pruner_->open());
        if (previous) {
            MR_CO_TRY(containers_, previous->containers());
        } else if (containers_ == 0) {
            MR_CO_TRY_VOID(co_await flush());
        }
        MR_CO_TRY(std::set<storage::ObjectName> present, co_await pruner_->make_room(source_, containers_));
        if (previous) MR_CO_TRY_VOID(co_await flush());
        saver_.emplace(source_, *target_, std::move(present), std::move(previous).value_or(Manifest{}),
                       request_.verifies_all);
        co_return ok();
    }

    // kNotFound: another round must follow.
    Task<Result<void>> copy_moment() {
        records::Moment moment;
        Listing needed;
        Result<void> copied = co_await find_moment(moment, needed);
        if (!copied) co_return copied.error().is(ErrorCode::kNoSpace) ? copied : give_up_moment(copied.error());
        for (std::uint32_t number = 0; number < containers_ && unless_gone(copied); ++number) {
            // The next round needs most objects of the other containers too.
            const Result<void> saved = co_await save_objects(needed, ContainerId{number});
            if (!saved) copied = saved;
        }
        co_await end_moment(request_.call, moment.id());
        if (copied) list_in_manifest(needed);
        const auto is_damaged = [](const auto& object) { return object.second == 0; };
        if (std::ranges::any_of(manifest_.objects, is_damaged))
            copied = give_up_moment({ErrorCode::kCorrupt, "an object is damaged"});
        if (copied)
            manifest_.moment = moment.SerializeAsString();
        else
            (void)co_await remove_tails(*target_, moment);
        co_return copied;
    }

    Result<void> give_up_moment(const Error& why) {
        wants_moment_ = false;
        // A cluster takes no moments until its upgrade is finished.
        if (why.is(ErrorCode::kUnsupported) && !has_had_moment_) return ok();
        damage_.insert("the backup is not one moment, so it restores like a recovery: " + why.detail());
        return Error{ErrorCode::kNotFound, why.detail()};
    }

    // Repeats the attempt until the place has the moment's tails and snapshots.
    Task<Result<void>> find_moment(records::Moment& moment, Listing& needed) {
        const Deadline deadline = Deadline::after(runtime_.clock, kMomentWithin);
        Backoff backoff = kMomentBackoff;
        // A takeover may remove what the attempt is reading, which looks like damage.
        for (int lasting_errors = 0;; co_await sleep_for(runtime_.clock, backoff.next())) {
            Result<records::Moment> taken = co_await take_moment(request_.call, containers_);
            Result<void> saved = taken ? ok() : taken.error();
            if (taken) {
                has_had_moment_ = true;
                moment = std::move(*taken);
                needed.assign(containers_, {});
                saved = co_await save_cuts(moment, needed);
                if (saved) co_return saved;
                co_await end_moment(request_.call, moment.id());
                (void)co_await remove_tails(*target_, moment);
            }
            const bool passes = is_transient(saved.error()) || saved.error().is(ErrorCode::kNotFound);
            if (is_stuck_ || deadline.passed(runtime_.clock) || saved.error().is(ErrorCode::kNoSpace) ||
                (!passes && (!taken || ++lasting_errors == 3)))
                co_return saved;
        }
    }

    // The containers take no snapshots until their tails are read, so those come first.
    Task<Result<void>> save_cuts(records::Moment& moment, Listing& needed) {
        const auto id = [](std::size_t number) { return ContainerId{static_cast<std::uint32_t>(number)}; };
        const auto tail = [&](std::size_t number) { return save_tail(request_.call, moment, id(number), *target_); };
        MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, containers_, tail));
        const auto list = [&](std::size_t number) { return list_cut(moment, id(number), needed[number]); };
        co_return co_await for_each_at_once(runtime_.executor, containers_, list, kCopiesAtOnce);
    }

    // Copies the container's snapshot, and proves that its tail replays. `needed` gets all objects that the two use.
    Task<Result<void>> list_cut(const records::Moment& moment, ContainerId id,
                                std::vector<storage::ObjectName>& needed) {
        std::set<storage::ObjectName> names;
        if (const std::string& bytes = moment.cuts(static_cast<int>(id.number())).anchor(); !bytes.empty()) {
            MR_CO_TRY(const container::Anchor anchor, container::decode_anchor(as_bytes(bytes)));
            for (const container::ObjectId object : anchor.objects()) {
                const storage::ObjectName name{id, object.epoch, object.sequence};
                MR_CO_TRY_VOID(co_await saver_->save(name));
                if (saver_->size_of(name) > 0) names.insert(name);
            }
            SalvagedContainer found;
            found.generation = manifest_.generation;
            const std::vector<storage::ObjectName> intact{names.begin(), names.end()};
            MR_CO_TRY(const auto snapshot, co_await read_newest_snapshot(source_, intact, found));
            if (!snapshot) co_return Error{ErrorCode::kCorrupt, "container " + to_string(id) + " has no snapshot"};
            MR_CO_TRY(needed, co_await saver_->objects_of(id, *snapshot));
            names.insert(needed.begin(), needed.end());
        }
        const auto add_windows = [&](container::Container& container) -> Task<Result<void>> {
            if (MR_MUTANT("moment.omits_window_objects")) co_return ok();
            for (const auto& [object, state] : container.objects().objects()) {
                if (state.in_use()) names.insert({id, object.epoch, object.sequence});
            }
            co_return ok();
        };
        const SavedMoment saved{moment, *target_};
        MR_CO_TRY_VOID(co_await saved.visit(runtime_, id, source_, add_windows));
        needed.assign(names.begin(), names.end());
        co_return ok();
    }

    void list_in_manifest(const Listing& needed) {
        for (const auto& names : needed) {
            for (const storage::ObjectName& name : names) manifest_.objects[name] = saver_->size_of(name);
        }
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
        if (is_whole) list_in_manifest(needed);
        co_return is_whole;
    }

    Task<Result<void>> save_objects(const Listing& needed, ContainerId id) {
        std::size_t done = 0;
        std::size_t all = 0;
        for (std::uint32_t number = 0; number < containers_; ++number) {
            if (number == id.number()) done = all;
            all += needed[number].size();
        }
        const auto after_each = [&]() -> Task<void> {
            request_.progress(++done, all);
            if (runtime_.clock.now() < flushed_at_ + kFlushEvery) co_return;
            flushed_at_ = runtime_.clock.now();
            (void)co_await request_.flush();  // a failure only lets the servers rewrite objects
        };
        co_return co_await saver_->save_all(needed[id.number()], after_each);
    }

    // kNotFound: the container needs a newer snapshot.
    Task<Result<void>> copy_container(const Listing& needed, ContainerId id) {
        MR_CO_TRY_VOID(co_await save_objects(needed, id));
        const std::vector<storage::ObjectName>& names = needed[id.number()];
        if (std::ranges::any_of(names, [this](storage::ObjectName name) { return saver_->size_of(name) == 0; }))
            co_return ok();
        const Result<SalvagedContainer> salvaged =
            co_await salvage(*target_, id, names, {.generation = manifest_.generation});
        // An archived copy can only be trusted.
        if (!salvaged && !tiering::is_loss(salvaged.error()))
            co_return storage::is_refusal(salvaged.error()) ? ok() : salvaged.error();
        if (!salvaged || salvaged->is_damaged)
            saver_->distrust(names);
        else if (!salvaged->lacks_old_data)
            co_return ok();
        // A snapshot can fall between the parts of a table checkpoint, or precede the copy of a topic's cleaner.
        co_return Error{ErrorCode::kNotFound, "the snapshot of container " + to_string(id) + " lacks older data"};
    }

    // Copies the snapshot at once, because a busy container soon replaces it. `needed` gets its name and its objects.
    Task<Result<void>> take_snapshot(ContainerId id, std::vector<storage::ObjectName>& needed) {
        MR_CO_TRY(std::vector<storage::ObjectName> listed, co_await source_.list(id));
        std::erase_if(listed, [this](const auto& name) { return generation_of(name.epoch) > manifest_.generation; });
        SalvagedContainer found;
        found.generation = manifest_.generation;
        MR_CO_TRY(const auto snapshot, co_await read_newest_snapshot(source_, listed, found));
        // The damaged object may be the newest snapshot, so a restore gets all that a recovery would have.
        if (found.is_damaged || (listed.empty() && needed.empty())) {
            needed = std::move(listed);
            co_return ok();
        }
        // The first snapshot is under way, or the listing fell between two.
        if (!snapshot) co_return Error{ErrorCode::kNotFound, "container " + to_string(id) + " has no snapshot"};
        std::vector<storage::ObjectName> copies{*found.snapshot};
        for (const container::ObjectTable::Object& object : snapshot->objects) {
            const storage::ObjectName name{id, object.id.epoch, object.id.sequence};
            const bool is_copy = object.snapshot && object.dead_since == container::Lsn{} && name < *found.snapshot;
            if (is_copy && std::ranges::binary_search(listed, name)) copies.push_back(name);
        }
        for (const storage::ObjectName& name : copies) MR_CO_TRY_VOID(co_await saver_->save(name));
        MR_CO_TRY(needed, co_await saver_->objects_of(id, *snapshot));
        std::ranges::copy_if(copies, std::back_inserter(needed), [&](storage::ObjectName name) {
            return name == *found.snapshot || saver_->size_of(name) > 0;
        });
        std::ranges::sort(needed);
        needed.erase(std::unique(needed.begin(), needed.end()), needed.end());
        co_return ok();
    }

    const Runtime runtime_;
    storage::LongTermStorage& source_;
    const BackupRequest request_;
    std::unique_ptr<storage::LongTermStorage> target_;
    std::optional<Pruner> pruner_;
    std::optional<ObjectSaver> saver_;
    Manifest manifest_;
    std::uint32_t containers_ = 0;
    std::set<std::string> damage_;
    MonotonicTime flushed_at_;
    bool is_stuck_ = false;  // the last flush has not finished
    bool wants_moment_ = true;
    bool has_had_moment_ = false;
};

}  // namespace

Task<Result<BackupResult>> back_up(Runtime runtime, storage::LongTermStorage& source, BackupRequest request) {
    const std::string place = request.backups;
    const std::string remedy =
        request.keep == 1 ? "" : ", or run the command with a lower --keep, which first removes older backups";
    BackupRun run{runtime, source, std::move(request)};
    Result<BackupResult> result = co_await run.run();
    if (result || !result.error().is(ErrorCode::kNoSpace)) co_return result;
    co_return Error{ErrorCode::kNoSpace, "'" + place + "' is full. Give it more room" + remedy};
}

}  // namespace millrace::recovery
