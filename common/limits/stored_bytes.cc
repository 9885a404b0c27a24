// SPDX-License-Identifier: Apache-2.0
#include "common/limits/stored_bytes.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/telemetry/log.h"

namespace millrace::limits {

void StoredBytes::begin_round() {
    tenants_.for_each([](Tenant& tenant) { tenant.begin_round(); });
}

Task<Result<Usage>> StoredBytes::ask_others(const Usage& here) {
    MR_CO_TRY(const std::string reply, co_await exchange_(encode(here)));
    co_return decode_usage(reply);
}

Task<void> StoredBytes::end_round(Usage here, std::uint32_t containers) {
    std::string trouble;
    if (!exchange_ || here.containers.size() == containers) {
        elsewhere_ = {};
    } else if (Result<Usage> others = co_await ask_others(here)) {
        elsewhere_ = std::move(others).value();
    } else {
        trouble = others.error().to_string();
    }
    Usage all = std::move(here);
    // After a failed call, the last reply may include a container that has moved here since.
    if (!all.overlaps(elsewhere_)) all.add(elsewhere_);

    const MonotonicTime now = clock_.now();
    if (trouble.empty() && all.containers.size() >= containers)
        incomplete_since_.reset();
    else if (!incomplete_since_)
        incomplete_since_ = now;
    const bool waits = incomplete_since_ && now - *incomplete_since_ < kMaxWait;
    if (incomplete_since_ && !waits && warnings_.line(now)) {
        MR_LOG_WARN(
            "the stored bytes of scopes are incomplete, so scopes can exceed their limit",
            {"reason", trouble.empty() ? "some containers are down, or their node has no such limit" : trouble});
    }

    // Holding the tenants keeps them from being forgotten before they know their bytes.
    std::vector<std::shared_ptr<Tenant>> storing;
    storing.reserve(all.scopes.size());
    for (const auto& [scope, stored] : all.scopes) storing.push_back(tenants_.of(scope));
    tenants_.for_each([&all, waits](Tenant& tenant) {
        const auto found = all.scopes.find(tenant.scope);
        tenant.end_round(found == all.scopes.end() ? Stored{} : found->second, !waits);
    });
    publish();
}

void StoredBytes::skip_round() {
    tenants_.for_each([](Tenant& tenant) { tenant.forget_stored(); });
    for (const auto& [scope, gauge] : gauges_) gauge->set(telemetry::Gauge::kNotKnown);
}

void StoredBytes::publish() {
    const std::shared_ptr<const LimitsFile> file = tenants_.file();
    const auto& lines = file->scopes;
    for (const auto& [scope, gauge] : gauges_) {
        if (!lines.contains(scope)) gauge->set(telemetry::Gauge::kNotKnown);
    }
    for (const auto& [scope, limits] : lines) {
        telemetry::Gauge*& gauge = gauges_[scope];
        if (gauge == nullptr) gauge = &LimitsMetrics::stored_bytes(scope);
        gauge->set(static_cast<double>(tenants_.of(scope)->measured_bytes()));
    }
}

}  // namespace millrace::limits
