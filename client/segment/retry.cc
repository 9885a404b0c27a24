// SPDX-License-Identifier: Apache-2.0
//
// Classifies errors, and builds the final error.
#include "client/segment/retry.h"

#include <algorithm>

#include "common/base/error_reasons.h"

namespace millrace::client {

std::optional<Error> limit_refusal(std::string_view message) {
    if (!message.starts_with(kLimitExceeded)) return std::nullopt;
    return Error{ErrorCode::kNoSpace, "the segment store refused: " + std::string{message}}.because(
        ErrorReason::kScopeLimit);
}

std::optional<Error> lost_bytes(std::string_view message) {
    for (const ErrorCode code : {ErrorCode::kCorrupt, ErrorCode::kNotFound}) {
        if (message.starts_with(to_string(code))) return Error{ErrorCode::kCorrupt, std::string{message}};
    }
    return std::nullopt;
}

bool is_worth_retry(const Error& error) {
    switch (error.code()) {
        case ErrorCode::kNoSpace:
            return !error.is(ErrorReason::kScopeLimit);
        case ErrorCode::kInvalidArgument:
        case ErrorCode::kNotFound:
        case ErrorCode::kAlreadyExists:
        case ErrorCode::kSealed:
        case ErrorCode::kTruncated:
        case ErrorCode::kClosed:
        case ErrorCode::kTooLarge:
        case ErrorCode::kUnsupported:
        case ErrorCode::kPermissionDenied:
        case ErrorCode::kUnauthenticated:
            return false;
        default:
            return true;
    }
}

std::string spell_duration(std::chrono::nanoseconds duration) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
    if (ms >= 1000 && ms % 1000 == 0) return std::to_string(ms / 1000) + " s";
    return std::to_string(ms) + " ms";
}

MonotonicTime Retry::give_up_at() const {
    const auto bound = limit();
    if (bound.count() == 0) return MonotonicTime::max();
    return since_.value_or(clock_.now()) + bound;
}

void Retry::waited(MonotonicTime begin) {
    if (since_) *since_ += clock_.now() - std::max(begin, *since_);
}

void Retry::worked() {
    worked_before_ = true;
    rested();
}

Result<std::chrono::nanoseconds> Retry::failed(Error error, std::string_view what) {
    trying();
    failing_ = true;
    if (!is_worth_retry(error)) return std::move(error).while_doing(what);
    auto pause = backoff_.next();
    if (error.is(ErrorCode::kWrongHost)) {
        // Stores and controllers learn of a move within moments of each other.
        constexpr std::chrono::milliseconds kMovePause{200};
        pause = std::min<std::chrono::nanoseconds>(pause, kMovePause);
        failover_seen();
    }
    const MonotonicTime end = give_up_at();
    if (end != MonotonicTime::max() && clock_.now() + pause >= end) {
        return Error{ErrorCode::kUnavailable,
                     std::string{what} + " did not work for " + spell_duration(limit()) + ": " + error.to_string(),
                     error.fate()};
    }
    return pause;
}

}  // namespace millrace::client
