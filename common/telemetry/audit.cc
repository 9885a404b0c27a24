// SPDX-License-Identifier: Apache-2.0
//
// Leads the calls of audit.h to the process's AuditLog.
#include "common/telemetry/audit.h"

#include <atomic>
#include <mutex>

#include "common/runtime/crossing.h"
#include "common/telemetry/audit_log.h"

namespace millrace::audit {
namespace {

// Held during each refusal and each change of process_audit_log, so that no refusal reaches a log that is gone.
constinit std::mutex process_audit_mutex;
constinit std::atomic<AuditLog*> process_audit_log{nullptr};

}  // namespace

void use_in_process(AuditLog* log) {
    const std::lock_guard lock{process_audit_mutex};
    process_audit_log = log;
}

bool is_on() { return process_audit_log != nullptr; }

Outcome outcome_of(const Error& error) {
    return {error.fate() == Fate::kUnknown ? Outcome::Kind::kUnknown : Outcome::Kind::kFailed, error.to_string()};
}

void refused(const Entry& entry, std::string_view reason) {
    if (!is_on()) return;
    const std::lock_guard lock{process_audit_mutex};
    if (AuditLog* const log = process_audit_log) log->refused(entry, reason);
}

void note(Trail trail, const Entry& entry) {
    if (!is_on()) return;
    const std::lock_guard lock{process_audit_mutex};
    if (AuditLog* const log = process_audit_log) log->note(trail, entry, {});
}

Task<Result<std::size_t>> detail::begin(Entry entry) {
    AuditLog* const log = process_audit_log;
    MR_CHECK(log != nullptr);
    co_return co_await on(log->executor(), [&] { return log->begin(std::move(entry)); });
}

Task<void> detail::end(std::size_t slot, Outcome outcome) {
    AuditLog* const log = process_audit_log;
    MR_CHECK(log != nullptr);
    (void)co_await on(log->executor(), [&] { return log->end(slot, std::move(outcome)); });
}

}  // namespace millrace::audit
