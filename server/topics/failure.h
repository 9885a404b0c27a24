// SPDX-License-Identifier: Apache-2.0
//
// An error as a Kafka client gets it. Values; any thread.
#pragma once

#include <string>

#include "common/base/error.h"
#include "common/kafka/messages/codes.h"

namespace millrace::kafka::topic_service {

struct Failure {
    explicit operator bool() const { return code != Code::kNone; }

    Code code = Code::kNone;
    std::string message{};  // many replies have no room for it, so the server's log shows it too
};

// Translates an error of the controller. Its transient errors become kRequestTimedOut, which every client retries.
Failure failure_of(const Error& error, Code if_invalid = Code::kInvalidRequest);

inline Failure not_leader() { return {Code::kNotLeaderOrFollower, "another node serves the partition"}; }
inline Failure no_partition() { return {Code::kUnknownTopicOrPartition, "the topic has been deleted"}; }

}  // namespace millrace::kafka::topic_service
