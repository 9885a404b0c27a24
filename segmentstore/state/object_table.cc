// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/object_table.h"

#include <algorithm>

#include "common/base/check.h"
#include "common/runtime/mutant.h"

namespace millrace::container {

void ObjectTable::plan(ObjectId id, bool snapshot, Lsn lsn) {
    if (snapshot) {
        // A new snapshot supersedes all earlier ones, but only once it is anchored.
        for (auto& [other, object] : objects_) {
            if (object.snapshot && object.dead_since == Lsn{}) object.dead_since = lsn;
        }
    } else {
        // An owner writes one data object at a time, so its earlier unwritten objects have failed.
        for (auto& [other, object] : objects_) {
            const bool failed = other.epoch == id.epoch && !object.snapshot && !object.written && !object.aside;
            if (failed && object.dead_since == Lsn{}) object.dead_since = lsn;
        }
    }
    objects_[id] = {id, snapshot, false, 0, Lsn{}};
}

void ObjectTable::plan_aside(ObjectId id) {
    objects_[id] = {id, false, false, 0, Lsn{}};
    objects_[id].aside = true;
}

void ObjectTable::abandon(ObjectId id, Lsn lsn) {
    Object* const object = find(id);
    if (object != nullptr && !object->written && object->dead_since == Lsn{}) object->dead_since = lsn;
}

void ObjectTable::written(ObjectId id, std::uint64_t live_extents, Lsn lsn) {
    Object& object = objects_[id];
    object.id = id;
    object.written = true;
    object.live_extents = live_extents;
    object.dead_since = live_extents == 0 && !object.snapshot ? lsn : Lsn{};
}

void ObjectTable::none_written(Lsn lsn) {
    for (auto& [id, object] : objects_) {
        if (!object.snapshot && !object.written && !object.aside && object.dead_since == Lsn{}) object.dead_since = lsn;
    }
}

void ObjectTable::release(ObjectId id, Lsn lsn) {
    const auto found = objects_.find(id);
    if (found == objects_.end()) return;
    MR_CHECK(found->second.live_extents > 0);
    // An index stays until compaction has read the names of its members.
    const bool stays = found->second.role == Role::kIndex && !MR_MUTANT("compaction.drop_unread_index");
    if (--found->second.live_extents == 0 && !stays) found->second.dead_since = lsn;
}

void ObjectTable::shrink(ObjectId id, std::uint64_t bytes, std::int64_t now_ms) {
    Object* const object = find(id);
    if (object == nullptr || bytes == 0) return;
    object->live_bytes -= std::min(bytes, object->live_bytes);
    object->shrunk_ms = now_ms;
    if (object->dirty_since_ms == 0) object->dirty_since_ms = std::max(now_ms, kLongAgo);
}

void ObjectTable::hold(ObjectId id, std::uint64_t bytes) {
    Object* const object = find(id);
    MR_CHECK(object != nullptr && object->dead_since == Lsn{});
    ++object->live_extents;
    object->live_bytes += bytes;
}

void ObjectTable::settle(ObjectId id, std::int64_t dirty_ms, Lsn lsn) {
    Object& object = objects_.at(id);
    object.dirty_since_ms = object.dead_bytes() > 0 ? std::max(dirty_ms, kEraseNow) : 0;
    if (object.live_extents == 0 && object.role != Role::kIndex) object.dead_since = lsn;
}

void ObjectTable::take_over(OwnerEpoch epoch, ObjectId anchored, Lsn lsn, ObjectId copy) {
    for (auto& [id, object] : objects_) {
        if (id.epoch >= epoch || object.written || object.dead_since != Lsn{} || id == anchored || id == copy) continue;
        object.dead_since = lsn;
    }
}

std::vector<ObjectId> ObjectTable::dead(Lsn anchored_lsn, ObjectId anchored) const {
    std::vector<ObjectId> found;
    for (const auto& [id, object] : objects_) {
        const bool proven = object.dead_since != Lsn{} && object.dead_since <= anchored_lsn;
        if (proven && id != anchored) found.push_back(id);
    }
    return found;
}

bool ObjectTable::awaits_proof(Lsn anchored_lsn) const {
    return std::any_of(objects_.begin(), objects_.end(),
                       [&](const auto& one) { return one.second.dead_since > anchored_lsn; });
}

StoredBytes stored_bytes(const ObjectTable& table) {
    StoredBytes sum;
    for (const auto& [id, object] : table.objects()) {
        if (object.role == ObjectTable::Role::kPast) continue;
        sum.live += object.live_bytes;
        sum.dead += object.dead_bytes();
        sum.stored += object.bytes > 0 ? object.stored_bytes() : object.live_bytes;
        if (!object.in_use() || object.dead_bytes() == 0) continue;
        if (sum.oldest_dead_ms == 0 || object.dirty_since_ms < sum.oldest_dead_ms)
            sum.oldest_dead_ms = object.dirty_since_ms;
    }
    return sum;
}

}  // namespace millrace::container
