// SPDX-License-Identifier: Apache-2.0
//
// This state sums up the frames of a segment. advance() is the one function that counts them: admission, commit,
// replay, recovery and verification all call it. A plain value.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "segmentstore/state/marks.h"
#include "segmentstore/state/operation.h"

namespace millrace::container {

// A partition has the name of its first segment. Empty if `segment` is not the name of a stream's segment.
std::string partition_name(std::string_view segment, const PartitionSpec& spec);

// A segment has no record outside [first, end), and none with a greater timestamp.
struct OffsetRange {
    SegmentKey segment{};
    RecordOffset first{};
    RecordOffset end{};
    std::int64_t greatest_ms = kNoTimestamp;

    // Whether the range may have a record at or after both the offset and the time.
    bool reaches(RecordOffset offset, std::int64_t time_ms) const {
        return end > offset && first < end && greatest_ms >= time_ms;
    }
    bool operator==(const OffsetRange&) const = default;
};

// Sorts the ranges, and keeps those that begin at or before `from`, and at most `ahead` others. Returns the offset at
// which the first dropped one begins, or kNoOffset.
RecordOffset keep_nearest(std::vector<OffsetRange>& ranges, RecordOffset from, std::size_t ahead);

struct SegmentFrames {
    // A new span begins after this many bytes, or this much time. The time limits the objects that a walk must read.
    static constexpr std::int64_t kSpanBytes = 256 * 1024;
    static constexpr std::int64_t kSpanMs = 3'600'000;
    // This many marks of one level go into an index frame.
    static constexpr std::size_t kMarksPerIndex = 32;

    TopicRole role = TopicRole::kPartition;
    std::string partition{};  // see partition_name(); this field and the next are for TopicRole::kPartition
    KeyRange keys{};
    TopicCut start{};
    TopicPlace end{};
    SegmentKey front{};  // SegmentKey{}: it has none
    FrontTimes front_times{};
    std::uint64_t truncations = 0;
    // They cover the frames from `start` to `end` without a gap. The first may begin before `start`.
    std::vector<IndexMark> marks{};
    std::int64_t marked_ms = 0;  // the log's time when the newest span began
    UnfinishedEvent unfinished{};
    bool has_transactions = false;  // it has, or has had, a transactional batch or an end

    static SegmentFrames created(std::string_view name, const TopicCreation& creation);

    // Counts the frame at `end`. REQUIRES: check_frame_at() accepts it.
    void advance(const FrameHead& frame, std::int64_t wall_ms);
    // Counts the frames of a segment that is merged in at `end`.
    void adopt(const SegmentFrames& source, std::int64_t wall_ms);
    // Whether the cut lies within the segment, and no part of it before `start`.
    bool may_cut(const TopicCut& cut) const;
    // REQUIRES: may_cut().
    void truncate(const TopicTruncation& truncation);

    // Returns the index frame that should be appended now, or nothing. With `closing`, the frame takes all marks.
    ByteBuffer due_index(bool closing) const;

    template <TopicNumber Number>
    MarkSearch search(Number goal) const {
        return {marks, start.frame, goal};
    }
    MarkSearch search(const WantedEnds& wanted) const { return {marks, start.frame, wanted}; }
    MarkSearch search_time(std::int64_t time_ms) const { return MarkSearch::by_time(marks, start.frame, time_ms); }

    OffsetRange offsets(SegmentKey key) const;
    // Whether the segment's first offset binds its partition.
    bool was_cut() const { return truncations > 0 && !front_times.is_uncut; }
    // Whether sparse reads get the records before `start`.
    bool has_cleaned_range() const {
        return front_times.cleaned_until == start.event && front_times.cleaned_from < start.event;
    }
    // See first_position_attribute().
    EventPosition first_position() const;

    bool operator==(const SegmentFrames&) const = default;

private:
    void extend_span(const FrameSum& sum, bool may_begin_one, std::int64_t wall_ms);
    void fold(const FrameHead& index);
};

// See Segment::topic. As in Segment, readers use the committed state.
struct TopicSegment {
    SegmentFrames admitted;
    SegmentFrames committed;
};

}  // namespace millrace::container
