// SPDX-License-Identifier: Apache-2.0
//
// Divides a limited amount, such as places or bytes, among scopes and users. A scope may hold about twice as much as it
// leaves free: one busy scope gets two thirds, two get two fifths each, and some always remains for the next. A user
// gets at most two thirds. Freed amounts go to the waiting scope that holds least, and there to such a user.
// Thread rule: executor-confined. Lifetime: outlives its grants.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <string>
#include <utility>

#include "common/runtime/signal.h"

namespace millrace::server::events {

struct Owner {
    std::string scope;
    std::string user;  // empty with security off
};

class Shares {
    struct Use {
        std::size_t held = 0;
        std::size_t grants = 0;
    };
    using Uses = std::map<std::string, Use>;

public:
    explicit Shares(std::size_t limit) : limit_{limit} {}
    Shares(const Shares&) = delete;
    Shares& operator=(const Shares&) = delete;

    // Holds nothing at first. A scope that holds nothing may take all that is free, so no amount is too large for ever.
    class Grant {
    public:
        // This grant never takes its scope above `ceiling`.
        Grant(Shares& shares, const Owner& owner, std::size_t ceiling = SIZE_MAX);
        Grant(const Grant&) = delete;
        Grant& operator=(const Grant&) = delete;
        ~Grant();

        std::size_t amount() const { return amount_; }
        void shrink(std::size_t amount);
        bool try_resize(std::size_t amount);
        // Waits behind the owner's earlier calls. Returns false at `until`, and after close(). The caller must limit
        // the number of waiting grants.
        Task<bool> resize(std::size_t amount, Clock& clock, MonotonicTime until);

    private:
        friend class Shares;

        bool fits(std::size_t amount) const;
        void set(std::size_t amount);

        Shares& shares_;
        const Uses::iterator scope_;
        const Uses::iterator user_;
        const std::size_t ceiling_;
        std::size_t amount_ = 0;
        std::size_t wanted_ = 0;
        std::uint64_t turn_ = 0;
        Signal served_;
    };

    std::size_t limit() const { return limit_; }
    std::size_t free() const { return limit_ - held_; }
    void close();

private:
    void serve_waiting();

    const std::size_t limit_;
    std::size_t held_ = 0;
    std::uint64_t turns_ = 0;
    Uses scopes_;
    Uses users_;
    // By scope and user, the oldest first. No queue is empty, and no first one fits.
    std::map<std::pair<std::string, std::string>, std::list<Grant*>> waiting_;
    bool closed_ = false;
};

}  // namespace millrace::server::events
