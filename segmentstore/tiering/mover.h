// SPDX-License-Identifier: Apache-2.0
//
// Moves a container's bytes from the log to long-term storage, window by window. Each step is durable before the next
// begins:
//   1. the log names the object that is about to be written    (ObjectPlanned)
//   2. the object holds the bytes of a window of the log
//   3. the log says where those bytes are now                  (WindowTiered)
//   4. a snapshot of the state after that is written, planned like any object
//   5. the log is truncated to the window's end and anchors the snapshot, in one step
//   6. objects that the anchored snapshot proves dead are removed
// A crash between two steps can leave objects that nothing refers to, but the log knows their names.
// Thread rule: the container's executor. Lifetime: the gate given to start() is closed before destruction.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/container_metrics.h"
#include "segmentstore/container/container_mutations.h"
#include "segmentstore/container/segment_table.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/pace.h"
#include "segmentstore/tiering/snapshots.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/windows.h"

namespace millrace::tiering {

class Mover {
public:
    // The objects that a mover uses. They live until the gate given to start() is closed.
    struct Parts {
        TieredContainer& container;
        Clock& clock;
        log::DurableLog& log;
        storage::ObjectStorage* storage;  // null: everything stays in the log
        Pace& pace;
        container::SegmentTable& table;
        container::ContainerMetrics& metrics;
    };
    Mover(ContainerId id, const Parts& parts, const TieringOptions& options, container::ContainerMutations mutations);
    Mover(const Mover&) = delete;
    Mover& operator=(const Mover&) = delete;

    // Fills the table from the newest snapshot. Before replay.
    Task<Result<void>> load_snapshot();
    // The table has changed. `end`: up to here, all operations have ended. After each commit, and each entry of a
    // replay.
    void on_committed(std::optional<container::LogPosition> end, MonotonicTime now);
    // Replay is over. With a `gate` windows move from now on.
    void start(const Executor& executor, Gate* gate);
    // The container has stopped, or the log has become full or has room again.
    void wake() { wake_.notify_all(); }
    // Its untiered bytes do not count for the pace any more, which may be destroyed after this.
    void leave_pace();

    // The log needs room: whatever is untiered moves soon, however little.
    void tier_now();
    // Whether a disk is short of space. If so, the space of deleted data is given back at once instead of with the next
    // window.
    void set_space_short(bool is_short);

    // Why nothing moves, or nothing: the last attempt failed, or this one has made no progress for a while.
    std::string trouble() const;
    TieringStep step() const { return steps_.last(); }
    const std::optional<container::Anchor>& anchored() const { return snapshots_.anchored(); }
    std::uint64_t windows_moved() const { return windows_moved_; }
    std::uint64_t snapshots_anchored() const { return snapshots_anchored_; }

private:
    struct Range {
        std::shared_ptr<container::Segment> segment;
        std::int64_t begin = 0;
        std::int64_t end = 0;
    };

    void update_untiered();
    void prove_deaths_soon();
    Task<void> run();
    // When to look again though nothing wakes the loop.
    MonotonicTime next_look() const;
    Task<void> wait_after_failure(const Error& error, int failures);
    // Does what is due; false: nothing is.
    Task<Result<bool>> do_next();
    Task<Result<void>> take_snapshot();
    Task<Result<void>> move_window(Windows::End end);
    // The bytes that a window up to `end` must write, by segment and offset.
    std::vector<Range> ranges_before(const container::LogPosition& end) const;
    Task<Result<std::vector<container::WindowTiered::Run>>> write_object(container::ObjectId object,
                                                                         std::vector<Range> ranges, Pace::Move& move);
    bool is_urgent(const Pace::Move& move) const { return urgent_window_ || tier_now_ || move.is_urgent(); }
    Task<void> pause(const Pace::Move& move, std::size_t bytes);

    const Parts parts_;
    const TieringOptions options_;
    const container::ContainerMutations mutations_;
    Steps steps_;
    Windows windows_;
    Snapshots snapshots_;

    std::uint64_t untiered_bytes_ = 0;  // as the pace knows it
    std::uint64_t released_ = 0;        // as far as the table's count was looked at
    bool tier_now_ = false;
    bool urgent_window_ = false;  // the window under way was asked for by tier_now()
    bool snapshot_due_ = false;   // the cursor has moved since the anchored snapshot, or deaths need a proof
    bool removals_due_ = false;
    bool space_short_ = false;
    bool storage_full_ = false;  // why the last attempt failed
    bool proof_due_ = false;     // objects died while space was short
    MonotonicTime proved_at_;    // when the last snapshot was anchored
    bool retry_soon_ = false;    // something has changed since the last failure
    std::string trouble_;
    std::optional<MonotonicTime> progress_at_;  // the last progress of the attempt under way
    std::uint64_t windows_moved_ = 0;
    std::uint64_t snapshots_anchored_ = 0;
    Signal wake_;
};

}  // namespace millrace::tiering
