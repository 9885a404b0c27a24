// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/window_writer.h"

#include <algorithm>
#include <utility>

#include "segmentstore/state/merges.h"

namespace millrace::tiering {

bool WindowWriter::has_bytes() const {
    std::vector<Range> ranges;
    return std::ranges::any_of(parts_.table.untiered(), [&](const auto& segment) {
        add_ranges(segment, ranges);
        return !ranges.empty();
    });
}

void WindowWriter::add_ranges(const std::shared_ptr<container::Segment>& segment, std::vector<Range>& ranges) const {
    if (segment->committed.deleted || is_merged_by(*segment, end_.lsn)) return;
    std::int64_t begin = std::max(segment->tiered.end(), segment->committed.start_offset);
    const std::int64_t end = segment->extents.begin_of(end_.index);
    for (const container::TieredExtent& adopted : adoptable_extents(*segment, end_.lsn)) {
        if (begin < adopted.offset) ranges.push_back({segment->key, segment, begin, adopted.offset});
        begin = std::max(begin, adopted.end());
    }
    if (begin < end) ranges.push_back({segment->key, segment, begin, end});
}

Task<std::vector<WindowWriter::Range>> WindowWriter::find_ranges() {
    std::vector<Range> ranges;
    // Only a window removes segments from this list. Those that join it during a rest have no bytes in this window.
    const auto& untiered = parts_.table.untiered();
    for (std::size_t i = 0, count = untiered.size(); i < count && !parts_.container.stopped(); ++i) {
        container::prefetch_ahead(untiered, i);
        add_ranges(untiered[i], ranges);
        if (parts_.turns.is_over()) co_await parts_.turns.rest();
    }
    std::ranges::sort(ranges, {}, [](const Range& range) { return std::pair{range.key, range.begin}; });
    co_return ranges;
}

Task<void> WindowWriter::prepare(std::uint64_t large_bytes) {
    parts_.turns.begin();
    main_ = co_await find_ranges();
    const auto is_large = [large_bytes](const Range& range) {
        return std::cmp_greater_equal(range.end - range.begin, large_bytes);
    };
    if (std::ranges::none_of(main_, is_large)) co_return;
    for (Range& range : std::exchange(main_, {})) (is_large(range) ? main_ : side_).push_back(std::move(range));
}

Task<Result<void>> WindowWriter::write(DataObjectWriter& object, bool side) {
    parts_.turns.begin();
    std::vector<Range> ranges = std::move(side ? side_ : main_);
    for (std::size_t i = 0; i < ranges.size() && !parts_.container.stopped();) {
        Range& range = ranges[i];
        if (i + container::kPrefetchAhead < ranges.size())
            prefetch(ranges[i + container::kPrefetchAhead].segment.get());
        if (!collect_cached(range, object)) MR_CO_TRY_VOID(co_await collect_from_log(range, object));
        if (range.begin >= range.end) {
            range.segment.reset();  // now, while the segment is in the processor's cache
            ++i;
        }
        if (object.collected_bytes() >= Pace::kEvenWriteBytes && i < ranges.size()) {
            MR_CO_TRY_VOID(co_await write_collected(object));
        } else if (parts_.turns.is_over()) {
            co_await parts_.turns.rest();
        }
    }
    if (parts_.container.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    const std::size_t bytes = object.collected_bytes();
    MR_CO_TRY_VOID(co_await object.flush());
    parts_.on_moved(bytes);
    co_return ok();
}

bool WindowWriter::collect_cached(Range& range, DataObjectWriter& object) {
    container::Segment& segment = *range.segment;
    range.begin = segment.committed.deleted ? range.end : std::max(range.begin, segment.committed.start_offset);
    if (range.begin >= range.end) return true;
    Bytes data = find_cached(segment, range.begin, static_cast<std::size_t>(range.end - range.begin));
    if (data.empty()) return false;
    const std::size_t size = data.size();
    object.collect(range.key.number(), segment.name, range.begin, std::move(data),
                   segment.cache.checksum_of(range.begin, size));
    range.begin += static_cast<std::int64_t>(size);
    mark_moved(segment, range.begin);
    return true;
}

Task<Result<void>> WindowWriter::collect_from_log(Range& range, DataObjectWriter& object) {
    const auto wanted = std::min(kMaxExtentBytes, static_cast<std::size_t>(range.end - range.begin));
    // The result is empty if the bytes were deleted or truncated meanwhile.
    MR_CO_TRY(const Bytes data, co_await parts_.container.read_committed(range.segment, range.begin, wanted));
    if (data.empty()) co_return ok();
    object.collect(range.key.number(), range.segment->name, range.begin, data);
    range.begin += static_cast<std::int64_t>(data.size());
    mark_moved(*range.segment, range.begin);
    parts_.on_moved(0);
    co_return ok();
}

Task<Result<void>> WindowWriter::write_collected(DataObjectWriter& object) {
    const std::size_t bytes = object.collected_bytes();
    const bool is_urgent = parts_.is_urgent();
    MR_CO_TRY_VOID(co_await (is_urgent ? object.flush() : object.hand_over()));
    parts_.on_moved(bytes);
    if (!is_urgent) co_await parts_.pause(bytes);
    parts_.turns.begin();
    co_return ok();
}

}  // namespace millrace::tiering
