// SPDX-License-Identifier: Apache-2.0
//
// Translates between a topic's two kinds of cut: an offset in each partition, and a stream cut in event positions. The
// two orders differ, so retention and truncations decide in offsets, and the head follows (docs/formats/topic-cuts.md).
// Thread rule: one executor. Lifetime: one decision; the references outlive it. Errors: those of Segments.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "controller/retention/cut_finder.h"
#include "controller/retention/topic_rules.h"
#include "controller/store/partitions.h"
#include "controller/store/prelude.h"

namespace millrace::controller::retention {

using Query = wire::PartitionQuery;

class PartitionCuts {
public:
    using Deletable = std::function<stream::Deletable(const stream::Segment&)>;

    PartitionCuts(store::StreamStore& store, segments::Segments& segments, Clock& clock, StreamName name,
                  store::SharedStream stream)
        : store_{store}, segments_{segments}, clock_{clock}, name_{std::move(name)}, stream_{std::move(stream)} {}

    // Call this first. It asks no store.
    Task<Result<void>> load();
    const stream::Cut& head() const { return *head_; }
    std::size_t count() const { return partitions_.size(); }
    const records::PartitionRecord& record_of(std::size_t index) const {
        return stream_->record.topic().partitions(static_cast<int>(index));
    }
    // The name of a segment that answers for the partition.
    std::string segment_of(std::size_t index) const { return segment_name(name_, partitions_[index].current); }
    Task<Result<void>> for_each(std::function<Task<Result<void>>(std::size_t)> work);
    Task<Result<std::int64_t>> ask(std::size_t index, Query::Kind kind, std::int64_t number = 0);

    // The highest offset, up to `stable`, before which the partition has no event at or behind the cut; or kKeepAll.
    // With `is_read`, a reader has come there, so a position at the end of cleaned records lies behind them.
    Task<Result<std::int64_t>> offset_at(std::size_t index, const stream::Cut& cut, std::int64_t stable,
                                         bool is_read = false);
    // The same for the prelude alone, so at most the partition's first offset.
    std::int64_t prelude_offset_at(std::size_t index, const stream::Cut& cut) const;
    std::int64_t prelude_bytes_from(std::size_t index, std::int64_t offset) const;
    // An offset that so many of the prelude's bytes follow; or kKeepAll. It may lie inside an event.
    std::int64_t prelude_offset_leaving(std::size_t index, std::int64_t bytes) const;
    // Lowers an offset in the prelude to the beginning of its event.
    Task<std::int64_t> event_begin(std::size_t index, std::int64_t offset, CutFinder& finder) const;

    // Adds the records before the offset to the truncation. `start` is the partition's in its container. A user passes
    // 0, because retention leaves the records of later commits to some stream clients even below the start.
    // REQUIRES: one call for each partition, and the offset lies between two events.
    Task<Result<void>> take(std::size_t index, std::int64_t offset, std::int64_t start = 0);
    // Keeps the head in the segments that a reader at the cut has not finished, even if all their records go. The
    // reader could not tell a deleted segment from a loss.
    void hold(std::size_t index, const stream::Cut& cut);
    // Gives `record` the intent that deletes what was taken, and what `also` names. If nothing would change, it does so
    // only with `always`.
    Task<Result<void>> plan(records::StreamRecord& record, Deletable also = {}, bool always = false);

private:
    // The bytes of a prelude's segment that the head has not passed.
    struct PreludePart {
        stream::Span span;
        std::int64_t offset = 0;  // of the byte at span.from
        std::int64_t end_offset() const { return offset + span.to - span.from; }
    };
    struct Partition {
        SegmentId current{};
        std::vector<stream::Segment> prelude{};  // this list and the next have what the head has not passed, by id
        std::vector<stream::Segment> segments{};
        std::vector<PreludePart> parts{};
        bool has_lost_parts = false;  // the prelude's list is damaged, so it can go only as a whole
    };

    Task<Result<void>> load_parts(store::PreludeList& list, int number, Partition& partition);
    // The first part with bytes at or behind the offset, or null.
    const PreludePart* part_at(std::size_t index, std::int64_t offset) const;
    Task<Result<std::int64_t>> ask_segment(SegmentId segment, Query query);
    Deadline deadline() const;

    store::StreamStore& store_;
    segments::Segments& segments_;
    Clock& clock_;
    const StreamName name_;
    const store::SharedStream stream_;
    std::optional<stream::Cut> head_;
    std::vector<stream::Segment> kept_;
    std::vector<stream::Segment> barriers_;  // they belong to no partition, and have no bytes
    std::vector<Partition> partitions_;
    std::vector<std::int64_t> starts_;             // as in TruncateIntent
    std::map<SegmentId, std::int64_t> positions_;  // up to which each segment goes, or Query::kAll
    std::set<SegmentId> held_;
    bool raises_a_start_ = false;
};

}  // namespace millrace::controller::retention
