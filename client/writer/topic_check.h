// SPDX-License-Identifier: Apache-2.0
//
// Tells a writer whether its segments take records. A plain segment would store a record's frame unread, and every
// reader would stop there. So the question must follow the lookup of the segments: the stream may have been replaced.
// Once a stream is a topic, its plain segments are sealed, and all successors take records.
// Thread rule: executor-confined.
#pragma once

#include <optional>

#include "client/client_core.h"

namespace millrace::client {

// A writer asks again after this pause while a stream gets its partitions.
inline constexpr std::chrono::milliseconds kChangingTopicPause{50};

Task<Result<TopicState>> ask_topic_state(ControllerClient& controller, StreamName stream, CallTimeouts timeouts);
Task<Result<bool>> ask_if_topic(ControllerClient& controller, StreamName stream, CallTimeouts timeouts);

// Keeps the answer for a caller that looks the segments up again and again. A new object takes the answer that another
// one of its client has just got.
class TopicCheck {
public:
    // `segment` is one of those that the caller has just got. With `doubts_no`, only a "yes" spares the call.
    Task<Result<TopicKeys>> keys(ClientCore& client, StreamName stream, SegmentId segment, bool doubts_no = false);

private:
    std::optional<TopicAnswer> kept_;
};

}  // namespace millrace::client
