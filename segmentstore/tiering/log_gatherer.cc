// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/log_gatherer.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "common/runtime/rare.h"
#include "segmentstore/state/merges.h"

namespace millrace::tiering {

using container::Segment;

Task<Result<Bytes>> LogGatherer::add(const Segment& segment, std::int64_t begin, std::int64_t end) {
    MR_CHECK(begin <= end && std::cmp_less_equal(end - begin, room()));
    const MutableByteView place{buffer_.get() + used_, static_cast<std::size_t>(end - begin)};
    used_ += place.size();
    for (std::int64_t at = begin; !segment.committed.deleted;) {
        at = std::max(at, segment.committed.start_offset);
        if (at >= end) break;
        const MutableByteView rest = place.subspan(static_cast<std::size_t>(at - begin));
        std::size_t handled = copy_cached(segment, at, rest);
        if (handled == 0) handled = note_logged(segment, at, rest);
        if (handled == 0) {
            co_return Error{ErrorCode::kInternal,
                            "the log has no place for offset " + std::to_string(at) + " of '" + segment.name + "'"};
        }
        at += static_cast<std::int64_t>(handled);
        if (turns_.is_over()) co_await turns_.rest();
        if (container_.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    }
    co_return Bytes{buffer_, place};
}

// The cache may evict these bytes before their turn comes, which would cost another pass over the log.
std::size_t LogGatherer::copy_cached(const Segment& segment, std::int64_t offset, MutableByteView place) {
    const Bytes cached = find_cached(segment, offset, place.size());
    if (!cached.empty()) std::memcpy(place.data(), cached.data(), cached.size());
    return cached.size();
}

std::size_t LogGatherer::note_logged(const Segment& segment, std::int64_t offset, MutableByteView place) {
    if (const auto source = source_at(segment, offset)) {
        MR_PROBE("tiering.gathers_merged_source");
        return note_logged(*source, offset - source->merged->offset, place);
    }
    const container::Extent* const extent = segment.extents.find(offset);
    if (extent == nullptr || extent->entry < first_) return 0;
    const std::size_t length = std::min(place.size(), static_cast<std::size_t>(extent->end() - offset));
    const std::size_t number = extent->entry.number() - first_.number();
    if (number >= entries_.size()) entries_.resize(number + 1);
    if (extent->raw()) {
        const auto skipped = static_cast<std::size_t>(offset - extent->offset);
        tails_.emplace(extent->entry, Tail{extent->position() + skipped, length, place.data()});
        return length;
    }
    Appends& appends = entries_[number];
    appends.first_position = std::min(appends.first_position, extent->position());
    appends.bytes += static_cast<std::uint32_t>(length);
    if (stretches_.empty() || stretches_.back().segment != segment.key || stretches_.back().end != offset)
        stretches_.push_back({segment.key, offset, offset, place.data()});
    stretches_.back().end += static_cast<std::int64_t>(length);
    return length;
}

Task<Result<void>> LogGatherer::read(std::function<void()> on_entry) {
    std::ranges::sort(stretches_, {}, [](const Stretch& one) { return std::pair{one.segment, one.begin}; });
    for (std::size_t number = 0; number < entries_.size(); ++number) {
        const log::Index index{first_.number() + number};
        if (entries_[number].bytes == 0 && !tails_.contains(index)) continue;
        MR_CO_TRY(const Bytes body, co_await container_.read_entry(index));
        if (!copy_from(index, entries_[number], body.view())) {
            co_return Error{ErrorCode::kCorrupt,
                            "log entry " + to_string(index) + " does not hold the appends that were committed in it"};
        }
        on_entry();
    }
    co_return ok();
}

bool LogGatherer::copy_from(log::Index index, Appends wanted, ByteView body) const {
    for (auto [next, end] = tails_.equal_range(index); next != end; ++next) {
        const Tail& tail = next->second;
        if (tail.position + tail.length > body.size()) return false;
        std::memcpy(tail.place, body.data() + tail.position, tail.length);
    }
    // The walk ends with the last wanted byte. So it never takes an unfinished append at the entry's end, which the
    // next owner has voided and whose offsets it has given out again.
    std::size_t copied = 0;
    for (std::size_t at = wanted.first_position; copied < wanted.bytes;) {
        if (at >= body.size()) return false;
        const ByteView rest = body.subspan(at);
        if (const auto head = container::peek_append(rest)) {
            const ByteView operation = rest.first(std::min<std::size_t>(head->total_bytes, rest.size()));
            copied += copy_append(head->segment, head->offset, operation.subspan(container::kAppendHeadBytes));
            at += head->total_bytes;
            continue;
        }
        const auto other = container::decode_operation_header(rest);
        if (!other) return false;
        at += other->total_bytes;
    }
    return copied == wanted.bytes;
}

std::size_t LogGatherer::copy_append(container::SegmentKey segment, std::int64_t offset, ByteView data) const {
    const std::int64_t end = offset + std::ssize(data);
    auto stretch = std::ranges::upper_bound(stretches_, std::pair{segment, offset}, {},
                                            [](const Stretch& one) { return std::pair{one.segment, one.end}; });
    std::size_t copied = 0;
    for (; stretch != stretches_.end() && stretch->segment == segment && stretch->begin < end; ++stretch) {
        const std::int64_t from = std::max(offset, stretch->begin);
        const auto length = static_cast<std::size_t>(std::min(end, stretch->end) - from);
        std::memcpy(stretch->place + (from - stretch->begin), data.data() + (from - offset), length);
        copied += length;
    }
    return copied;
}

}  // namespace millrace::tiering
