// SPDX-License-Identifier: Apache-2.0
//
// Makes a copy of the metadata and the segments of the containers' snapshots agree. They are of different moments, so
// each may know of changes that the other lacks (docs/internals/decisions/recovery.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/runtime/random.h"
#include "controller/backup/tree.h"
#include "controller/segments/segments.h"

namespace millrace::controller::backup {

// The value of `complete_ms` for a segment that is sealed and has all its bytes.
inline constexpr std::int64_t kCompleteForGood = std::numeric_limits<std::int64_t>::max();
// The value of `complete_ms` if the recovery has read the whole log.
inline constexpr std::int64_t kCompleteToTheEnd = kCompleteForGood - 1;

// How much of a container's log the recovery has applied to its snapshot.
enum class LogCoverage : std::uint8_t {
    kNone,     // nothing, or only the part before a gap
    kPartial,  // all that the disks have, but other disks may have had more
    kWhole,    // all committed operations, and the container has lost nothing
};

struct SegmentState {
    std::int64_t start = 0;
    std::int64_t length = 0;
    bool sealed = false;
    segments::CreateOptions policy{};
    std::int32_t table_key_bytes = -1;  // -1: it is not a table
    std::int64_t complete_ms = 0;       // all bytes stored before this wall time are present; 0: unknown
    bool is_new = false;                // the storage does not have it
    std::string stored_as{};            // its name in the storage, if reconcile() has adopted it under a new one
    bool is_cut = false;                // it has lost bytes that its writers' numbers cover
    bool voids_writers = false;         // set by reconcile(): its stream may lack parts of requests that it confirms
    bool is_mirrored = false;           // it belongs to a copy, or a mirror has appended to it
    std::int64_t modified_ms = 0;       // the wall time of its last change; 0: unknown
    // A cleaning moves `start`, but readers still get the records that it has kept, from this position on.
    std::optional<std::int64_t> cleaned_from{};

    std::int64_t first_position() const { return cleaned_from.value_or(start); }
};
// By name.
using SegmentStates = std::map<std::string, SegmentState>;

// A loss or a change that the operator should know of.
struct Finding {
    std::string subject;  // such as "stream logs/app"
    std::string text;
};

struct RecoveredStream {
    StreamName name;
    std::int64_t complete_ms = 0;  // the earliest of its segments
    std::int64_t bytes = 0;
    std::map<SegmentId, std::int64_t> end;  // the lengths of its current segments
};

struct Reconciled {
    Tree nodes;  // everything below /controller
    std::vector<RecoveredStream> streams;
    std::vector<Finding> findings;
};

// Removes, adds and changes `segments` until they fit the result. `logs` has an entry for each container, or none.
// kUnsupported: a newer version wrote a record.
Result<Reconciled> reconcile(const Tree& copy, SegmentStates& segments, Random& random, std::int64_t now_ms,
                             std::span<const LogCoverage> logs = {});

}  // namespace millrace::controller::backup
