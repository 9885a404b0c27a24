// SPDX-License-Identifier: Apache-2.0
//
// Decides when to retry and when to give up. One time limit applies until the first success. Another applies
// afterwards, counted from the first failure since the last success.
// Thread rule: executor-confined.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/runtime/backoff.h"
#include "common/runtime/clock.h"

namespace millrace::client {

// Returns the error for a store's message if it says that the scope has reached a limit. Such an error is permanent.
std::optional<Error> limit_refusal(std::string_view message);

// Returns kCorrupt if a store's answer to a read says that long-term storage has damaged or lost the bytes.
std::optional<Error> lost_bytes(std::string_view message);

inline Error closing_error() { return {ErrorCode::kClosed, "the client is closing"}; }

// Wider than is_transient(), because a client also outlasts a server's own faults and every error that it does not
// know. kClosed is final here, because it means that the client itself is closing.
bool is_worth_retry(const Error& error);

// Formats a duration for error details: "10 s", "1,500 ms".
std::string spell_duration(std::chrono::nanoseconds duration);

// 1 ms, 10 ms, 100 ms, 1 s, 1 s, ...
inline constexpr Backoff kRetryBackoff{std::chrono::milliseconds{1}, std::chrono::seconds{1}, 0, 10};

// Covers a cluster's slowest takeover: 25 s without an owner, and 30 s in which the successor opens the container.
inline constexpr std::chrono::seconds kFailoverAllowance{60};

class Retry {
public:
    // A `later_limit` of zero means no limit. failover_seen() adds `allowance` to `first_limit`.
    Retry(const Clock& clock, std::chrono::nanoseconds first_limit, std::chrono::nanoseconds later_limit,
          std::chrono::nanoseconds allowance = {})
        : clock_{clock}, first_limit_{first_limit}, later_limit_{later_limit}, allowance_{allowance} {}

    // Call before each attempt. The time limit starts at the first attempt.
    void trying() {
        if (!since_) since_ = clock_.now();
    }
    // The deadline for this round of attempts; never() if there is no limit.
    MonotonicTime give_up_at() const;
    // Whether an attempt of this round has failed already.
    bool failing() const { return failing_; }
    // Restarts the timer after an idle period, which does not count as retrying.
    void rested() {
        since_.reset();
        failing_ = false;
        failover_ = false;
        backoff_.reset();
    }
    // Excludes the time since `begin` from the limit: a request was waiting for something that may take arbitrarily
    // long.
    void waited(MonotonicTime begin);
    // Records that the servers are reachable but the segment is moving between two stores.
    void failover_seen() { failover_ = true; }
    // Records a success.
    void worked();
    // Returns the pause before the next attempt. If `error` is permanent or the time is up, returns a final error that
    // names `what` and the time spent.
    Result<std::chrono::nanoseconds> failed(Error error, std::string_view what);

private:
    std::chrono::nanoseconds limit() const {
        if (worked_before_) return later_limit_;
        return failover_ ? first_limit_ + allowance_ : first_limit_;
    }

    const Clock& clock_;
    const std::chrono::nanoseconds first_limit_;
    const std::chrono::nanoseconds later_limit_;
    const std::chrono::nanoseconds allowance_;
    bool failover_ = false;
    bool worked_before_ = false;
    bool failing_ = false;
    std::optional<MonotonicTime> since_;
    Backoff backoff_ = kRetryBackoff;
};

}  // namespace millrace::client
