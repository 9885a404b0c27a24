// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/storage_check.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "common/base/crc32c.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/index_rebuilder.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::tiering {

using container::ObjectTable;

namespace {

// A check that finds nothing new is repeated after this many times max_age, which is an hour by default.
constexpr int kCheckEveryAges = 12;
// An operator who restores a lost object should see the effect within seconds.
constexpr int kWatchEveryRetries = 3;
// The checks of a large storage take at most this share of the time.
constexpr int kPausePerCheckTime = 50;
// Each lost object costs a request, and a storage may have lost millions.
constexpr std::size_t kLostObjectsMax = 100;
constexpr std::size_t kLostNamedMax = 3;
constexpr std::uint64_t kSnapshotPieceBytes = 1024 * 1024;

// Whether the snapshot exists, but a start would refuse it.
Task<Result<bool>> is_damaged_snapshot(Steps& steps, storage::ObjectStorage& storage, container::Anchor anchor) {
    const storage::ObjectName name = steps.name_of(anchor.snapshot);
    MR_CO_TRY(const Bytes head, co_await storage.read(name, 0, kObjectHeaderBytes));
    const Result<ObjectHeader> header = decode_object_header(head.view());
    if (!header || header->name != name) co_return true;
    std::uint32_t crc = 0;
    for (std::uint64_t done = 0; done < anchor.body_bytes;) {
        if (steps.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        const auto wanted = static_cast<std::size_t>(std::min(kSnapshotPieceBytes, anchor.body_bytes - done));
        MR_CO_TRY(const Bytes piece, co_await storage.read(name, kObjectHeaderBytes + done, wanted));
        if (piece.empty()) co_return true;
        crc = crc32c(piece.view(), crc);
        done += piece.size();
    }
    co_return crc != anchor.body_crc;
}

// Reads an object's lists, but not its events. That finds an object that a restore has cut short.
Task<Result<void>> read_outline(storage::ObjectStorage& storage, storage::ObjectName name) {
    MR_CO_TRY(const Bytes head, co_await storage.read(name, 0, kObjectHeaderBytes));
    MR_CO_TRY(const ObjectHeader header, decode_object_header(head.view()));
    if (header.kind == ObjectKind::kData) MR_CO_TRY_VOID(co_await read_footer(storage, name));
    co_return ok();
}

}  // namespace

struct StorageCheck::Census {
    struct Known {
        ObjectId parent;  // the index that lists it; itself if the table does
        bool is_needed = false;
        bool is_index = false;
    };

    std::vector<storage::ObjectName> listed;
    std::map<ObjectId, Known> known;
    std::set<ObjectId> missing;
    std::set<ObjectId> lost_indexes;  // missing or damaged
    ObjectId newest_unread_index;     // lost or refused; only older objects can be its members
    StorageFindings findings;
    UsedObjects* used = nullptr;  // gets the members too, if it is set

    // The object, followed by the indexes above it.
    std::vector<ObjectId> chain(ObjectId id) const {
        std::vector<ObjectId> ids{id};
        while (known.at(ids.back()).parent != ids.back()) ids.push_back(known.at(ids.back()).parent);
        return ids;
    }
};

Task<void> StorageCheck::run() {
    Clock& clock = parts_.clock;
    // The containers of a server open together, and should not all list the storage at once.
    due_ = clock.now() + options_.max_age + options_.max_age / 16 * (parts_.steps.id().number() % 16);
    for (MonotonicTime earliest; !parts_.steps.container().stopped();) {
        if (const MonotonicTime due = std::max(due_, earliest); clock.now() < due) {
            const MonotonicTime look =
                watched_ ? std::min(due, clock.now() + kWatchEveryRetries * options_.retry) : due;
            co_await wake_.wait_until(clock, look);
            if (!watched_ || clock.now() < look) continue;
            const Result<bool> is_back = co_await exists(parts_.steps.name_of(*watched_));
            if (is_back && *is_back) due_ = clock.now();
            continue;
        }
        const MonotonicTime began = clock.now();
        // A flush needs no such read, because it stores a new snapshot. The frequent checks after a loss skip it too.
        if (const std::optional<container::Anchor> anchor = parts_.snapshots.anchored(); anchor && lost_.empty()) {
            for (const ObjectId id : anchor->objects()) {
                const Result<bool> is_damaged = co_await is_damaged_snapshot(
                    parts_.steps, *parts_.storage, {id, anchor->lsn, anchor->body_bytes, anchor->body_crc});
                if (is_damaged ? !*is_damaged : !storage::is_refusal(is_damaged.error())) continue;
                // A lifecycle rule archives the snapshot of an idle container, which then could not open again.
                if (is_damaged)
                    MR_LOG_WARN("a damaged snapshot is replaced", {"object", parts_.steps.name_of(id).to_string()});
                else
                    MR_LOG_WARN("an unreadable snapshot is replaced", {"reason", is_damaged.error()});
                parts_.renew_snapshot();
            }
            if (parts_.snapshots.lacks_copy()) parts_.renew_snapshot();
        }
        // The mover reports a storage that is unwell.
        if (co_await check())
            earliest = clock.now() + kPausePerCheckTime * std::min(clock.now() - began, options_.max_age);
        else
            due_ = clock.now() + options_.max_age;
    }
}

// A successor needs what the anchored snapshot names, even if this owner has replaced it since.
bool StorageCheck::is_needed(ObjectId id) const {
    if (const auto& anchored = parts_.snapshots.anchored(); anchored && anchored->names(id)) return true;
    const ObjectTable::Object* const object = parts_.objects.find(id);
    return object != nullptr && object->written && !object->snapshot &&
           (object->in_use() || object->dead_since > parts_.snapshots.anchored_lsn());
}

Task<Result<bool>> StorageCheck::exists(storage::ObjectName name) {
    if (parts_.steps.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    const Result<std::uint64_t> size = co_await parts_.storage->size(name);
    if (!size && !size.error().is(ErrorCode::kNotFound)) co_return size.error();
    co_return size.ok();
}

Task<Result<StorageFindings>> StorageCheck::check() {
    if (parts_.storage == nullptr) co_return StorageFindings{};
    Census census;
    // Each listed object was planned before the listing ended. So the table knows it, unless it was removed since.
    MR_CO_TRY(census.listed, co_await parts_.storage->list(parts_.steps.id()));
    MR_CO_TRY_VOID(co_await count_members(census));
    MR_CO_TRY_VOID(co_await find_missing(census));
    MR_CO_TRY_VOID(co_await find_unknown(census));
    // A successor removes objects that are needed here, and writes some that are unknown here.
    const bool has_findings = !census.missing.empty() || !census.findings.unknown.empty();
    if (has_findings && !MR_MUTANT("storage.check_without_ownership"))
        MR_CO_TRY_VOID(co_await parts_.steps.container().prove_ownership());
    co_return conclude(census);
}

Task<Result<StorageCheck::UsedObjects>> StorageCheck::used_objects() {
    UsedObjects used;
    for (const auto& [id, object] : parts_.objects.objects()) {
        if (object.in_use()) used[id] = {object, id};
    }
    Census census;
    census.used = &used;
    MR_CO_TRY_VOID(co_await count_members(census));
    co_return used;
}

Task<Result<void>> StorageCheck::count_members(Census& census) {
    for (const auto& [id, object] : parts_.objects.objects())
        census.known[id] = {id, is_needed(id), object.role == ObjectTable::Role::kIndex && object.in_use()};
    // Members are older than their index, so this order visits those that it adds.
    for (auto at = census.known.end(); at != census.known.begin();) {
        const ObjectId id = (--at)->first;
        if (!at->second.is_index) continue;
        if (parts_.steps.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        const Result<IndexObject> index = co_await read_index(*parts_.storage, parts_.steps.name_of(id));
        if (!index) census.newest_unread_index = std::max(census.newest_unread_index, id);
        if (!index && storage::is_refusal(index.error())) {
            parts_.damage.add_refused(id, index.error().detail());
            if (census.used != nullptr) census.used->at(id).hides_members = true;
            continue;
        }
        if (!index && !is_loss(index.error())) co_return index.error();
        if (!index) {
            census.lost_indexes.insert(id);
            census.missing.insert(id);
            continue;
        }
        for (const ObjectTable::Object& member : index->members) {
            census.known.emplace(member.id, Census::Known{id, true, member.role == ObjectTable::Role::kIndex});
            if (census.used != nullptr) census.used->emplace(member.id, UsedObject{member, id});
        }
    }
    co_return ok();
}

Task<Result<void>> StorageCheck::find_missing(Census& census) {
    if (MR_MUTANT("storage.check_from_memory")) co_return ok();
    const auto anchored = parts_.snapshots.anchored();
    for (const auto& [id, known] : census.known) {
        const storage::ObjectName name = parts_.steps.name_of(id);
        if (!known.is_needed || known.is_index || std::ranges::binary_search(census.listed, name)) continue;
        if (census.missing.size() >= kLostObjectsMax && !(anchored && anchored->names(id))) continue;
        // A listing can lag, so ask for the object itself.
        MR_CO_TRY(const bool is_there, co_await exists(name));
        if (!is_there) census.missing.insert(id);
    }
    co_return ok();
}

Task<Result<void>> StorageCheck::find_unknown(Census& census) {
    for (const storage::ObjectName& name : census.listed) {
        const ObjectId id{name.epoch, name.sequence};
        if (census.known.contains(id)) continue;
        if (id < census.newest_unread_index) {
            census.findings.hides_unknown = true;
            continue;
        }
        bool is_there = std::ranges::binary_search(lasting_unknown_, name);
        if (!is_there) {
            MR_CO_TRY(is_there, co_await exists(name));
        }
        if (is_there) census.findings.unknown.push_back(name);
    }
    co_return ok();
}

Result<StorageFindings> StorageCheck::conclude(Census& census) {
    StorageFindings& findings = census.findings;
    const auto is_used = [this](ObjectId id) { return parts_.objects.find(id) && parts_.objects.find(id)->in_use(); };
    std::map<ObjectId, ObjectId> lost;
    bool needs_snapshot = false;
    for (const ObjectId id : census.missing) {
        const ObjectId top = census.chain(id).back();
        const bool is_in_use = is_used(top);
        // The object may have been removed in the meantime, or have moved into or out of an index.
        if (!is_in_use && (top != id || !is_needed(id)))
            return Error{ErrorCode::kUnavailable, "the objects have changed during the check"};
        needs_snapshot = needs_snapshot || !is_in_use;
        lost[id] = top;
    }
    std::set<ObjectId> to_open;
    for (const ObjectId id : census.lost_indexes)
        std::ranges::copy(census.chain(id), std::inserter(to_open, to_open.end()));
    std::ranges::copy_if(census.missing, std::inserter(to_open, to_open.end()),
                         [this](ObjectId id) { return parts_.shelves.has_copy(id); });
    if (needs_snapshot) parts_.renew_snapshot();
    findings.is_mending = parts_.compactor.reopen(std::move(to_open)) || needs_snapshot;

    for (const auto& [id, top] : lost) {
        if (lost_.contains(id)) continue;
        MR_LOG_WARN("long-term storage has lost an object", {"object", parts_.steps.name_of(id).to_string()});
    }
    if (lost != lost_) parts_.damage.review();
    lost_ = std::move(lost);
    watched_.reset();
    for (const auto& [id, top] : lost_) {
        if (census.lost_indexes.contains(id) || !is_used(top)) continue;
        watched_ = id;
        if (!parts_.shelves.has_copy(id)) parts_.damage.suspect(id);
    }
    findings.losses = losses();
    lasting_unknown_.clear();
    std::ranges::set_intersection(std::exchange(unknown_, findings.unknown), findings.unknown,
                                  std::back_inserter(lasting_unknown_));
    const bool is_settled = lost_.empty() && lasting_unknown_.size() == unknown_.size();
    due_ = parts_.clock.now() + options_.max_age * (is_settled ? kCheckEveryAges : 1);
    wake();
    return std::move(findings);
}

std::string StorageCheck::losses() const {
    std::size_t count = 0;
    std::string names;
    for (const auto& [id, top] : lost_) {
        if (is_needed(top) && ++count <= kLostNamedMax)
            names += (count > 1 ? ", " : "") + parts_.steps.name_of(id).to_string();
    }
    if (count == 0) return {};
    if (count > kLostNamedMax) {
        names += (lost_.size() < kLostObjectsMax ? " and " : " and at least ") + std::to_string(count - kLostNamedMax) +
                 " more";
    }
    return (count == 1 ? "long-term storage has lost the object " : "long-term storage has lost the objects ") + names;
}

// No later state can know an object that the owner of a moment does not know, unless that object is planned later. So
// the removals stay safe if this owner is deposed after the check.
Task<Result<void>> StorageCheck::remove_unknown(std::vector<storage::ObjectName> confirmed) {
    // The table keeps its newest name, because only a later snapshot can prove an object dead.
    const auto& table = parts_.objects.objects();
    const storage::ObjectName newest = parts_.steps.name_of(table.empty() ? ObjectId{} : table.rbegin()->first);
    MR_CO_TRY(const StorageFindings findings, co_await check());
    std::vector<storage::ObjectName> doomed;
    std::ranges::set_intersection(findings.unknown, confirmed, std::back_inserter(doomed));
    if (doomed.empty()) co_return ok();
    if (!findings.losses.empty() && !MR_MUTANT("storage.remove_last_copy")) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        findings.losses + ", and an unknown object may be the last copy of these events"};
    }
    if (findings.unknown.back() > newest && !MR_MUTANT("storage.remove_from_newer_history")) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "object " + findings.unknown.back().to_string() +
                            " is newer than its container's state, so another server may be using this storage. If "
                            "none is, delete that object by hand"};
    }
    Census census;
    MR_CO_TRY_VOID(co_await count_members(census));
    for (const auto& [id, known] : census.known) {
        if (!known.is_needed || MR_MUTANT("storage.remove_last_copy")) continue;
        if (parts_.steps.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        const Result<void> read = co_await read_outline(*parts_.storage, parts_.steps.name_of(id));
        if (read || !is_needed(census.chain(id).back())) continue;
        if (!is_loss(read.error()) && !storage::is_refusal(read.error())) co_return read;
        co_return Error{ErrorCode::kFailedPrecondition,
                        "object " + parts_.steps.name_of(id).to_string() +
                            (is_loss(read.error()) ? " is damaged" : " is unreadable for now") +
                            ", and an unknown object may be the last copy of its events"};
    }
    for (const storage::ObjectName& name : doomed) {
        if (parts_.steps.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        MR_CO_TRY_VOID(co_await parts_.storage->remove(name));
        MR_LOG_INFO("unknown object removed", {"object", name.to_string()});
    }
    lasting_unknown_.clear();
    co_return ok();
}

}  // namespace millrace::tiering
