// SPDX-License-Identifier: Apache-2.0
//
// The controller's calls for topics (docs/formats/topic-metadata.md). StreamManager describes their errors.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include "client/client_core.h"
#include "millrace/stream_manager.h"

namespace millrace::client {

Task<Result<bool>> create_topic(ClientCore& client, std::string scope, std::string topic, TopicConfig config);
Task<Result<TopicDescription>> describe_topic(ClientCore& client, StreamName stream);
Task<Result<void>> change_topic_settings(ClientCore& client, StreamName stream, TopicSettingChanges changes);
// Without `converts`, a stream that is no topic is refused.
Task<Result<PartitionChange>> set_partitions(ClientCore& client, StreamName stream, std::int32_t partitions,
                                             bool converts, bool only_plan);

// Like change_topic_settings(), but a limit without a value is lifted, whatever the topic's default is.
Task<Result<void>> change_topic_limits(ControllerClient& controller, StreamName stream, TopicSettingChanges limits);

// A truncation, and what its position stands for. Cleaned records have no positions, so only the meaning reaches them.
struct TopicTruncation {
    Position position;
    bool is_tail = false;
    std::int64_t time_ms = 0;
};
// Returns false, and does nothing, if the stream is no topic. REQUIRES: the server has given the position.
Task<Result<bool>> truncate_topic(ControllerClient& controller, TopicTruncation truncation);

// The name of the stream's schema subjects, before their suffix: a topic's exact name, or else the stream's.
Task<Result<std::string>> schema_name_of(ControllerClient& controller, StreamName stream);

}  // namespace millrace::client
