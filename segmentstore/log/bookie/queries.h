// SPDX-License-Identifier: Apache-2.0
//
// The requests of BookKeeper's protocol that only its tools send, and their responses. bookie_protocol/messages.h has
// adds and reads. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "segmentstore/log/bookie_protocol/messages.h"

namespace millrace::bookie {

// The values are the protocol's operation codes. A long poll is a read with a timeout.
enum class QueryKind : std::uint32_t {
    kLongPoll = 1,
    kWriteLac = 6,
    kReadLac = 7,
    kBookieInfo = 8,
    kForceLedger = 10,
    kListEntries = 11,
};

struct Query {
    // An explicit LAC has two ids and a digest.
    static constexpr std::size_t kBodyBytesMax = 64;

    QueryKind kind = QueryKind::kBookieInfo;
    std::uint64_t transaction = 0;
    bookkeeper::LedgerId ledger;
    bookkeeper::EntryId confirmed = bookkeeper::kNoEntry;  // the LAC to store, or the one that a long poll knows
    std::int64_t timeout_ms = 0;
    ByteBuffer master_key;
    ByteBuffer body;
};

// `request` is what decode_request() made of `frame`. Empty if it is not a query. kBadRequest: it is a damaged one.
Result<std::optional<Query>> decode_query(const bookkeeper::Request& request, ByteView frame);

// Returns a whole frame. `fields` are the encoded fields of the operation's own message, after status and ledger.
Bytes encode_answer(const Query& query, bookkeeper::Status status, ByteView fields = {});

}  // namespace millrace::bookie
