// SPDX-License-Identifier: Apache-2.0
//
// The items of a change that belong to a queue (docs/formats/kafka-queues.md). Values and pure functions; any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"

namespace millrace::kafka::groups {

// A window has at most so many unfinished records.
inline constexpr std::int64_t kWindowRecordsMax = 16'384;

// The numbers are stored.
enum class RecordState : std::uint8_t {
    kWaiting = 0,
    kLocked = 1,
    kPaused = 2,  // released, and not yet ready again
    kRejected = 3,
    kExhausted = 4,  // it has reached the delivery limit
    kFinished = 5,
};
// The record waits for its dead letter.
inline bool is_dying(RecordState state) { return state == RecordState::kRejected || state == RecordState::kExhausted; }

// The records that had to be finished before a lock was given. The numbers are stored.
enum class LockOrder : std::uint8_t { kNone = 0, kAllOfKey = 1, kCommittedOfKey = 2 };
inline constexpr int kLockOrders = 3;
using LockLength = std::chrono::duration<std::uint16_t, std::deci>;

struct Mark {
    RecordState state = RecordState::kWaiting;
    std::int16_t deliveries = 0;
    // Only a lock has the rest. It keeps its terms, because its worker learns of no change of the settings.
    std::uint64_t holder = 0;
    LockLength length{0};
    LockOrder order = LockOrder::kNone;
    bool operator==(const Mark&) const = default;
};

// Only a finished range may include offsets that have never had a record.
struct QueueRange {
    std::int64_t first = 0;
    std::int64_t end = 0;
    Mark mark{};
    bool operator==(const QueueRange&) const = default;
};

struct QueueHead {
    std::uint64_t nonce = 0;  // of the group
    std::int64_t reset = 0;
    std::int64_t dead = 0;         // the records that it has given up
    std::uint32_t recoveries = 0;  // see Context; as of the group's last answer
    std::string topic{};
    std::string partition{};  // its name in the container
    bool operator==(const QueueHead&) const = default;
};

struct QueueChange {
    bool is_empty() const { return !head && ranges.empty(); }

    std::optional<QueueHead> head{};
    std::vector<QueueRange> ranges{};  // a later one overwrites an earlier one
    bool operator==(const QueueChange&) const = default;
};

void encode_queue_items(const QueueChange& change, ByteBuffer& bytes);
enum class Decoded : std::uint8_t { kWhole, kMalformed, kNewer };
Decoded decode_queue_items(ByteView bytes, QueueChange& change);

}  // namespace millrace::kafka::groups
