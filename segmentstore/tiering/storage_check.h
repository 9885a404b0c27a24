// SPDX-License-Identifier: Apache-2.0
//
// Compares a container's state with what long-term storage really holds, on request and now and then
// (docs/internals/decisions/erasure.md#a-check-of-the-storage). It asks for a new snapshot in the place of a lost one,
// and for the rebuilding of a lost index or copy of a shelf. It checks that objects exist, and reads only the indexes.
// Thread rule: the container's executor. Lifetime: all calls have ended before destruction; the parts outlive it.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/signal.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/snapshots.h"

namespace millrace::tiering {

struct StorageFindings {
    // Names the objects that the container needs and the storage lacks. Empty if there are none.
    std::string losses;
    // The container is about to replace a lost snapshot or index, so a later check may find fewer losses.
    bool is_mending = false;
    // The objects that no state of the container knows, sorted.
    std::vector<storage::ObjectName> unknown;
    // An older object may be the member of a lost or refused index, so `unknown` omits such objects.
    bool hides_unknown = false;
};

class StorageCheck {
public:
    struct Parts {
        Steps& steps;
        Clock& clock;
        storage::ObjectStorage* storage;
        const container::ObjectTable& objects;
        const container::Shelves& shelves;
        const Snapshots& snapshots;
        Compactor& compactor;
        container::Damage& damage;
        std::function<void()> renew_snapshot;
    };
    StorageCheck(Parts parts, const TieringOptions& options) : parts_{std::move(parts)}, options_{options} {}

    // Checks about once an hour. Ends when the container stops and wake() is called.
    Task<void> run();
    void wake() { wake_.notify_all(); }
    void check_soon() {
        due_ = parts_.clock.now();
        wake();
    }

    struct UsedObject {
        container::ObjectTable::Object object;
        container::ObjectId parent;  // the index that lists it; itself if the table does
        bool hides_members = false;  // it is an index that the storage refuses to read
    };
    using UsedObjects = std::map<container::ObjectId, UsedObject>;
    // Returns the objects in use, without snapshots and the members of lost or refused indexes.
    // Errors: those of the storage.
    Task<Result<UsedObjects>> used_objects();

    // Errors: those of the storage, and kUnavailable if compaction has overtaken the check. Try again after them.
    Task<Result<StorageFindings>> check();
    // Removes those of the sorted `confirmed` objects that a new check still finds unknown.
    // kFailedPrecondition: one of them may be needed, so all stay. Other errors as check().
    Task<Result<void>> remove_unknown(std::vector<storage::ObjectName> confirmed);

    // Like StorageFindings::losses, for the losses of the last check that still matter.
    std::string losses() const;
    // The unknown objects that the last two checks have both found. A storage may show a removed object for a while.
    const std::vector<storage::ObjectName>& lasting_unknown() const { return lasting_unknown_; }

private:
    using ObjectId = container::ObjectId;
    struct Census;

    Task<Result<void>> count_members(Census& census);
    Task<Result<void>> find_missing(Census& census);
    Task<Result<void>> find_unknown(Census& census);
    Result<StorageFindings> conclude(Census& census);
    // kClosed: the container has stopped.
    Task<Result<bool>> exists(storage::ObjectName name);
    bool is_needed(ObjectId id) const;

    const Parts parts_;
    const TieringOptions& options_;
    std::map<ObjectId, ObjectId> lost_;  // each with the entry of the table that needs it: itself, or an index
    std::optional<ObjectId> watched_;    // a missing object, whose return makes a check due
    std::vector<storage::ObjectName> unknown_;
    std::vector<storage::ObjectName> lasting_unknown_;
    MonotonicTime due_;
    Signal wake_;
};

}  // namespace millrace::tiering
