// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/segment_frames.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::container {

namespace {

// A transient segment gets no index frames, because its appends end inside events. It has at most 1 GiB, so these spans
// limit it to 129 marks.
constexpr std::int64_t kLargeEventSpanBytes = 8 * 1024 * 1024;

}  // namespace

std::string partition_name(std::string_view segment, const PartitionSpec& spec) {
    const Result<ParsedSegmentName> parsed = parse_segment_name(segment);
    return parsed ? segment_name(parsed->stream, spec.first_segment) : "";
}

RecordOffset keep_nearest(std::vector<OffsetRange>& ranges, RecordOffset from, std::size_t ahead) {
    std::ranges::sort(ranges, {}, [](const OffsetRange& one) { return std::pair{one.first, one.segment}; });
    const auto later = std::ranges::upper_bound(ranges, from, {}, &OffsetRange::first);
    if (std::cmp_less_equal(ranges.end() - later, ahead)) return kNoOffset;
    const auto dropped = later + static_cast<std::ptrdiff_t>(ahead);
    const RecordOffset until = dropped->first;
    ranges.erase(dropped, ranges.end());
    return MR_MUTANT("topics.window_has_no_end") ? kNoOffset : until;
}

OffsetRange SegmentFrames::offsets(SegmentKey key) const {
    OffsetRange range{key, start.offset, end.offset};
    for (const IndexMark& mark : marks) range.greatest_ms = std::max(range.greatest_ms, mark.greatest_ms);
    // The marks do not cover the front.
    if (front != SegmentKey{}) range.greatest_ms = INT64_MAX;
    return range;
}

EventPosition SegmentFrames::first_position() const {
    if (front_times.cleaned_until == start.event) return front_times.cleaned_from;
    // A reader must get an error for the records that a cleaning has left without positions. Another front in
    // this state has only batches of later commits, and so no time, or follows a cut that hides records.
    const bool lacks_positions = front != SegmentKey{} && front_times.cleaned_ms > 0 &&
                                 start.event >= start.frame.event && start.offset < start.frame.offset &&
                                 front_times.hidden == HiddenRecords{};
    return lacks_positions ? EventPosition{0} : start.event;
}

SegmentFrames SegmentFrames::created(std::string_view name, const TopicCreation& creation) {
    SegmentFrames frames{.role = creation.role, .start = TopicCut::at(creation.begin), .end = creation.begin};
    if (creation.role != TopicRole::kPartition) return frames;
    frames.partition = partition_name(name, creation.spec);
    frames.keys = creation.spec.segment_keys;
    return frames;
}

void SegmentFrames::advance(const FrameHead& frame, std::int64_t wall_ms) {
    if (frame.type == TopicFrame::kIndex)
        fold(frame);
    else
        extend_span(frame, !frame.continues, wall_ms);
    end = place_after(end, frame);
    has_transactions = has_transactions || frame.is_transactional() || frame.type == TopicFrame::kEnd ||
                       frame.covered.commit_reach > 0 || frame.covered.abort_reach > 0;
}

void SegmentFrames::extend_span(const FrameSum& sum, bool may_begin_one, std::int64_t wall_ms) {
    const IndexMark added = mark_at(end, sum);
    const auto is_complete = [&](const IndexMark& newest) {
        const std::int64_t bytes = newest.end - newest.begin.stored;
        if (role == TopicRole::kLargeEvent) return may_begin_one && bytes >= kLargeEventSpanBytes;
        // The unsigned difference also ends a span when the clock goes back.
        const auto passed_ms = static_cast<std::uint64_t>(wall_ms) - static_cast<std::uint64_t>(marked_ms);
        return newest.has_index() || sum.abort_reach > 0 || bytes >= kSpanBytes || passed_ms >= kSpanMs;
    };
    if (marks.empty() || is_complete(marks.back())) {
        marks.push_back(added);
        marked_ms = wall_ms;
        return;
    }
    marks.back().end = added.end;
    marks.back().include(added);
}

// The frame says which bytes it describes. So a walk that has set other marks than the writer, because it lacks the
// log's times or passes through a merged transaction, arrives at a valid index too.
void SegmentFrames::fold(const FrameHead& index) {
    const FrameSum& covered = index.covered;
    const TopicPlace begin{end.stored + -covered.stored_bytes, end.event + -covered.event_bytes,
                           end.offset + -covered.offsets,
                           index.stamp_ms == kNoTimestamp ? end.stamp_ms : index.stamp_ms};
    while (!marks.empty() && marks.back().begin.stored >= begin.stored) marks.pop_back();
    if (!marks.empty() && marks.back().end != begin.stored) {
        marks.back().end = begin.stored;
        marks.back().index_bytes = 0;
    }
    IndexMark& folded = marks.emplace_back(mark_at(begin, covered));
    folded.end = end.stored + index.stored_bytes;
    folded.level = index.level;
    folded.index_bytes = static_cast<std::uint32_t>(index.stored_bytes);
}

void SegmentFrames::adopt(const SegmentFrames& source, std::int64_t wall_ms) {
    for (std::size_t i = 0; i < source.marks.size(); ++i) {
        const IndexMark& mark = source.marks[i];
        const FrameSum sum = sum_of(mark, i + 1 < source.marks.size() ? source.marks[i + 1].begin : source.end);
        // Each counts as a mark of level 0, so that the levels still fall towards the end.
        if (i > 0 || mark.has_index()) {
            marks.emplace_back(mark_at(end, sum)).index_bytes = mark.index_bytes;
            marked_ms = wall_ms;
        } else {
            extend_span(sum, true, wall_ms);
        }
        end = {end.stored + sum.stored_bytes, end.event + sum.event_bytes, end.offset + sum.offsets, end.stamp_ms};
    }
}

bool SegmentFrames::may_cut(const TopicCut& cut) const {
    const auto is_between = [](auto low, auto value, auto high) { return low <= value && value <= high; };
    if (cut.frame.stored == start.frame.stored && cut.frame != start.frame) return false;
    if (cut.frame.stored == end.stored && cut.frame != end) return false;
    // The offset may lie in a gap behind the segment, so its partition limits it.
    return is_between(start.frame.stored, cut.frame.stored, end.stored) &&
           is_between(start.frame.event, cut.frame.event, end.event) &&
           is_between(start.frame.offset, cut.frame.offset, end.offset) &&
           is_between(start.event, cut.event, end.event) && start.offset <= cut.offset;
}

void SegmentFrames::truncate(const TopicTruncation& truncation) {
    start = truncation.cut;
    front = truncation.front;
    const HiddenRecords before = std::exchange(front_times, truncation.front_times).hidden;
    HiddenRecords& hidden = front_times.hidden;
    hidden = {std::max(hidden.expired_before, before.expired_before),
              std::max(hidden.deleted_before, before.deleted_before)};
    truncations = truncation.number;
    if (MR_MUTANT("topics.truncated_marks_stay")) return;
    std::erase_if(marks, [this](const IndexMark& mark) { return mark.end <= start.frame.stored; });
}

ByteBuffer SegmentFrames::due_index(bool closing) const {
    ByteBuffer frame;
    if (role == TopicRole::kLargeEvent || marks.size() < (closing ? 2 : kMarksPerIndex)) return frame;
    // Takes the newest marks up to some level, once enough of them have exactly that level.
    std::uint8_t level = 0;
    std::size_t of_level = 0;
    std::size_t first = marks.size();
    for (; first > 0; --first) {
        const std::uint8_t earlier = marks[first - 1].level;
        if (earlier > level) {
            if (of_level >= kMarksPerIndex && !closing) break;
            level = earlier;
            of_level = 0;
        }
        if (earlier == level) ++of_level;
    }
    if (of_level >= kMarksPerIndex || closing)
        encode_index_frame(std::span{marks}.subspan(first), end, static_cast<std::uint8_t>(level + 1), frame);
    return frame;
}

}  // namespace millrace::container
