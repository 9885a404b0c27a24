// SPDX-License-Identifier: Apache-2.0
//
// Chooses the next job of a container's compaction from its table of objects
// (docs/internals/decisions/compaction.md). Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "segmentstore/state/object_table.h"
#include "segmentstore/state/shelves.h"
#include "segmentstore/tiering/steps.h"

namespace millrace::tiering {

struct CompactionJob {
    enum class Kind : std::uint8_t {
        kMeasure,   // learn the sizes of objects that an older version wrote
        kReclaim,   // copy the live bytes out of objects that have dead ones
        kJoin,      // copy the bytes of many objects, so that each segment gets fewer and larger extents
        kIndex,     // move the objects and their extents from memory into an index
        kOpen,      // bring the contents of an index back into memory
        kPast,      // write runs of past writers and time marks, also in the place of the runs in these objects
        kShelve,    // move sealed segments from memory to a shelf, which also replaces the shelves in these objects
        kCompress,  // copy plain objects if they would shrink, or open an index that has such members
    };
    Kind kind = Kind::kMeasure;
    std::vector<container::ObjectId> objects;  // sorted
    bool is_urgent = false;                    // it frees space on a full storage, and may use the reserve
};

// Joins stop at this level, so they rewrite a byte at most this often.
inline constexpr std::uint8_t kJoinsMax = 3;

struct CompactionView {
    const container::ObjectTable& table;
    std::size_t segments = 0;
    std::int64_t now_ms = 0;
    // Objects for which this holds get no job.
    std::function<bool(container::ObjectId)> is_set_aside;
    bool needs_space = false;           // the storage is short of space, so dead bytes cannot wait
    bool lacked_space = false;          // the last job did not fit
    std::uint64_t reclaimed_bytes = 0;  // by the urgent jobs since the storage became full
    const container::Shelves* shelves = nullptr;
    bool may_compress = false;  // now is the time to rewrite plain objects
};
// Whether urgent jobs are as small as possible, and run one at a time. Without a reserve, a copy that just fits would
// leave no space for the snapshot that frees its sources.
bool is_frugal(const TieringOptions& options);
std::optional<CompactionJob> choose_job(const CompactionView& view, const TieringOptions& options);

}  // namespace millrace::tiering
