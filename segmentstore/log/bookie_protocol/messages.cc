// SPDX-License-Identifier: Apache-2.0
//
// Field numbers of BookKeeper's BookkeeperProtocol.proto. Where a message has a body, it is written last.
#include "segmentstore/log/bookie_protocol/messages.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "segmentstore/log/bookie_protocol/fields.h"

namespace millrace::bookkeeper {
namespace {

constexpr std::int64_t kProtocolVersion = 3;

// Fields of Request and Response.
constexpr std::uint32_t kHeaderField = 1, kStatusField = 2, kReadField = 100, kAddField = 101;
// Fields of the header.
constexpr std::uint32_t kVersionField = 1, kOperationField = 2, kTransactionField = 3, kPriorityField = 4;
// Fields of read and add requests.
constexpr std::uint32_t kRequestLedger = 1, kRequestEntry = 2, kRequestKey = 3, kRequestBody = 4, kRequestFlag = 100;
constexpr std::int64_t kFenceFlag = 1, kRecoveryFlag = 1;
// Fields of read and add responses.
constexpr std::uint32_t kResponseStatus = 1, kResponseLedger = 2, kResponseEntry = 3, kResponseBody = 4;

struct Envelope {
    std::int64_t version = 0;
    bool high_priority = false;
    Operation operation{};
    std::uint64_t transaction = 0;
};

// Enough space for all fields except the body.
constexpr std::size_t kFieldsBytes = 64;

ByteBuffer fields_buffer() {
    ByteBuffer buffer;
    buffer.reserve(kFieldsBytes);
    return buffer;
}

ByteBuffer header(Operation operation, std::uint64_t transaction, bool high_priority = false) {
    ByteBuffer bytes = fields_buffer();
    FieldWriter out{bytes};
    out.number(kVersionField, kProtocolVersion);
    out.number(kOperationField, static_cast<std::int64_t>(operation));
    out.number(kTransactionField, static_cast<std::int64_t>(transaction));
    if (high_priority) out.number(kPriorityField, 1);
    return bytes;
}

bool read_header(ByteView bytes, Envelope& envelope) {
    FieldReader in{bytes};
    while (in.next()) {
        if (in.field() == kVersionField) envelope.version = in.number();
        if (in.field() == kOperationField) envelope.operation = static_cast<Operation>(in.number());
        if (in.field() == kTransactionField) envelope.transaction = static_cast<std::uint64_t>(in.number());
        if (in.field() == kPriorityField) envelope.high_priority = in.number() > 0;
    }
    return !in.failed() && envelope.version == kProtocolVersion;
}

std::uint32_t field_of(Operation operation) { return operation == Operation::kAddEntry ? kAddField : kReadField; }

// `outer` holds the fields before the operation's own message, and `inner` holds that message up to its body.
ByteBuffer frame_head(const ByteBuffer& outer, Operation operation, const ByteBuffer& inner, std::size_t body_bytes) {
    const std::size_t inner_bytes = inner.size() + body_bytes;
    const std::size_t length = outer.size() + begin_bytes_size(field_of(operation), inner_bytes) + inner_bytes;
    ByteBuffer frame;
    frame.reserve(kFrameLengthBytes + length - body_bytes);
    BigEndianWriter{frame}.u32(static_cast<std::uint32_t>(length));
    frame.append(outer);
    FieldWriter{frame}.begin_bytes(field_of(operation), inner_bytes);
    frame.append(inner);
    return frame;
}

Bytes share(const Bytes& frame, ByteView part) {
    return part.empty() ? Bytes{} : frame.slice(static_cast<std::size_t>(part.data() - frame.data()), part.size());
}

Error damaged(const char* what) {
    return Error{ErrorCode::kBadRequest, std::string{"a damaged "} + what + " of BookKeeper's protocol"};
}

bool is_known(Operation operation) { return operation == Operation::kReadEntry || operation == Operation::kAddEntry; }

}  // namespace

std::string to_string(Status status) {
    const char* name = "status";
    switch (status) {
        case Status::kOk:
            name = "EOK";
            break;
        case Status::kNoLedger:
            name = "ENOLEDGER";
            break;
        case Status::kNoEntry:
            name = "ENOENTRY";
            break;
        case Status::kBadRequest:
            name = "EBADREQ";
            break;
        case Status::kIo:
            name = "EIO";
            break;
        case Status::kUnauthorized:
            name = "EUA";
            break;
        case Status::kBadVersion:
            name = "EBADVERSION";
            break;
        case Status::kFenced:
            name = "EFENCED";
            break;
        case Status::kReadOnly:
            name = "EREADONLY";
            break;
        case Status::kTooManyRequests:
            name = "ETOOMANYREQUESTS";
            break;
        case Status::kUnknownLedgerState:
            name = "EUNKNOWNLEDGERSTATE";
            break;
    }
    return std::string{name} + " (" + std::to_string(static_cast<std::uint32_t>(status)) + ")";
}

ByteBuffer encode_head(const Request& message, std::size_t body_bytes) {
    ByteBuffer outer = fields_buffer();
    FieldWriter{outer}.bytes(kHeaderField, header(message.operation, message.transaction, message.high_priority));

    ByteBuffer inner = fields_buffer();
    FieldWriter out{inner};
    out.number(kRequestLedger, message.ledger.number());
    out.number(kRequestEntry, message.entry.number());
    if (message.master_key) out.bytes(kRequestKey, *message.master_key);
    if (message.fence) out.number(kRequestFlag, kFenceFlag);
    if (message.recovery) out.number(kRequestFlag, kRecoveryFlag);
    if (message.operation == Operation::kAddEntry) out.begin_bytes(kRequestBody, body_bytes);
    return frame_head(outer, message.operation, inner, body_bytes);
}

ByteBuffer encode_head(const Response& message, std::size_t body_bytes) {
    const auto status = static_cast<std::int64_t>(message.status);
    ByteBuffer outer = fields_buffer();
    FieldWriter out{outer};
    out.bytes(kHeaderField, header(message.operation, message.transaction));
    out.number(kStatusField, status);
    if (!is_known(message.operation)) {
        ByteBuffer frame;
        BigEndianWriter{frame}.u32(static_cast<std::uint32_t>(outer.size()));
        frame.append(outer);
        return frame;
    }
    ByteBuffer inner = fields_buffer();
    FieldWriter fields{inner};
    fields.number(kResponseStatus, status);
    fields.number(kResponseLedger, message.ledger.number());
    fields.number(kResponseEntry, message.entry.number());
    if (body_bytes > 0) fields.begin_bytes(kResponseBody, body_bytes);
    return frame_head(outer, message.operation, inner, body_bytes);
}

Result<Request> decode_request(const Bytes& frame) {
    Request message;
    Envelope envelope;
    bool has_header = false;
    ByteView read, add;
    FieldReader in{frame};
    while (in.next()) {
        if (in.field() == kHeaderField) has_header = read_header(in.bytes(), envelope);
        if (in.field() == kReadField) read = in.bytes();
        if (in.field() == kAddField) add = in.bytes();
    }
    if (in.failed() || !has_header) return damaged("request");
    message.operation = envelope.operation;
    message.transaction = envelope.transaction;
    if (!is_known(message.operation)) return message;

    message.high_priority = envelope.high_priority;
    const bool adds = message.operation == Operation::kAddEntry;
    bool has_ledger = false, has_entry = false;
    FieldReader fields{adds ? add : read};
    while (fields.next()) {
        switch (fields.field()) {
            case kRequestLedger:
                message.ledger = LedgerId{fields.number()};
                has_ledger = true;
                break;
            case kRequestEntry:
                message.entry = EntryId{fields.number()};
                has_entry = true;
                break;
            case kRequestKey: {
                const ByteView key = fields.bytes();
                if (key.size() != MasterKey{}.size()) return damaged("master key");
                std::ranges::copy(key, message.master_key.emplace().begin());
                break;
            }
            case kRequestBody:
                if (adds) message.body = share(frame, fields.bytes());
                break;
            case kRequestFlag:
                if (adds)
                    message.recovery = fields.number() == kRecoveryFlag;
                else
                    message.fence = fields.number() == kFenceFlag;
                break;
            default:
                break;
        }
    }
    if (fields.failed() || !has_ledger || !has_entry || (adds && !message.master_key)) return damaged("request");
    return message;
}

Result<Response> decode_response(const Bytes& frame) {
    Response message;
    Envelope envelope;
    bool has_header = false;
    std::optional<std::int64_t> status;
    ByteView read, add;
    FieldReader in{frame};
    while (in.next()) {
        if (in.field() == kHeaderField) has_header = read_header(in.bytes(), envelope);
        if (in.field() == kStatusField) status = in.number();
        if (in.field() == kReadField) read = in.bytes();
        if (in.field() == kAddField) add = in.bytes();
    }
    if (in.failed() || !has_header || !status) return damaged("response");
    message.operation = envelope.operation;
    message.transaction = envelope.transaction;
    if (!is_known(message.operation)) {
        message.status = static_cast<Status>(*status);
        return message;
    }
    // Prefer the operation's own status. It is absent if the bookie refused the request before examining it.
    const bool adds = message.operation == Operation::kAddEntry;
    FieldReader fields{adds ? add : read};
    while (fields.next()) {
        if (fields.field() == kResponseStatus) status = fields.number();
        if (fields.field() == kResponseLedger) message.ledger = LedgerId{fields.number()};
        if (fields.field() == kResponseEntry) message.entry = EntryId{fields.number()};
        if (fields.field() == kResponseBody && !adds) message.body = share(frame, fields.bytes());
    }
    if (fields.failed()) return damaged("response");
    message.status = static_cast<Status>(*status);
    if (message.status == Status::kOk && (adds ? add : read).empty()) return damaged("response");
    return message;
}

}  // namespace millrace::bookkeeper
