// SPDX-License-Identifier: Apache-2.0
//
// The state of a container: its segments, where their bytes lie, and the objects of long-term storage. Each committed
// operation changes it through apply(), whether it was just committed or is replayed after a restart.
// Segments are also found by name here as soon as their creation is admitted.
// Thread rule: the container's executor. Lifetime: the cache outlives the table, or forget_cached() was called.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/fifo.h"
#include "segmentstore/state/damage.h"
#include "segmentstore/state/object_table.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/past_digests.h"
#include "segmentstore/state/segment.h"
#include "segmentstore/state/segments_by_key.h"
#include "segmentstore/state/shelves.h"

namespace millrace::container {

struct TopicChange;
struct TopicTable;

// An operation, in the form that apply() needs.
struct TableChange {
    OperationType type{};
    std::shared_ptr<Segment> segment;  // null for ObjectPlanned and WindowTiered
    std::int64_t wall_ms = 0;
    std::size_t bytes = 0;          // the size of the whole operation in the log
    std::size_t data_bytes = 0;     // this field and the next two describe an append
    std::size_t extents = 0;        // number of its entries in SegmentTable::extents
    std::size_t pieces = 0;         // number of its entries in SegmentTable::pieces
    std::int64_t start_offset = 0;  // a truncation's new start offset
    AttributeId attribute;          // set by an append or directly
    std::int64_t value = 0;
    std::unique_ptr<Operation> of_storage;  // set for ObjectPlanned and WindowTiered
    std::unique_ptr<MergeSegment> merge;    // set for a merge, whose target is `segment`
    log::Index merge_entry;                 // a log entry that holds a part of the merge
    std::shared_ptr<TopicChange> topic;     // set if `segment` belongs to a topic

    bool sets_policy() const;
};

class SegmentTable {
public:
    explicit SegmentTable(DataCache& cache) : cache_{cache} {}
    SegmentTable(const SegmentTable&) = delete;
    SegmentTable& operator=(const SegmentTable&) = delete;

    // Looks the name up in the admitted state; nullptr if absent. A deleted segment is found until its deletion is
    // committed.
    std::shared_ptr<Segment> find(std::string_view name) const;
    // The committed segment, or nullptr.
    std::shared_ptr<Segment> find(SegmentKey key) const;
    // Creates a segment that uses this table's cache, without adding it to the table.
    std::shared_ptr<Segment> make(const std::string& name, SegmentKey key, const ScalePolicy& policy) const;
    // Adds a new segment under the name. Readers see it once its creation is applied.
    std::shared_ptr<Segment> add(const std::string& name, SegmentKey key, const ScalePolicy& policy);

    // Queues of the appends' log locations and data, in append order. apply() consumes them from the front. Replay
    // queues no data, so it does not fill the cache.
    Fifo<Extent> extents;
    Fifo<AppendedPiece> pieces;

    // Applies a committed operation. REQUIRES: it is the next one, and fits the state: the container admitted it on
    // this state, or replay has checked it.
    void apply(TableChange& change, Lsn lsn);
    // Replays an operation that the snapshot already includes: only records the next `count` extents for `segment`.
    void apply_location(const std::shared_ptr<Segment>& segment, std::size_t count, std::size_t bytes, Lsn lsn);
    // Notes in the target's extents which log entry holds the merge, so that tiering can tell when it has passed the
    // merge.
    void locate_merge(const std::shared_ptr<Segment>& target, const MergeSegment& merge, log::Index entry);

    // After this call, apply() may leave the work of a WindowTiered to continue_window(), because a window can hold
    // thousands of segments. Readers find each byte in one of its two places meanwhile. apply() itself finishes the
    // window before an operation that depends on it. objects() and untiered() are exact only once it is finished.
    void spread_windows() { spreads_windows_ = true; }
    // Applies the window to at most this many more segments. Returns whether work remains.
    bool continue_window(std::size_t segments);
    void finish_window() { continue_window(SIZE_MAX); }

    // Compaction moves bytes without an operation in the log; see segment_table_compaction.cc. Call this before each
    // such change. Returns the first LSN whose snapshot is sure to hold the change.
    Lsn begin_rearranging(std::int64_t now_ms);
    // Makes the segment read these bytes from `fresh`, and skips those that were truncated meanwhile.
    // REQUIRES: `fresh` is sorted and stands for whole extents of the segment; its objects are in objects().
    void relocate(Segment& segment, std::span<const TieredExtent> fresh);
    // Replaces the segment's runs from number `kept` on with `run`, which also has the values `stored`. Drops these
    // values from memory unless they are in use or have changed, and drops the time marks that the run has.
    void store_past(Segment& segment, std::size_t kept, const PastRun& run, std::span<const PastAttribute> stored);
    // Whether no writer uses the attribute, and no admitted operation will change it.
    bool is_at_rest(const Attribute& attribute) const {
        return attribute.owner == 0 && attribute.value == attribute.committed && attribute.set_at <= committed_;
    }
    // The container's partitions; see topic_change.h. The first call creates them.
    TopicTable& topics() const;
    bool may_have_topics() const { return topics_ != nullptr; }
    // Readers report their suspects here too.
    Damage& damage() const { return damage_; }
    // Returns the bytes of the segment's extent if memory still has all of them, or else nothing.
    Bytes cached_copy(ContainerId container, SegmentKey key, const TieredExtent& extent) const;
    // Gives readers and cached_copy() these bytes of the extent, if its checksum agrees.
    void keep_copy(ContainerId container, const TieredExtent& extent, Bytes bytes) const;
    // A digest ends with its run.
    PastDigests& digests() { return digests_; }
    const PastDigests& digests() const { return digests_; }
    // The last result of begin_rearranging().
    Lsn rearranged() const { return rearranged_; }

    // Sealed segments may lie on shelves; see segment_table_shelves.cc. Only find() by name sees one, while it is lent.
    Shelves& shelves() { return shelves_; }
    const Shelves& shelves() const { return shelves_; }
    // Whether only long-term storage can tell if a segment has this name.
    bool may_be_shelved(std::string_view name) const { return shelves_.may_have(name) && !by_name_.contains(name); }
    bool can_shelve(const Segment& segment) const;
    // Both follow begin_rearranging(). The shelf's copies are in objects(), unless it has no rows.
    void shelve(const std::shared_ptr<Segment>& segment, ObjectId shelf, std::uint32_t row_bytes);
    void add_shelf(const Shelf& shelf, std::span<const ObjectId> replaced);
    // Returns the segment, or its twin that was lent before. Returns nullptr if another segment has the name.
    std::shared_ptr<Segment> lend(std::shared_ptr<Segment> segment, ObjectId shelf, std::uint32_t row_bytes);
    // Notes that no shelf has the name.
    void note_absent(const std::string& name);
    // Forgets the absent names and the unused lent segments that were there at the last sweep.
    void sweep_lent();
    // Makes a lent segment resident. Call this before any change of a sealed segment.
    void take_back(SegmentKey key, std::int64_t now_ms) {
        if (shelves_.lent() > 0) take_back_lent(key, now_ms);
    }

    // Ends restoring from a snapshot. REQUIRES: nothing was applied yet.
    void begin_at(LogPosition cursor, std::int64_t wall_ms);
    // Makes room for this many segments.
    void reserve(std::size_t segments);
    // Adds a segment from the snapshot. Returns false if its name or key is taken.
    bool restore(const std::shared_ptr<Segment>& segment);
    // Links the restored targets to their sources. Returns false if the snapshot's merges contradict each other.
    bool restore_merges();

    // The newest operation applied.
    Lsn committed() const { return committed_; }
    // Never less than the time of any operation applied.
    std::int64_t wall_ms() const { return wall_ms_; }
    // The total size of all segment operations applied so far.
    std::uint64_t bytes() const { return bytes_; }
    // The oldest log position that the container still needs.
    const LogPosition& cursor() const { return cursor_; }
    // Counts released extents in long-term storage. When the count rises, objects may have become unreferenced.
    std::uint64_t released() const { return released_; }
    ObjectTable& objects() { return objects_; }
    const ObjectTable& objects() const { return objects_; }
    // Segments with bytes that are in the log only.
    const std::vector<std::shared_ptr<Segment>>& untiered() const { return untiered_; }

    // Counts the committed segments that have a name and are not shelved.
    std::size_t size() const { return by_key_.size() - merged_sources_; }
    // These three also include merged sources.
    std::vector<std::shared_ptr<const Segment>> sorted_by_key() const;
    template <class Visit>
    void for_each(Visit visit) const {
        by_key_.for_each(visit);
    }
    const SegmentsByKey& by_key() const { return by_key_; }

    // Hears of each segment just before apply() creates, changes or deletes it.
    class Watcher {
    public:
        virtual void before_change(const Segment& segment) = 0;

    protected:
        ~Watcher() = default;
    };
    // Pass nullptr to remove the watcher.
    void set_watcher(Watcher* watcher) { watcher_ = watcher; }

    // Every snapshot holds the time indexes of all segments, so their size has a limit.
    static constexpr std::size_t kTimeIndexBytes = 4 * 1024 * 1024;
    // Drops the marks of truncated bytes. If the indexes exceed the limit, also thins them, dropping mostly old marks.
    void trim_time_indexes(std::int64_t now_ms);

    // Wakes all readers that wait at the end of a segment.
    void wake_readers();
    // Drops all cached data, so that the cache may be destroyed afterwards.
    void forget_cached();

private:
    void before_change(const Segment& segment) {
        if (watcher_ != nullptr) watcher_->before_change(segment);
    }
    void locate(const std::shared_ptr<Segment>& segment, const Extent& extent);
    void apply_append(TableChange& change);
    // Defined in segment_table_topics.cc.
    void apply_topic(TableChange& change);
    void forget_topic_segment();
    bool can_shelve_topic(const Segment& segment) const;
    void move_topic_segment(const Segment& segment, bool to_shelf);
    void apply_truncated(Segment& segment, std::int64_t start_offset, Lsn lsn);
    void apply_deleted(Segment& segment, Lsn lsn);
    void forget_name(const Segment& segment);
    void apply_merge(const TableChange& change, Lsn lsn);
    // Removes the leading sources of `target` that satisfy `ends`, together with their own sources.
    enum class TheirExtents : std::uint8_t { kReleased, kAdopted };
    void end_sources(Segment& target, TheirExtents fate, Lsn lsn, const std::function<bool(const Segment&)>& ends);
    // Takes over the extents of the sources that were merged by `merged_by`, and returns those that are still needed.
    std::vector<TieredExtent> adopt_sources(Segment& target, Lsn merged_by, Lsn lsn);
    // Defined in segment_table_windows.cc.
    void apply_tiered(WindowTiered tiered, Lsn lsn);
    // Returns the run's segment, or null if it was deleted or truncated while the window was written.
    Segment* segment_needing(const WindowTiered::Run& run) const;
    void add_runs_between_sources();
    void add_next_run();
    void drop_next_log_extents();

    TieredExtent use_run(const WindowTiered::Run& run, const Segment& segment);

    // The bytes before `start` were dead already.
    void release(const std::vector<TieredExtent>& dropped, std::int64_t start, Lsn lsn);
    void release_past(Segment& segment, std::size_t kept, Lsn lsn);
    void take_back_lent(SegmentKey key, std::int64_t now_ms);

    DataCache& cache_;
    // The admitted state. Each key points into the name of its own segment.
    std::unordered_map<std::string_view, std::shared_ptr<Segment>> by_name_;
    SegmentsByKey by_key_;  // the committed state
    Watcher* watcher_ = nullptr;
    std::vector<std::shared_ptr<Segment>> untiered_;
    // The window that continue_window() works on. It first adds all runs, and then visits untiered_ from its end.
    struct Window {
        WindowTiered tiered;
        Lsn lsn;
        std::size_t untiered_left = 0;
        std::size_t runs_added = 0;
        struct Part {
            std::uint64_t bytes = 0;
            std::uint64_t live_bytes = 0;
            std::uint64_t saved_bytes = 0;
            std::uint64_t live_runs = 0;
        };
        Part parts[2]{};  // the object and the side object
    };
    void note_written(ObjectId id, const Window::Part& part);
    std::optional<Window> window_;
    bool spreads_windows_ = false;
    std::size_t merged_sources_ = 0;  // the number of merged sources in by_key_
    ObjectTable objects_;
    PastDigests digests_;
    Shelves shelves_;
    mutable Damage damage_;
    mutable std::shared_ptr<TopicTable> topics_;
    LogPosition cursor_;
    Lsn committed_;
    std::int64_t wall_ms_ = 0;
    std::int64_t operation_ms_ = 0;  // the time of the change that is being applied
    std::int64_t window_ms_ = 0;     // the time of the last window
    Lsn rearranged_;
    std::uint64_t bytes_ = 0;
    std::uint64_t released_ = 0;
    std::int64_t time_detail_ = 1 << 19;  // the `detail` last passed to TimeIndex::thin()
};

}  // namespace millrace::container
