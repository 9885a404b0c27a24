// SPDX-License-Identifier: Apache-2.0
//
// Requests to bookies and their responses, in version 3 of BookKeeper's protocol. A frame is a big-endian u32 length
// followed by a protobuf message. Responses arrive in any order; transaction ids match them to requests.
// Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/log/bookie_protocol/entry.h"
#include "segmentstore/log/bookie_protocol/ids.h"

namespace millrace::bookkeeper {

inline constexpr std::size_t kFrameLengthBytes = 4;
// Includes the length field. A bookie closes the connection on a larger frame.
inline constexpr std::size_t kFrameBytesMax = 5 * 1024 * 1024;

enum class Operation : std::uint32_t { kReadEntry = 1, kAddEntry = 2 };  // a peer may send others

enum class Status : std::uint32_t {
    kOk = 0,
    kNoLedger = 402,
    kNoEntry = 403,
    kBadRequest = 404,
    kIo = 501,
    kUnauthorized = 502,
    kBadVersion = 503,
    kFenced = 504,
    kReadOnly = 505,
    kTooManyRequests = 506,
    kUnknownLedgerState = 507,  // the bookie may have lost entries, so it cannot confirm that one is absent
};
// Formats a status, such as "EFENCED (504)".
std::string to_string(Status status);

struct Request {
    Operation operation = Operation::kReadEntry;
    std::uint64_t transaction = 0;
    LedgerId ledger;
    EntryId entry;                        // in a read, kNoEntry asks for the last entry
    std::optional<MasterKey> master_key;  // required for adds and fencing reads
    bool fence = false;                   // reads only: refuse ordinary adds from now on
    bool recovery = false;                // adds only: accept the entry despite a fence
    Bytes body;                           // adds only: the entry
    bool high_priority = false;           // a full bookie should still accept the add
    bool operator==(const Request&) const = default;
};

struct Response {
    Operation operation = Operation::kReadEntry;
    std::uint64_t transaction = 0;
    Status status = Status::kOk;
    LedgerId ledger;
    EntryId entry;
    Bytes body;  // the entry, after a successful read
    bool operator==(const Response&) const = default;
};

// Encodes the frame up to its body, so that the caller can send the `body_bytes` without a copy. Ignores
// `message.body`.
ByteBuffer encode_head(const Request& message, std::size_t body_bytes = 0);
ByteBuffer encode_head(const Response& message, std::size_t body_bytes = 0);

// Decodes a frame without its length field. The body shares the frame's memory. For an unknown operation, only
// `operation` and `transaction` are set. kBadRequest: the frame is damaged or not of version 3.
Result<Request> decode_request(const Bytes& frame);
Result<Response> decode_response(const Bytes& frame);

}  // namespace millrace::bookkeeper
