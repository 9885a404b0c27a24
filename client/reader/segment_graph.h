// SPDX-License-Identifier: Apache-2.0
//
// Tracks which segments are being read, which may start, and which a position must name so that another reader can
// resume from it. A segment starts once all its predecessors are finished, which keeps a key's events in order across
// splits and merges. Pure; works on ids only.
//
// A segment that cannot start or be forgotten yet waits for one other segment. So an end visits only its neighbours.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "common/model/segment_name.h"

namespace millrace::client {

class SegmentGraph {
public:
    // `first` lists the starting segments. Earlier segments count as read.
    explicit SegmentGraph(const std::vector<SegmentId>& first);

    struct Next {
        SegmentId segment;
        std::vector<SegmentId> predecessors;
        bool wanted = true;  // false if it lies beyond the reader's end position
    };
    struct Change {
        std::vector<SegmentId> begin;   // the segments to start reading, from their first byte
        std::vector<SegmentId> forget;  // the segments that a position no longer needs to name
    };
    // Records that `segment` has been read to its end, or to the reader's end position.
    Change ended(SegmentId segment, const std::vector<Next>& successors);

    bool knows(SegmentId segment) const { return nodes_.contains(segment) || pending_.contains(segment); }
    // No segment is being read any more.
    bool finished() const { return active_ == 0; }
    std::size_t active() const { return active_; }
    // Counts the segments that ended() has looked at.
    std::uint64_t visits() const { return visits_; }

private:
    struct Node {
        bool ended = false;
        // A starting segment. Its predecessors are unknown, and may be starting segments too.
        bool first = false;
        // Each list loses a segment once that no longer keeps this one in the position.
        std::vector<SegmentId> predecessors;
        std::vector<SegmentId> successors;
    };
    struct Pending {
        std::vector<SegmentId> predecessors;
        std::size_t read = 0;  // this many of them are known to be read
    };
    // Pairs of a segment and one that waits for it.
    using Waits = std::set<std::pair<SegmentId, SegmentId>>;

    bool is_read(SegmentId predecessor) const;
    void wake_waiters(SegmentId segment);
    void try_to_begin(SegmentId segment, Change& change);
    void try_to_forget(SegmentId segment, Change& change);
    void forget(SegmentId segment, Change& change);

    std::map<SegmentId, Node> nodes_;       // the segments that a position names
    std::map<SegmentId, Pending> pending_;  // the segments that are waiting for their predecessors
    std::set<SegmentId> unread_;            // the segments that are active or pending
    std::set<SegmentId> unwanted_;
    Waits waits_;
    Waits waits_for_unknown_;
    std::set<SegmentId> ended_first_;  // starting segments that wait only for older epochs to leave the position
    std::set<SegmentId> woken_;
    std::size_t active_ = 0;
    std::uint64_t visits_ = 0;
};

}  // namespace millrace::client
