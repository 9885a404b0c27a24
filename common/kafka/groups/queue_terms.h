// SPDX-License-Identifier: Apache-2.0
//
// What a share group tells its queues (docs/internals/decisions/queues.md). Values; any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>

namespace millrace::kafka::groups {

// The defaults are Kafka's.
struct QueueSettings {
    enum class Start : std::uint8_t { kLatest, kEarliest, kByDuration };

    Start start = Start::kLatest;
    std::chrono::milliseconds start_before{0};  // with kByDuration
    std::chrono::milliseconds lock{30'000};
    std::chrono::milliseconds retry{0};
    std::int16_t delivery_limit = 5;
    std::int32_t locks_max = 2000;
    bool is_committed = false;  // read_committed
    bool is_ordered = false;    // by key
    bool may_renew = true;
    std::string dead_letters{};  // a topic of the group's scope; empty: none
    bool copies_dead = false;    // a letter has the record's key and value
    bool operator==(const QueueSettings&) const = default;
};

// The terms of one group for one topic.
struct QueueTerms {
    struct Reset {
        std::int64_t number = 0;   // rises with each reset, also across recoveries
        std::int64_t offset = -1;  // -1: the offsets were deleted, so `start` applies again
    };

    std::uint64_t nonce = 0;  // a later group of the same id has another; 0: no such share group
    QueueSettings settings{};
    std::map<std::int32_t, Reset> resets{};  // by partition
    // A partition from this index on starts at its first record, whatever `start` says. It was added after the group
    // had met the topic, or a recovery since then may have lost its queue.
    std::int32_t first_added = INT32_MAX;
    bool has_topic = false;  // the group has met the topic; without it, no queue begins
};

}  // namespace millrace::kafka::groups
