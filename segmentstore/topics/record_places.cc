// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/record_places.h"

#include <algorithm>

#include "segmentstore/container/borders.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/records.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {
namespace {

constexpr std::size_t kLookupAhead = 64 * 1024;

// Finds the first cleaned record from the position on that has at least this offset.
Task<Result<std::optional<PlacedRecord>>> first_listed(StoredFrames& front, EventPosition from, RecordOffset least) {
    FrameHead head;
    for (from = std::max(from, front.state().start.frame.event); from < front.state().end.event;) {
        MR_CO_TRY(const TopicPlace place, co_await find_place(front, from));
        while (!front.head(place, head)) MR_CO_TRY_VOID(co_await front.load());
        std::vector<PlacedRecord> listed;
        while (front.loss_at(place) == nullptr && !read_positions(front, place, head, listed))
            MR_CO_TRY_VOID(co_await front.load());
        for (const PlacedRecord& one : listed) {
            if (one.position >= from && one.offset >= least) co_return std::optional{one};
        }
        from = place.event + head.event_bytes;
    }
    co_return std::optional<PlacedRecord>{};
}

Task<Result<std::int64_t>> offset_of_event(container::Container& container, SegmentHandle segment,
                                           EventPosition position) {
    const container::SegmentFrames& state = frames_of(*segment);
    const bool is_cleaned = position < state.start.event;
    const SegmentHandle holder =
        is_cleaned || position < state.start.frame.event ? front_of(container, *segment) : segment;
    if (!holder || position >= state.end.event || (is_cleaned && !state.has_cleaned_range())) co_return -1;
    StoredFrames frames{container, holder, kLookupAhead};
    if (is_cleaned) {
        MR_CO_TRY(const auto listed, co_await first_listed(frames, position, RecordOffset{0}));
        co_return listed && listed->position == position ? listed->offset.number() : -1;
    }
    MR_CO_TRY(const TopicPlace place, co_await find_place(frames, position));
    if (frames.is_end(place) || frames.loss_at(place) != nullptr || place.event > position) co_return -1;
    FrameHead head;
    while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
    std::int64_t skip = position - place.event;
    std::int64_t found = -1;
    const auto count = [&](RecordOffset offset, const kafka::Record& record) {
        if (skip == 0) found = offset.number();
        return head.type >= TopicFrame::kBatch && (skip -= event_bytes_of(record)) >= 0;
    };
    kafka::Decompressor decompressor;
    RecordReader records{decompressor};
    if (head.type != TopicFrame::kEnd) {
        while (!records.each(frames, place, head, count)) MR_CO_TRY_VOID(co_await frames.load());
        co_return found;
    }
    CommitWalk walk{frames, place, head};
    while (!walk.seek(skip)) MR_CO_TRY_VOID(co_await walk.holder().load());
    skip -= walk.spot().skipped;
    while (!records.each(walk.holder(), walk.place(), walk.batch(), count))
        MR_CO_TRY_VOID(co_await walk.holder().load());
    co_return found;
}

Task<Result<std::int64_t>> position_from(container::Container& container, SegmentHandle segment, RecordOffset offset) {
    const container::SegmentFrames& state = frames_of(*segment);
    if (offset >= state.end.offset) co_return state.end.event.number();
    if (const SegmentHandle holder = front_of(container, *segment); holder && state.has_cleaned_range()) {
        StoredFrames front{container, holder, kLookupAhead};
        // A list follows the batches that it names, and the last lists may name records of the segment itself.
        const RecordOffset goal =
            std::max(std::min(offset, front.state().end.offset + -1), front.state().start.frame.offset);
        MR_CO_TRY(const TopicPlace place, co_await find_place(front, goal));
        // A front without batches has only such lists.
        const EventPosition from = front.is_end(place) ? EventPosition{0} : place.event;
        MR_CO_TRY(const auto listed, co_await first_listed(front, from, offset));
        if (listed) co_return listed->position.number();
    }
    MR_CO_TRY(const TopicCut cut, co_await find_cut_for_all(container, segment, offset));
    co_return cut.event.number();
}

// Returns the start of the frame, which may be a batch of many events.
Task<Result<std::int64_t>> frame_start(container::Container& container, SegmentHandle segment, EventPosition position) {
    const container::SegmentFrames& state = frames_of(*segment);
    if (position < state.start.event || position < state.start.frame.event || position >= state.end.event) co_return -1;
    StoredFrames frames{container, segment, kLookupAhead};
    MR_CO_TRY(const TopicPlace place, co_await find_place(frames, position));
    co_return place.event <= position&& place.event >= frames_of(*segment).start.event ? place.event.number() : -1;
}

}  // namespace

Task<Result<std::int64_t>> look_up(ContainerHandle container, SegmentHandle segment, RecordLookup lookup) {
    if (!segment->topic) co_return co_await container::Borders{*container, segment}.before(lookup.number);
    for (int attempt = 1; lookup.number >= 0 && !segment->committed.deleted; ++attempt) {
        const std::uint64_t truncations = frames_of(*segment).truncations;
        auto search =
            lookup.kind == RecordLookup::kOffset   ? offset_of_event(*container, segment, EventPosition{lookup.number})
            : lookup.kind == RecordLookup::kBorder ? frame_start(*container, segment, EventPosition{lookup.number})
                                                   : position_from(*container, segment, RecordOffset{lookup.number});
        Result<std::int64_t> found = co_await std::move(search);
        if (frames_of(*segment).truncations == truncations) co_return found;
        if (attempt == PartitionView::kAttempts) break;
    }
    co_return -1;
}

}  // namespace millrace::topics
