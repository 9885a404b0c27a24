// SPDX-License-Identifier: Apache-2.0
//
// The state that the readers of a group share, and the updates to it. Every reader applies the same log, so apply()
// must do exactly what a Java reader does (docs/formats/reader-group.md). Pure; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"

namespace millrace::client::group {

struct Segment {
    SegmentId id;
    StreamName stream;
    auto operator<=>(const Segment&) const = default;
};

using Offsets = std::map<Segment, std::int64_t>;
using Ranges = std::map<Segment, KeyRange>;
using Predecessors = std::map<Segment, std::set<SegmentId>>;
// Offsets in one stream. In a configuration, an empty cut means the head, or no end.
using Cut = std::map<SegmentId, std::int64_t>;

inline constexpr KeyRange kUnknownRange{-1, -1};
inline constexpr std::int64_t kNoEnd = INT64_MAX;
inline constexpr std::int64_t kDistanceMin = 30'000;
inline constexpr std::int64_t kDistanceUnknown = INT64_MAX;

struct Config {
    std::int64_t checkpoint_interval_ms = -1;
    std::int64_t refresh_interval_ms = 0;
    std::map<StreamName, Cut> from;
    std::map<StreamName, Cut> until;
    std::int32_t pending_checkpoints_max = 3;
    std::int64_t subscription = 0;  // a GroupConfig::Subscription
    std::int64_t generation = -1;
    std::array<std::byte, 16> id{};

    Cut end_of(const StreamName& stream) const { return until.contains(stream) ? until.at(stream) : Cut{}; }
    bool operator==(const Config&) const = default;
};

struct Checkpoints {
    std::vector<std::string> names;                        // oldest first
    std::map<std::string, std::set<std::string>> missing;  // the readers that each pending checkpoint waits for
    std::map<std::string, Offsets> offsets;
    Offsets last;  // the offsets of the newest complete, non-silent checkpoint
    bool last_published = true;

    // The checkpoints that wait for the reader, oldest first.
    std::vector<std::string> waiting_for(const std::string& reader) const;
    // The pending checkpoints that are not silent, oldest first.
    std::vector<std::string> pending() const;
    bool operator==(const Checkpoints&) const = default;
};

// Readers confirm a silent checkpoint without notifying the application.
bool is_silent(const std::string& checkpoint);

struct State {
    Config config;
    Checkpoints checkpoints;
    std::map<std::string, std::int64_t> distances;  // Java's weight for balancing; also holds the leases
    Predecessors future;                      // the segments that cannot start yet, with the predecessors they wait for
    std::map<std::string, Offsets> assigned;  // has an entry for every reader
    Offsets unassigned;
    Offsets ends;
    Offsets last_read;  // used only for time windows
    Ranges ranges;
    bool resetting = false;

    KeyRange range_of(const Segment& segment) const;
    // All assigned and unassigned segments.
    Offsets active() const;
    std::size_t active_count() const;
    bool operator==(const State&) const = default;
};

Cut cut_of(const Offsets& offsets, const StreamName& stream);

struct Start {
    Config config;
    Offsets offsets;
    Ranges ranges;
    Offsets ends;
    bool resetting = false;
};
struct AddReader {
    std::string reader;
};
struct RemoveReader {
    std::string reader;
    Offsets offsets{};  // other segments keep their stored offsets
};
struct Release {
    std::string reader;
    Segment segment;
    std::int64_t offset = 0;
};
struct Acquire {
    std::string reader;
    Segment segment;
};
struct SetDistance {
    std::string reader;
    std::int64_t distance = 0;
    Offsets last_read{};
    Ranges ranges{};
};
struct Complete {
    std::string reader;
    Segment segment;
    Predecessors successors{};
    Ranges ranges{};
};
// Also stores the reader's offsets, even if no such checkpoint exists.
struct ConfirmCheckpoint {
    std::string checkpoint;
    std::string reader;
    Offsets offsets;
};
struct BeginCheckpoint {
    std::string checkpoint;
};
struct ClearCheckpointsBefore {
    std::string checkpoint;
};
struct SetPublished {
    bool published = false;
};
struct SetResetting {
    bool resetting = false;
};
struct CancelCheckpoints {};

// The index of an alternative is its type id in the log. The first two replace the state.
using Update =
    std::variant<Start, State, AddReader, RemoveReader, Release, Acquire, SetDistance, Complete, ConfirmCheckpoint,
                 BeginCheckpoint, ClearCheckpointsBefore, SetPublished, SetResetting, CancelCheckpoints>;
using Updates = std::vector<Update>;

// kCorrupt: the update does not fit the state. A Java reader throws in the same cases.
Result<void> apply_update(State& state, const Update& update);

// Java matches a completed segment with predecessors by id alone, so it can release a merge of another stream too
// early. Returns whether completing this segment would do that.
bool disturbs_other_streams(const State& state, const Segment& completed);
// Completes a segment without affecting other streams. Other readers must receive the result as a snapshot.
Result<void> complete_within_stream(State& state, const Complete& update);

// Stops waiting for these predecessors. Returns whether any segment waited for one.
bool drop_predecessors(State& state, const std::set<Segment>& finished);

// Begins a checkpoint and drops old ones. It keeps the newest complete one, whose initiator may still want it.
void begin_checkpoint(const State& state, const std::string& name, Updates& updates);

}  // namespace millrace::client::group
