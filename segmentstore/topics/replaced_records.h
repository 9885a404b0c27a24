// SPDX-License-Identifier: Apache-2.0
//
// Finds the replaced and the aborted records for one cleaning (docs/internals/decisions/topic-cuts.md#the-cleaner). It
// maps the tail's keys in parts that fit into memory. The keys of the last part stay in the map, and each earlier part
// marks the records that it replaces, so the front is written only once. Thread rule: the container's executor.
// Lifetime: the constructor's arguments outlive the object.
#pragma once

#include <bitset>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "segmentstore/tiering/turns.h"
#include "segmentstore/topics/cleaning.h"
#include "segmentstore/topics/key_map.h"
#include "segmentstore/topics/large_map.h"
#include "segmentstore/topics/records.h"

namespace millrace::topics {

class ReplacedRecords {
public:
    ReplacedRecords(CleanerShared& shared, StoredFrames& tail, RecordReader& records, tiering::Turns& turns)
        : shared_{shared}, tail_{tail}, records_{records}, turns_{turns} {}

    // Returns the place up to which it has looked. `on_full_map` runs before a part's keys leave the map.
    Task<Result<TopicPlace>> find(CleaningRules rules, std::function<Task<Result<void>>()> on_full_map);
    // Notes another front's newer records of the mapped keys, and returns whether it has older ones.
    Task<Result<bool>> compare_keys(SegmentHandle front);
    void swap_keys(ReplacedRecords& other) { keys_.swap(other.keys_); }

    bool is_replaced(ByteView key, RecordOffset offset) const { return keys_->is_replaced(key, offset); }
    // `number` counts the records in a walk over front and tail. Offsets would be too sparse in a front.
    bool is_marked(std::uint64_t number) const;
    bool is_aborted(const FrameHead& head) const;
    // A loss that is accepted between two walks hides records, so the later marks would hit the wrong ones.
    Result<void> check_walk(std::uint64_t records) const;

private:
    static constexpr std::size_t kMarksInBlock = 4096;

    bool is_mapped(const TopicPlace& place) const { return place.stored >= until_ || tail_.is_end(place); }
    void make_map();
    Task<Result<TopicPlace>> map_first_keys();
    Task<Result<TopicPlace>> map_keys_of(SegmentHandle holder, TopicPlace place, bool may_stop);
    Task<Result<void>> mark_replaced(TopicPlace until);
    Task<Result<void>> mark_replaced_of(SegmentHandle holder, TopicPlace place, StoredPosition end);

    CleanerShared& shared_;
    StoredFrames& tail_;
    RecordReader& records_;
    tiering::Turns& turns_;
    container::Container& container_ = tail_.container();
    const SegmentHandle segment_ = tail_.segment();
    const TopicCut start_ = frames_of(*segment_).start;
    const SegmentHandle front_ = front_of(container_, *segment_);
    const bool front_is_clean_ = has_clean_front(container_, *segment_);
    StoredPosition until_{};
    std::optional<LargeMap::Place> large_map_;
    std::optional<KeyMap> keys_;
    std::deque<std::bitset<kMarksInBlock>> marks_;
    std::uint64_t walked_ = 0;               // the records before the present frame of a walk
    std::optional<std::uint64_t> numbered_;  // the records that the next walk must find
    std::map<std::pair<std::int64_t, RecordOffset>, RecordOffset> aborted_;  // first offsets, by producer and abort
};

}  // namespace millrace::topics
