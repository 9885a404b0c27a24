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

    MarkSearch search(EventPosition goal) const { return {marks, start.frame, goal}; }
    MarkSearch search(RecordOffset goal) const { return {marks, start.frame, goal}; }
    MarkSearch search_time(std::int64_t time_ms) const { return MarkSearch::by_time(marks, start.frame, time_ms); }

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
