// SPDX-License-Identifier: Apache-2.0
//
// The limits and the current usage of one scope. Any thread, unless a member says otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/mutex.h"
#include "common/limits/limits_file.h"
#include "common/limits/rate.h"
#include "common/limits/usage.h"
#include "common/telemetry/rate_limit.h"

namespace millrace::limits {

class Tenant {
public:
    // A scope that has reached its limit on stored bytes may still have this much state.
    static constexpr std::uint64_t kStateAllowance = 256 << 20;
    static constexpr std::chrono::seconds kLogEvery{60};

    explicit Tenant(std::string_view its_scope) : scope{its_scope} {}

    void set_limits(const ScopeLimits& limits);
    std::uint64_t limit(Limit which) const;

    // Counts one more connection, unless the scope has too many.
    bool try_connect();
    void disconnect();

    bool is_full(bool for_state) const;
    // StoredBytes measures in rounds. Writers count what they add meanwhile.
    void add_stored(std::uint64_t bytes, bool is_state);
    void begin_round();
    // If the round was not complete, the sum does not fall.
    void end_round(const Stored& found, bool is_complete);
    void forget_stored();
    std::uint64_t measured_bytes() const;

    // Whether forgetting the tenant would lose nothing: it has no debt, and no stored bytes that count.
    bool is_idle(MonotonicTime now) const;

    const std::string scope;
    Budget data;
    Budget state;                   // separate, so that a scope's writers cannot stall its reader groups
    Budget calls;                   // at the controller
    std::size_t waiting_calls = 0;  // only the controller's executor uses it
    RateLimit warnings{kLogEvery};  // Tenants guards this member

private:
    Stored all_stored() const MR_REQUIRES(mutex_);

    mutable Mutex mutex_;
    ScopeLimits limits_ MR_GUARDED_BY(mutex_);
    std::uint64_t connections_ MR_GUARDED_BY(mutex_) = 0;
    Stored measured_ MR_GUARDED_BY(mutex_);
    Stored added_ MR_GUARDED_BY(mutex_);          // since the current round began
    Stored added_earlier_ MR_GUARDED_BY(mutex_);  // before the current round began, and not in measured_ yet
};

}  // namespace millrace::limits
