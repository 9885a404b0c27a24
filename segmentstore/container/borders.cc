// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/borders.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "segmentstore/state/frames.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/tiering/extent_codec.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/past_reader.h"

namespace millrace::container {

Task<Result<TieredExtent>> Borders::extent_at(std::int64_t position) {
    MR_CO_TRY(const Gate::Pass pass, container_.enter());
    const TieredExtent* const listed = segment_->tiered.find(position);
    if (listed == nullptr) co_return Error{ErrorCode::kNotFound, "the bytes were truncated during the search"};
    TieredExtent extent = *listed;
    while (extent.is_page()) {
        MR_CO_TRY(const Bytes page, co_await tiering::read_extent(container_.storage(), container_.id(), extent));
        MR_CO_TRY(const std::vector<TieredExtent> extents, decode_page(extent, page.view()));
        extent = *std::ranges::upper_bound(extents, position, {}, &TieredExtent::end);
    }
    co_return extent;
}

Task<Result<Bytes>> Borders::read(std::int64_t position, bool trusts_damage) {
    constexpr std::size_t kBytesAtOnce = 256 * 1024;
    // A read from the cache never waits, so a long walk would hold the event loop.
    co_await yield();
    MR_CO_TRY(const Gate::Pass pass, container_.enter());
    ReadCursor cursor = Reader::at(std::const_pointer_cast<Segment>(segment_), position);
    const ReadOutcome outcome = co_await container_.read_back(cursor, kBytesAtOnce);
    if (!outcome.data.empty()) co_return outcome.data;
    if (!outcome.error) co_return Error{ErrorCode::kNotFound, "the bytes went out of reach during the search"};
    if (!outcome.error->is(ErrorCode::kCorrupt)) co_return *outcome.error;
    if (!trusts_damage) co_return Bytes{};
    MR_CO_TRY(const TieredExtent extent, co_await extent_at(position));
    if (extent.is_compressed()) co_return Bytes{};
    const auto skip = static_cast<std::size_t>(position - extent.offset);
    co_return co_await read_unchecked(extent, skip, extent.length - skip);
}

Task<Result<Bytes>> Borders::read_unchecked(TieredExtent extent, std::size_t skip, std::size_t length) {
    MR_CO_TRY(const Gate::Pass pass, container_.enter());
    const Result<Bytes> bytes = co_await container_.storage().read(tiering::object_name(container_.id(), extent.object),
                                                                   extent.position + skip, length);
    if (!bytes && bytes.error().is(ErrorCode::kNotFound)) co_return Bytes{};
    co_return bytes;
}

Task<Result<std::optional<std::int64_t>>> Borders::border_behind(std::int64_t position) {
    MR_CO_TRY(const TieredExtent extent, co_await extent_at(position));
    if (!extent.is_compressed()) co_return std::optional<std::int64_t>{};
    MR_CO_TRY(const Bytes head, co_await read_unchecked(extent, 0, tiering::kCompressedHeadBytes));
    const std::optional<std::uint32_t> overhang = tiering::overhang_in(head.view());
    co_return overhang ? std::optional{extent.end() + *overhang} : std::nullopt;
}

Task<Result<Borders::Crossing>> Borders::cross(std::int64_t from, std::int64_t goal, bool trusts_damage) {
    constexpr std::int64_t kPrefix = kFramePrefixBytes;
    const auto last_type = static_cast<std::uint32_t>(segment_->topic ? TopicFrame::kPositions : TopicFrame::kEvent);
    ByteBuffer held;
    for (std::int64_t held_at = from; from < goal;) {
        if (from + kPrefix > segment_->committed.length) co_return Crossing{from, {}, true};
        std::optional<std::int64_t> stated;
        if (from + kPrefix > held_at + std::ssize(held)) {
            held.clear();
            for (held_at = from; held.size() < kFramePrefixBytes && !stated;) {
                MR_CO_TRY(const Bytes more, co_await read(from + std::ssize(held), trusts_damage));
                held.append(more);
                if (!more.empty()) continue;
                if (trusts_damage) {
                    MR_CO_TRY(stated, co_await border_behind(from + std::ssize(held)));
                }
                if (!stated) co_return Crossing{from};
            }
        }
        BigEndianReader prefix{held.view().subspan(static_cast<std::size_t>(from - held_at))};
        const std::uint32_t type = stated ? 0 : prefix.u32();
        const std::int64_t next = stated ? *stated : from + kPrefix + prefix.u32();
        if (type > last_type || next > segment_->committed.length) co_return Crossing{from, {}, true};
        if (next > goal) co_return Crossing{from, next};
        from = next;
    }
    co_return Crossing{from, from};
}

Task<Result<std::vector<std::int64_t>>> Borders::guesses(std::int64_t from, std::int64_t limit,
                                                         std::optional<std::int64_t> known) {
    // A span of a quiet topic has the windows of an hour.
    constexpr std::size_t kGuessesMax = 64;
    std::vector<std::int64_t> likely;
    if (known) {
        MR_CO_TRY(const Crossing crossing, co_await cross(*known, from, true));
        if (crossing.after && *crossing.after < limit) likely.push_back(*crossing.after);
    }
    // A window ends with an append, and its bytes of one segment stay together in one object.
    const std::int64_t tiered_end = segment_->tiered.end();
    std::optional<ObjectId> object;
    for (std::int64_t at = from - 1; at < std::min(limit, tiered_end) && likely.size() < kGuessesMax;) {
        MR_CO_TRY(const TieredExtent extent, co_await extent_at(at));
        if (object && object != extent.object) likely.push_back(at);
        object = extent.object;
        at = extent.end();
    }
    std::vector<std::int64_t> found;
    for (const std::int64_t border : likely) {
        // Zeros inside an event look like empty events, and would pass the caller's walk.
        MR_CO_TRY(const Crossing first, co_await cross(border, border + 1, false));
        if (first.after > border + std::int64_t{kFramePrefixBytes}) found.push_back(border);
    }
    if (from <= tiered_end && tiered_end < limit) found.push_back(tiered_end);
    std::ranges::sort(found);
    co_return found;
}

Task<Result<std::vector<std::int64_t>>> Borders::marked(bool with_past) {
    MR_CO_TRY(const Gate::Pass pass, container_.enter());
    std::vector<std::int64_t> ends;
    const auto add = [&ends](const TimeIndex& times) {
        for (const TimeIndex::Mark mark : marks_of(times)) ends.push_back(mark.end);
    };
    add(segment_->times);
    if (!with_past) co_return ends;
    for (const std::vector<PastRun> past = segment_->past; const PastRun& run : past) {
        if (run.times_bytes == 0) continue;
        tiering::PastReader reader{container_.storage(), container_.id(), run};
        const Result<TimeIndex> times = co_await reader.times();
        if (!times && !tiering::is_lost_run(times.error())) co_return times.error();
        if (times) add(*times);
    }
    co_return ends;
}

Task<Result<std::int64_t>> Borders::before(std::int64_t goal) {
    // A segment stores less in a second, which is the distance of recent marks.
    constexpr std::int64_t kWalkBytesMax = 512 * 1024 * 1024;
    std::int64_t from = segment_->committed.start_offset;
    if (goal < from || goal >= segment_->committed.length) co_return -1;
    MR_CO_TRY(std::vector<std::int64_t> marks, co_await marked(false));
    if (marks.empty() || marks.front() > goal) {
        MR_CO_TRY(marks, co_await marked());
    }
    for (const std::int64_t mark : marks) {
        if (mark <= goal) from = std::max(from, mark);
    }
    if (goal - from > kWalkBytesMax) co_return from;
    MR_CO_TRY(const Crossing crossing, co_await cross(from, goal, false));
    co_return crossing.is_malformed ? -1 : crossing.before;
}

Task<Result<Loss>> Borders::loss_around(std::int64_t begin, std::int64_t end, const Losses& others) {
    std::int64_t from = segment_->committed.start_offset;
    std::int64_t to = segment_->committed.length;
    if (const Loss* const earlier = others.previous(begin)) from = std::max(from, earlier->to.stored.number());
    if (const Loss* const later = others.next(begin)) to = later->from.stored.number();
    MR_CO_TRY(const std::vector<std::int64_t> marks, co_await marked());
    for (const std::int64_t mark : marks) {
        if (mark <= begin) from = std::max(from, mark);
        if (mark >= end) to = std::min(to, mark);
    }
    MR_CO_TRY(const Crossing first, co_await cross(from, begin, false));
    // A byte stream has no events.
    from = first.is_malformed ? begin : first.before;
    MR_CO_TRY(const std::vector<std::int64_t> likely, co_await guesses(end, to, from));
    for (const std::int64_t border : likely) {
        MR_CO_TRY(const Crossing rest, co_await cross(border, to, false));
        if (rest.is_malformed || rest.after > to) continue;
        to = border;
        break;
    }
    co_return Loss{segment_->key, {StoredPosition{from}, EventPosition{from}}, {StoredPosition{to}, EventPosition{to}}};
}

}  // namespace millrace::container
