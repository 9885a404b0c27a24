// SPDX-License-Identifier: Apache-2.0
//
// Limits the number of followers, and the memory that their large events take together. When all places are
// taken, a follower of a scope that has fewer displaces one of the scope that has most.
// Thread rule: the controller's executor. Lifetime: outlives its places.
#pragma once

#include <map>
#include <set>
#include <string>

#include "common/http/http_server.h"
#include "server/events/shares.h"

namespace millrace::server::rest {

class Followers {
public:
    Followers(Clock& clock, std::size_t limit, std::size_t memory_bytes)
        : clock_{clock}, limit_{limit}, memory_{memory_bytes} {}

    class Place {
    public:
        Place(Followers& all, events::Owner owner) : all_{all}, owner_{std::move(owner)} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;
        ~Place();

        // Makes this follower count as `weight` followers. kNoSpace explains the limit.
        Result<void> weigh(std::size_t weight);
        // Pass null before the outlet is destroyed.
        void attach(telemetry::HttpOutlet* outlet);
        // Waits for memory, which the next send() gives back. Returns false if the connection has ended.
        Task<bool> reserve(std::size_t bytes);
        bool has_reserved() const { return grant_.amount() > 0; }
        // Sends and frees the text.
        Task<bool> send(std::string& text);

    private:
        friend class Followers;

        void set_weight(std::size_t weight);

        Followers& all_;
        const events::Owner owner_;
        std::size_t weight_ = 0;
        telemetry::HttpOutlet* outlet_ = nullptr;
        bool displaced_ = false;
        events::Shares::Grant grant_{all_.memory_, owner_};
    };

    // Ends all responses.
    void close();
    bool closed() const { return closed_; }

private:
    using Weights = std::map<std::string, std::size_t>;

    // Ends a follower of the largest scope, if that then still has `weight` or more.
    bool displace_above(std::size_t weight);

    Clock& clock_;
    const std::size_t limit_;
    std::size_t weight_ = 0;
    Weights scopes_;
    Weights users_;
    std::set<Place*> attached_;
    std::map<Place*, MonotonicTime> sending_;  // those that hold memory, and since when they send
    events::Shares memory_;
    bool closed_ = false;
};

}  // namespace millrace::server::rest
