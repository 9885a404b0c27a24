// SPDX-License-Identifier: Apache-2.0
//
// A stream's scaling and retention policies. The server stores them with the stream, and every client can read them.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "common/base/result.h"

namespace millrace {

// The server splits a segment whose load exceeds the target, and merges neighbours that stay well below it.
struct ScalingPolicy {
    enum class By : std::uint8_t { kHand, kEvents, kKibibytes };
    By by = By::kHand;
    // Target load per segment and second: 1 .. 2^31 - 1. Ignored with kHand (manual scaling).
    std::int32_t target_rate = 0;
    // Pravega's scale factor: 1 .. 2^31 - 1. Ignored with kHand. It limits the parts of one split only on a server that
    // runs with --scaling slow. By default, a segment splits into as many parts as its load needs.
    std::int32_t split_max = 0;
    bool operator==(const ScalingPolicy&) const = default;
};

// How much of the stream, measured back from its tail, the server keeps when it periodically truncates the stream.
struct RetentionPolicy {
    enum class By : std::uint8_t { kNothing, kMilliseconds, kBytes };
    By by = By::kNothing;  // kNothing keeps everything
    // The minimum and maximum to keep; ignored with kNothing. 0 disables a bound; if both are 0, the server keeps
    // everything. The server deletes data beyond `least` as early as it can. With only `most`, it deletes nothing until
    // the stream exceeds that bound. Reader groups that subscribe to the stream keep their unread events up to `most`.
    std::int64_t least = 0;
    std::int64_t most = 0;
    bool operator==(const RetentionPolicy&) const = default;
};

struct StreamConfig {
    // Initial number of segments, and the minimum that scaling keeps. 1 .. 10,000.
    std::int32_t min_segments = 1;
    ScalingPolicy scaling{};
    RetentionPolicy retention{};
    // How long watermarks wait for a writer whose noted time has stopped advancing (Pravega's
    // timestampAggregationTimeout). If unset, a new stream waits three watermark periods, and an update keeps the
    // stream's value.
    std::optional<std::chrono::milliseconds> writer_timeout{};
    bool operator==(const StreamConfig&) const = default;
};

// Edits a stream's present configuration, or returns an error that ends the call. It runs on the client's thread, and
// again whenever another update has come first. So it must not block, or call the client.
using ConfigChange = std::function<Result<void>(StreamConfig&)>;

// A topic is a stream whose keys are divided into fixed partitions, so that Kafka's clients can use it too.
struct TopicConfig {
    std::int32_t partitions = 1;  // 1 .. 4,096
    // By Kafka's names, such as "cleanup.policy".
    std::map<std::string, std::string> settings{};
    // Each partition has one segment, so this cannot scale. A retention policy replaces the settings for retention.
    StreamConfig stream{};
    // Millrace's writers choose a key's partition as Kafka's Java producer does. It cannot change later. Pravega's
    // writers need `false` for a topic with several partitions.
    bool kafka_hash = true;
};

// A setting without a value returns to its default.
using TopicSettingChanges = std::map<std::string, std::optional<std::string>>;

}  // namespace millrace
