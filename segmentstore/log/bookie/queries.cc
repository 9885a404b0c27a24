// SPDX-License-Identifier: Apache-2.0
//
// Field numbers of BookKeeper's BookkeeperProtocol.proto.
#include "segmentstore/log/bookie/queries.h"

#include "common/base/binary.h"
#include "segmentstore/log/bookie_protocol/fields.h"

namespace millrace::bookie {

namespace {

// The field of Request and Response that holds the operation's own message; 0 for other operations.
std::uint32_t message_field(QueryKind kind) {
    switch (kind) {
        case QueryKind::kLongPoll:
            return 100;
        case QueryKind::kWriteLac:
            return 103;
        case QueryKind::kReadLac:
            return 104;
        case QueryKind::kBookieInfo:
            return 105;
        case QueryKind::kForceLedger:
            return 107;
        case QueryKind::kListEntries:
            return 108;
    }
    return 0;
}

}  // namespace

Result<std::optional<Query>> decode_query(const bookkeeper::Request& request, ByteView frame) {
    Query query;
    query.kind = static_cast<QueryKind>(request.operation);
    query.transaction = request.transaction;
    if (message_field(query.kind) == 0 || request.fence) return std::optional<Query>{};
    ByteView message;
    bookkeeper::FieldReader outer{frame};
    while (outer.next()) {
        if (outer.field() == message_field(query.kind)) message = outer.bytes();
    }
    const bool polls = query.kind == QueryKind::kLongPoll, writes = query.kind == QueryKind::kWriteLac;
    bool has_ledger = false, has_timeout = false;
    ByteView key, body;
    bookkeeper::FieldReader in{message};
    while (in.next()) {
        if (in.field() == 1) {
            query.ledger = bookkeeper::LedgerId{in.number()};
            has_ledger = true;
        }
        if ((writes && in.field() == 2) || (polls && in.field() == 4))
            query.confirmed = bookkeeper::EntryId{in.number()};
        if (writes && in.field() == 3) key = in.bytes();
        if (writes && in.field() == 4) body = in.bytes();
        if (polls && in.field() == 5) {
            query.timeout_ms = in.number();
            has_timeout = true;
        }
    }
    if (outer.failed() || in.failed() || (!has_ledger && query.kind != QueryKind::kBookieInfo) ||
        key.size() > Query::kBodyBytesMax || body.size() > Query::kBodyBytesMax) {
        return Error{ErrorCode::kBadRequest, "a damaged request of BookKeeper's protocol"};
    }
    if (polls && !has_timeout) return std::optional<Query>{};
    query.master_key.append(key);
    query.body.append(body);
    return std::optional{std::move(query)};
}

Bytes encode_answer(const Query& query, bookkeeper::Status status, ByteView fields) {
    ByteBuffer header, message, response, frame;
    bookkeeper::FieldWriter in_header{header}, in_message{message}, in_response{response};
    in_header.number(1, 3);  // the protocol's version
    in_header.number(2, static_cast<std::int64_t>(query.kind));
    in_header.number(3, static_cast<std::int64_t>(query.transaction));
    in_message.number(1, static_cast<std::int64_t>(status));
    if (query.kind != QueryKind::kBookieInfo) in_message.number(2, query.ledger.number());
    message.append(fields);
    in_response.bytes(1, header);
    in_response.number(2, static_cast<std::int64_t>(status));
    in_response.bytes(message_field(query.kind), message);
    BigEndianWriter{frame}.u32(static_cast<std::uint32_t>(response.size()));
    frame.append(response);
    return Bytes{std::move(frame)};
}

}  // namespace millrace::bookie
