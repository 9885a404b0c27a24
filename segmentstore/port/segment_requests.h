// SPDX-License-Identifier: Apache-2.0
//
// Serves the requests for the lifecycle and the attributes of segments.
// Thread rule: the handler's loop.
#pragma once

#include "common/wire/messages.h"
#include "segmentstore/port/replies.h"

namespace millrace::segmentstore {

class SegmentRequests {
public:
    SegmentRequests(SessionShared& shared, Replies& replies) : shared_{shared}, replies_{replies} {}

    void on(wire::GetStreamSegmentInfo message);
    void on(wire::CreateSegment message);
    void on(wire::SealSegment message);
    void on(wire::DeleteSegment message, const Permit& permit);
    void on(wire::TruncateSegment message);
    void on(wire::UpdateSegmentPolicy message);
    void on(wire::GetSegmentAttribute message);
    void on(wire::UpdateSegmentAttribute message);

private:
    SessionShared& shared_;
    Replies& replies_;
};

}  // namespace millrace::segmentstore
