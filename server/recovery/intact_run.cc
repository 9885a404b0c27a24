// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/intact_run.h"

#include <algorithm>
#include <span>

#include "common/base/binary.h"
#include "common/runtime/mutant.h"
#include "common/wire/event.h"
#include "segmentstore/state/data_cache.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/tiering/object_writer.h"
#include "server/recovery/row_replay.h"

namespace millrace::recovery {

namespace {

using container::ObjectId;
using container::SnapshotSegment;
using container::TieredExtent;
using ExtentRun = std::span<const TieredExtent>;

std::vector<ExtentRun> intact_runs(const SnapshotSegment& segment, const std::set<ObjectId>& missing) {
    std::vector<ExtentRun> runs;
    const ExtentRun extents{segment.extents};
    for (auto begin = extents.begin(); begin != extents.end();) {
        const auto end =
            std::find_if(begin, extents.end(), [&](const TieredExtent& one) { return missing.contains(one.object); });
        if (begin != end) runs.emplace_back(begin, end);
        begin = end == extents.end() ? end : end + 1;
    }
    return runs;
}

// A mark notes a length that the segment has had, and a window ends with an operation.
std::set<std::int64_t> known_borders(const SnapshotSegment& segment) {
    std::set<std::int64_t> borders{segment.start_offset, segment.tiered_end};
    for (const container::TimeIndex::Mark mark : marks_of(segment.times)) {
        if (mark.end > segment.start_offset) borders.insert(mark.end);
    }
    return borders;
}

struct Walk {
    std::int64_t end = 0;    // of the last whole event
    bool has_events = true;  // false: it has met bytes that are no header
    bool begins_empty = false;
};

// Follows the events' headers from `begin`, as far as whole events lie before `limit`.
Task<Result<Walk>> walk_events(storage::ObjectStorage& storage, ContainerId id, ExtentRun run, std::int64_t begin,
                               std::int64_t limit) {
    Walk walk{begin};
    ByteBuffer header;
    const auto cursor = [&] { return walk.end + std::ssize(header); };
    for (const TieredExtent& extent : run) {
        if (cursor() >= extent.end()) continue;
        if (cursor() >= limit || is_logged(extent)) break;
        const Result<Bytes> bytes = co_await tiering::read_extent(storage, id, extent);
        if (!bytes && bytes.error().is(ErrorCode::kCorrupt)) break;
        if (!bytes) co_return bytes.error();
        while (cursor() < std::min(limit, extent.end())) {
            const ByteView rest = bytes->view().subspan(static_cast<std::size_t>(cursor() - extent.offset));
            header.append(rest.first(std::min(rest.size(), wire::kEventHeaderBytes - header.size())));
            if (header.size() < wire::kEventHeaderBytes) break;
            BigEndianReader in{header.view()};
            const std::int32_t type = in.i32();
            const std::int32_t payload = in.i32();
            walk.has_events = type == 0 && payload >= 0;
            if (!walk.has_events || cursor() + payload > limit) co_return walk;
            if (walk.end == begin) walk.begins_empty = payload == 0;
            walk.end = cursor() + payload;
            header.clear();
        }
    }
    co_return walk;
}

// Tiering ends an extent inside an append only if the next block of the cache does not fit.
bool has_ended_early(const TieredExtent& extent) {
    return !extent.is_page() && extent.length + container::SegmentCache::kMaxBlock <= tiering::kMaxExtentBytes;
}

}  // namespace

Task<Result<std::vector<std::int64_t>>> find_event_ends(storage::ObjectStorage& storage, ContainerId id,
                                                        const SnapshotSegment& segment,
                                                        const std::set<ObjectId>& missing) {
    std::vector<std::int64_t> ends;
    const std::vector<ExtentRun> runs = intact_runs(segment, missing);
    if (runs.empty() || runs.front().size() == segment.extents.size()) co_return ends;
    std::set<std::int64_t> borders = known_borders(segment);
    for (const ExtentRun run : runs) {
        const std::int64_t begin = run.front().offset;
        const std::int64_t end = run.back().end();
        if (run.data() != segment.extents.data() && !borders.contains(begin) && has_ended_early(*(run.data() - 1))) {
            const std::int64_t limit = std::min(end, *borders.upper_bound(begin));
            MR_CO_TRY(const Walk walk, co_await walk_events(storage, id, run, begin, limit));
            // Zeros inside an event look like empty events.
            if (walk.end == limit && (!walk.begins_empty || MR_MUTANT("recover.zeros_are_events"))) {
                borders.insert({begin, limit});
                ends.insert(ends.end(), {begin, limit});
            }
        }
        const std::int64_t from = *std::prev(borders.upper_bound(end));
        if (from < begin) continue;
        MR_CO_TRY(const Walk walk, co_await walk_events(storage, id, run, from, end));
        // A byte stream may end anywhere.
        ends.push_back(walk.has_events ? walk.end : end);
    }
    co_return ends;
}

void keep_longest_run(SnapshotSegment& segment, const std::set<ObjectId>& missing,
                      const std::vector<std::int64_t>& event_ends) {
    std::set<std::int64_t> borders = known_borders(segment);
    borders.insert(event_ends.begin(), event_ends.end());
    if (MR_MUTANT("recover.extents_end_at_events")) {
        for (const TieredExtent& extent : segment.extents) borders.insert(extent.end());
    }
    std::int64_t begin = std::max(segment.start_offset, segment.tiered_end);
    std::int64_t end = begin;
    for (const ExtentRun run : intact_runs(segment, missing)) {
        const auto first = borders.lower_bound(run.front().offset);
        const auto behind = borders.upper_bound(run.back().end());
        if (first == behind || *std::prev(behind) - *first <= end - begin) continue;
        begin = *first;
        end = *std::prev(behind);
    }
    std::erase_if(segment.extents, [&](const TieredExtent& one) { return one.end() <= begin || one.offset >= end; });
    segment.start_offset = begin;
    segment.tiered_end = end;
}

std::pair<std::int64_t, std::int64_t> longest_intact_range(const SnapshotSegment& segment,
                                                           const std::set<ObjectId>& missing) {
    // If all objects are lost, the segment keeps its tiered length, as in keep_longest_run().
    std::int64_t begin = std::max(segment.start_offset, segment.tiered_end);
    std::int64_t end = begin;
    for (const ExtentRun run : intact_runs(segment, missing)) {
        const std::int64_t first = std::max(run.front().offset, segment.start_offset);
        if (run.back().end() - first <= end - begin) continue;
        begin = first;
        end = run.back().end();
    }
    return {begin, end};
}

}  // namespace millrace::recovery
