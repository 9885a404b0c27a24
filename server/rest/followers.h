// SPDX-License-Identifier: Apache-2.0
//
// Limits the number of followers, and the memory that their large events take together.
// Thread rule: the controller's executor. Lifetime: outlives its places.
#pragma once

#include <map>
#include <set>
#include <string>

#include "common/http/http_server.h"
#include "common/runtime/memory_budget.h"

namespace millrace::server::rest {

class Followers {
public:
    Followers(Clock& clock, std::size_t limit) : clock_{clock}, limit_{limit} {}

    class Place {
    public:
        // `user` is empty with security off.
        Place(Followers& all, std::string user) : all_{all}, user_{std::move(user)} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;
        ~Place();

        // Makes this follower count as `weight` followers. The error explains the limit.
        Result<void> weigh(std::size_t weight);
        // Pass null before the outlet is destroyed.
        void attach(telemetry::HttpOutlet* outlet);
        // Waits for memory, which the next send() gives back. Returns false if the connection has ended.
        Task<bool> reserve(std::size_t bytes);
        bool has_reserved() const { return static_cast<bool>(grant_); }
        // Sends and frees the text.
        Task<bool> send(std::string& text);

    private:
        friend class Followers;

        Followers& all_;
        const std::string user_;
        std::size_t weight_ = 0;
        telemetry::HttpOutlet* outlet_ = nullptr;
        MemoryBudget::Grant grant_;
        MemoryBudget::Wait wait_;
    };

    // Ends all responses.
    void close();

private:
    Clock& clock_;
    const std::size_t limit_;
    std::size_t weight_ = 0;
    std::map<std::string, std::size_t> weights_;  // by user
    std::set<Place*> attached_;
    std::map<Place*, MonotonicTime> sending_;  // those that hold memory, and since when they send
    MemoryBudget memory_{128 * 1024 * 1024};
    bool closed_ = false;
};

}  // namespace millrace::server::rest
