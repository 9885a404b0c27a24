// SPDX-License-Identifier: Apache-2.0
//
// Defines a segment store's report on the load of streams, and assigns each stream to a controller
// (docs/internals/decisions/scaling.md). Values; any thread.
#pragma once

#include <bitset>
#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "common/cluster/state.h"
#include "common/model/segment_name.h"

namespace millrace::cluster {

// Controllers divide the streams among themselves by groups of names.
inline constexpr std::uint32_t kNameGroups = 1024;
using NameGroups = std::bitset<kNameGroups>;
std::uint32_t name_group_of(const StreamName& stream);
// Returns the controller responsible for a group, or null if no controller runs. When a controller joins or leaves,
// only its own groups move.
const Member* holder_of(const ClusterState& state, std::uint32_t group);
// The holder of each group; empty if no controller runs.
std::vector<NodeId> holders_of(const ClusterState& state);
// The address at which other nodes reach a controller.
Endpoint controller_inside(const Member& member);

struct LoadReport {
    static constexpr std::uint64_t kWorkPerEvent = 200;

    struct Segment {
        SegmentId id;
        std::uint64_t events = 0;
        std::uint64_t bytes = 0;
        bool operator==(const Segment&) const = default;
    };
    // An entry without segments only reminds the controller that the stream may need a merge.
    struct Stream {
        bool reshaped = false;  // its segments or its policy have changed
        std::vector<Segment> segments;
        bool operator==(const Stream&) const = default;
    };

    std::chrono::milliseconds interval{};
    // The report covers only these groups and containers. Within them, any segment that it omits was idle.
    NameGroups groups = ~NameGroups{};
    std::vector<ContainerId> containers;
    std::map<StreamName, Stream> streams;
    // Rises by 1 with each report of a store, so a gap reveals a lost report. 0: the store does not count.
    std::uint64_t sequence = 0;
    std::uint32_t pace = 1;  // the seconds between reports; see ClusterState::pace()
    // For each of `containers`: the appended bytes, kWorkPerEvent for each event, and a part of the read bytes. Only
    // the leader gets this.
    std::vector<std::uint64_t> work{};
    bool operator==(const LoadReport&) const = default;
};

// One report for each controller that holds a group, and for the leader.
std::map<NodeId, LoadReport> divide(LoadReport report, const ClusterState& state);

// A controller sends this reply while none of its streams needs measurements.
std::string idle_reply();
bool is_idle_reply(const std::string& reply);

// Skips most of the empty reports of one store to one idle controller, since they are most of an idle node's work.
class ReportThinner {
public:
    static constexpr std::uint32_t kSkippedMax = 4;

    // Returns false to skip the report. Otherwise it makes the report follow the last one that it let pass.
    bool pass(LoadReport& report);
    void note_reply(bool is_idle) { is_idle_ = is_idle; }

private:
    bool is_idle_ = false;
    NameGroups groups_;  // of the last report
    std::vector<ContainerId> containers_;
    std::uint32_t skipped_ = 0;  // in a row
    std::chrono::milliseconds skipped_time_{};
    std::uint64_t all_skipped_ = 0;
};

std::string encode(const LoadReport& report);
// kCorrupt, kUnsupported, kInvalidArgument.
Result<LoadReport> decode_load_report(const std::string& bytes);

}  // namespace millrace::cluster
