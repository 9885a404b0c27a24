// SPDX-License-Identifier: Apache-2.0
//
// The index of a topic's segment (docs/formats/topics.md, "The index"). Marks divide the segment into spans. A span
// either is short enough to walk, or ends with an index frame that holds the marks of its parts. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "segmentstore/state/frames.h"

namespace millrace::container {

struct IndexMark {
    TopicPlace begin{};
    StoredPosition end{};
    // No record of the span has a greater timestamp. Truncated records count too.
    std::int64_t greatest_ms = kNoTimestamp;
    bool takes_stamp = false;       // only before a merge: the span has plain events, which have no time yet
    std::uint8_t level = 0;         // decides which marks go into an index frame together
    std::uint32_t index_bytes = 0;  // the size of the index frame with which the span ends, or 0
    // The first batch of the transactions that commit, or abort, in the span. An abort begins a span.
    StoredPosition committed_from = kNoReach;
    StoredPosition aborted_from = kNoReach;

    // Makes the summary cover the other span too.
    void include(const IndexMark& other);
    bool has_index() const { return index_bytes > 0; }
    StoredPosition index_begin() const { return end + -std::int64_t{index_bytes}; }
    bool operator==(const IndexMark&) const = default;
};

// The mark of a span that can be walked.
IndexMark mark_at(const TopicPlace& begin, const FrameSum& sum);
// The inverse. `end` is the place at which the span ends.
FrameSum sum_of(const IndexMark& mark, const TopicPlace& end);

// Appends a frame that holds the marks. REQUIRES: they are consecutive, and the last one ends at `end`.
void encode_index_frame(std::span<const IndexMark> marks, const TopicPlace& end, std::uint8_t level, ByteBuffer& out);
// `frame` is the index frame of `parent`. Errors: kCorrupt, kUnsupported.
Result<std::vector<IndexMark>> decode_index_frame(ByteView frame, const IndexMark& parent);

// Selects the commits, or the aborts, at or after `from` whose transactions have a batch before `before`.
struct WantedEnds {
    bool commits = false;
    StoredPosition from{};
    StoredPosition before{};

    bool matches(const TopicPlace& place, const FrameHead& frame) const {
        return frame.type == TopicFrame::kEnd && frame.commits == commits && frame.reach() > 0 &&
               place.stored >= from && first_batch(place, frame) < before;
    }
    // REQUIRES: the frame is an end, and the segment has had a batch of its transaction.
    static StoredPosition first_batch(const TopicPlace& place, const FrameHead& end) {
        return place.stored + (end.stored_bytes - end.reach());
    }
};

// Finds where to walk from. The search has its own copy of the marks, so the segment may change meanwhile.
//
//     while (!search.done()) {
//         if (search.mark().has_index()) { search.descend(the bytes from index_begin() to end); continue; }
//         walk from search.from(); a search by time stops at search.mark().end, and calls skip() if it found nothing
//     }
//
// A search by position or offset gives one place at or before the goal, and the walk may pass the mark's end.
// It is done() at once only if the segment stores no frame.
class MarkSearch {
public:
    // `start` is the first frame that the segment stores.
    MarkSearch(std::span<const IndexMark> marks, const TopicPlace& start, EventPosition goal);
    MarkSearch(std::span<const IndexMark> marks, const TopicPlace& start, RecordOffset goal);
    MarkSearch(std::span<const IndexMark> marks, const TopicPlace& start, StoredPosition goal);
    // Visits the spans that may have such an end, oldest first, as a search by time does.
    MarkSearch(std::span<const IndexMark> marks, const TopicPlace& start, const WantedEnds& wanted);
    // Visits the spans that may have a timestamp at or above `time_ms`, oldest first.
    static MarkSearch by_time(std::span<const IndexMark> marks, const TopicPlace& start, std::int64_t time_ms);

    bool done() const { return left_.empty(); }
    // The following calls require that the search is not done().
    const IndexMark& mark() const { return left_.back(); }
    const TopicPlace& from() const { return mark().begin.stored < start_.stored ? start_ : mark().begin; }
    // Errors: those of decode_index_frame().
    Result<void> descend(ByteView index_frame);
    // Makes the mark a span to walk, because its index frame is lost.
    void forget_index() { left_.back().index_bytes = 0; }
    void skip() { left_.pop_back(); }

private:
    enum class By : std::uint8_t { kEvent, kOffset, kStored, kTime, kCommits, kAborts };
    MarkSearch(std::span<const IndexMark> marks, const TopicPlace& start, By by, std::int64_t goal,
               StoredPosition floor = {});
    void choose(std::span<const IndexMark> marks);

    TopicPlace start_;
    By by_;
    std::int64_t goal_;
    StoredPosition floor_;         // the search ignores the spans that end here or earlier
    std::vector<IndexMark> left_;  // the next one is the last
};

}  // namespace millrace::container
