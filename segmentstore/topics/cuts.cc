// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cuts.h"

#include <type_traits>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/records.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kCutAhead = 64 * 1024;

bool is_before(const TopicCut& cut, EventPosition goal) { return cut.event < goal; }
bool is_before(const TopicCut& cut, RecordOffset goal) { return cut.offset < goal; }

template <class Number>
Task<Result<TopicCut>> cut_in(StoredFrames& frames, Number goal) {
    MR_CO_TRY(const TopicPlace place, co_await find_place(frames, goal));
    TopicCut cut = TopicCut::at(place);
    if (frames.is_end(place) || !is_before(cut, goal)) co_return cut;
    FrameHead head;
    while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
    const TopicPlace after = container::place_after(place, head);
    if (head.type != TopicFrame::kBatch) co_return head.event_bytes > 0 ? TopicCut::at(after) : cut;
    const auto pass = [&](RecordOffset offset, const kafka::Record& record) {
        if (!is_before({place, cut.event, offset}, goal)) return false;
        const std::size_t bytes = container::kFramePrefixBytes + record.value.value_or(ByteView{}).size();
        cut.event = cut.event + static_cast<std::int64_t>(bytes);
        cut.offset = offset + (MR_MUTANT("topics.cut_keeps_last_record") ? 0 : 1);
        return true;
    };
    kafka::Decompressor decompressor;
    RecordReader records{decompressor};
    while (!records.each(frames, place, head, pass)) MR_CO_TRY_VOID(co_await frames.load());
    co_return cut.event == after.event ? TopicCut::at(after) : cut;
}

template <class Number>
Task<Result<TopicCut>> cut_once(container::Container& container, SegmentHandle segment, Number goal) {
    const TopicCut start = frames_of(*segment).start;
    if (!is_before(start, goal)) co_return start;
    const bool is_in_front = !is_before(TopicCut::at(start.frame), goal) && start.event < start.frame.event;
    StoredFrames frames{container, is_in_front ? front_of(container, *segment) : segment, kCutAhead};
    TopicCut cut = start;
    // The cleaned part of a compacted topic has no event positions, so a cut there raises only the offset.
    if (is_in_front || is_before(TopicCut::at(start.frame), goal + 1)) {
        MR_CO_TRY(cut, co_await cut_in(frames, goal));
    }
    if (is_in_front) cut.frame = start.frame;
    if constexpr (std::is_same_v<Number, RecordOffset>) cut.offset = std::min(goal, frames_of(*segment).end.offset);
    co_return cut;
}

template <class Number>
Task<Result<TopicCut>> cut_at(container::Container& container, SegmentHandle segment, Number goal) {
    if (is_before(TopicCut::at(frames_of(*segment).end), goal) &&
        !co_await container.wait_settled(segment->admitted.newest))
        co_return Error{ErrorCode::kClosed, "the container stopped"};
    for (int attempt = 1;; ++attempt) {
        if (segment->committed.deleted) co_return frames_of(*segment).start;
        Result<TopicCut> cut = co_await cut_once(container, segment, goal);
        if (cut || !cut.error().is(ErrorCode::kNotFound) || attempt == PartitionView::kAttempts) co_return cut;
    }
}

}  // namespace

Task<Result<TopicCut>> find_cut(container::Container& container, SegmentHandle segment, EventPosition position) {
    return cut_at(container, std::move(segment), position);
}

Task<Result<TopicCut>> find_cut(container::Container& container, SegmentHandle segment, RecordOffset offset) {
    return cut_at(container, std::move(segment), offset);
}

Task<Result<TopicCut>> find_exact_start(container::Container& container, SegmentHandle segment) {
    const TopicCut start = frames_of(*segment).start;
    const bool is_in_front = start.event < start.frame.event;
    StoredFrames frames{container, is_in_front ? front_of(container, *segment) : segment, kCutAhead};
    MR_CO_TRY(TopicCut cut, co_await cut_in(frames, start.event));
    if (is_in_front) cut.frame = start.frame;
    co_return cut;
}

TopicCut known_cut_before(const container::Segment& segment, EventPosition position) {
    const container::SegmentFrames& frames = frames_of(segment);
    const container::MarkSearch search = frames.search(position);
    return search.done() || search.from().stored == frames.start.frame.stored ? frames.start
                                                                              : TopicCut::at(search.from());
}

}  // namespace millrace::topics
