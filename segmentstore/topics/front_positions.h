// SPDX-License-Identifier: Apache-2.0
//
// Lists the event positions of the records that a cleaning keeps (docs/formats/topic-fronts.md). A front has its
// batches in the order of offsets, while positions follow the commits. So the lists are frames of their own. Thread
// rule: the container's executor. Lifetime: the writer outlives the object.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "segmentstore/topics/front_writer.h"

namespace millrace::topics {

using container::PlacedRecord;

// Behaves like the calls of StoredFrames.
bool read_positions(StoredFrames& front, const TopicPlace& place, const FrameHead& head,
                    std::vector<PlacedRecord>& records);
// Whether a cleaning of version 0.5 has left records without positions.
bool lacks_positions(const container::Container& container, const container::Segment& segment);
// Whether an accepted loss or a recovery has taken lists from the segment's front.
bool has_lost_lists(const container::Container& container, const container::Segment& segment);
// Returns where the cleaned range begins after this cut at an offset: behind the deleted records that no kept one
// precedes. Returns 0 if no such range remains. Errors: those of StoredFrames::load(), except kCorrupt.
Task<Result<EventPosition>> first_cleaned_after(container::Container& container, SegmentHandle segment, TopicCut cut);

// Sees each frame of the old front, and then those of the segment up to its new start.
class FrontPositions {
public:
    FrontPositions(FrontWriter& writer, const container::SegmentFrames& segment);

    // Call this first if lacks_positions(). These records get the positions just below the segment's start, so none
    // lies before a reader that has yet to get it.
    Task<Result<void>> make_up_positions(StoredFrames& tail, SegmentHandle front);
    // Call this first if has_lost_lists(), so that the records of later lists keep their positions.
    Task<Result<void>> survey_lists(StoredFrames& front);
    // The positions of `kept` count from the frame's first record. Returns false as the calls of StoredFrames do.
    bool pass_cleaned(StoredFrames& front, const TopicPlace& place, const FrameHead& head,
                      std::span<const PlacedRecord> kept);
    void end_cleaned();
    void pass(const TopicPlace& place, const FrameHead& head, std::span<const PlacedRecord> kept);
    // The number of the old front's records that have found no position.
    std::size_t unlisted() const;
    // Sets the cleaned range of `times`. Errors: kCorrupt.
    Result<void> finish(EventPosition until, container::FrontTimes& times);

private:
    struct Pending {
        std::int64_t event_bytes = 0;
        std::vector<PlacedRecord> kept;
    };

    // The frame's last event bytes are `bytes`, and the positions of `kept` count from their beginning.
    void place_all(const TopicPlace& place, const FrameHead& head, std::int64_t bytes,
                   std::span<const PlacedRecord> kept);
    void place_orphans(EventPosition until);
    void add(PlacedRecord record);
    void write(EventPosition until);
    void release_lists();

    FrontWriter& writer_;
    const TopicCut start_;
    const RecordOffset expired_before_;  // the lists keep the places of lower offsets
    EventPosition from_;
    EventPosition floor_;                            // the segment's events before it are listed already, or truncated
    std::optional<EventPosition> made_up_;           // the next position for a record that has lost its own
    std::map<RecordOffset, std::int64_t> unlisted_;  // the sizes of the old front's records whose list is still to come
    std::map<std::int64_t, Pending> pending_;        // by producer
    std::set<RecordOffset> named_;                   // the records whose intact list lies before them, or behind a loss
    std::vector<PlacedRecord> list_;
    std::int64_t listed_bytes_ = 0;
    // A list must follow its batches, so those that name records ahead wait until the old cleaned range has passed.
    bool holds_lists_ = false;
    std::vector<ByteBuffer> held_;
    EventPosition written_{};
    EventPosition end_{};           // of the last record
    EventPosition listed_until_{};  // by the old front's last usable list
    bool ignores_lists_ = false;    // a lost list has named records of the segment
};

}  // namespace millrace::topics
