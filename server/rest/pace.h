// SPDX-License-Identifier: Apache-2.0
//
// Lets a request wait for its scope's rates before it reaches a segment store (docs/operate/limits.md). A store only
// delays, so a request that waited there could time out half done, and spend the budget for nothing. The stores of
// other nodes keep their debts to themselves, so the API also counts the bytes of its own requests.
// Thread rule: the controller's executor. Lifetime: Paces outlives each Pace.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/limits/limits.h"
#include "common/limits/tenants.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

class Paces {
public:
    // `limits` may be null.
    Paces(Clock& clock, limits::Limits* limits) : clock_{clock}, limits_{limits} {}

    // Ends all waits.
    void close() {
        closed_ = true;
        closing_.notify_all();
    }

private:
    friend class Pace;

    struct Ledger {
        limits::Rate written;
        limits::Rate read;
        Permits readers{1};  // they wait in turns
    };

    std::shared_ptr<Ledger> ledger_of(const std::string& scope);
    Task<void> sleep_until(MonotonicTime time);

    Clock& clock_;
    limits::Limits* const limits_;
    std::map<std::string, std::shared_ptr<Ledger>> ledgers_;
    std::size_t forget_at_ = 0;
    Signal closing_;
    bool closed_ = false;
};

class Pace {
public:
    // An empty `scope` has no limits.
    Pace(Paces& all, const std::string& scope);

    std::uint64_t limit(limits::Limit which) const { return tenant_ ? tenant_->limit(which) : limits::kUnlimited; }
    bool is_full() const { return tenant_ && tenant_->is_full(false); }
    // How long a scope that was idle waits after these bytes.
    std::chrono::duration<double> delay_after(limits::Limit rate, std::size_t bytes) const;

    // Both wait for the request's turn, and charge it. They return false if the turn would come after `until`.
    Task<bool> take_write(std::size_t bytes, MonotonicTime until);
    Task<bool> take_read(std::size_t bytes, MonotonicTime until);
    void refund_write(std::size_t bytes) const;
    void settle_read(std::size_t charged, std::size_t delivered) const;

    // "limit exceeded: scope 'trial' may ...". REQUIRES: the scope has this limit.
    std::string name(limits::Limit which) const;
    // Status 429 with the name, and with the time until the debt is paid. REQUIRES: the scope has this limit.
    HttpResponse refusal(limits::Limit which, const std::string& outcome) const;
    // Adds the name of a rate that the scope has used up, which may be the cause.
    std::string with_cause(const std::string& message) const;
    // error_reply(), but with that cause if the error is a delay.
    HttpResponse reply_for(const Error& error) const;

private:
    // When the debt is paid, here and in this node's store.
    MonotonicTime ready_at(limits::Limit rate) const;
    std::optional<limits::Limit> reached() const;

    Paces* all_;
    std::shared_ptr<limits::Tenant> tenant_;
    std::shared_ptr<Paces::Ledger> ledger_;
};

}  // namespace millrace::server::rest
