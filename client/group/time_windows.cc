// SPDX-License-Identifier: Apache-2.0
#include "client/group/time_windows.h"

#include <algorithm>

namespace millrace::client::group {

namespace {

// Whether the group is before the mark for some keys, and after it for some.
struct Sides {
    bool before = false;
    bool after = false;
};

Sides compare_with_mark(const State& state, const StreamName& stream, const Watermark& mark) {
    Sides sides;
    const auto note = [&](auto group, auto marked) {
        sides.before = sides.before || group < marked;
        sides.after = sides.after || group > marked;
    };
    for (const auto& [segment, offset] : state.last_read) {
        if (segment.stream != stream) continue;
        const auto same = mark.offsets.lower_bound({segment.id, kUnknownRange});
        if (same != mark.offsets.end() && same->first.first == segment.id) {
            // As an unsigned number, the -1 of a finished segment is the largest offset.
            note(static_cast<std::uint64_t>(offset), static_cast<std::uint64_t>(same->second));
            continue;
        }
        const KeyRange range = state.range_of(segment);
        for (const auto& [marked, unused] : mark.offsets) {
            if (range == kUnknownRange || range.overlaps(marked.second)) note(segment.id, marked.first);
        }
    }
    // A bounded group never passes marks beyond its end, although its finished segments leave the state.
    const Cut end = state.config.end_of(stream);
    for (const auto& [marked, offset] : mark.offsets) {
        const auto bound = end.lower_bound(marked.first);
        if (bound == end.end() ? !end.empty()
                               : bound->first == marked.first && bound->second >= 0 && bound->second < offset)
            sides.before = true;
    }
    return sides;
}

}  // namespace

TimeWindow advance_window(const State& state, const StreamName& stream, std::deque<Watermark>& marks) {
    TimeWindow window;
    auto newest_passed = marks.begin();
    for (auto mark = marks.begin(); mark != marks.end() && !window.upper; ++mark) {
        const Sides sides = compare_with_mark(state, stream, *mark);
        if (!sides.before) {
            window.lower = mark->lower;
            newest_passed = mark;
        } else if (!sides.after) {
            window.upper = mark->upper;
        }
    }
    marks.erase(marks.begin(), newest_passed);
    return window;
}

Task<Result<TimeWindow>> TimeWindows::find(const State& state, StreamName stream) {
    if (!state.config.from.contains(stream))
        co_return Error{ErrorCode::kInvalidArgument, "the group does not read stream " + stream.to_string()};
    // A reset may go back to marks that were dropped.
    if (std::exchange(generation_, state.config.generation) != state.config.generation) co_await close();
    Source& source = sources_.try_emplace(stream, client_, stream).first->second;
    // A stream may have months of marks, so only those around the position stay in memory.
    constexpr std::uint64_t kMarkBatchBytes = 512 * 1024;
    while (true) {
        const TimeWindow window = advance_window(state, stream, source.marks);
        if (window.upper) co_return window;
        const auto entries = co_await source.segment.read(source.revision, kMarkBatchBytes);
        if (!entries) {
            if (!entries.error().is(ErrorCode::kTruncated)) co_return entries.error();
            MR_CO_TRY(const auto bounds, co_await source.segment.bounds());
            source.revision = bounds.start;
            continue;
        }
        if (entries->empty()) co_return window;
        for (const auto& entry : *entries) {
            MR_CO_TRY(Watermark mark, decode_watermark(entry.payload));
            source.marks.push_back(std::move(mark));
            source.revision = entry.end;
        }
    }
}

Task<void> TimeWindows::close() {
    for (auto& [stream, source] : sources_) co_await source.segment.close();
    sources_.clear();
}

}  // namespace millrace::client::group
