// SPDX-License-Identifier: Apache-2.0
//
// How the calls of <millrace/asio.h> sleep and wake. Programs use nothing in this header.
#pragma once

#include <chrono>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <utility>

#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/execution_context.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "millrace/callbacks.h"

namespace millrace::asio::detail {

namespace net = boost::asio;
using Deadline = std::chrono::steady_clock::time_point;

// Accepts any timeout, including milliseconds::max().
inline Deadline deadline_after(std::chrono::duration<double> timeout) {
    if (timeout >= std::chrono::years{1}) return Deadline::max();
    if (timeout.count() <= 0) return Deadline{};
    return std::chrono::steady_clock::now() + std::chrono::ceil<Deadline::duration>(timeout);
}

// Keeps the client's thread away from a loop that is being destroyed.
class LoopService final : public net::execution_context::service {
public:
    struct State {
        std::mutex mutex;
        bool is_shut_down = false;
    };
    static inline net::execution_context::id id;

    explicit LoopService(net::execution_context& context) : service{context} {}

    const std::shared_ptr<State> state = std::make_shared<State>();

private:
    void shutdown() override {
        const std::lock_guard lock{state->mutex};
        state->is_shut_down = true;
    }
};

// Wakes one Sleeper. Any thread may use it, also when the sleeper or its loop is gone.
class Waker {
public:
    Waker(std::shared_ptr<LoopService::State> loop, net::steady_timer& timer)
        : loop_{std::move(loop)}, timer_{&timer} {}

    void wake() {
        const std::lock_guard lock{loop_->mutex};
        is_woken_ = true;
        if (timer_ != nullptr && !loop_->is_shut_down) timer_->cancel();
    }
    bool is_woken() const {
        const std::lock_guard lock{loop_->mutex};
        return is_woken_;
    }

private:
    friend class Sleeper;

    const std::shared_ptr<LoopService::State> loop_;
    net::steady_timer* timer_;
    bool is_woken_ = false;
};

// A coroutine sleeps on a timer, which its waker cancels. So the loop owns the coroutine, and destroys it at shutdown.
class Sleeper {
public:
    // Asio shuts the newest service down first, so the timer's service must be older than LoopService.
    explicit Sleeper(const net::any_io_executor& executor, Deadline deadline = Deadline::max())
        : timer_{executor, deadline},
          waker_{std::make_shared<Waker>(
              net::use_service<LoopService>(net::query(executor, net::execution::context)).state, timer_)} {}
    Sleeper(const Sleeper&) = delete;
    Sleeper& operator=(const Sleeper&) = delete;
    ~Sleeper() {
        const std::lock_guard lock{waker_->loop_->mutex};
        waker_->timer_ = nullptr;
    }

    const std::shared_ptr<Waker>& waker() const { return waker_; }

    // Returns false if Asio has cancelled the sleep, and true after a wake or at the deadline.
    net::awaitable<bool> sleep(bool is_cancellable = true) {
        const net::cancellation_state cancellation = co_await net::this_coro::cancellation_state;
        boost::system::error_code error;
        auto token = net::bind_cancellation_slot(is_cancellable ? cancellation.slot() : net::cancellation_slot{},
                                                 net::redirect_error(net::use_awaitable, error));
        const auto start = [](auto handler, Waker* waker) {
            const std::lock_guard lock{waker->loop_->mutex};
            waker->timer_->async_wait(std::move(handler));
            if (waker->is_woken_) waker->timer_->cancel();
        };
        co_await net::async_initiate<decltype(token), void(boost::system::error_code)>(start, token, waker_.get());
        co_return !error || waker_->is_woken();
    }

private:
    net::steady_timer timer_;
    const std::shared_ptr<Waker> waker_;
};

// The coroutines that wait until one object is ready, on any loops. An object cannot take a callback of when_ready()
// back, so they share one, and a wait that ends early leaves nothing behind.
class Waiters {
public:
    // Returns like Sleeper::sleep(). A destroyed object counts as ready.
    template <class Object>
    static net::awaitable<bool> wait(Object& object, AwaitableObject::Awaits& awaits, Deadline deadline) {
        Sleeper sleeper{co_await net::this_coro::executor, deadline};
        Entry entry;
        if (!entry.add(object, awaits, sleeper.waker())) sleeper.waker()->wake();
        co_return co_await sleeper.sleep();
    }

private:
    using List = std::list<std::shared_ptr<Waker>>;

    class Entry {
    public:
        Entry() = default;
        Entry(const Entry&) = delete;
        Entry& operator=(const Entry&) = delete;
        ~Entry() {
            if (!waiters_) return;
            const std::lock_guard lock{waiters_->mutex_};
            if (waiters_->round_ == round_) waiters_->wakers_.erase(place_);
        }

        template <class Object>
        bool add(Object& object, AwaitableObject::Awaits& awaits, std::shared_ptr<Waker> waker) {
            const std::lock_guard in_use{awaits.mutex};
            if (awaits.is_destroyed) return false;
            if (!awaits.waiters) awaits.waiters = std::make_shared<Waiters>();
            waiters_ = std::static_pointer_cast<Waiters>(awaits.waiters);
            std::unique_lock lock{waiters_->mutex_};
            place_ = waiters_->wakers_.insert(waiters_->wakers_.end(), std::move(waker));
            round_ = waiters_->round_;
            const bool has_callback = std::exchange(waiters_->has_callback_, true);
            lock.unlock();
            if (!has_callback) object.when_ready([waiters = waiters_] { waiters->wake_all(); });
            return true;
        }

    private:
        std::shared_ptr<Waiters> waiters_;
        List::iterator place_;
        std::uint64_t round_ = 0;
    };

    void wake_all() {
        const std::lock_guard lock{mutex_};
        for (const auto& waker : wakers_) waker->wake();
        wakers_.clear();
        has_callback_ = false;
        ++round_;
    }

    // The client's thread takes this mutex, and never that of the object, under which a reader's `flush` may wait.
    std::mutex mutex_;
    List wakers_;
    bool has_callback_ = false;
    std::uint64_t round_ = 0;  // counts the calls of wake_all()
};

}  // namespace millrace::asio::detail
