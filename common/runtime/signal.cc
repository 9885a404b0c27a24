// SPDX-License-Identifier: Apache-2.0
//
// The list holds the handlers of suspended coroutines. Only the code that removes a handler may resume it, so a notify
// and a timer never both do.
#include "common/runtime/signal.h"

#include <memory>
#include <utility>

#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "common/runtime/executor.h"
#include "common/runtime/post_to.h"
#include "common/runtime/rare.h"

namespace millrace {

namespace {

// Resumes the coroutine behind `handler` through its executor.
template <class Handler, class... Results>
void post_wake_up(Handler handler, Results... results) {
    auto executor = boost::asio::get_associated_executor(handler);
    post_to(executor, [handler = std::move(handler), results...]() mutable { std::move(handler)(results...); });
}

template <class... Results>
auto completed_by(auto initiation) {
    return boost::asio::async_initiate<const boost::asio::use_awaitable_t<>, void(Results...)>(
        std::move(initiation), boost::asio::use_awaitable);
}

}  // namespace

Signal::~Signal() {
    // A destroyed handler destroys its coroutine (through its executor). Destructors of captures may
    // look at this object again, so the list is emptied first.
    const Waiters forgotten = std::move(waiters_);
    waiters_.clear();
}

Task<void> Signal::wait() {
    return completed_by([this](auto handler) {
        waiters_.emplace_back([handler = std::move(handler)](bool) mutable { post_wake_up(std::move(handler)); });
    });
}

Task<bool> Signal::wait_until(Clock& clock, MonotonicTime when) {
    if (when == MonotonicTime::max()) {
        co_await wait();
        co_return true;
    }
    const Executor home = co_await this_executor();
    Clock::TimerId timer{};
    // The lambda refers to this coroutine's frame, which lives until the wake-up.
    const bool notified = co_await completed_by<bool>([this, &clock, &home, &timer, when](auto handler) {
        const auto place = waiters_.emplace(waiters_.end());
        // The timer holds only a weak pointer, so it does nothing once the waiter has left the list or the Signal is
        // gone.
        auto owned_place = std::make_shared<Waiters::iterator>(place);
        std::weak_ptr<Waiters::iterator> timer_place = owned_place;
        *place = [handler = std::move(handler), owned_place = std::move(owned_place)](bool by_notify) mutable {
            post_wake_up(std::move(handler), by_notify);
        };
        timer = clock.schedule(when, home, [this, timer_place = std::move(timer_place)] {
            const auto found = timer_place.lock();
            if (!found) return;
            auto waiter = std::move(**found);
            waiters_.erase(*found);
            waiter(false);
        });
    });
    if (notified) clock.cancel(timer);
    co_return notified;
}

void Signal::notify_one() {
    if (waiters_.empty()) return;
    // Spurious wake-ups are legal, because waiters check their condition in a loop.
    if (MR_RARE("runtime.woken_for_nothing")) return notify_all();
    auto waiter = std::move(waiters_.front());
    waiters_.pop_front();
    waiter(true);
}

void Signal::notify_all() {
    if (waiters_.empty()) return;
    Waiters woken = std::move(waiters_);
    waiters_.clear();
    for (auto& waiter : woken) waiter(true);
}

}  // namespace millrace
