// SPDX-License-Identifier: Apache-2.0
//
// Applies a log's operations to the rows of a snapshot. container::Replay needs the index of each entry, which only
// ZooKeeper had. This replay instead recognises the operations that the snapshot includes by their effects. It checks
// the others as docs/formats/container.md says. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "segmentstore/state/entry.h"
#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_snapshot.h"

namespace millrace::recovery {

// No owner has epoch 0. An extent with that epoch stands for bytes that only the log has: its object's sequence number
// is the key of the segment to which they were appended, and its position is their offset there.
inline bool is_logged(const container::TieredExtent& extent) { return extent.object.epoch == OwnerEpoch{0}; }

// The transactions of which a segment was merged, each with the wall time of such a merge.
using Commits = std::map<std::string, std::int64_t>;
// Returns the stream and the id for a transaction's segment, and an empty text for any other segment.
std::string transaction_of(const std::string& segment);

// Segment key, begin and end of the appends whose bytes a replay has not used. They come from the tail of a deposed
// owner, and a later append may have the same offsets.
using ForeignAppends = std::multiset<std::tuple<std::uint64_t, std::int64_t, std::int64_t>>;

class RowReplay {
public:
    enum class Phase : std::uint8_t {
        kBefore,  // the snapshot's plan is still to come, so the snapshot includes the operation
        kAround,  // the snapshot may include it
        kAfter,   // the snapshot does not include it
    };

    // REQUIRES: the snapshot lists all extents and attributes itself, and its topics can be read. With kAfter, the next
    // operation follows its LSN.
    RowReplay(container::Snapshot snapshot, container::ObjectId name, Phase phase);

    // Returns false, and changes no row, if the operation cannot follow the earlier ones.
    bool apply(const container::ReplayedOperation& operation);
    Phase phase() const { return phase_; }
    // Why a rule of topics has first refused an operation that follows its segment's bytes; empty if none has.
    const std::string& refusal() const { return refusal_; }
    // From now on, such an operation only ends the replay of its partition, and apply() succeeds.
    void isolate_refusals() { isolates_ = true; }
    // The partitions whose replay has ended so.
    const std::set<std::string>& ended_partitions() const { return ended_partitions_; }

    // Returns the state, without merged sources. A row's tiered bytes are those that the storage or the log has, up to
    // the first that both lack. `is_whole`: the replay has seen all committed operations.
    container::Snapshot finish(bool is_whole, Commits& commits) &&;
    const ForeignAppends& foreign() const { return foreign_; }

private:
    struct Row : container::SnapshotSegment {
        std::map<container::AttributeId, std::int64_t> values;
    };

    Row* find(container::SegmentKey key);
    // Judges an operation that would change nothing.
    bool is_included() const { return phase_ != Phase::kAfter; }
    bool is_deleted(container::SegmentKey key) const;
    // Checks the operation against the segment's topic, if it has one, and prepares its part in change().
    bool fits_topic(container::SegmentKey key, container::SegmentKey source = {});
    bool concerns_ended(const container::Operation::What& what) const;
    void end_subjects(const container::Operation::What& what);
    void note_growth(Row& row);
    // Call this for an operation that the snapshot lacks.
    void change(Row& row);
    void set(container::SegmentKey key, const container::AttributeId& id, std::int64_t value);
    void catch_up();
    void note_commit(const std::string& source);

    bool apply(const container::CreateSegment& create);
    bool apply(const container::Append& append);
    bool apply(const container::SealSegment& seal);
    bool apply(const container::DeleteSegment& remove);
    bool apply(const container::TruncateSegment& truncate);
    bool apply(const container::SetAttribute& attribute);
    bool apply(const container::MergeSegment& merge);
    bool apply(const container::ConfigurePartition& configure);
    bool apply(const container::ChangePartition& changing);
    bool apply(const container::ObjectPlanned& planned);
    bool apply(const container::WindowTiered& tiered);

    container::Snapshot snapshot_;  // without its rows
    const container::ObjectId name_;
    Phase phase_;
    std::map<container::SegmentKey, Row> rows_;
    std::set<std::string> names_;
    std::vector<container::SegmentKey> sources_;                         // in the order of their merges
    std::map<container::SegmentKey, std::string> earlier_transactions_;  // segments that the snapshot no longer has
    Commits commits_;
    // The snapshot may have newer values than these, until an operation proves that the replay has passed it.
    std::vector<std::tuple<container::SegmentKey, container::AttributeId, std::int64_t>> deferred_;
    std::optional<container::Lsn> lsn_;  // of the last operation, once a creation has told it
    std::int64_t newest_ms_ = 0;
    std::int64_t operation_ms_ = 0;
    std::int64_t data_bytes_ = 0;  // of the present operation
    ForeignAppends foreign_;
    container::SnapshotTopics topics_;
    const container::ReplayedOperation* operation_ = nullptr;  // only during apply()
    std::optional<container::TopicChange> topic_change_;
    std::string refusal_;
    bool is_refused_ = false;  // the present operation
    bool isolates_ = false;
    std::set<std::string> ended_partitions_;
    std::set<container::SegmentKey> ended_segments_;
};

}  // namespace millrace::recovery
