// SPDX-License-Identifier: Apache-2.0
//
// The latest answers to whether a stream is a topic, which all writers of a client share (topic_check.h).
// Thread rule: executor-confined.
#pragma once

#include <map>

#include "common/model/key_routing.h"
#include "common/model/segment_name.h"
#include "common/runtime/clock.h"

namespace millrace::client {

struct TopicAnswer {
    SegmentId segment;  // the answer holds only while the stream has this segment
    TopicKeys keys;
    bool is_final = false;  // false while the stream becomes a topic
    MonotonicTime asked_at;
};

using TopicAnswers = std::map<StreamName, TopicAnswer>;

}  // namespace millrace::client
