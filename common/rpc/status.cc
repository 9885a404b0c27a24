// SPDX-License-Identifier: Apache-2.0
//
// Converts between our error codes and gRPC's. Clients decide by the status whether to retry, so a permanent error must
// not map to a retryable status (docs/protocol/controller.md, "Status codes").
#include <utility>

#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/rpc/rpc.h"

namespace millrace::rpc {

StatusCode to_status(ErrorCode code) {
    switch (code) {
        case ErrorCode::kInternal:
            return StatusCode::kInternal;
        case ErrorCode::kInvalidArgument:
            return StatusCode::kInvalidArgument;
        case ErrorCode::kNotFound:
            return StatusCode::kNotFound;
        case ErrorCode::kAlreadyExists:
            return StatusCode::kAlreadyExists;
        case ErrorCode::kSealed:
            return StatusCode::kFailedPrecondition;
        case ErrorCode::kTruncated:
            return StatusCode::kOutOfRange;
        case ErrorCode::kVersionMismatch:
            return StatusCode::kFailedPrecondition;
        case ErrorCode::kInvalidEventNumber:
            return StatusCode::kFailedPrecondition;
        case ErrorCode::kCorrupt:
            return StatusCode::kDataLoss;
        case ErrorCode::kBadRequest:
            return StatusCode::kInvalidArgument;
        case ErrorCode::kClosed:
            return StatusCode::kUnavailable;
        case ErrorCode::kCancelled:
            return StatusCode::kCancelled;
        case ErrorCode::kTimedOut:
            return StatusCode::kDeadlineExceeded;
        case ErrorCode::kUnavailable:
            return StatusCode::kUnavailable;
        case ErrorCode::kNoSpace:
            return StatusCode::kResourceExhausted;
        case ErrorCode::kIo:
            return StatusCode::kInternal;
        case ErrorCode::kTooLarge:
            return StatusCode::kInvalidArgument;
        case ErrorCode::kUnsupported:
            return StatusCode::kUnimplemented;
        case ErrorCode::kWrongHost:
            return StatusCode::kUnavailable;
        case ErrorCode::kFenced:
            return StatusCode::kUnavailable;
        case ErrorCode::kPermissionDenied:
            return StatusCode::kPermissionDenied;
        case ErrorCode::kUnauthenticated:
            return StatusCode::kUnauthenticated;
        case ErrorCode::kInUse:
            return StatusCode::kFailedPrecondition;
        case ErrorCode::kFailedPrecondition:
            return StatusCode::kFailedPrecondition;
    }
    return StatusCode::kInternal;
}

ErrorCode from_status(StatusCode code) {
    switch (code) {
        case StatusCode::kOk:
            return ErrorCode::kInternal;  // converting kOk to an error is a bug
        case StatusCode::kCancelled:
            return ErrorCode::kCancelled;
        case StatusCode::kUnknown:
            return ErrorCode::kInternal;
        case StatusCode::kInvalidArgument:
            return ErrorCode::kInvalidArgument;
        case StatusCode::kDeadlineExceeded:
            return ErrorCode::kTimedOut;
        case StatusCode::kNotFound:
            return ErrorCode::kNotFound;
        case StatusCode::kAlreadyExists:
            return ErrorCode::kAlreadyExists;
        case StatusCode::kPermissionDenied:
            return ErrorCode::kPermissionDenied;
        case StatusCode::kResourceExhausted:
            return ErrorCode::kNoSpace;
        case StatusCode::kFailedPrecondition:
            return ErrorCode::kFailedPrecondition;
        case StatusCode::kAborted:
            return ErrorCode::kUnavailable;
        case StatusCode::kOutOfRange:
            return ErrorCode::kTruncated;
        case StatusCode::kUnimplemented:
            return ErrorCode::kUnsupported;
        case StatusCode::kInternal:
            return ErrorCode::kInternal;
        case StatusCode::kUnavailable:
            return ErrorCode::kUnavailable;
        case StatusCode::kDataLoss:
            return ErrorCode::kCorrupt;
        case StatusCode::kUnauthenticated:
            return ErrorCode::kUnauthenticated;
    }
    return ErrorCode::kInternal;
}

Fate fate_of(StatusCode code) {
    switch (code) {
        case StatusCode::kCancelled:
        case StatusCode::kUnknown:
        case StatusCode::kDeadlineExceeded:
        case StatusCode::kAborted:
        case StatusCode::kInternal:
        case StatusCode::kUnavailable:
        case StatusCode::kDataLoss:
            return Fate::kUnknown;
        default:
            return Fate::kNotApplied;
    }
}

StatusCode status_of(const Error& error) {
    const StatusCode status = to_status(error.code());
    if (error.fate() == Fate::kUnknown && fate_of(status) != Fate::kUnknown) return StatusCode::kInternal;
    return status;
}

// A handler's default fate is no proof, because it may come from a failed step after a write.
Metadata trailers_of(const Error& error) {
    const bool had_no_effect = error.is(ErrorReason::kWrongNode) ? error.fate() == Fate::kNotApplied
                                                                 : fate_of(status_of(error)) == Fate::kNotApplied;
    Metadata trailers{{kFateKey, had_no_effect ? "0" : "1"}};
    if (error.reason() >= kFirstTravellingReason)
        trailers[kReasonKey] = std::to_string(std::to_underlying(error.reason()));
    return trailers;
}

Error with_trailers(Error error, const Metadata& trailers) {
    ErrorReason reason = error.is(ErrorCode::kCorrupt) ? ErrorReason::kDamagedRecord : ErrorReason::kNone;
    const auto fate = trailers.find(kFateKey);
    if (fate == trailers.end()) {
        // Both refusals of a ticket have this status, and only the doubtful one is safe to assume.
        if (error.is(ErrorCode::kTruncated)) reason = ErrorReason::kTicketInDoubt;
        return std::move(error).because(reason);
    }
    if (const auto sent = trailers.find(kReasonKey); sent != trailers.end()) {
        const ErrorReason given{parse_number<std::uint8_t>(sent->second).value_or(0)};
        if (given >= kFirstTravellingReason) reason = given;
    }
    return Error{error.code(), error.detail(), fate->second == "0" ? Fate::kNotApplied : Fate::kUnknown}.because(
        reason);
}

std::string status_text(const Error& error) {
    const std::string& text = error.detail();
    std::size_t travels = 0;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const auto byte = static_cast<unsigned char>(text[i]);
        travels += byte < 0x20 || byte > 0x7e || byte == '%' ? 3 : 1;
        if (travels > kMaxStatusTextBytes) return std::string{utf8_prefix(text, i)};
    }
    return text;
}

}  // namespace millrace::rpc
