// SPDX-License-Identifier: Apache-2.0
//
// Explains why TLS failed, in words that an operator can act on. Private to this room.
#pragma once

#include <string>

#include "common/base/error.h"

namespace millrace::tls {

// The values of the label "reason". Each has one address, so pointers to them compare.
namespace reason {
inline constexpr char kCertificate[] = "certificate";  // we refused the peer's certificate, or it had none
inline constexpr char kRefused[] = "refused";          // the peer refused our certificate or our settings
inline constexpr char kPlainText[] = "plain_text";
inline constexpr char kProtocol[] = "protocol";
inline constexpr char kTooLarge[] = "too_large";
inline constexpr char kTimedOut[] = "timed_out";
inline constexpr char kEvicted[] = "evicted";
inline constexpr char kClosed[] = "closed";  // the connection ended or broke
}  // namespace reason

struct Failure {
    const char* reason;
    Error error;
};

// Explains the error in this thread's OpenSSL queue, and empties the queue.
Failure take_failure(const std::string& peer);

}  // namespace millrace::tls
