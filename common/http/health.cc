// SPDX-License-Identifier: Apache-2.0
#include "common/http/health.h"

#include <utility>

#include <nlohmann/json.hpp>

namespace millrace::telemetry {

std::string_view to_string(HealthState state) {
    switch (state) {
        case HealthState::kStarting:
            return "starting";
        case HealthState::kServing:
            return "serving";
        case HealthState::kDegraded:
            return "degraded";
        case HealthState::kStopping:
            return "stopping";
        case HealthState::kFailed:
            return "failed";
    }
    return "failed";
}

void Health::degraded(const std::string& part, std::string reason) {
    if (reason.empty())
        degraded_.erase(part);
    else
        degraded_[part] = std::move(reason);
}

void Health::failed(const std::string& part, std::string reason) { failed_.emplace(part, std::move(reason)); }

void Health::warning(const std::string& part, std::string text) {
    if (text.empty())
        warnings_.erase(part);
    else
        warnings_[part] = std::move(text);
}

Health Health::without_details() const {
    Health copy = *this;
    for (auto* parts : {&copy.failed_, &copy.degraded_, &copy.warnings_}) {
        for (auto& [part, text] : *parts) text = "the details need credentials";
    }
    return copy;
}

HealthState Health::state() const {
    if (!failed_.empty()) return HealthState::kFailed;
    if (process_ == HealthState::kServing && !degraded_.empty()) return HealthState::kDegraded;
    return process_;
}

std::map<std::string, std::string> Health::reasons() const {
    std::map<std::string, std::string> reasons = failed_;
    reasons.insert(degraded_.begin(), degraded_.end());
    return reasons;
}

HttpResponse Health::response() const {
    const HealthState now = state();
    nlohmann::ordered_json body{{"status", to_string(now)}};
    for (const auto* parts : {&failed_, &degraded_}) {
        for (const auto& [part, reason] : *parts) body["reasons"].push_back(part + ": " + reason);
    }
    for (const auto& [part, text] : warnings_) body["warnings"].push_back(part + ": " + text);
    // Replace invalid UTF-8: a reason may name a file in any encoding.
    std::string text = body.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
    const bool takes_requests = now == HealthState::kServing || now == HealthState::kDegraded;
    return {.status = takes_requests ? 200 : 503, .content_type = "application/json", .body = std::move(text)};
}

}  // namespace millrace::telemetry
