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

#include "controller/segments/segments.h"
#include "controller/store/cuts.h"
#include "controller/store/partitions.h"

namespace millrace::controller::retention {

using Query = wire::PartitionQuery;

// The part of one partition that may go.
struct Reach {
    // The records before this offset. -1: none, and no empty segment either. Above -1, all of the prelude goes too.
    std::int64_t offset = -1;
    std::map<SegmentId, std::int64_t> prelude{};  // positions, or Query::kAll

    std::int64_t in_prelude(SegmentId segment) const;
    bool is_empty() const { return offset < 0 && prelude.empty(); }
    bool covers(const Reach& other) const;
    void widen(const Reach& other);
    void narrow(const Reach& other);
};

class PartitionCuts {
public:
    struct Partition {
        SegmentId current{};
        std::vector<stream::Segment> prelude{};  // this list and the next have what the head has not passed, by id
        std::vector<stream::Segment> segments{};
        std::int64_t start = 0;  // this offset and the next two are set by measure()
        std::int64_t stable = 0;
        std::int64_t end = 0;
    };
    struct Within {
        Reach reach{};
        std::set<SegmentId> cleaned{};  // the cut moves the head in these, but not past their cleaned records
    };
    using Deletable = std::function<stream::Deletable(const stream::Segment&)>;

    PartitionCuts(store::StreamStore& store, segments::Segments& segments, Clock& clock, StreamName name,
                  store::SharedStream stream)
        : store_{store}, segments_{segments}, clock_{clock}, name_{std::move(name)}, stream_{std::move(stream)} {}

    // Call this first. It asks no store.
    Task<Result<void>> load();
    Task<Result<void>> measure(std::size_t index);
    const stream::Cut& head() const { return *head_; }
    const std::vector<Partition>& partitions() const { return partitions_; }
    const records::PartitionRecord& record_of(std::size_t index) const {
        return stream_->record.topic().partitions(static_cast<int>(index));
    }
    Task<Result<void>> for_each(std::function<Task<Result<void>>(std::size_t)> work);
    Task<Result<std::int64_t>> ask(std::size_t index, Query::Kind kind, std::int64_t number = 0);
    // Whether the oldest segment of any partition has cleaned records. One that does not answer has none, because a
    // cut by position then reports its error. REQUIRES: measure().
    Task<bool> begins_with_cleaned();

    // The most that can go without an event at or behind the cut. With `is_read`, a reader has come there, so a
    // position at the end of cleaned records lies behind them. REQUIRES: measure().
    Task<Result<Within>> within(std::size_t index, const stream::Cut& cut, bool is_read = false);
    // The same for the prelude alone.
    Reach prelude_before(std::size_t index, const stream::Cut& cut) const;
    // Whether a cut at the offset takes the segment's records up to its position in `cut`.
    Task<Result<bool>> reaches(std::int64_t offset, SegmentId segment, const stream::Cut& cut);
    // The cut that has passed this partition's prelude as far as a cut can, and nothing else.
    Task<Result<stream::Cut>> behind_prelude(std::size_t index);
    // The start that a truncation at the cut forces on the partition, after a cut at the offset `done`, or -1.
    Task<Result<std::int64_t>> forced_start(std::size_t index, const stream::Cut& cut, std::int64_t done);

    // Adds a part to the truncation. REQUIRES: measure(), and one call for each partition.
    Task<Result<void>> take(std::size_t index, Reach reach);
    // The same for a user, whose deletion counts even below the partition's start: retention and cuts by position
    // leave the records of later commits to some stream clients.
    Task<Result<void>> take_from_all(std::size_t index, Reach reach);
    // Keeps the head in the segments that a reader at the cut has not finished, even if all their records go. The
    // reader could not tell a deleted segment from a loss.
    void hold(std::size_t index, const stream::Cut& cut);
    // Gives `record` the intent that deletes the parts that were taken, and what `also` names. If nothing would change,
    // it does so only with `always`.
    Task<Result<void>> plan(records::StreamRecord& record, Deletable also = {}, bool always = false);

private:
    Task<Result<std::int64_t>> ask_segment(SegmentId segment, Query query);
    Task<Result<records::StreamCutRecord>> advanced_head(const Deletable& deletable);
    Task<Result<std::int64_t>> length_of(SegmentId segment);
    Deadline deadline() const;

    store::StreamStore& store_;
    segments::Segments& segments_;
    Clock& clock_;
    const StreamName name_;
    const store::SharedStream stream_;
    std::optional<stream::Cut> head_;
    std::vector<stream::Segment> kept_;
    std::vector<Partition> partitions_;
    std::vector<std::int64_t> starts_;             // as in TruncateIntent
    std::map<SegmentId, std::int64_t> positions_;  // up to which each segment goes, or Query::kAll
    std::set<SegmentId> held_;
    bool takes_from_all_ = false;
};

// How far a reader at the cut has come in the segment; Query::kAll if it has finished it.
std::int64_t position_in(const stream::Cut& cut, const stream::Segment& segment);

}  // namespace millrace::controller::retention
