// SPDX-License-Identifier: Apache-2.0
//
// Operations change the segment of a topic and its partition. A container applies each change twice: to the admitted
// state, and later to the committed one. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "common/runtime/clock.h"
#include "segmentstore/state/partitions.h"
#include "segmentstore/state/segment.h"

namespace millrace::container {

// The writer of the frames that the store appends itself. Its event number is always 0.
WriterId topic_writer();

struct TopicChange {
    OperationType type{};
    ScannedFrames frames{};         // of an append
    TopicCreation creation{};       // of a creation
    TopicTruncation truncation{};   // of a truncation
    PartitionSettings settings{};   // of ConfigurePartition
    PartitionChange partition{};    // of ChangePartition
    const SegmentFrames* source{};  // of a merge; valid only during a call
};

// The admitted length as stream clients see it.
inline std::int64_t admitted_visible_length(const Segment& segment) {
    return segment.topic ? segment.topic->admitted.end.event.number() : segment.admitted.length;
}

// The segment that a change applies to.
struct TopicTarget {
    SegmentKey key;
    const std::string& name;
    SegmentFrames& frames;
};

// Returns why the source can never be merged into the target, or nullptr. Null stands for a segment of another stream.
const char* topic_merge_problem(const SegmentFrames* target, const SegmentFrames* source);

// Whether the operation has a form that only topics use.
bool is_topic_operation(const Operation::What& what);

// Parses the data of an append to the segment. Errors: kCorrupt, kUnsupported.
Result<ScannedFrames> scan_append(std::span<const Bytes> pieces, const SegmentFrames& frames);
// The part of check_topic_change() for an append.
Result<void> check_append(const ScannedFrames& appended, const SegmentFrames& frames, const Partitions& partitions);

// Makes the change of an operation, and checks it against the state. `appended` belongs to an append, and `source` to a
// merge. Null stands for a segment that is new, or belongs to another stream. Errors: kCorrupt.
Result<TopicChange> check_topic_change(const Operation::What& what, ScannedFrames appended, const SegmentFrames* frames,
                                       const SegmentFrames* source, const Partitions& partitions);
// Combines scan_append() and check_topic_change().
Result<TopicChange> read_topic_change(const Operation::What& what, const Bytes& data, const SegmentFrames* frames,
                                      const SegmentFrames* source, const Partitions& partitions);

// REQUIRES: check_topic_change() has made the change on this state.
void apply_topic_change(const TopicChange& change, std::int64_t wall_ms, TopicTarget target, Partitions& partitions);

// See SegmentTable::topics().
struct TopicTable {
    Partitions admitted;
    Partitions committed;
    Lsn newest;                // the last operation that this process admitted on a topic
    std::size_t segments = 0;  // the committed ones that belong to a topic, in any role

    // The rest serves admission, and is not stored. The keys are the names of partitions.
    struct Memo {
        std::map<std::optional<SegmentKey>, std::shared_ptr<const Layout>> layouts;  // by horizon
        std::optional<MonotonicTime> closing_since;  // the seal of its stream waits for transactions
        // New transactions wait while a scale needs the partition without any.
        struct Hold {
            MonotonicTime until = MonotonicTime::min();
            MonotonicTime patient_until = MonotonicTime::max();  // then a begin has waited too long
            std::set<std::int64_t> passing{};  // the tickets of the transactions that are open in another partition
            std::set<std::int64_t> lasting{};  // the tickets of those that have outlasted the previous hold
        };
        Hold hold;
        // The duration of the longest recent transaction that has committed, and the wall time of that commit.
        std::int64_t longest_ms = 0;
        std::int64_t longest_at_ms = 0;
        struct Commit {
            std::int64_t took_ms = 0;
            std::int64_t at_ms = 0;
        };
        std::map<std::int64_t, Commit> last_commits{};  // by producer; only recent ones
        std::int64_t pruned_at_ms = 0;
        // New transactions write to the successors of a scale, and commit after its seal.
        struct Diversion {
            bool takes_slow = false;
            bool takes_all = false;
            std::optional<MonotonicTime> commit_waits_since{};
        };
        Diversion diversion;
    };
    std::map<std::string, Memo, std::less<>> memos{};
};

}  // namespace millrace::container
