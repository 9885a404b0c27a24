// SPDX-License-Identifier: Apache-2.0
//
// Tracks which segments are being read, which may start, and which a position must name so that another reader can
// resume from it. A segment starts once all its predecessors are finished, which keeps a key's events in order across
// splits and merges. Pure; works on ids only.
#pragma once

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

private:
    struct Node {
        bool ended = false;
        // A starting segment. Its predecessors are unknown, and may be starting segments too.
        bool first = false;
        std::vector<SegmentId> predecessors;
        std::vector<SegmentId> successors;
    };

    bool is_read(SegmentId predecessor) const;
    bool may_forget(SegmentId segment, const Node& node) const;

    std::map<SegmentId, Node> nodes_;                      // the segments that a position names
    std::map<SegmentId, std::vector<SegmentId>> pending_;  // the segments that are waiting for their predecessors
    std::set<SegmentId> unwanted_;
    std::size_t active_ = 0;
};

}  // namespace millrace::client
