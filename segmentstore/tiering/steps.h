// SPDX-License-Identifier: Apache-2.0
//
// State that the mover and the snapshots share: their container, their planned objects and their current step.
// Thread rule: the container's executor. Lifetime: container and log outlive everything here.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "common/base/bytes.h"
#include "common/base/feature_level.h"
#include "common/base/result.h"
#include "common/runtime/clock.h"
#include "common/runtime/task.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/segment.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/compression.h"

namespace millrace::tiering {

// The steps of tiering one window. Each step is durable before the next begins.
enum class TieringStep : std::uint8_t {
    kIdle,
    kDataPlanned,      // the log records the name of the window's object
    kDataStored,       // the object is stored
    kWindowCommitted,  // the log records which bytes the object holds
    kSnapshotPlanned,  // the log records the name of the snapshot's object
    kSnapshotStored,   // the object is stored
    kAnchored,         // the log begins at the cursor and names the snapshot
    kRemoving,         // some of the objects that the snapshot proves dead are removed
};

// Controls when segment data moves from the log to long-term storage, and with it when snapshots are taken.
struct TieringOptions {
    // A window is closed at this many bytes of operations. 4 KiB .. 1 GiB.
    std::uint64_t window_bytes = 64ull * 1024 * 1024;
    // The longest time that data waits for its window to fill.
    std::chrono::nanoseconds max_age = std::chrono::minutes{5};
    // A pass over the segments lets the event loop serve requests after this long. With 0, it does so after each step.
    std::chrono::nanoseconds turn = std::chrono::microseconds{200};
    // The container encodes this many bytes of a snapshot in one step.
    std::size_t snapshot_piece_bytes = 8 * 1024;
    // A snapshot of this size or more is too expensive to take after every window.
    std::uint64_t large_snapshot_bytes = 256 * 1024;
    // An object may appear after its write has failed, or after its owner was replaced or killed. Its removal is
    // repeated after this time. An object that appears even later is never removed.
    std::chrono::nanoseconds late_objects = std::chrono::minutes{10};
    // The first pause after a failure. The pause grows linearly with each failure, up to thirty times this value.
    std::chrono::nanoseconds retry = std::chrono::seconds{1};
    // A storage that has not answered for this long is reported as trouble.
    std::chrono::nanoseconds stuck_after = std::chrono::seconds{30};

    // The scrub reads each object once in this time, but no faster than at this rate. Zero turns it off.
    std::chrono::nanoseconds scrub_every{};
    std::uint64_t scrub_bytes_per_second = 1024 * 1024;

    // Decides which formats the container may write.
    FeatureLevel level = all_features;
    Compression compression = Compression::kOff;
    // Whether the container compresses the entries of its log too.
    bool compresses_log = false;
    bool compresses() const { return compression != Compression::kOff; }
    // Deleted and truncated bytes leave long-term storage within this time. It also limits max_age and grace.
    std::chrono::nanoseconds erase_within = std::chrono::hours{24};
    // An object that compaction has replaced stays this long, for backups and tools that follow an older snapshot.
    std::chrono::nanoseconds grace = std::chrono::minutes{15};
    // All containers of an event loop together rewrite at most this much.
    std::uint64_t compaction_bytes_per_second = 64ull * 1024 * 1024;
    // A join or an index replaces at least this many objects. At least 2.
    std::size_t fan_in = 16;
    // This many consecutive bytes of a segment are worth a storage read, so they need no join.
    std::uint64_t large_run_bytes = 256 * 1024;
    // Whether a full storage keeps space for compaction. Otherwise the windows must leave it some.
    bool storage_has_reserve = false;
    // Fewer dead bytes than this wait for their erasure.
    std::uint64_t dead_bytes_allowed = 256 * 1024;
    // A segment's past writers and time marks leave memory once they take this many bytes of a snapshot. At least 2.
    std::size_t past_bytes = 1024;
    // The filters that tell a new writer from a past one take at most this much of a container's memory.
    std::uint64_t past_filter_bytes = 4ull * 1024 * 1024;
    // This many sealed segments stay in memory: those that have changed last. The others go to shelves.
    std::size_t sealed_kept = 64;
    // Fewer segments than this are not worth a new shelf. At least 1.
    std::size_t shelf_rows_min = 16;
    // A shelf ends with the row that takes it to this size.
    std::uint64_t shelf_bytes = 2ull * 1024 * 1024;
};

// Names a flush or an erasure, so that its progress can be asked for.
struct Ticket {
    container::Lsn lsn;  // it covers the operations up to this one
    bool erases = false;
};

// The container, as tiering sees it.
class TieredContainer {
public:
    virtual bool stopped() const = 0;
    // Whether the log is out of space.
    virtual bool full() const = 0;
    // Completes when the operation is committed. Errors: kNoSpace (the log is full), kClosed (the container stopped).
    virtual Task<Result<void>> commit(container::OperationType type, container::Operation::What what) = 0;
    // Completes when it is proven that no other owner has taken the log over. kClosed: the container stopped first.
    virtual Task<Result<void>> prove_ownership() = 0;
    // Reads the body of a committed entry. Errors: kClosed, those of the log.
    virtual Task<Result<Bytes>> read_entry(log::Index index) = 0;
    // Creates or deletes a note (state/damage.h), without waiting. A full log drops a creation.
    virtual void set_note(const std::string& name, bool exists) = 0;
    // Called when a write to storage has made progress, so throttled writers may continue.
    virtual void on_progress() = 0;
    // Called when another owner has taken over the log.
    virtual void on_replaced(Error error) = 0;

protected:
    ~TieredContainer() = default;
};

class Steps {
public:
    Steps(TieredContainer& container, ContainerId id, Clock& clock) : container_{container}, id_{id}, clock_{clock} {}

    TieredContainer& container() { return container_; }
    ContainerId id() const { return id_; }
    storage::ObjectName name_of(container::ObjectId id) const { return {id_, id.epoch, id.sequence}; }
    TieringStep last() const { return last_; }
    void set_idle() { last_ = TieringStep::kIdle; }
    // Notes that a step is done. With `linger` it then waits a little, as a slow process would. kClosed: the container
    // stopped.
    Task<Result<void>> reached(TieringStep step, bool linger);

    // An object whose name is in the log but that certainly does not exist yet, so it can still be written.
    class Plan {
    public:
        // Commits the name of a new object to the log, or reuses the last name if it is still unused.
        Task<Result<container::ObjectId>> make(OwnerEpoch epoch);
        // Call this once the object may exist or is no longer needed.
        void use_up() { planned_.reset(); }
        bool is_unused(container::ObjectId id) const { return planned_ == id; }
        // Call this after use_up(), with the result of the writer's finish() and was_repeated().
        template <class T>
        void note_finish(container::ObjectId id, const Result<T>& result, bool was_repeated) {
            note_finish(id, result ? nullptr : &result.error(), was_repeated);
        }

    private:
        friend class Steps;
        void note_finish(container::ObjectId id, const Error* error, bool was_repeated);
        Plan(Steps& steps, bool snapshot, bool aside) : steps_{steps}, snapshot_{snapshot}, aside_{aside} {}
        Steps& steps_;
        const bool snapshot_;
        const bool aside_;
        std::optional<container::ObjectId> planned_;
    };
    Plan data{*this, false, false};
    Plan side{*this, false, true};  // for the small runs of a window
    Plan snapshot{*this, true, false};
    Plan compacted{*this, false, true};
    // This owner's writes that may still take effect, with the time at which each ended.
    std::map<container::ObjectId, MonotonicTime> writes_in_doubt;
    // When the grace of each replaced object ends. The wall clock counts only for the objects of earlier owners.
    std::map<container::ObjectId, MonotonicTime> grace_ends;
    // Plain objects are not compressed before this time.
    MonotonicTime compress_from;
    void postpone_compression(std::chrono::nanoseconds time) {
        compress_from = std::max(compress_from, clock_.now() + time);
    }

private:
    TieredContainer& container_;
    const ContainerId id_;
    Clock& clock_;
    TieringStep last_ = TieringStep::kIdle;
    std::uint64_t next_sequence_ = 1;  // numbers this owner's objects
};

}  // namespace millrace::tiering
