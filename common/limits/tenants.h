// SPDX-License-Identifier: Apache-2.0
//
// Tracks the current usage and the limits of each scope.
// Any thread.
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
#include "common/limits/tenant.h"
#include "common/telemetry/rate_limit.h"

namespace millrace::limits {

std::string_view scope_of(std::string_view segment);
// Whether the segment holds the state of a reader group, or watermarks. Readers cannot work without writing there.
bool holds_state(std::string_view segment);
// Whether it is the table of a reader group of Pravega's Rust or Python client.
bool is_group_table(std::string_view segment);
bool holds_watermarks(std::string_view segment);

class Tenants {
public:
    // The gap between any two log lines, for there may be thousands of scopes.
    static constexpr std::chrono::seconds kLogGap{1};

    explicit Tenants(const Clock& clock) : clock_{clock} {}

    void set(LimitsFile file);
    std::shared_ptr<const LimitsFile> file() const;
    bool limits_stored_bytes() const;

    // A tenant stays while anybody holds it, while it stores bytes, and while it has a debt.
    std::shared_ptr<Tenant> of(std::string_view scope);
    std::size_t size() const;
    // `visit` must not call this object.
    template <class Visit>
    void for_each(Visit visit) {
        const MutexLock lock{mutex_};
        for (const auto& [scope, tenant] : tenants_) visit(*tenant);
    }

    // Both count the event, and log it now and then.
    void note_delay(Tenant& tenant, Limit limit);
    // Returns the text for the client, which begins with kLimitExceeded.
    std::string note_refusal(Tenant& tenant, Limit limit);

private:
    static constexpr std::size_t kKeptAlways = 1024;

    void forget_idle() MR_REQUIRES(mutex_);
    void log(Tenant& tenant, Limit limit);

    const Clock& clock_;
    LimitsMetrics metrics_;
    mutable Mutex mutex_;
    std::shared_ptr<const LimitsFile> file_ MR_GUARDED_BY(mutex_) = std::make_shared<const LimitsFile>();
    bool limits_stored_bytes_ MR_GUARDED_BY(mutex_) = false;
    std::map<std::string, std::shared_ptr<Tenant>, std::less<>> tenants_ MR_GUARDED_BY(mutex_);
    std::size_t forget_at_ MR_GUARDED_BY(mutex_) = kKeptAlways;
    RateLimit warnings_ MR_GUARDED_BY(mutex_){kLogGap};
};

}  // namespace millrace::limits
