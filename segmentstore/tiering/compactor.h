// SPDX-License-Identifier: Apache-2.0
//
// Compacts a container's long-term storage, one job at a time, beside the mover
// (docs/internals/decisions/compaction.md). A job has these steps:
//   1. the log names each object that the job is about to write    (ObjectPlanned)
//   2. the job writes the objects
//   3. the job changes the state in memory, without a suspension
// The mover's next snapshot makes the change durable, and proves the replaced objects dead. After a crash before that,
// the old objects are in use and the new ones are abandoned plans.
// Thread rule: the container's executor. Lifetime: run() has ended before destruction; the parts outlive it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/signal.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/container_metrics.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/compaction_policy.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/turns.h"

namespace millrace::tiering {

class Compactor {
public:
    struct Parts {
        Steps& steps;
        Clock& clock;
        log::DurableLog& log;
        storage::ObjectStorage* storage;
        Pace& pace;
        container::SegmentTable& table;
        container::ContainerMetrics& metrics;
        // Called after each job, and when no job is left.
        std::function<void()> on_progress;
        std::function<bool()> needs_space;
        // Called when a job has found no space in the storage.
        std::function<void()> on_no_space;
    };
    Compactor(Parts parts, const TieringOptions& options)
        : parts_{std::move(parts)}, options_{options}, turns_{parts_.clock, parts_.pace, options.turn} {}

    // Ends when the container stops and wake() is called.
    Task<void> run();
    // Makes the compactor look for work.
    void wake();
    // Like wake(), and shortens the pause after a failure, because a job may fit now.
    void retry_soon();
    // Makes each object that has dead bytes now, or may get a copy of them, due for removal without a grace.
    void erase_now();
    // Opens these indexes and replaces these shelves before any other job, which mends the lost ones. Returns whether
    // it still tries to.
    bool reopen(std::set<container::ObjectId> indexes);
    // Like reopen(), and also rewrites objects of events. It takes their damaged extents from memory, and fills those
    // whose loss is accepted.
    bool mend(std::set<container::ObjectId> objects);

    bool is_idle() const { return idle_; }
    // Describes the last failure, or an object that cannot be read. Empty if there is neither.
    std::string trouble() const;
    // Whether one urgent job follows another, without a failure that trouble() reports.
    bool is_reclaiming() const { return is_reclaiming_ && failure_.empty(); }
    // The dead bytes that the present series of urgent jobs has left behind.
    std::uint64_t reclaimed_bytes() const { return reclaimed_bytes_; }
    std::uint64_t jobs() const { return jobs_; }

private:
    using ObjectId = container::ObjectId;
    using Object = container::ObjectTable::Object;
    // Extents of one segment, in order.
    struct Share {
        std::shared_ptr<container::Segment> segment;
        std::vector<container::TieredExtent> extents;
    };
    struct SetAside {
        MonotonicTime until;
        std::string reason;  // empty unless the object is unreadable, or its job did not fit
        bool lacked_space = false;
    };
    struct PastShare;
    struct ShelfDraft;

    // Defined in compactor.cc.
    std::optional<CompactionJob> next_job();
    // Keeps a wall clock that was set back from putting an erasure off.
    void follow_clock(std::int64_t now_ms);
    Task<void> wait_for_removal(const std::vector<ObjectId>& sources);
    // Returns whether the failure is worth a report.
    bool note_lack_of_space(const CompactionJob& job, const Error& error);
    Task<Result<void>> do_job(const CompactionJob& job);
    Task<Result<void>> rewrite(const CompactionJob& job);
    Task<Result<void>> measure(const CompactionJob& job);
    std::int64_t now_ms() const { return parts_.clock.wall_now().time_since_epoch().count(); }
    container::ObjectTable& objects() { return parts_.table.objects(); }
    bool is_in_use(ObjectId id) const;
    bool is_set_aside(ObjectId id) const;
    // kClosed: the container stopped.
    Result<void> check_running() const;
    // Visits the segments in the order of their keys, with rests. May miss a segment that changes meanwhile.
    Task<Result<void>> visit_segments(std::function<void(const std::shared_ptr<container::Segment>&)> visit);
    Task<Result<std::vector<Share>>> shares_of(const std::vector<ObjectId>& sources);
    // Lets a job that writes this many bytes wait for the large jobs of other containers.
    Task<Result<void>> queue_up(std::uint64_t bytes);
    // Waits as long as this many bytes take at the allowed rate.
    Task<Result<void>> pay(std::size_t bytes);
    // Sets the object aside if the error concerns only that object. Returns any other error.
    Task<Result<void>> skip_unreadable(ObjectId id, Error error);
    Task<Result<ObjectId>> plan();
    // Call this just before the planned object becomes visible.
    Task<Result<void>> before_finish();
    Task<Result<void>> after_finish();
    Task<Result<std::unique_ptr<BodyWriter>>> create_body(ObjectKind kind, ObjectId id);
    Task<Result<void>> finish_body(BodyWriter& writer);
    // Enters a finished object into the table. The caller then adds the references, and calls settle_outputs().
    void add_output(Object object);
    void settle_outputs(const CompactionJob& job, container::Lsn lsn);
    // Gives up the planned objects that the job has not written.
    Task<void> abandon_outputs(const Result<void>& outcome);

    // Defined in compactor_copy.cc.
    Task<Result<void>> copy(const CompactionJob& job);
    bool may_compress() const;
    Task<Result<void>> compress(CompactionJob job);
    // Whether samples of the object show that a copy would save enough.
    Task<Result<bool>> would_shrink(ObjectId id);
    // Writes the object, notes its sizes, and replaces each share's extents with their copies.
    Task<Result<void>> write_copies(Object& output, storage::Claim claim, std::vector<Share>& shares);
    // Returns nothing if the unreadable extent must stay where it is.
    Bytes substitute(const container::Segment& segment, const container::TieredExtent& extent) const;

    // Defined in compactor_index.cc.
    Task<Result<void>> make_index(const CompactionJob& job);
    Task<Result<void>> open_index(const CompactionJob& job);
    std::optional<CompactionJob> next_reopening() const;

    // Defined in compactor_past.cc.
    Task<Result<void>> store_past(const CompactionJob& job);
    // Returns nothing if the segment needs no new run.
    std::optional<PastShare> past_share(const std::shared_ptr<container::Segment>& segment, const CompactionJob& job);
    Task<Result<void>> write_past_attributes(PastShare& share, BodyWriter& writer);
    Task<Result<void>> write_past_times(PastShare& share, BodyWriter& writer);

    // Defined in compactor_shelves.cc.
    bool may_shelve() const;
    // Turns a job that would rewrite or rebuild the copy of a shelf into one that replaces the shelf.
    std::optional<CompactionJob> with_shelves(std::optional<CompactionJob> job) const;
    // A job must see all references to its objects. Returns whether it can go on.
    Task<Result<bool>> take_back_users(const CompactionJob& job);
    Task<Result<void>> shelve(const CompactionJob& job);
    Task<Result<void>> draft_fresh_rows(ShelfDraft& draft);
    // Returns false if it has set an unreadable shelf aside.
    Task<Result<bool>> draft_old_rows(ShelfDraft& draft);
    Task<Result<void>> write_shelf(ShelfDraft& draft, container::Shelf& shelf);
    void put_up_shelf(ShelfDraft draft, container::Shelf shelf);

    const Parts parts_;
    const TieringOptions& options_;
    Turns turns_;
    std::vector<ObjectId> outputs_;  // the objects that the running job has planned
    bool has_part_ = false;          // the storage may have a part of the last of them
    std::optional<Pace::CompactionPlace> place_;
    std::int64_t job_began_ms_ = 0;
    std::optional<std::int64_t> wall_offset_ms_;  // the wall clock minus the monotonic one, at the last look for a job
    std::map<ObjectId, SetAside> set_aside_;
    std::set<ObjectId> to_reopen_;
    std::set<ObjectId> to_mend_;
    MonotonicTime past_due_;          // the time of the next look for past writers and old time marks
    bool looked_for_past_ = false;    // the last job was such a look
    bool has_more_past_ = false;      // that look left some work for the next
    MonotonicTime shelving_due_;      // the time of the next look for segments to shelve
    bool looked_for_sealed_ = false;  // no other job had its chance since that look
    bool has_more_to_shelve_ = false;
    container::Lsn last_look_at_;  // the log's cursor at the last look
    container::Lsn idle_through_;  // the cursor at the look before; a segment that has changed since then stays
    std::string failure_;
    int lacks_of_space_ = 0;  // the jobs in a row that did not fit
    bool retry_soon_ = false;
    bool has_tried_removal_ = false;  // so the storage knows whether it keeps removed objects
    bool is_reclaiming_ = false;
    std::uint64_t reclaimed_bytes_ = 0;
    std::uint64_t jobs_ = 0;
    bool idle_ = false;
    Signal wake_;
};

}  // namespace millrace::tiering
