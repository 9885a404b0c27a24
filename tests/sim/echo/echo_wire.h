// SPDX-License-Identifier: Apache-2.0
//
// The protocol of the replicated echo: frames between leader and follower, messages between client and leader, and the
// records in both. A frame consists of the length of the rest (u32), its type and its fields, all big-endian.
//
//     prepare  epoch                     -> state or refused
//     state    log epoch, records
//     adopt    epoch, records            -> synced or refused   (replaces the follower's log)
//     append   epoch, records            -> synced or refused   (continues the follower's log)
//     synced   last number
//     refused  promised epoch
//     write    number, body              (client's message)
//     ack      number                    (leader's message)
// Thread rule: none.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/network.h"

namespace millrace::sim::echo {

// Deliberate bugs. A test plants one, and the seeds must catch it.
struct Bugs {
    bool trust_length = false;     // a length from the network is used unchecked
    bool lose_wake_up = false;     // suspends between checking a condition and waiting
    bool use_after_close = false;  // the log is closed before its users have ended
    // Unguarded forms of trust_length and use_after_close, for AddressSanitizer.
    bool read_beyond_frame = false;      // copies as many bytes as an untrusted length says
    bool free_before_users_end = false;  // destroys the log while a call is running
    bool ack_before_sync = false;        // treats written data as durable
    bool trust_unsynced_tail = false;    // treats all data found at a restart as durable
};

struct Record {
    std::uint64_t number = 0;
    Bytes body;
    friend bool operator==(const Record&, const Record&) = default;
};
using Records = std::vector<Record>;

enum class FrameType : std::uint8_t { kPrepare = 1, kState, kAdopt, kAppend, kSynced, kRefused, kWrite, kAck };

struct Frame {
    FrameType type{};
    std::uint64_t number = 0;  // epoch, log epoch or record number
    Records records;
};

inline constexpr std::size_t kFrameBytesMax = 1024 * 1024;

// Omits the length field, as messages do.
ByteBuffer encode(const Frame& frame);
// Reads nothing beyond `bytes`, unless a bug is planted. Errors: kBadRequest.
Result<Frame> decode(Bytes bytes, const Bugs& bugs);

Task<Result<void>> write_frame(ByteStream& stream, Frame frame);
// kBadRequest for a length beyond kFrameBytesMax, before anything is allocated; kUnavailable at the end of the stream.
Task<Result<Frame>> read_frame(ByteStream& stream, Bugs bugs);

}  // namespace millrace::sim::echo
