// SPDX-License-Identifier: Apache-2.0
//
// Tracks the current usage and the limits of each scope.
// Thread rule: one executor.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "common/limits/limits_file.h"
#include "common/limits/limits_metrics.h"
#include "common/limits/rate.h"
#include "common/limits/usage.h"

namespace millrace::limits {

std::string_view scope_of(std::string_view segment);
// Whether the segment holds the state of a reader group, or watermarks. Readers cannot work without writing there.
bool holds_state(std::string_view segment);
bool holds_watermarks(std::string_view segment);

struct Tenant {
    // A scope that has reached its limit on stored bytes may still have this much state.
    static constexpr std::uint64_t kStateAllowance = 256 << 20;

    bool is_full(bool for_state) const {
        Stored all = measured;
        (all += added) += added_earlier;
        return all.bytes >= limits[Limit::kStored] && (!for_state || all.state_bytes >= kStateAllowance);
    }

    std::string scope;
    ScopeLimits limits;

    std::uint64_t connections = 0;
    Budget data;
    Budget state;  // separate, so that a scope's writers cannot stall its reader groups
    Rate calls;    // at the controller
    std::size_t waiting_calls = 0;

    // StoredBytes measures in rounds. Writers count what they add meanwhile.
    Stored measured;
    Stored added;          // since the current round began
    Stored added_earlier;  // before the current round began, and not in `measured` yet

    MonotonicTime quiet_until{};  // the log says nothing more about this scope until then
};

class Tenants {
public:
    static constexpr std::chrono::seconds kLogEvery{60};
    // The gap between any two log lines, for there may be thousands of scopes.
    static constexpr std::chrono::seconds kLogGap{1};

    explicit Tenants(const Clock& clock) : clock_{clock} {}

    void set(LimitsFile file);
    const LimitsFile& file() const { return file_; }
    bool limits_stored_bytes() const { return limits_stored_bytes_; }

    // A tenant stays while anybody holds it, while it stores bytes, and while it has a debt.
    std::shared_ptr<Tenant> of(std::string_view scope);
    std::size_t size() const { return tenants_.size(); }
    template <class Visit>
    void for_each(Visit visit) {
        for (const auto& [scope, tenant] : tenants_) visit(*tenant);
    }

    // Both count the event, and log it now and then.
    void note_delay(Tenant& tenant, Limit limit);
    // Returns the text for the client, which begins with "limit exceeded: ".
    std::string note_refusal(Tenant& tenant, Limit limit);

private:
    static constexpr std::size_t kKeptAlways = 1024;

    void apply_file(Tenant& tenant) const;
    void forget_idle();
    void log(Tenant& tenant, Limit limit);

    const Clock& clock_;
    LimitsMetrics metrics_;
    LimitsFile file_;
    bool limits_stored_bytes_ = false;
    std::map<std::string, std::shared_ptr<Tenant>, std::less<>> tenants_;
    std::size_t forget_at_ = kKeptAlways;
    MonotonicTime quiet_until_{};
};

}  // namespace millrace::limits
