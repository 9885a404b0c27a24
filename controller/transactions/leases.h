// SPDX-License-Identifier: Apache-2.0
//
// Measures the leases of a stream's open transactions. It counts only time during which this controller was running, so
// a restart, a pause of the process or a jump of the wall clock never ends a lease early. Pure.
#pragma once

#include <algorithm>

#include "common/runtime/clock.h"
#include "controller/transactions/book.h"

namespace millrace::controller::transactions {

class Leases {
public:
    static constexpr std::chrono::milliseconds kTick{500};

    MonotonicTime next_tick() const { return last_tick_ + kTick; }

    // Aborts the expired transactions.
    void tick(Book& book, MonotonicTime now) {
        if (now < next_tick()) return;
        watched_ += std::min<std::chrono::nanoseconds>(now - std::exchange(last_tick_, now), 2 * kTick);
        const std::map<Id, Renewal> before = std::exchange(renewals_, {});
        std::vector<Id> expired;
        for (const records::TransactionRecord& one : book.state().record.open()) {
            const Id id = book.id_of(one);
            const auto known = before.find(id);
            const bool renewed = known == before.end() || known->second.pings != one.pings();
            const Renewal last = renewed ? Renewal{one.pings(), watched_} : known->second;
            renewals_.emplace_hint(renewals_.end(), id, last);
            if (watched_ - last.at >= std::chrono::milliseconds{one.lease_ms()}) expired.push_back(id);
        }
        // Removal from the end of the list is cheapest.
        for (; !expired.empty(); expired.pop_back()) book.expire(expired.back());
    }

private:
    struct Renewal {
        std::uint32_t pings = 0;
        std::chrono::nanoseconds at{};
    };

    MonotonicTime last_tick_;
    std::chrono::nanoseconds watched_{};
    std::map<Id, Renewal> renewals_;
};

}  // namespace millrace::controller::transactions
