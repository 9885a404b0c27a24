// SPDX-License-Identifier: Apache-2.0
//
// Serves merges and owns a handler's transient segments: the store's part of transactions and large events.
// Thread rule: the handler's loop. Lifetime: call finish() before destruction.
#pragma once

#include <set>
#include <string>

#include "common/wire/messages.h"
#include "segmentstore/port/late_answers.h"
#include "segmentstore/port/replies.h"

namespace millrace::segmentstore {

class SegmentMerges {
public:
    static constexpr std::size_t kMaxAttributeUpdates = 1024;

    SegmentMerges(SessionShared& shared, Replies& replies, LateAnswers& late)
        : shared_{shared}, replies_{replies}, late_{late} {}

    void on(wire::CreateTransientSegment message);
    void on(wire::MergeSegments message);
    void on(wire::MergeSegmentsBatch message, const Permit& permit);

    // Deletes the segment if this connection created it as a transient one.
    void abandon_transient(const std::string& name);
    // Deletes all such segments.
    void finish();

private:
    // Refuses the merge if it may not use this source. Returns true if it refused.
    bool refuse_source(const Asked& target, const std::string& source);
    void refuse_merge(const ContainerHandle& container, const container::MergeOutcome& outcome, const Asked& asked);

    SessionShared& shared_;
    Replies& replies_;
    LateAnswers& late_;
    std::set<std::string> transients_;  // transient segments that this connection created and has not merged yet
};

}  // namespace millrace::segmentstore
