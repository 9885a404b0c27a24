// SPDX-License-Identifier: Apache-2.0
#include "common/limits/tenants.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/config/units.h"
#include "common/model/segment_name.h"
#include "common/telemetry/log.h"

namespace millrace::limits {

namespace {

std::string_view after_scope(std::string_view segment) {
    const std::size_t slash = segment.find('/');
    return slash == std::string_view::npos ? std::string_view{} : segment.substr(slash + 1);
}

// Prefers the powers of 1000 if they fit, because the operator then probably wrote the size that way.
std::string size_text(std::uint64_t bytes) {
    if (bytes == 0 || bytes % 1000 != 0) return config::to_string(config::ByteSize{bytes});
    constexpr std::array kUnits{"KB", "MB", "GB", "TB"};
    std::size_t unit = 0;
    for (bytes /= 1000; bytes % 1000 == 0 && unit + 1 < kUnits.size(); bytes /= 1000) ++unit;
    return std::to_string(bytes) + kUnits[unit];
}

std::string what_it_allows(const Tenant& tenant, Limit limit) {
    const std::uint64_t value = tenant.limit(limit);
    if (limit == Limit::kConnections) return "have " + std::to_string(value) + " connections to each segment store";
    if (limit == Limit::kRequests) return "make " + std::to_string(value) + " requests per second";
    const std::string size = size_text(value);
    if (limit == Limit::kStored) return "store " + size + "; delete or truncate streams to make room";
    return (limit == Limit::kWrite ? "write " : "read ") + size + " per second";
}

}  // namespace

std::string_view scope_of(std::string_view segment) {
    return segment.substr(0, std::min(segment.find('/'), kMaxInternalNameBytes));
}

bool holds_watermarks(std::string_view segment) { return after_scope(segment).starts_with("_MARK"); }

// The Rust client keeps a reader group in segment 0 of a table. The controller's tables never use that number.
bool is_group_table(std::string_view segment) { return segment.ends_with("_kvtable/0.#epoch.0"); }

bool holds_state(std::string_view segment) {
    return after_scope(segment).starts_with("_RG") || holds_watermarks(segment) || is_group_table(segment);
}

void Tenants::set(LimitsFile file) {
    const auto limits_it = [](const ScopeLimits& limits) { return limits[Limit::kStored] != kUnlimited; };
    const MutexLock lock{mutex_};
    limits_stored_bytes_ = limits_it(file.others) ||
                           std::ranges::any_of(file.scopes, [&](const auto& line) { return limits_it(line.second); });
    for (const auto& [scope, tenant] : tenants_) tenant->set_limits(file.of(scope));
    file_ = std::make_shared<const LimitsFile>(std::move(file));
}

std::shared_ptr<const LimitsFile> Tenants::file() const {
    const MutexLock lock{mutex_};
    return file_;
}

bool Tenants::limits_stored_bytes() const {
    const MutexLock lock{mutex_};
    return limits_stored_bytes_;
}

std::size_t Tenants::size() const {
    const MutexLock lock{mutex_};
    return tenants_.size();
}

std::shared_ptr<Tenant> Tenants::of(std::string_view scope) {
    const MutexLock lock{mutex_};
    if (const auto found = tenants_.find(scope); found != tenants_.end()) return found->second;
    if (tenants_.size() >= forget_at_) forget_idle();
    auto tenant = std::make_shared<Tenant>(scope);
    tenant->set_limits(file_->of(scope));
    tenants_.emplace(scope, tenant);
    return tenant;
}

void Tenants::forget_idle() {
    const MonotonicTime now = clock_.now();
    std::erase_if(tenants_,
                  [now](const auto& entry) { return entry.second.use_count() == 1 && entry.second->is_idle(now); });
    forget_at_ = std::max(kKeptAlways, 2 * tenants_.size());
}

void Tenants::note_delay(Tenant& tenant, Limit limit) {
    metrics_.delayed[static_cast<std::size_t>(limit)]->add();
    log(tenant, limit);
}

std::string Tenants::note_refusal(Tenant& tenant, Limit limit) {
    metrics_.refused[static_cast<std::size_t>(limit)]->add();
    log(tenant, limit);
    return std::string{kLimitExceeded} + "scope '" + tenant.scope + "' may " + what_it_allows(tenant, limit);
}

void Tenants::log(Tenant& tenant, Limit limit) {
    const MutexLock lock{mutex_};
    const MonotonicTime now = clock_.now();  // under the lock, so that the limits never see the time step back
    if (tenant.warnings.in_period(now) || !warnings_.line(now)) return;
    tenant.warnings.line(now);
    MR_LOG_WARN("a scope has reached a limit", {"scope", tenant.scope},
                {"limit", std::string{kLimitNames[static_cast<std::size_t>(limit)]}},
                {"may", what_it_allows(tenant, limit)});
}

}  // namespace millrace::limits
