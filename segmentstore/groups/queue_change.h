// SPDX-License-Identifier: Apache-2.0
//
// The items of a change that belong to a queue (docs/formats/kafka-queues.md). Values and pure functions; any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"

namespace millrace::kafka::groups {

// A window reads no further once it has so many records.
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

// Some records that lie between two offsets.
struct RecordSpan {
    std::int64_t first = 0;
    std::int64_t end = 0;
    std::int64_t records = 0;  // an estimate once some of them are deleted
    bool operator==(const RecordSpan&) const = default;
};

// The records of one key in this span were never delivered, although finished ranges cover them. An empty span
// removes the backlog.
struct Backlog : RecordSpan {
    bool is_closed = false;  // later records of the key may be finished, so it cannot grow
    bool operator==(const Backlog&) const = default;
};

using ParkedTime = std::chrono::duration<std::uint32_t, std::deci>;

// An unfinished record that waits outside the window, although a finished range covers it. It is never locked. The
// state kFinished removes it.
struct ParkedRecord {
    std::uint64_t key = 0;  // see Window::Slot::hash
    std::int64_t offset = 0;
    std::int16_t deliveries = 0;
    RecordState state = RecordState::kWaiting;
    // These two are not stored.
    std::uint8_t lapses = 0;
    ParkedTime until{0};
    bool operator==(const ParkedRecord&) const = default;
};

// Every offset in it has had a record.
struct DeadRange {
    std::int64_t first = 0;
    std::int64_t end = 0;
    bool operator==(const DeadRange&) const = default;
};

struct QueueAccount {
    std::int64_t dropped = 0;     // the dead records without a verdict, and without a letter of their own
    std::int64_t deleted = 0;     // those of them that a deletion took
    std::int64_t unreported = 0;  // those of them that no worker has reported
    RecordSpan lost{};            // the deleted records whose letter is not written yet
    // From here on, no finished record follows an unfinished one of its key. -1: the queue has no key order.
    std::int64_t ordered_from = -1;
    // The partition's end when the account began; earlier offsets may have lost their records before. -1: unknown.
    std::int64_t watched_from = -1;
    bool operator==(const QueueAccount&) const = default;
};

struct QueueChange {
    bool is_empty() const {
        return !head && ranges.empty() && !account && backlogs.empty() && dead_from == 0 && dead.empty() &&
               parked_from == 0 && parked.empty();
    }

    // Whether it removes the hash of a key, which an erasure must not leave behind.
    bool drops_keys() const;

    std::optional<QueueHead> head{};
    std::vector<QueueRange> ranges{};  // a later one overwrites an earlier one
    std::optional<QueueAccount> account{};
    std::map<std::uint64_t, Backlog> backlogs{};  // by the hashes of their keys
    std::int64_t dead_from = 0;                   // forgets the dead records before it, and precedes `dead`
    std::vector<DeadRange> dead{};
    std::int64_t parked_from = 0;        // likewise for `parked`
    std::vector<ParkedRecord> parked{};  // a later one replaces an earlier one
    bool operator==(const QueueChange&) const = default;
};

void encode_queue_items(const QueueChange& change, ByteBuffer& bytes);
enum class Decoded : std::uint8_t { kWhole, kMalformed, kNewer };
Decoded decode_queue_items(ByteView bytes, QueueChange& change);

}  // namespace millrace::kafka::groups
