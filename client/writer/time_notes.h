// SPDX-License-Identifier: Apache-2.0
//
// A writer's calls for watermarks: it reports a time and its position to the controller, and deregisters at the end.
// Thread rule: executor-confined, one call at a time. Lifetime: outlives its calls.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "client/control/controller_client.h"

namespace millrace::client {

// For each segment that a writer routes keys to, an offset at or after the end of its events.
using WriterPosition = std::map<SegmentId, std::int64_t>;

class TimeNotes {
public:
    TimeNotes(ControllerClient& controller, Random& random, StreamName stream)
        : controller_{controller}, random_{random}, stream_{std::move(stream)} {}

    // kInvalidArgument: `time` is before latest(). Other errors are the controller's.
    Task<Result<void>> note(std::int64_t time, WriterPosition position);
    // The latest time that the controller may have received.
    std::optional<std::int64_t> latest() const { return latest_; }
    // Does nothing unless the writer has noted a time. Errors do not matter: the controller also drops silent writers.
    Task<void> remove_writer();

private:
    ControllerClient& controller_;
    Random& random_;
    const StreamName stream_;
    std::string writer_;  // empty while the controller cannot know this writer
    std::optional<std::int64_t> latest_;
    WriterPosition sent_;  // the highest offsets that the controller may hold
};

}  // namespace millrace::client
