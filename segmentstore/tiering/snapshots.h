// SPDX-License-Identifier: Apache-2.0
//
// Snapshots of a container's state in long-term storage (docs/formats/snapshot.md). A snapshot takes effect once the
// log is truncated with an anchor that names it. The objects that it proves dead can then be removed.
// Thread rule: the container's executor.
#pragma once

#include <map>
#include <optional>

#include "common/runtime/clock.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/state/snapshot.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/pins.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/turns.h"

namespace millrace::tiering {

class Snapshots {
public:
    // `storage` may be null: then only an empty log can be opened.
    Snapshots(Clock& clock, log::DurableLog& log, storage::ObjectStorage* storage, container::SegmentTable& table,
              Steps& steps, Turns& turns, const TieringOptions& options)
        : clock_{clock}, log_{log}, storage_{storage}, table_{table}, steps_{steps}, turns_{turns}, options_{options} {}

    // Fills the table from the snapshot that the log names. kCorrupt: all its objects are missing or damaged.
    Task<Result<void>> load();
    // Whether the anchored snapshot is known to have only one intact object, and a new one would get two.
    bool lacks_copy() const {
        return anchored_ && (anchored_->copy == container::ObjectId{} || loaded_copy_) && wants_copy();
    }

    // Stores a snapshot and truncates the log to the table's cursor. If truncation fails with kUnavailable, the next
    // call retries it with the same snapshot. Only a planted mistake uses `newest_end`.
    Task<Result<void>> take(const container::LogPosition& newest_end);
    // Whether a stored snapshot waits for take() to retry the truncation.
    bool unanchored() const { return unanchored_.has_value(); }

    // Removes some of the objects that the anchored snapshot proves dead. Returns whether more remain. Objects
    // that compaction has replaced stay for their grace, and pinned ones too, unless `needs_space` is set.
    Task<Result<bool>> remove_dead(bool needs_space);
    // Whether a new snapshot would prove more objects dead.
    bool awaits_proof() const { return table_.objects().awaits_proof(anchored_lsn()); }

    Pins& pins() { return pins_; }
    const Pins& pins() const { return pins_; }
    const std::optional<container::Anchor>& anchored() const { return anchored_; }
    container::Lsn anchored_lsn() const { return anchored_ ? anchored_->lsn : container::Lsn{}; }
    // The log has no operation up to this one any more.
    container::Lsn truncated_through() const { return truncated_through_; }

    // The objects that earlier owners planned may still appear until `end`, so they are removed now and again at `end`.
    void expect_late_objects_until(MonotonicTime end) { late_objects_end_ = end; }
    // The time at which those late objects must be removed again, or at which a grace ends.
    std::optional<MonotonicTime> late_removal() const;

private:
    struct Unanchored {
        container::Anchor anchor;
        container::LogPosition first_needed;
    };

    Task<Result<Unanchored>> store(const container::LogPosition& newest_end);
    bool wants_copy() const;
    // Returns the name of the next snapshot, and leaves that of its copy in `planned_copy_`.
    Task<Result<container::ObjectId>> plan();
    // `kept` has the first pieces of the body. The rest comes from the stored snapshot.
    Task<Result<void>> store_copy(const container::Anchor& anchor, container::ObjectId copy, std::vector<Bytes> kept);
    Task<Result<void>> finish(storage::ObjectWriter& writer, container::ObjectId id);
    std::uint32_t version() const;
    // Writes the committed state of this moment, and notes its LSN, size and checksum in `anchor`.
    Task<Result<void>> write_state(storage::ObjectWriter& writer, container::LogPosition cursor,
                                   container::Anchor& anchor, std::vector<Bytes>& kept);
    Task<Result<Bytes>> read_body(const container::Anchor& anchor, const storage::ObjectName& name);
    Result<void> restore(container::Snapshot& snapshot);
    Task<Result<void>> remove_one(container::ObjectId id);
    // The time until which a write of this object may still take effect.
    MonotonicTime may_appear_until(const container::ObjectTable::Object& object) const;
    // These two also note when that ends.
    bool is_in_grace(container::ObjectId id);
    bool is_pinned(const container::ObjectTable::Object& object);

    Clock& clock_;
    log::DurableLog& log_;
    storage::ObjectStorage* const storage_;
    container::SegmentTable& table_;
    Steps& steps_;
    Turns& turns_;
    const TieringOptions& options_;
    Pins pins_{clock_, options_};
    std::optional<container::Anchor> anchored_;
    std::optional<Unanchored> unanchored_;
    std::optional<container::ObjectId> planned_copy_;
    bool loaded_copy_ = false;  // the first object of the anchored snapshot was unusable
    // Objects that were removed but may still appear, with the time of their next removal. The table lists them as
    // abandoned plans, so a successor takes them over.
    std::map<container::ObjectId, MonotonicTime> removed_early_;
    MonotonicTime late_objects_end_;
    std::optional<MonotonicTime> grace_ends_;  // the earliest end, as of the last remove_dead()
    container::Lsn truncated_through_;
};

}  // namespace millrace::tiering
