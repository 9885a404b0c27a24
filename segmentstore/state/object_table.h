// SPDX-License-Identifier: Apache-2.0
//
// Tracks a container's objects in long-term storage: whether each is planned or written, how many of its extents are in
// use, and which operation dropped the last reference to it. A dead object may be removed once the anchored snapshot
// covers that operation. Committed operations change the table, and so does compaction, whose changes last only once a
// snapshot holds them. The table omits the members of index objects. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "segmentstore/state/operation.h"
#include "segmentstore/state/tiered_map.h"

namespace millrace::container {

class ObjectTable {
public:
    enum class Role : std::uint8_t {
        kData,   // also a snapshot
        kIndex,  // lists other objects, its members, and all their extents in use
        kPast,   // holds past writers and old time marks, or is the copy of a shelf
    };
    // Two values of Object::dirty_since_ms that lie before any real time.
    static constexpr std::int64_t kEraseNow = 1;
    static constexpr std::int64_t kLongAgo = 2;

    struct Object {
        ObjectId id;
        bool snapshot = false;
        bool written = false;            // false while it is only planned
        std::uint64_t live_extents = 0;  // the extents of segment data that are still in use
        Lsn dead_since;                  // Lsn{} while the object is alive
        Role role = Role::kData;
        std::uint8_t level = 0;  // data: how often its bytes were joined; an index: its height above data, less one
        bool bulk = false;       // a window of a busy container, which is too dear to join
        // The bytes of its extents or runs; for an index, those of its members. 0 until an old object is measured.
        std::uint64_t bytes = 0;
        std::int64_t dirty_since_ms = 0;  // the wall time at which the first of these bytes died; 0 if all are live
        std::int64_t replaced_ms = 0;     // the wall time at which compaction replaced it, or 0

        // All sizes here count the bytes of segments. The storage holds this many fewer, thanks to compression.
        std::uint64_t saved_bytes = 0;
        bool tried_compression = false;  // a copy would not be much smaller; for an index, this holds for all members

        // Snapshots omit these.
        std::uint64_t live_bytes = 0;
        std::int64_t shrunk_ms = 0;  // the wall time at which bytes last died
        bool aside = false;          // planned beside the windows, so a later plan does not abandon it

        bool in_use() const { return written && !snapshot && dead_since == Lsn{}; }
        std::uint64_t stored_bytes() const { return bytes - std::min(saved_bytes, bytes); }
        std::uint64_t dead_bytes() const { return bytes > live_bytes ? bytes - live_bytes : 0; }
        bool operator==(const Object&) const = default;
    };

    // Records that an owner is about to write the object.
    void plan(ObjectId id, bool snapshot, Lsn lsn);
    // Like plan(), for an object that stays planned until it is written or abandoned, or the owner changes.
    void plan_aside(ObjectId id);
    // Records that a planned object will never be used.
    void abandon(ObjectId id, Lsn lsn);
    // The object is written, and `live_extents` of its extents are in use. REQUIRES: planned.
    void written(ObjectId id, std::uint64_t live_extents, Lsn lsn);
    // Records that a window needed no object, so an object planned for it will never be written.
    void none_written(Lsn lsn);
    // Records that one of the object's extents is no longer in use. Ignores unknown objects, which were already
    // removed.
    void release(ObjectId id, Lsn lsn);
    // Records that `bytes` of the object have died at this time.
    void shrink(ObjectId id, std::uint64_t bytes, std::int64_t now_ms);
    // Records that one more extent or run, with this many live bytes, refers to the object.
    void hold(ObjectId id, std::uint64_t bytes);
    // Call this once all references to a new object are held. If some of its bytes are dead, they count as dead since
    // `dirty_ms`.
    void settle(ObjectId id, std::int64_t dirty_ms, Lsn lsn);
    // Records a new owner. Nothing will refer to objects that earlier owners planned and did not write. `anchored` is
    // the snapshot in use, and `copy` its second object.
    void take_over(OwnerEpoch epoch, ObjectId anchored, Lsn lsn, ObjectId copy = {});
    // The objects that a snapshot of operation `anchored_lsn` proves dead.
    std::vector<ObjectId> dead(Lsn anchored_lsn, ObjectId anchored) const;
    // Whether a snapshot newer than that of `anchored_lsn` would prove more objects dead.
    bool awaits_proof(Lsn anchored_lsn) const;
    // Call this after removing the object from storage.
    void forget(ObjectId id) { objects_.erase(id); }
    void put(Object object) { objects_[object.id] = object; }

    const std::map<ObjectId, Object>& objects() const { return objects_; }
    const Object* find(ObjectId id) const {
        const auto found = objects_.find(id);
        return found == objects_.end() ? nullptr : &found->second;
    }
    Object* find(ObjectId id) { return const_cast<Object*>(std::as_const(*this).find(id)); }

private:
    std::map<ObjectId, Object> objects_;
};

// The events of a container in long-term storage.
struct StoredBytes {
    std::uint64_t live = 0;
    std::uint64_t dead = 0;           // deleted or truncated bytes, and the old copies of compacted ones
    std::uint64_t stored = 0;         // the space that both take after compression
    std::int64_t oldest_dead_ms = 0;  // since when an object in use has had dead bytes; 0 if none has
};
StoredBytes stored_bytes(const ObjectTable& table);

}  // namespace millrace::container
