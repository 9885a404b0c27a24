// SPDX-License-Identifier: Apache-2.0
//
// A failure, as a value. `code` lets the caller decide how to react, `fate` says whether the operation may have taken
// effect, and `detail` explains the failure to a person.
// The public client headers expose this type, so it depends neither on Boost nor on any other module.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace millrace {

// A code exists only where a caller can react to it specially. Numbers may leave the process
// (log lines, JSON output), so they are retired and never reused.
enum class ErrorCode : std::uint16_t {
    kInternal = 1,             // a bug or an unforeseen state; the detail says more
    kInvalidArgument = 2,      // the request is invalid, so a retry can never succeed
    kNotFound = 3,             // no such scope, stream, segment, file or node
    kAlreadyExists = 4,        //
    kSealed = 5,               // the segment or stream takes no more appends
    kTruncated = 6,            // the bytes asked for were truncated away
    kVersionMismatch = 7,      // compare-and-set found another version or offset
    kInvalidEventNumber = 8,   // the event number is stale, or a newer set-up replaced the writer
    kCorrupt = 9,              // bytes from disk or network fail their checks
    kBadRequest = 10,          // a peer violated the protocol; the connection ends
    kClosed = 11,              // the object is closing or closed
    kCancelled = 12,           // the caller gave up
    kTimedOut = 13,            // the deadline passed
    kUnavailable = 14,         // the other side cannot be reached now; try again
    kNoSpace = 15,             // disk or quota is full
    kIo = 16,                  // a disk operation failed
    kTooLarge = 17,            // a documented limit is exceeded
    kUnsupported = 18,         // the feature is known, but this server does not offer it
    kWrongHost = 19,           // another server owns the segment now
    kFenced = 20,              // a newer epoch owns the log
    kPermissionDenied = 21,    //
    kUnauthenticated = 22,     //
    kInUse = 23,               // the port or directory is already in use
    kFailedPrecondition = 24,  // the request is valid, but not allowed in the current state
};

// kNotApplied: the operation certainly had no effect. kUnknown: it may or may not have taken effect.
enum class Fate : std::uint8_t { kNotApplied, kUnknown };

// Millrace's own code tells some errors of one code apart by a reason. Reasons are not part of the public interface.
enum class ErrorReason : std::uint8_t;

std::string_view to_string(ErrorCode code);

class [[nodiscard]] Error {
public:
    // Nearly every function passes errors on. Inlined there, these would enlarge the code and slow the build.
    [[gnu::noinline]] Error(ErrorCode code, std::string detail, Fate fate = Fate::kNotApplied)
        : code_{code}, fate_{fate}, detail_{std::move(detail)} {}
    [[gnu::noinline]] Error(const Error&) = default;
    [[gnu::noinline]] Error(Error&&) = default;
    [[gnu::noinline]] Error& operator=(const Error&) = default;
    [[gnu::noinline]] Error& operator=(Error&&) = default;
    [[gnu::noinline]] ~Error() = default;

    ErrorCode code() const { return code_; }
    Fate fate() const { return fate_; }
    ErrorReason reason() const { return reason_; }
    const std::string& detail() const { return detail_; }

    bool is(ErrorCode code) const { return code_ == code; }
    bool is(ErrorReason reason) const { return reason_ == reason; }

    // Returns this error with "<what>: " before its detail; used at module boundaries.
    Error while_doing(std::string_view what) &&;
    // Returns this error with its fate set to kUnknown.
    Error with_unknown_fate() &&;
    // Returns this error with its fate set to kNotApplied, for a failed step that precedes the operation.
    Error not_applied() &&;
    // Returns this error with a reason.
    Error because(ErrorReason reason) &&;

    // "<code>: <detail>", for log lines and terminals.
    std::string to_string() const;

private:
    ErrorCode code_;
    Fate fate_;
    ErrorReason reason_{};
    std::string detail_;
};

}  // namespace millrace
