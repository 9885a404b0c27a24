// SPDX-License-Identifier: Apache-2.0
//
// Tracks a container's objects in long-term storage: whether each is planned or written, how many of its extents are in
// use, and which operation dropped the last reference to it. A dead object may be removed once the anchored snapshot
// covers that operation. Only committed operations change the table, so every replay builds the same one. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "segmentstore/state/operation.h"
#include "segmentstore/state/tiered_map.h"

namespace millrace::container {

class ObjectTable {
public:
    struct Object {
        ObjectId id;
        bool snapshot = false;
        bool written = false;            // false while it is only planned
        std::uint64_t live_extents = 0;  // the extents of segment data that are still in use
        Lsn dead_since;                  // Lsn{} while the object is alive
        bool operator==(const Object&) const = default;
    };

    // Records that an owner is about to write the object.
    void plan(ObjectId id, bool snapshot, Lsn lsn);
    // The object is written, and `live_extents` of its extents are in use. REQUIRES: planned.
    void written(ObjectId id, std::uint64_t live_extents, Lsn lsn);
    // Records that a window needed no object, so an object planned for it will never be written.
    void none_written(Lsn lsn);
    // Records that one of the object's extents is no longer in use. Ignores unknown objects, which were already
    // removed.
    void release(ObjectId id, Lsn lsn);
    // Records a new owner. Nothing will refer to objects that earlier owners planned and did not write. `anchored` is
    // the snapshot in use.
    void take_over(OwnerEpoch epoch, ObjectId anchored, Lsn lsn);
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

private:
    std::map<ObjectId, Object> objects_;
};

}  // namespace millrace::container
