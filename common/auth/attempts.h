// SPDX-License-Identifier: Apache-2.0
//
// Parses a caller's attempt to authenticate, and limits how many attempts may fail.
// Thread rule: the functions are pure; a FailureBudget belongs to one executor.
#pragma once

#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/recent.h"
#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::auth {

// The capacity of each table that remembers addresses, connections or tokens.
inline constexpr std::size_t kRememberedMax = 16'384;

struct AuthorizationHeader {
    enum class Scheme : std::uint8_t { kBasic, kBearer, kNode };
    Scheme scheme = Scheme::kBasic;
    std::string user;    // only for kBasic
    std::string secret;  // the password or the token

    // Errors: kUnauthenticated; its detail never shows a part of the header.
    static Result<AuthorizationHeader> parse(std::string_view value);
};

// Returns the peer's IPv4 address, or the /64 network of its IPv6 address, because one host often owns a whole /64.
std::string network_of(std::string_view peer);

// Allows each source a burst of failures, and then one per interval.
class FailureBudget {
public:
    FailureBudget(const Clock& clock, std::size_t burst, std::chrono::milliseconds interval)
        : clock_{clock}, burst_{burst}, interval_{interval} {}

    // How many more attempts may fail now.
    std::size_t left(std::string_view source);
    void charge(const std::string& source);

private:
    const Clock& clock_;
    const std::size_t burst_;
    const std::chrono::nanoseconds interval_;
    Recent<std::string, MonotonicTime> full_again_{kRememberedMax};
};

}  // namespace millrace::auth
