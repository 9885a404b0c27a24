// SPDX-License-Identifier: Apache-2.0
#include "server/migrate/intact_run.h"

#include <algorithm>
#include <span>

#include "common/base/binary.h"
#include "common/runtime/mutant.h"
#include "common/wire/event.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/tiering/object_writer.h"
#include "server/migrate/row_replay.h"

namespace millrace::migrate {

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

// Follows the events' headers from `at`, and returns the end of the last event that lies within the run.
Task<Result<std::int64_t>> walk_events(storage::ObjectStorage& storage, ContainerId id, ExtentRun run,
                                       std::int64_t at) {
    const std::int64_t end = run.back().end();
    ByteBuffer header;
    for (const TieredExtent& extent : run) {
        if (at + std::ssize(header) >= extent.end()) continue;
        if (is_logged(extent)) break;
        const Result<Bytes> bytes =
            co_await tiering::read_extent(storage, {id, extent.object.epoch, extent.object.sequence},
                                          {0, 0, extent.position, extent.length, extent.crc});
        if (!bytes && bytes.error().is(ErrorCode::kCorrupt)) break;
        if (!bytes) co_return bytes.error();
        while (at + std::ssize(header) < extent.end()) {
            const ByteView rest = bytes->view().subspan(static_cast<std::size_t>(at - extent.offset) + header.size());
            header.append(rest.first(std::min(rest.size(), wire::kEventHeaderBytes - header.size())));
            if (header.size() < wire::kEventHeaderBytes) break;
            BigEndianReader in{header.view()};
            const std::int32_t type = in.i32();
            const std::int32_t payload = in.i32();
            // A byte stream has no events, and may end anywhere.
            if (type != 0 || payload < 0) co_return end;
            if (at + std::ssize(header) + payload > end) co_return at;
            at += std::ssize(header) + payload;
            header.clear();
        }
    }
    co_return at;
}

}  // namespace

Task<Result<std::vector<std::int64_t>>> find_event_ends(storage::ObjectStorage& storage, ContainerId id,
                                                        const SnapshotSegment& segment,
                                                        const std::set<ObjectId>& missing) {
    std::vector<std::int64_t> ends;
    const std::vector<ExtentRun> runs = intact_runs(segment, missing);
    if (runs.empty() || runs.front().size() == segment.extents.size()) co_return ends;
    const std::set<std::int64_t> borders = known_borders(segment);
    for (const ExtentRun run : runs) {
        const std::int64_t from = *std::prev(borders.upper_bound(run.back().end()));
        if (from < run.front().offset) continue;
        MR_CO_TRY(const std::int64_t end, co_await walk_events(storage, id, run, from));
        ends.push_back(end);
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

}  // namespace millrace::migrate
