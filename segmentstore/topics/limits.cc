// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/limits.h"

#include <algorithm>

#include "common/model/store_attributes.h"
#include "segmentstore/topics/partition_view.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kLimitAhead = 64 * 1024;
constexpr std::size_t kOldestSegments = 128;
// A partition may exceed its size by this fraction, which spares most rounds the search.
constexpr std::int64_t kSlackDivisor = 64;

Task<Result<SegmentWindow>> oldest_segments(container::Container& container, std::string_view partition) {
    const RecordOffset end = PartitionView{container, partition}.end;
    SegmentWindow all{.segments = {}, .until = RecordOffset{0}};
    while (all.until < end && all.segments.size() < kOldestSegments) {
        MR_CO_TRY(const SegmentWindow window, co_await load_window(container, partition, all.until));
        for (const SegmentHandle& segment : window.segments) {
            if (std::ranges::count(all.segments, segment->key, &container::Segment::key) == 0)
                all.segments.push_back(segment);
        }
        all.until = std::min(window.until, end);
    }
    co_return all;
}

// Nothing counts the batches, so this subtracts the prefixes of as many as there can be, and the index's share.
std::int64_t without_framing(std::int64_t stored_bytes, std::int64_t offsets) {
    constexpr std::int64_t kSmallestBatchFrame = container::kFrameHeadBytesMax + 7;
    constexpr std::int64_t kBytesPerIndexByte = 2048;
    const std::int64_t batches = std::min(offsets, stored_bytes / kSmallestBatchFrame);
    return stored_bytes - batches * std::int64_t{container::kBatchBeginsAt} - stored_bytes / kBytesPerIndexByte;
}

// A front stays whole after a cut among its records, so this can be too high.
std::int64_t counted_bytes(const container::Container& container, std::string_view partition) {
    const Description whole = Partitions::describe(container, partition);
    return without_framing(whole.stored_bytes, whole.end_offset - whole.start_offset);
}

// A frame that the offset divides counts as a whole.
Task<Result<std::int64_t>> bytes_before(container::Container& container, SegmentHandle holder, RecordOffset offset) {
    StoredFrames frames{container, std::move(holder), kLimitAhead};
    const TopicPlace first = frames.state().start.frame;
    // A cut at the first offset still takes the frames without one, such as an index.
    if (offset < first.offset) co_return 0;
    const Result<TopicPlace> place = co_await find_place(frames, offset);
    if (!place && place.error().is(ErrorCode::kCorrupt)) {
        // Lost frames must not stop the retention that gets rid of them.
        const container::MarkSearch search = frames.state().search(offset);
        if (!search.done()) co_return search.mark().end - first.stored;
    }
    if (!place) co_return place.error();
    if (frames.is_end(*place)) co_return place->stored - first.stored;
    FrameHead head;
    while (!frames.head(*place, head)) MR_CO_TRY_VOID(co_await frames.load());
    co_return place->stored - first.stored + (container::first_offset(*place, head) < offset ? head.stored_bytes : 0);
}

Task<Result<std::int64_t>> bytes_from(container::Container& container, std::string_view partition,
                                      const SegmentWindow& oldest, RecordOffset offset) {
    std::int64_t before = 0;
    for (const SegmentHandle& segment : oldest.segments) {
        const std::uint64_t truncations = frames_of(*segment).truncations;
        for (const SegmentHandle& holder : {front_of(container, *segment), segment}) {
            if (!holder) continue;
            MR_CO_TRY(const std::int64_t bytes, co_await bytes_before(container, holder, offset));
            before += bytes;
        }
        if (frames_of(*segment).truncations != truncations)
            co_return Error{ErrorCode::kNotFound, "the segment was cleaned during the search"};
    }
    // The total comes last, because a cleaning may have lowered it meanwhile.
    const Description whole = Partitions::describe(container, partition);
    co_return without_framing(std::max<std::int64_t>(whole.stored_bytes - before, 0),
                              std::max<std::int64_t>(whole.end_offset - offset.number(), 0));
}

// Returns the offset of the segment's first frame that may have been stored at the time or later, or kNoOffset.
Task<Result<RecordOffset>> first_young(container::Container& container, SegmentHandle segment, std::int64_t time_ms) {
    const std::vector<container::AttributeId> ids{{offset_at_attribute(time_ms).bytes}};
    while (container.must_recall(segment->name, ids)) MR_CO_TRY_VOID(co_await container.recall(segment->name, ids));
    const container::AttributeOutcome found = container.offset_at(segment->name, time_ms);
    if (found.status != container::Status::kOk) co_return Error{ErrorCode::kNotFound, "the segment is gone"};
    const TopicCut start = frames_of(*segment).start;
    EventPosition old{found.value};
    // That answer is never below the start, where it says nothing about the front. The marks in memory may.
    if (old <= segment->topic->admitted.start.event)
        old = std::min(old, EventPosition{segment->times.offset_at(time_ms, time_ms)});
    if (old < start.event && (front_of(container, *segment) || start.event > start.frame.event)) co_return start.offset;
    if (std::max(old, start.event) < start.frame.event) co_return start.offset;

    StoredFrames frames{container, segment, kLimitAhead};
    TopicPlace place = start.frame;
    if (old > place.event) {
        MR_CO_TRY(place, co_await find_place(frames, old + -1));
    }
    RecordOffset young = container::kNoOffset;
    for (FrameHead head; !frames.is_end(place); place = container::place_after(place, head)) {
        while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
        // The time index lacks the frames without events, but an end has the server's time.
        const bool is_old = head.event_bytes > 0 ? place.event + head.event_bytes <= old
                                                 : head.type == TopicFrame::kEnd && head.stamp_ms < time_ms;
        if (is_old) {
            young = container::kNoOffset;
        } else if (head.records > 0 || head.type == TopicFrame::kEnd) {
            young = std::min(young, container::first_offset(place, head));
            if (!head.is_transactional()) break;
        }
    }
    co_return young;
}

}  // namespace

Task<Result<std::int64_t>> kept_bytes(container::Container& container, std::string_view partition, RecordOffset from) {
    if (from <= RecordOffset{0}) co_return counted_bytes(container, partition);
    MR_CO_TRY(const SegmentWindow oldest, co_await oldest_segments(container, partition));
    co_return co_await bytes_from(container, partition, oldest,
                                  std::min(from, PartitionView{container, partition}.end));
}

Task<Result<RecordOffset>> offset_leaving(container::Container& container, std::string_view partition,
                                          std::int64_t bytes) {
    // The search narrows [low, high]. Each excess is the bytes from that offset on, minus the limit.
    std::int64_t low_excess = counted_bytes(container, partition) - bytes;
    if (low_excess <= bytes / kSlackDivisor) co_return RecordOffset{0};
    const RecordOffset start = PartitionView{container, partition}.start;
    MR_CO_TRY(const SegmentWindow oldest, co_await oldest_segments(container, partition));
    RecordOffset low = start;
    RecordOffset high = oldest.until;
    MR_CO_TRY(std::int64_t high_excess, co_await bytes_from(container, partition, oldest, high));
    high_excess -= bytes;
    if (high_excess >= 0) co_return high;
    const std::int64_t enough = bytes / kSlackDivisor / 2;
    // Each step may read long-term storage. Interpolation needs few for even records, and halving bounds the rest.
    for (bool halves = false; high - low > 1 && low_excess > enough; halves = !halves) {
        const std::int64_t aim = low_excess - enough / 2;
        const double share = halves ? 0.5 : static_cast<double>(aim) / static_cast<double>(low_excess - high_excess);
        const auto step = static_cast<std::int64_t>(share * static_cast<double>(high - low));
        const RecordOffset middle = low + std::clamp<std::int64_t>(step, 1, high - low - 1);
        MR_CO_TRY(const std::int64_t left, co_await bytes_from(container, partition, oldest, middle));
        (left >= bytes ? low : high) = middle;
        (left >= bytes ? low_excess : high_excess) = left - bytes;
    }
    co_return low > start ? low : RecordOffset{0};
}

Task<Result<RecordOffset>> offset_stored_before(container::Container& container, std::string_view partition,
                                                std::int64_t time_ms) {
    MR_CO_TRY(const SegmentWindow oldest, co_await oldest_segments(container, partition));
    RecordOffset offset = oldest.until;
    for (const SegmentHandle& segment : oldest.segments) {
        if (frames_of(*segment).start.offset >= offset) continue;
        MR_CO_TRY(const RecordOffset young, co_await first_young(container, segment, time_ms));
        offset = std::min(offset, young);
    }
    co_return offset > PartitionView{container, partition}.start ? offset : RecordOffset{0};
}

}  // namespace millrace::topics
