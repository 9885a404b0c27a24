// SPDX-License-Identifier: Apache-2.0
#include "common/limits/tenant.h"

#include <algorithm>
#include <utility>

namespace millrace::limits {

void Tenant::set_limits(const ScopeLimits& limits) {
    for (Budget* const budget : {&data, &state, &calls}) budget->set(limits);
    const MutexLock lock{mutex_};
    limits_ = limits;
}

std::uint64_t Tenant::limit(Limit which) const {
    const MutexLock lock{mutex_};
    return limits_[which];
}

bool Tenant::try_connect() {
    const MutexLock lock{mutex_};
    if (connections_ >= limits_[Limit::kConnections]) return false;
    ++connections_;
    return true;
}

void Tenant::disconnect() {
    const MutexLock lock{mutex_};
    --connections_;
}

Stored Tenant::all_stored() const {
    Stored all = measured_;
    return (all += added_) += added_earlier_;
}

bool Tenant::is_full(bool for_state) const {
    const MutexLock lock{mutex_};
    const Stored all = all_stored();
    return all.bytes >= limits_[Limit::kStored] && (!for_state || all.state_bytes >= kStateAllowance);
}

void Tenant::add_stored(std::uint64_t bytes, bool is_state) {
    const MutexLock lock{mutex_};
    added_.add(bytes, is_state);
}

void Tenant::begin_round() {
    const MutexLock lock{mutex_};
    added_earlier_ += std::exchange(added_, {});
}

void Tenant::end_round(const Stored& found, bool is_complete) {
    const MutexLock lock{mutex_};
    measured_ += std::exchange(added_earlier_, {});
    if (is_complete || found.bytes > measured_.bytes) measured_ = found;
}

void Tenant::forget_stored() {
    const MutexLock lock{mutex_};
    measured_ = added_ = added_earlier_ = {};
}

std::uint64_t Tenant::measured_bytes() const {
    const MutexLock lock{mutex_};
    return measured_.bytes;
}

bool Tenant::is_idle(MonotonicTime now) const {
    const Cost any{1, 1};
    const MonotonicTime ready = std::max({data.ready_at(any), state.ready_at(any), calls.ready_at(any)}).first;
    const MutexLock lock{mutex_};
    return ready <= now - Rate::kBurst && (limits_[Limit::kStored] == kUnlimited || all_stored().bytes == 0);
}

}  // namespace millrace::limits
