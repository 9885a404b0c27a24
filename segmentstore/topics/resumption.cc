// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/resumption.h"

#include <algorithm>
#include <utility>

namespace millrace::topics {

using container::IndexMark;

namespace {

// kCorrupt: no frames lead from `border` to `known`.
Task<Result<TopicPlace>> count_back_to(StoredFrames& frames, StoredPosition border, TopicPlace known) {
    TopicPlace place{.stored = border};
    TopicPlace found = place;
    bool has_offset = false;
    bool needs_stamp = false;
    std::optional<std::int64_t> stamp_ms;
    frames.read_ahead_until(known.stored);
    for (FrameHead head; place.stored < known.stored; place = container::place_after(place, head)) {
        while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
        const bool is_first_stamp = head.type == TopicFrame::kStamp && !stamp_ms;
        // A frame that names its offset or its time says nothing about those of the records before it.
        if (head.offset && (!has_offset || (is_first_stamp && needs_stamp))) {
            found = {place.stored, place.event, *head.offset};
            has_offset = true;
            needs_stamp = false;
        }
        if (is_first_stamp) stamp_ms = head.stamp_ms;
        needs_stamp = needs_stamp || head.takes_stamp;
    }
    if (place.stored != known.stored || place.event > known.event || place.offset > known.offset)
        co_return Error{ErrorCode::kCorrupt, "no frame begins at stored position " + to_string(border)};
    co_return TopicPlace{found.stored, known.event + (found.event - place.event),
                         has_offset ? found.offset : known.offset + -place.offset.number(),
                         stamp_ms.value_or(known.stamp_ms)};
}

}  // namespace

Task<Result<std::vector<IndexMark>>> spans_of(StoredFrames& frames, StoredPosition from, StoredPosition to) {
    const container::SegmentFrames& state = frames.state();
    std::vector<IndexMark> left{{state.end, state.end.stored}};
    left.insert(left.end(), state.marks.rbegin(), state.marks.rend());
    std::vector<IndexMark> spans;
    while (left.size() > 1 && left.back().begin.stored < to) {
        const IndexMark mark = left.back();
        left.pop_back();
        if (mark.end <= from) continue;
        ByteView index;
        if (mark.has_index()) {
            MR_CO_TRY(index, co_await load_index(frames, mark));
        }
        if (index.empty()) {
            spans.push_back(mark);
            continue;
        }
        MR_CO_TRY(const std::vector<IndexMark> parts, container::decode_index_frame(index, mark));
        // The index frame changes no number but the stored position.
        TopicPlace place = left.back().begin;
        place.stored = mark.index_begin();
        left.push_back({place, mark.end});
        left.insert(left.end(), parts.rbegin(), parts.rend());
    }
    spans.push_back({left.back().begin, left.back().begin.stored});
    co_return spans;
}

Task<Result<TopicPlace>> next_known_place(StoredFrames& frames, StoredPosition position) {
    MR_CO_TRY(const std::vector<IndexMark> spans, co_await spans_of(frames, position, position));
    const container::Loss* const loss = frames.losses().next(position.number());
    if (loss == nullptr || loss->from.stored > spans.back().end) co_return spans.back().begin;
    co_return loss->from.stored >= position ? loss->from : loss->to;
}

Task<Result<TopicPlace>> count_back(StoredFrames& frames, std::vector<std::int64_t> borders, TopicPlace known) {
    for (const std::int64_t border : borders) {
        // A wrong guess must not leave its fault in the caller's frames.
        StoredFrames trial{frames.container(), frames.segment(), frames.read_ahead()};
        const Result<TopicPlace> found = co_await count_back_to(trial, StoredPosition{border}, known);
        if (found || !(found.error().is(ErrorCode::kCorrupt) || found.error().is(ErrorCode::kUnsupported)))
            co_return found;
    }
    co_return known;
}

}  // namespace millrace::topics
