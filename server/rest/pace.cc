// SPDX-License-Identifier: Apache-2.0
#include "server/rest/pace.h"

#include <algorithm>

namespace millrace::server::rest {

using limits::kUnlimited;
using limits::Limit;

std::shared_ptr<Paces::Ledger> Paces::ledger_of(const std::string& scope) {
    if (ledgers_.size() >= forget_at_) {
        const MonotonicTime idle = clock_.now() - limits::Rate::kBurst;
        std::erase_if(ledgers_, [idle](const auto& entry) {
            const auto& [name, ledger] = entry;
            return ledger.use_count() == 1 && std::max(ledger->written.ready_at(), ledger->read.ready_at()) <= idle;
        });
        forget_at_ = 1024 + 2 * ledgers_.size();
    }
    std::shared_ptr<Ledger>& ledger = ledgers_[scope];
    if (!ledger) ledger = std::make_shared<Ledger>();
    return ledger;
}

Task<void> Paces::sleep_until(MonotonicTime time) {
    while (!closed_ && clock_.now() < time) co_await closing_.wait_until(clock_, time);
}

Pace::Pace(Paces& all, const std::string& scope) : all_{&all} {
    if (all.limits_ == nullptr || scope.empty()) return;
    tenant_ = all.limits_->tenants().of(scope);
    ledger_ = all.ledger_of(scope);
    ledger_->written.set(limit(Limit::kWrite));
    ledger_->read.set(limit(Limit::kRead));
}

std::chrono::duration<double> Pace::delay_after(Limit rate, std::size_t bytes) const {
    const std::chrono::duration<double> time{static_cast<double>(bytes) / static_cast<double>(limit(rate))};
    return std::max<std::chrono::duration<double>>(time - limits::Rate::kBurst, {});
}

MonotonicTime Pace::ready_at(Limit rate) const {
    if (rate == Limit::kWrite) return std::max(ledger_->written.ready_at(), tenant_->data.ready_at({1, 0}).first);
    if (rate == Limit::kRead) return std::max(ledger_->read.ready_at(), tenant_->data.ready_at({0, 1}).first);
    return std::max(tenant_->calls.ready_at({}).first, tenant_->data.ready_at({}).first);
}

Task<bool> Pace::take_write(std::size_t bytes, MonotonicTime until) {
    if (limit(Limit::kWrite) == kUnlimited) co_return true;
    const MonotonicTime now = all_->clock_.now();
    const MonotonicTime turn = ready_at(Limit::kWrite);
    if (turn > std::max(now, until)) co_return false;
    ledger_->written.charge(bytes, now);
    if (turn > now) all_->limits_->tenants().note_delay(*tenant_, Limit::kWrite);
    co_await all_->sleep_until(turn);
    co_return true;
}

Task<bool> Pace::take_read(std::size_t bytes, MonotonicTime until) {
    // An earlier reader may give back most of its charge.
    constexpr std::chrono::milliseconds kLookEvery{20};
    if (limit(Limit::kRead) == kUnlimited) co_return true;
    Clock& clock = all_->clock_;
    const Permits::Permit first = co_await ledger_->readers.take();
    // Other clients can keep the store in debt for ever, so only its present debt counts.
    const MonotonicTime at_store = tenant_->data.ready_at({0, 1}).first;
    const auto turn = [&] { return std::max(ledger_->read.ready_at(), std::min(at_store, ready_at(Limit::kRead))); };
    if (turn() > clock.now()) all_->limits_->tenants().note_delay(*tenant_, Limit::kRead);
    while (turn() > clock.now() && !all_->closed_) {
        if (turn() > until) co_return false;
        co_await all_->sleep_until(std::min(turn(), clock.now() + kLookEvery));
    }
    ledger_->read.charge(bytes, clock.now());
    co_return true;
}

void Pace::refund_write(std::size_t bytes) const {
    if (ledger_) ledger_->written.refund(bytes);
}

void Pace::settle_read(std::size_t charged, std::size_t delivered) const {
    if (!ledger_) return;
    ledger_->read.refund(charged);
    ledger_->read.charge(delivered, all_->clock_.now());
}

std::string Pace::name(Limit which) const { return all_->limits_->tenants().note_refusal(*tenant_, which); }

HttpResponse Pace::refusal(Limit which, const std::string& outcome) const {
    HttpResponse response = error_reply(429, name(which) + "; " + outcome);
    const auto wait = std::chrono::ceil<std::chrono::seconds>(ready_at(which) - all_->clock_.now());
    response.headers = {{"Retry-After", std::to_string(std::max<std::int64_t>(1, wait.count()))}};
    return response;
}

std::optional<Limit> Pace::reached() const {
    if (!tenant_) return std::nullopt;
    // A scope at its limit is out of debt for moments, but it saves nothing up.
    MonotonicTime latest = all_->clock_.now() - std::chrono::milliseconds{limits::Rate::kBurst} / 2;
    std::optional<Limit> found;
    for (const Limit rate : {Limit::kRequests, Limit::kWrite, Limit::kRead}) {
        if (limit(rate) == kUnlimited || ready_at(rate) <= latest) continue;
        latest = ready_at(rate);
        found = rate;
    }
    return found;
}

std::string Pace::with_cause(const std::string& message) const {
    const std::optional<Limit> rate = reached();
    return rate ? message + "; " + name(*rate) : message;
}

HttpResponse Pace::reply_for(const Error& error) const {
    // The controller has one code for a scope's rate and for its full disk.
    if (error.is(ErrorCode::kNoSpace) && reached()) return error_reply(429, error.detail());
    HttpResponse response = error_reply(error);
    if (response.status != 503 && response.status != 504) return response;
    return error_reply(response.status, with_cause(error.detail()));
}

}  // namespace millrace::server::rest
