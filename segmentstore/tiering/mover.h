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
// Steps 4 to 6 follow several windows at once if the snapshot is large, or if tiering has a backlog.
// A crash between two steps can leave objects that nothing refers to, but the log knows their names.
// Thread rule: the container's executor. Lifetime: the gate given to start() is closed before destruction.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/container_metrics.h"
#include "segmentstore/state/pace.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/scrubber.h"
#include "segmentstore/tiering/snapshots.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/storage_check.h"
#include "segmentstore/tiering/turns.h"
#include "segmentstore/tiering/untiered_age.h"
#include "segmentstore/tiering/windows.h"

namespace millrace::tiering {

class DataObjectWriter;
class WindowWriter;

class Mover {
public:
    // The objects that a mover uses. They live until the gate given to start() is closed.
    struct Parts {
        TieredContainer& container;
        Clock& clock;
        log::DurableLog& log;
        storage::ObjectStorage* storage;  // if null, all data stays in the log
        Pace& pace;
        container::SegmentTable& table;
        container::ContainerMetrics& metrics;
    };
    Mover(ContainerId id, const Parts& parts, const TieringOptions& options);
    Mover(const Mover&) = delete;
    Mover& operator=(const Mover&) = delete;

    // Fills the table from the newest snapshot. Call this before replay.
    Task<Result<void>> load_snapshot();
    // Call this after each commit and each replayed entry. `end` is a log position up to which all operations are
    // complete.
    void on_committed(std::optional<container::LogPosition> end, MonotonicTime now);
    // Call this after replay. Starts tiering unless `gate` is null.
    void start(const Executor& executor, Gate* gate);
    // Call this when the container stops, or when the log becomes full or has space again.
    void wake() {
        wake_.notify_all();
        compactor_.wake();
        check_.wake();
        scrubber_.wake();
    }
    // Removes this container's untiered bytes from the Pace, which may be destroyed afterwards.
    void leave_pace();

    // Frees log space: moves all untiered data soon, however little there is.
    void tier_now();
    // Sets whether a disk is low on space. If so, the mover reclaims deleted data without waiting for the next window.
    void set_space_short(bool is_short);

    // See Container. Defined in mover_flush.cc.
    Ticket flush(bool erases);
    std::string missing(const Ticket& ticket) const;
    // The caller may change the pins until it suspends.
    Pins& change_pins();
    // Whether the log and its anchor may be about to change.
    bool takes_snapshot() const { return takes_snapshot_ || snapshots_.unanchored(); }
    Scrubber& scrubber() { return scrubber_; }
    const Scrubber& scrubber() const { return scrubber_; }
    StorageCheck& check() { return check_; }
    const StorageCheck& check() const { return check_; }

    // Describes why tiering is stalled: the last attempt failed, or the current one makes no progress. Empty if
    // healthy.
    // A step that waits for the log says nothing about the storage, so pass the time since which the log waits.
    std::string trouble(std::optional<MonotonicTime> log_waits_since = {}) const;
    TieringStep step() const { return steps_.last(); }
    const std::optional<container::Anchor>& anchored() const { return snapshots_.anchored(); }
    std::uint64_t windows_moved() const { return windows_moved_; }
    std::uint64_t snapshots_anchored() const { return snapshots_anchored_; }
    const Compactor& compactor() const { return compactor_; }

private:
    void update_untiered();
    void prove_deaths_soon();
    bool needs_space() const { return space_short_ || parts_.clock.now() < full_until_ || compactor_.is_reclaiming(); }
    // Call this when the storage has refused an object for lack of space.
    void on_no_space();
    void on_compacted();
    // Whether this window must leave the free space to compaction.
    bool yields(const Windows::End& end);
    // Makes all steps due that free space.
    void free_space_soon();
    Task<void> run();
    // The time of the loop's next check, unless something wakes it earlier.
    MonotonicTime next_check_time() const;
    Task<void> wait_after_failure(const Error& error, int failures);
    // Runs the next step that is due. Returns false if there is none.
    Task<Result<bool>> do_next();
    MonotonicTime snapshots_paused_until() const {
        return snapshots_.pins().paused_until(needs_space() || (urgent_window_ && !is_flushing()));
    }
    // Whether the windows since the last snapshot are too small to justify the next one.
    bool snapshot_can_wait() const;
    // Whether a snapshot now would take too much time from a backlog.
    bool backlog_goes_first() const;
    std::size_t window_parts_max() const;
    std::uint64_t joined_windows_max() const;
    Task<Result<void>> take_snapshot();
    Task<Result<void>> move_window(Windows::End end);
    Task<Result<void>> write_and_commit(WindowWriter& window, container::WindowTiered& tiered);
    Task<Result<std::unique_ptr<DataObjectWriter>>> fill_object(WindowWriter& window, bool side,
                                                                const container::WindowTiered& tiered);
    // Both add the object's runs to `tiered`.
    Task<Result<void>> finish_object(std::unique_ptr<DataObjectWriter> writer, bool side,
                                     container::WindowTiered& tiered);
    Task<Result<void>> write_side(WindowWriter& window, container::WindowTiered& tiered);
    // Makes the steps due that a flush, an erasure or the results of compaction need.
    void note_wishes();
    bool is_flushing() const { return snapshots_.truncated_through() < flush_through_; }
    Task<Result<void>> remove_dead();
    void report_stored_bytes();
    bool is_urgent(const Pace::Move& move) const { return urgent_window_ || tier_now_ || move.is_urgent(); }
    // A backlog cannot spare the time for compression, unless it waits for space in the storage.
    bool stores_plain() const { return parts_.pace.is_urgent() && !needs_space(); }
    Task<void> pause(const Pace::Move& move, std::size_t bytes);

    const Parts parts_;
    const TieringOptions options_;
    Steps steps_;
    Turns turns_;
    Windows windows_;
    Snapshots snapshots_;
    Compactor compactor_;
    StorageCheck check_{{steps_, parts_.clock, parts_.storage, parts_.table.objects(), parts_.table.shelves(),
                         snapshots_, compactor_, parts_.table.damage(), [this] { prove_deaths_soon(); }},
                        options_};
    Scrubber scrubber_{{steps_, parts_.clock, parts_.storage, parts_.table, parts_.metrics, check_, compactor_,
                        parts_.log, parts_.pace.expansion()},
                       options_};

    UntieredAge age_{steps_.id(), parts_.clock};

    std::uint64_t untiered_bytes_ = 0;  // the value last reported to the Pace
    std::uint64_t released_ = 0;        // the last seen value of SegmentTable::released()
    bool tier_now_ = false;
    bool urgent_window_ = false;  // tier_now() requested the current window
    bool snapshot_due_ = false;   // the cursor passed the anchored snapshot, or dead objects await a snapshot
    bool snapshot_postponed_ = false;
    bool takes_snapshot_ = false;
    std::uint64_t snapshot_cursor_bytes_ = 0;   // Windows::cursor_bytes() at the last snapshot
    std::chrono::nanoseconds snapshot_took_{};  // the last one, with its removals
    bool removals_due_ = false;
    bool space_short_ = false;
    MonotonicTime full_until_;  // the storage has refused an object shortly before this time
    // Windows::cursor_bytes() when the storage refused an object. It lasts until compaction has reclaimed all it can.
    std::optional<std::uint64_t> refused_at_bytes_;
    bool can_free_space_ = false;  // since the current attempt began, a step that frees space has become due
    bool proof_due_ = false;       // objects became unreferenced while space was short
    MonotonicTime proved_at_;      // when the last snapshot was anchored
    bool retry_soon_ = false;      // something has changed since the last failure
    container::Lsn flush_through_;
    container::Lsn erase_through_;
    container::Lsn marked_through_;  // the objects with bytes that died up to this operation are marked for erasure
    bool erasing_ = false;           // an erasure may still need a snapshot
    std::string trouble_;
    std::optional<MonotonicTime> progress_at_;  // when the current attempt last made progress
    std::uint64_t jobs_seen_ = 0;               // the last seen value of Compactor::jobs()
    std::uint64_t windows_moved_ = 0;
    std::uint64_t snapshots_anchored_ = 0;
    Signal wake_;
};

}  // namespace millrace::tiering
