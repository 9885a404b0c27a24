// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/sessions.h"

#include <utility>

#include "common/runtime/backoff.h"
#include "common/telemetry/log.h"

namespace millrace::metadata {

namespace {

// Back-off after an attempt that failed at once. An attempt itself waits for an unreachable ensemble.
constexpr Backoff kReopenBackoff{std::chrono::milliseconds{50}, std::chrono::seconds{5}};

}  // namespace

Task<Result<void>> KeptSessions::start() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    MR_CO_TRY_VOID(co_await open_next());
    gate_.spawn(runtime_.executor, [this] { return keep(); });
    co_return ok();
}

Task<Result<void>> KeptSessions::open_next() {
    Result<std::shared_ptr<EnsembleStore>> opened = co_await open_(opening_);
    if (!opened) co_return std::move(opened).error();
    const std::shared_ptr<EnsembleStore> before = std::exchange(current_, std::move(*opened));
    changed_.notify_all();
    // Frees the client library's resources. Remaining holders of the old store see it as expired.
    if (before) co_await before->close();
    co_return ok();
}

Task<void> KeptSessions::keep() {
    Backoff backoff = kReopenBackoff;
    while (!opening_->stopped()) {
        const std::shared_ptr<EnsembleStore> session = current_;
        const SessionState state = session->state();
        if (state != SessionState::kExpired) {
            co_await session->state_changed(state, Deadline::never());
            if (state == SessionState::kConnected) away_since_ = runtime_.clock.now();
            continue;
        }
        const Result<void> opened = co_await open_next();
        if (opened) {
            backoff.reset();
            continue;
        }
        if (opening_->stopped()) break;
        MR_LOG_WARN("no new metadata session", {"reason", opened.error().to_string()});
        co_await changed_.wait_until(runtime_.clock, runtime_.clock.now() + backoff.next());
    }
}

Task<std::shared_ptr<MetadataStore>> KeptSessions::after(std::shared_ptr<MetadataStore> seen, Deadline deadline) {
    const Result<Gate::Pass> pass = gate_.enter();
    if (!pass) co_return nullptr;
    while (current_ == seen && !opening_->stopped() && !deadline.passed(runtime_.clock)) {
        co_await changed_.wait_until(runtime_.clock, deadline.when());
    }
    co_return current_ == seen ? nullptr : current_;
}

std::string KeptSessions::trouble() const {
    if (current_ && current_->state() == SessionState::kConnected) return {};
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(runtime_.clock.now() - away_since_);
    return ensemble_ + " has not answered for " + std::to_string(seconds.count()) + " s";
}

Task<void> KeptSessions::close() {
    gate_.shut();
    opening_->stop();
    changed_.notify_all();
    // Close twice, because an attempt in progress may still succeed and install a new session.
    if (current_) co_await current_->close();
    co_await gate_.close();
    if (current_) co_await current_->close();
}

}  // namespace millrace::metadata
