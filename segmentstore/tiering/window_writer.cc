// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/window_writer.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/state/merges.h"
#include "segmentstore/tiering/log_gatherer.h"

namespace millrace::tiering {

namespace {

// A container that closes must not wait long for its loan.
constexpr std::chrono::milliseconds kLoanPollEvery{100};
// A window that has begun to write may hold one of the storage's few uploads, for which the borrowers ahead of it wait.
// So it gives up after this time, and waits without an upload at its next attempt.
constexpr std::chrono::seconds kLoanWaitMax{10};
// The small runs of a window with parts stay in memory until its end. More than this go with the large ones.
constexpr std::int64_t kSideOfPartsMax = 1024 * 1024;

}  // namespace

void WindowWriter::Range::skip_dead() {
    const std::int64_t start = segment->committed.deleted ? end : std::min(end, segment->committed.start_offset);
    if (begin < start) advance(static_cast<std::size_t>(start - begin));
}

void WindowWriter::Range::advance(std::size_t bytes) {
    begin += static_cast<std::int64_t>(bytes);
    if (!gathered.empty()) gathered = bytes < gathered.size() ? gathered.slice(bytes) : Bytes{};
}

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
    std::int64_t small_bytes = 0;
    for (const Range& range : main_) small_bytes += is_large(range) ? 0 : range.end - range.begin;
    if (std::ranges::any_of(main_, is_large) && (!has_parts() || small_bytes <= kSideOfPartsMax)) {
        for (Range& range : std::exchange(main_, {})) (is_large(range) ? main_ : side_).push_back(std::move(range));
    }
    if (!has_parts()) co_return;
    main_ = co_await cut_into_parts(std::move(main_));
    side_ = co_await cut_into_parts(std::move(side_));
    std::ranges::sort(side_, {}, [](const Range& range) { return std::pair{range.key, range.begin}; });
}

Task<std::vector<WindowWriter::Range>> WindowWriter::cut_into_parts(std::vector<Range> ranges) {
    std::vector<Range> cut;
    for (std::size_t part = 0; part <= later_parts_.size() && !parts_.container.stopped(); ++part) {
        for (Range& rest : ranges) {
            std::int64_t end = rest.end;
            if (part < later_parts_.size()) end = std::min(end, rest.segment->extents.begin_of(later_parts_[part]));
            if (rest.begin < end)
                cut.push_back({rest.key, rest.segment, std::exchange(rest.begin, end), end, {}, part});
            if (parts_.turns.is_over()) co_await parts_.turns.rest();
        }
    }
    co_return cut;
}

Task<Result<void>> WindowWriter::write(DataObjectWriter& object, bool side) {
    // One loan serves all parts, so the window never waits for memory while it holds an upload.
    if (has_parts() && !loan_) {
        part_bytes_ = parts_.pace.uncached_window_bytes();
        MR_CO_TRY_VOID(co_await borrow(part_bytes_, parts_.pace.gather_bytes_max()));
    }
    parts_.turns.begin();
    std::vector<Range> ranges = std::exchange(side ? side_ : main_, {});
    for (std::size_t i = 0; i < ranges.size() && !parts_.container.stopped();) {
        Range& range = ranges[i];
        if (i + container::kPrefetchAhead < ranges.size())
            prefetch(ranges[i + container::kPrefetchAhead].segment.get());
        if (!collect(range, object)) {
            // The collected bytes still use the last part's buffer.
            if (part_buffer_ && object.collected_bytes() > 0) MR_CO_TRY_VOID(co_await write_collected(object));
            MR_CO_TRY_VOID(co_await gather(std::span{ranges}.subspan(i), side));
        }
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
    part_buffer_.reset();
    const std::size_t bytes = object.collected_bytes();
    MR_CO_TRY_VOID(co_await object.flush());
    parts_.on_moved(bytes);
    co_return ok();
}

bool WindowWriter::collect(Range& range, DataObjectWriter& object) {
    container::Segment& segment = *range.segment;
    range.skip_dead();
    if (range.begin >= range.end) return true;
    const bool is_gathered = !range.gathered.empty();
    Bytes data = is_gathered ? range.gathered.slice(0, std::min(range.gathered.size(), Pace::kEvenWriteBytes))
                             : find_cached(segment, range.begin, static_cast<std::size_t>(range.end - range.begin));
    if (data.empty()) return false;
    const std::size_t size = data.size();
    object.collect(range.key.number(), segment.name, range.begin, std::move(data),
                   segment.cache.checksum_of(range.begin, size));
    range.advance(size);
    mark_moved(segment, range.begin);
    return true;
}

Task<Result<void>> WindowWriter::gather(std::span<Range> ranges, bool side) {
    MR_PROBE("tiering.gathers");
    std::vector<Range*> wanted;
    const auto is_wanted = [&](const Range& range) {
        return !has_parts() || (range.gathered.empty() && (side || range.part == ranges.front().part));
    };
    for (const std::span<Range> some : {ranges, std::span{side_}}) {
        for (Range& range : some) {
            if (is_wanted(range)) wanted.push_back(&range);
        }
    }
    if (MR_MUTANT("tiering.gather_one_segment")) wanted.resize(1);
    std::size_t bytes = 0;
    for (const Range* range : wanted) bytes += static_cast<std::size_t>(range->end - range->begin);
    const std::size_t limit = has_parts() ? part_bytes_ : parts_.pace.gather_bytes_max();
    bytes = std::min(MR_RARE("tiering.gathers_half") ? (bytes + 1) / 2 : bytes, limit);
    if (!has_parts()) MR_CO_TRY_VOID(co_await borrow(bytes, limit));

    // The kernel takes longer to provide fresh memory than the gatherer takes to fill it.
    if (part_buffer_.use_count() != 1) part_buffer_.reset(new std::byte[has_parts() ? limit : bytes]);
    LogGatherer gatherer{parts_.container, parts_.turns, parts_.table.cursor().index,
                         has_parts() ? part_buffer_ : std::exchange(part_buffer_, nullptr), bytes};
    parts_.turns.begin();
    for (Range* range : wanted) {
        if (gatherer.room() == 0) break;
        range->skip_dead();
        const std::int64_t end = std::min(range->end, range->begin + static_cast<std::int64_t>(gatherer.room()));
        MR_CO_TRY(range->gathered, co_await gatherer.add(*range->segment, range->begin, end));
    }
    MR_CO_TRY_VOID(co_await gatherer.read([this] { parts_.on_moved(0); }));
    // A slice would keep the part's whole buffer.
    for (Range& range : side_) {
        if (has_parts() && range.part == ranges.front().part && !range.gathered.empty())
            range.gathered = Bytes::copy_of(range.gathered.view());
    }
    parts_.turns.begin();
    co_return ok();
}

Task<Result<void>> WindowWriter::borrow(std::size_t bytes, std::size_t limit) {
    GatherMemory& memory = parts_.pace.gather_memory();
    loan_.emplace(memory, bytes, limit);
    const MonotonicTime give_up = has_written_ ? parts_.clock.now() + kLoanWaitMax : MonotonicTime::max();
    while (!loan_->is_granted()) {
        if (parts_.container.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        if (parts_.clock.now() >= give_up)
            co_return Error{ErrorCode::kTimedOut, "the windows of other containers wait for long-term storage"};
        // The progress of another container shows that the storage answers.
        if (co_await memory.returned().wait_until(parts_.clock, parts_.clock.now() + kLoanPollEvery))
            parts_.on_moved(0);
    }
    co_return ok();
}

Task<Result<void>> WindowWriter::write_collected(DataObjectWriter& object) {
    const std::size_t bytes = object.collected_bytes();
    const bool is_urgent = parts_.is_urgent();
    has_written_ = true;
    if (parts_.stores_plain()) object.stop_compressing();
    MR_CO_TRY_VOID(co_await (is_urgent ? object.flush() : object.hand_over()));
    parts_.on_moved(bytes);
    if (!is_urgent) co_await parts_.pause(bytes);
    parts_.turns.begin();
    co_return ok();
}

}  // namespace millrace::tiering
