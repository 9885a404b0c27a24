// SPDX-License-Identifier: Apache-2.0
#include "server/events/shares.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace millrace::server::events {

Shares::Grant::Grant(Shares& shares, const Owner& owner, std::size_t ceiling)
    : shares_{shares},
      scope_{shares.scopes_.try_emplace(owner.scope).first},
      user_{shares.users_.try_emplace(owner.user).first},
      ceiling_{ceiling} {
    ++scope_->second.grants;
    ++user_->second.grants;
}

Shares::Grant::~Grant() {
    shrink(0);
    if (--scope_->second.grants == 0) shares_.scopes_.erase(scope_);
    if (--user_->second.grants == 0) shares_.users_.erase(user_);
}

bool Shares::Grant::fits(std::size_t amount) const {
    if (amount <= amount_) return true;
    const std::size_t more = amount - amount_;
    if (more > shares_.free()) return false;
    const std::size_t of_scope = scope_->second.held;
    const std::size_t of_user = user_->second.held;
    const bool suits_scope = of_scope + more <= std::min(ceiling_, 2 * (shares_.free() - more + 1));
    const bool suits_user = user_->first.empty() || of_user + more <= (2 * shares_.limit_ + 2) / 3;
    return (suits_scope || of_scope == amount_) && (suits_user || of_user == amount_);
}

void Shares::Grant::set(std::size_t amount) {
    for (std::size_t* const sum : {&shares_.held_, &scope_->second.held, &user_->second.held}) {
        *sum = *sum - amount_ + amount;
    }
    amount_ = amount;
}

void Shares::Grant::shrink(std::size_t amount) {
    if (amount >= amount_) return;
    set(amount);
    shares_.serve_waiting();
}

bool Shares::Grant::try_resize(std::size_t amount) {
    if (!fits(amount)) return false;
    shrink(amount);
    set(amount);
    return true;
}

Task<bool> Shares::Grant::resize(std::size_t amount, Clock& clock, MonotonicTime until) {
    const std::pair owner{scope_->first, user_->first};
    if ((amount <= amount_ || !shares_.waiting_.contains(owner)) && try_resize(amount)) co_return true;
    wanted_ = amount;
    turn_ = ++shares_.turns_;
    std::list<Grant*>& queue = shares_.waiting_[owner];
    const auto entry = queue.insert(queue.end(), this);
    while (amount_ != amount && !shares_.closed_ && clock.now() < until) co_await served_.wait_until(clock, until);
    if (amount_ == amount) co_return true;
    queue.erase(entry);
    if (queue.empty()) shares_.waiting_.erase(owner);
    shares_.serve_waiting();
    co_return false;
}

void Shares::serve_waiting() {
    const auto rank = [](const Grant* one) {
        return std::tuple{one->scope_->second.held, one->user_->second.held, one->turn_};
    };
    while (!closed_) {
        auto best = waiting_.end();
        for (auto one = waiting_.begin(); one != waiting_.end(); ++one) {
            const Grant* const first = one->second.front();
            if ((best == waiting_.end() || rank(first) < rank(best->second.front())) && first->fits(first->wanted_))
                best = one;
        }
        if (best == waiting_.end()) return;
        Grant& grant = *best->second.front();
        best->second.pop_front();
        if (best->second.empty()) waiting_.erase(best);
        grant.set(grant.wanted_);
        grant.served_.notify_all();
    }
}

void Shares::close() {
    closed_ = true;
    for (const auto& [owner, queue] : waiting_) {
        for (Grant* const grant : queue) grant->served_.notify_all();
    }
}

}  // namespace millrace::server::events
