// SPDX-License-Identifier: Apache-2.0
//
// Decides when a request may arrive and run, and at whose cost. It takes, in this order, a share of the admitted
// requests, of the memory for bodies, of the memory for events, and of the places to run. It waits for all but the
// first. Thread rule: the controller's executor. Lifetime: Admission outlives its tickets and the accounts of replies.
#pragma once

#include <optional>

#include "server/events/shares.h"
#include "server/rest/api.h"
#include "server/rest/pace.h"

namespace millrace::server::rest {

// The requests of a lane share one limit. Followers limit themselves.
enum class Lane : std::uint8_t { kOther, kAppends, kFollowers };

class Admission {
public:
    // An append mostly waits for a sync, so many more may run than other requests.
    static constexpr std::size_t kAppendsMax = 1024;

    // Followers get the last quarter of the memory. Unpacking takes one of `work`.
    Admission(Runtime runtime, const ApiOptions& options, Permits& work)
        : runtime_{runtime},
          work_{work},
          admitted_{options.admitted_max},
          places_{options.requests_max},
          bodies_{options.memory_bytes / 4},
          batches_{options.memory_bytes / 8 * 3},
          replies_{options.memory_bytes / 8} {}

    // Ends all waits.
    void close();

    // One request's shares.
    class Ticket {
    public:
        Ticket(Admission& all, events::Owner owner_in, Pace pace_in, Lane lane);

        // Returns the unpacked body once the request may run, or else refusal(). `is_event`: an empty body would have
        // an effect.
        Task<std::optional<std::string>> enter(telemetry::HttpCall& call, bool is_event);
        HttpResponse refusal() { return std::move(refusal_); }
        // Holds memory for the events of an append. kNoSpace names the limit.
        Result<void> hold_events(std::size_t bytes);
        // Holds this much memory for a reply in the making, or the whole pool if that is less. Without `wait_until`,
        // it succeeds only if the memory is free now. kNoSpace names the limit.
        Task<Result<void>> hold_reply(std::size_t bytes, std::optional<MonotonicTime> wait_until);
        // Gives back its admission and its reply's memory, for a request that counts as a follower from now on.
        void step_aside() {
            admitted_.shrink(0);
            reply_.reset();
        }
        // Lets a slow client take a large reply at this owner's cost. The request keeps its place while it waits.
        Task<void> account_for(HttpResponse& response, MonotonicTime until);

        const events::Owner owner;
        const Pace pace;

    private:
        Task<Result<std::string>> receive(telemetry::HttpCall& call, MonotonicTime until);
        Error no_share(const std::string& what, const std::string& remedy) const;
        Error no_memory(const std::string& what, const events::Shares& shares) const;

        Admission& all_;
        const Lane lane_;
        events::Shares::Grant admitted_;
        events::Shares::Grant body_;
        events::Shares::Grant batch_;
        events::Shares::Grant place_;
        std::shared_ptr<events::Shares::Grant> reply_;  // null until a reply needs memory
        HttpResponse refusal_;
    };

private:
    const Runtime runtime_;
    Permits& work_;
    events::Shares admitted_;
    events::Shares places_;
    events::Shares appends_{kAppendsMax};
    events::Shares unpacking_{kAppendsMax};
    events::Shares bodies_;
    events::Shares batches_;
    events::Shares replies_;
};

}  // namespace millrace::server::rest
