// SPDX-License-Identifier: Apache-2.0
#include "controller/server/backup_age.h"

#include "common/base/text.h"

namespace millrace::controller {

namespace {

constexpr const char* kLastBackupPath = "/controller/backup";

}  // namespace

telemetry::Gauge& BackupAge::gauge() {
    return telemetry::gauge("millrace_controller_backup_age_seconds",
                            "Age of the last backup that has met no damage; absent before the first one");
}

Task<Result<void>> BackupAge::note(std::int64_t taken_ms, std::uint64_t ticket) {
    MR_CO_TRY(const auto node, co_await store_.stat(kLastBackupPath, metadata::Freshness::kLatest));
    if (!node) {
        MR_CO_TRY_VOID(co_await store_.create(kLastBackupPath, std::to_string(taken_ms)));
    } else if (ticket == 0 || std::cmp_greater(ticket, node->changed.number())) {
        MR_CO_TRY_VOID(co_await store_.set(kLastBackupPath, std::to_string(taken_ms), node->version));
    }
    co_await show();
    co_return ok();
}

Task<void> BackupAge::show() {
    const Result<metadata::Node> node = co_await store_.get(kLastBackupPath);
    const std::optional<std::int64_t> taken_ms = node ? parse_number<std::int64_t>(node->value) : std::nullopt;
    const auto now_ms = static_cast<double>(clock_.wall_now().time_since_epoch().count());
    gauge().set(taken_ms ? (now_ms - static_cast<double>(*taken_ms)) / 1000 : telemetry::Gauge::kNotKnown);
}

Task<void> BackupAge::run() {
    gauge().set(telemetry::Gauge::kNotKnown);
    while (!stopped_) {
        co_await show();
        if (!stopped_) co_await stopping_.wait_until(clock_, clock_.now() + std::chrono::minutes{1});
    }
}

void BackupAge::stop() {
    stopped_ = true;
    stopping_.notify_all();
}

}  // namespace millrace::controller
