// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/snapshots.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/crc32c_pieces.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/state/past_peaks.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/tiering/object_format.h"
#include "segmentstore/tiering/snapshot_encoder.h"
#include "segmentstore/tiering/snapshot_row.h"

namespace millrace::tiering {

using container::Anchor;
using container::ObjectId;
using container::ObjectTable;
using container::SnapshotHead;
using container::SnapshotSegment;

namespace {

constexpr std::size_t kSnapshotReadBytes = 4 * 1024 * 1024;
// So much of a body stays in memory until its copy is written.
constexpr std::size_t kSnapshotKeptBytes = 1024 * 1024;
// Limits the objects removed in one step, so that deleting a large stream does not stall tiering.
constexpr std::size_t kRemovalsAtOnce = 32;
constexpr std::size_t kRemovalsSideBySide = 8;

Error log_without_state(std::string what) { return {ErrorCode::kCorrupt, std::move(what)}; }

}  // namespace

Task<Result<void>> Snapshots::take(const container::LogPosition& newest_end) {
    if (!unanchored_) {
        table_.trim_time_indexes(clock_.wall_now().time_since_epoch().count());
        Result<Unanchored> stored = co_await store(newest_end);
        // Only a new snapshot lets a full storage shrink, so the copy of an intact one makes room for the next attempt.
        const bool lacks_space = !stored && stored.error().is(ErrorCode::kNoSpace) && !steps_.container().full();
        if (lacks_space && anchored_ && anchored_->copy != ObjectId{}) {
            if (!co_await read_body(*anchored_, steps_.name_of(anchored_->snapshot))) co_return stored.error();
            MR_CO_TRY_VOID(co_await steps_.container().prove_ownership());
            MR_CO_TRY_VOID(co_await storage_->remove(steps_.name_of(anchored_->copy)));
            anchored_->copy = {};
        }
        MR_CO_TRY(unanchored_, std::move(stored));
    }
    const Unanchored snapshot = *unanchored_;
    const Result<void> truncated = co_await log_.truncate(snapshot.first_needed.index, encode_anchor(snapshot.anchor));
    if (!truncated && truncated.error().is(ErrorCode::kUnavailable)) co_return truncated;
    unanchored_.reset();
    if (!truncated) co_return truncated;
    anchored_ = snapshot.anchor;
    loaded_copy_ = false;
    truncated_through_ = snapshot.first_needed.lsn;
    co_return ok();
}

// On a full storage, a snapshot serves to free space, and a copy would take that space from other containers.
bool Snapshots::wants_copy() const { return !storage_->is_short_of_space(); }

Task<Result<ObjectId>> Snapshots::plan() {
    if (!planned_copy_ && wants_copy()) {
        MR_CO_TRY(planned_copy_, co_await steps_.snapshot.make(log_.epoch()));
        steps_.snapshot.use_up();
    }
    MR_CO_TRY(const ObjectId id, co_await steps_.snapshot.make(log_.epoch()));
    // The second plan has superseded the first. The snapshot lists both as alive, so both die with the next plan.
    if (planned_copy_) table_.objects().put({*planned_copy_, true, false, 0, container::Lsn{}});
    co_return id;
}

Task<Result<Snapshots::Unanchored>> Snapshots::store(const container::LogPosition& newest_end) {
    Anchor anchor;
    MR_CO_TRY(anchor.snapshot, co_await plan());
    MR_CO_TRY_VOID(
        co_await steps_.reached(TieringStep::kSnapshotPlanned, MR_RARE("container.lingers_with_snapshot_planned")));
    const storage::ObjectName name = steps_.name_of(anchor.snapshot);
    auto created = co_await storage_->create(name, storage::Claim::kProves);
    if (!created) {
        if (created.error().is(ErrorCode::kAlreadyExists)) steps_.snapshot.use_up();
        co_return std::move(created).error();
    }
    if (steps_.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    auto writer = std::move(*created);
    const container::LogPosition cursor = MR_MUTANT("container.truncate_at_snapshot") ? newest_end : table_.cursor();
    std::vector<Bytes> kept;
    MR_CO_TRY_VOID(co_await write_state(*writer, cursor, anchor, kept));
    const Result<void> finished = co_await finish(*writer, anchor.snapshot);
    writer.reset();
    // A recovery takes the highest intact name, so no other snapshot may lie between the two.
    std::optional<ObjectId> copy;
    if (!steps_.snapshot.is_unused(anchor.snapshot)) copy.swap(planned_copy_);
    MR_CO_TRY_VOID(finished);
    if (copy) {
        const Result<void> copied = co_await store_copy(anchor, *copy, std::move(kept));
        steps_.snapshot.use_up();
        if (!copied && !copied.error().is(ErrorCode::kNoSpace)) co_return copied.error();
        if (copied) anchor.copy = *copy;
    }
    MR_CO_TRY_VOID(
        co_await steps_.reached(TieringStep::kSnapshotStored, MR_RARE("container.lingers_with_snapshot_stored")));
    if (MR_MUTANT("container.remove_before_anchor") && anchored_) {
        for (const ObjectId id : anchored_->objects()) MR_CO_TRY_VOID(co_await storage_->remove(steps_.name_of(id)));
    }
    co_return Unanchored{anchor, cursor};
}

Task<Result<void>> Snapshots::finish(storage::ObjectWriter& writer, ObjectId id) {
    // An owner that was replaced must not make an object visible.
    MR_CO_TRY_VOID(co_await steps_.container().prove_ownership());
    steps_.snapshot.use_up();
    const Result<void> finished = co_await writer.finish();
    steps_.snapshot.note_finish(id, finished, writer.was_repeated());
    co_return finished;
}

// The objects are written in turn, because two open uploads could wait for each other's memory.
Task<Result<void>> Snapshots::store_copy(const Anchor& anchor, ObjectId copy, std::vector<Bytes> kept) {
    if (steps_.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    MR_CO_TRY(const auto writer, co_await storage_->create(steps_.name_of(copy), storage::Claim::kOrdinary));
    std::uint64_t done = 0;
    for (const Bytes& piece : kept) done += piece.size();
    std::uint32_t crc = crc32c_of_pieces(kept);
    kept.emplace(kept.begin(), encode_object_header({ObjectKind::kSnapshot, steps_.name_of(copy)}));
    const storage::ObjectName original = steps_.name_of(anchor.snapshot);
    while (done < anchor.body_bytes) {
        MR_CO_TRY_VOID(co_await writer->append(std::exchange(kept, {})));
        if (steps_.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        const auto wanted =
            static_cast<std::size_t>(std::min<std::uint64_t>(kSnapshotReadBytes, anchor.body_bytes - done));
        MR_CO_TRY(const Bytes piece, co_await storage_->read(original, kObjectHeaderBytes + done, wanted));
        crc = crc32c(piece.view(), crc);
        done += wanted;
        kept.push_back(piece);
    }
    if (crc != anchor.body_crc)
        co_return Error{ErrorCode::kIo, "the new snapshot " + original.to_string() + " fails its checksum"};
    kept.emplace_back(container::encode_snapshot_end(anchor.body_bytes, anchor.body_crc));
    MR_CO_TRY_VOID(co_await writer->append(std::move(kept)));
    co_return co_await finish(*writer, copy);
}

std::uint32_t Snapshots::version() const {
    const auto is_compressed = [](const auto& listed) {
        return listed.second.tried_compression || listed.second.saved_bytes > 0;
    };
    if (std::ranges::any_of(table_.objects().objects(), is_compressed)) return container::kCompressedSnapshotVersion;
    const auto has_runs = [](const auto& listed) { return listed.second.role == ObjectTable::Role::kPast; };
    const bool keeps_peaks = std::ranges::any_of(table_.objects().objects(), has_runs);
    return keeps_peaks ? container::kPartedSnapshotVersion : container::kCompactedSnapshotVersion;
}

Task<Result<void>> Snapshots::write_state(storage::ObjectWriter& writer, container::LogPosition cursor, Anchor& anchor,
                                          std::vector<Bytes>& kept) {
    SnapshotEncoder encoder{table_, cursor, version()};
    anchor.lsn = encoder.head().lsn;
    std::vector<Bytes> pieces{Bytes{encode_object_header({ObjectKind::kSnapshot, steps_.name_of(anchor.snapshot)})}};
    std::uint64_t handed_over = 0;
    turns_.begin();
    while (true) {
        pieces.emplace_back(encoder.next_piece(options_.snapshot_piece_bytes));
        anchor.body_bytes += pieces.back().size();
        anchor.body_crc = crc32c(pieces.back().view(), anchor.body_crc);
        if (planned_copy_ && anchor.body_bytes <= kSnapshotKeptBytes) kept.push_back(pieces.back());
        if (encoder.done()) break;
        MR_CO_TRY_VOID(co_await writer.append(std::exchange(pieces, {})));
        if (anchor.body_bytes - handed_over >= Pace::kEvenWriteBytes) {
            handed_over = anchor.body_bytes;
            MR_CO_TRY_VOID(co_await writer.hand_over());
            turns_.begin();
        }
        if (turns_.is_over()) co_await turns_.rest();
        if (steps_.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    }
    pieces.emplace_back(container::encode_snapshot_end(anchor.body_bytes, anchor.body_crc));
    co_return co_await writer.append(std::move(pieces));
}

MonotonicTime Snapshots::may_appear_until(const ObjectTable::Object& object) const {
    const auto doubt = steps_.writes_in_doubt.find(object.id);
    if (doubt != steps_.writes_in_doubt.end()) return doubt->second + options_.late_objects;
    return object.id.epoch < log_.epoch() && !object.written ? late_objects_end_ : MonotonicTime::min();
}

std::optional<MonotonicTime> Snapshots::late_removal() const {
    std::optional<MonotonicTime> next = grace_ends_;
    for (const auto& [id, time] : removed_early_) next = std::min(time, next.value_or(time));
    return next;
}

bool Snapshots::is_in_grace(ObjectId id) {
    ObjectTable::Object& object = *table_.objects().find(id);
    if (object.replaced_ms == 0 || object.dirty_since_ms == ObjectTable::kEraseNow) return false;
    const std::int64_t now_ms = clock_.wall_now().time_since_epoch().count();
    // A time from a clock that was ahead must not lengthen the grace.
    object.replaced_ms = std::max<std::int64_t>(std::min(object.replaced_ms, now_ms), 1);
    const auto grace = std::chrono::ceil<std::chrono::milliseconds>(options_.grace);
    const std::chrono::milliseconds passed{std::clamp<std::int64_t>(now_ms - object.replaced_ms, 0, grace.count())};
    if (MR_MUTANT("compaction.grace_by_wall_clock")) steps_.grace_ends.erase(id);
    const MonotonicTime end = steps_.grace_ends.try_emplace(id, clock_.now() + grace - passed).first->second;
    if (clock_.now() >= end) return false;
    grace_ends_ = std::min(end, grace_ends_.value_or(end));
    return true;
}

bool Snapshots::is_pinned(const ObjectTable::Object& object) {
    if (object.dirty_since_ms == ObjectTable::kEraseNow && !MR_MUTANT("moment.pin_outlasts_erasure")) return false;
    const MonotonicTime end = pins_.kept_until(object);
    if (clock_.now() >= end) return false;
    grace_ends_ = std::min(end, grace_ends_.value_or(end));
    return true;
}

Task<Result<bool>> Snapshots::remove_dead(bool needs_space) {
    std::vector<ObjectId> chosen;
    bool has_more = false;
    grace_ends_.reset();
    std::erase_if(steps_.writes_in_doubt,
                  [this](const auto& doubt) { return clock_.now() >= doubt.second + options_.late_objects; });
    for (const ObjectId id : table_.objects().dead(anchored_->lsn, anchored_->snapshot)) {
        if (steps_.container().stopped()) co_return false;
        const ObjectTable::Object& object = *table_.objects().find(id);
        if (!needs_space && (is_in_grace(id) || is_pinned(object))) continue;
        const MonotonicTime now = clock_.now();
        // An erasure removes a late object once more, and then does not wait for it.
        const auto early = removed_early_.find(id);
        if (early != removed_early_.end() && now < early->second && object.dirty_since_ms != ObjectTable::kEraseNow)
            continue;
        has_more = chosen.size() == kRemovalsAtOnce;
        if (has_more) break;
        chosen.push_back(id);
    }
    const auto remove = [this](ObjectId id) { return remove_one(id); };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(chosen), remove, kRemovalsSideBySide));
    co_return has_more;
}

Task<Result<void>> Snapshots::remove_one(ObjectId id) {
    if (steps_.container().stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    ObjectTable::Object& object = *table_.objects().find(id);
    const MonotonicTime now = clock_.now();
    MR_CO_TRY_VOID(co_await storage_->remove(steps_.name_of(id)));  // after an error, the object stays listed
    steps_.grace_ends.erase(id);
    if (const MonotonicTime until = may_appear_until(object); now < until) {
        // A short erasure time needs removals in between.
        removed_early_[id] = std::min(until, now + std::max(options_.erase_within / 2, 10 * options_.retry));
        object = {id, object.snapshot, false, 0, object.dead_since};
    } else {
        removed_early_.erase(id);
        table_.objects().forget(id);
    }
    co_return co_await steps_.reached(TieringStep::kRemoving, MR_RARE("container.lingers_while_removing"));
}

Task<Result<void>> Snapshots::load() {
    const Bytes& kept = log_.anchor();
    if (kept.empty()) {
        if (log_.first() == log::Index{1}) co_return ok();
        co_return log_without_state("the log begins with entry " + to_string(log_.first()) + " and names no snapshot");
    }
    MR_CO_TRY(const Anchor anchor, container::decode_anchor(kept.view()));
    const storage::ObjectName name = steps_.name_of(anchor.snapshot);
    const std::string what = "snapshot " + name.to_string();
    if (storage_ == nullptr) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "its state is in long-term storage (" + what + "), and none was given"};
    }
    Result<Bytes> read = co_await read_body(anchor, name);
    // A bad sector gives kIo, and a bad bit in the header's version kUnsupported.
    if (!read && !read.error().is(ErrorCode::kUnavailable) && anchor.copy != ObjectId{}) {
        const Error first = read.error();
        read = co_await read_body(anchor, steps_.name_of(anchor.copy));
        if (!read && read.error().is(ErrorCode::kCorrupt))
            co_return Error{first.code(), first.detail() + "; its copy, " + read.error().detail()};
        loaded_copy_ = read.ok();
        if (read) MR_LOG_WARN("a snapshot is unusable, so its copy is loaded", {"reason", first.detail()});
    }
    MR_CO_TRY(const Bytes body, std::move(read));
    Result<container::Snapshot> decoded = container::decode_snapshot(body.view());
    if (!decoded) co_return Error{decoded.error()}.while_doing(what);
    const SnapshotHead& head = decoded->head;
    if (head.lsn != anchor.lsn || head.cursor.index != log_.first()) {
        co_return log_without_state(what + " is of operation " + to_string(head.lsn) + " and log entry " +
                                    to_string(head.cursor.index) + "; the log wants " + to_string(anchor.lsn) +
                                    " and " + to_string(log_.first()));
    }
    Result<void> restored = restore(*decoded);
    if (!restored) co_return std::move(restored).error().while_doing(what);
    anchored_ = anchor;
    truncated_through_ = head.cursor.lsn;
    co_return ok();
}

Task<Result<Bytes>> Snapshots::read_body(const Anchor& anchor, const storage::ObjectName& name) {
    const std::string what = "snapshot " + name.to_string();
    const auto header = co_await storage_->read(name, 0, kObjectHeaderBytes);
    if (!header) {
        // This is the right storage, so a missing snapshot means corruption.
        if (header.error().is(ErrorCode::kNotFound))
            co_return log_without_state(what + " is gone: " + header.error().detail());
        co_return header.error();
    }
    const auto decoded = decode_object_header(header->view());
    if (!decoded) co_return Error{decoded.error()}.while_doing(what);
    if (decoded->name != name || decoded->kind != ObjectKind::kSnapshot) {
        co_return log_without_state(what + ": another object is under its name");
    }
    ByteBuffer body;
    while (body.size() < anchor.body_bytes) {
        const auto wanted = std::min<std::uint64_t>(kSnapshotReadBytes, anchor.body_bytes - body.size());
        MR_CO_TRY(const Bytes piece,
                  co_await storage_->read(name, kObjectHeaderBytes + body.size(), static_cast<std::size_t>(wanted)));
        if (piece.empty()) co_return log_without_state(what + " ends after " + std::to_string(body.size()) + " bytes");
        body.append(piece.view());
    }
    if (crc32c(body.view()) != anchor.body_crc) co_return log_without_state(what + " fails its checksum");
    co_return Bytes{std::move(body)};
}

Result<void> Snapshots::restore(container::Snapshot& snapshot) {
    table_.reserve(snapshot.segments.size());
    for (SnapshotSegment& row : snapshot.segments) {
        MR_TRY_VOID(container::restore_peaks(row, table_.digests()));
        const auto segment = segment_of(table_, row);
        if (!table_.restore(segment)) return log_without_state("it lists segment '" + row.name + "' twice");
    }
    MR_TRY_VOID(container::restore_topics(snapshot, table_));
    if (!table_.restore_merges()) return log_without_state("its merged segments do not match their targets");
    for (const ObjectTable::Object& object : snapshot.objects) table_.objects().put(object);
    MR_TRY(table_.shelves(), shelves_of(snapshot));
    table_.begin_at(snapshot.head.cursor, snapshot.head.wall_ms);
    return ok();
}

}  // namespace millrace::tiering
