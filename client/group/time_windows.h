// SPDX-License-Identifier: Apache-2.0
//
// Compares a group's position with the watermarks that the controller writes to the stream _MARK<stream>.
// Thread rule: executor-confined, one call at a time. Lifetime: close() must have completed before destruction.
#pragma once

#include <deque>

#include "client/group/codec.h"
#include "client/state/revisioned_segment.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {

// `marks` is oldest first. Drops the marks that the group has passed, except for the newest of them. Pure.
TimeWindow advance_window(const State& state, const StreamName& stream, std::deque<Watermark>& marks);

class TimeWindows {
public:
    explicit TimeWindows(ClientCore& client) : client_{client} {}

    // `state` outlives the call, and may change meanwhile.
    Task<Result<TimeWindow>> find(const State& state, StreamName stream);
    Task<void> close();

private:
    struct Source {
        Source(ClientCore& client, const StreamName& stream)
            : segment{client, {stream.scope, "_MARK" + stream.stream}} {}

        RevisionedSegment segment;
        std::int64_t revision = 0;
        std::deque<Watermark> marks;
    };

    ClientCore& client_;
    std::int64_t generation_ = 0;
    std::map<StreamName, Source> sources_;
};

}  // namespace millrace::client::group
