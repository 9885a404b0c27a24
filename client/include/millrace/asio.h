// SPDX-License-Identifier: Apache-2.0
//
// Makes the client awaitable in Boost.Asio 1.81 or later (docs/use/event-loops.md). No other header needs Boost.
// Each result arrives on the awaiting coroutine's executor. A call that Asio cancels has had no effect, and throws
// operation_aborted. Any number of coroutines may await one object, on any threads. If a reader or a writer is
// destroyed meanwhile, they get kClosed. The loop and the client may end in either order.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <boost/asio/append.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/system_executor.hpp>

#include "millrace/asio_race.h"
#include "millrace/asio_waits.h"
#include "millrace/client.h"

namespace millrace::asio {

template <class T>
using Awaitable = boost::asio::awaitable<Result<T>>;
// An Awaitable<T> whose result `||` never discards.
template <class T>
using Call = Operation<Result<T>>;

inline constexpr std::chrono::milliseconds kNoTimeout = std::chrono::milliseconds::max();

namespace detail {

using OperandPtr = std::shared_ptr<Operand>;
using AwaitsPtr = std::shared_ptr<AwaitableObject::Awaits>;
using Timeout = std::chrono::duration<double>;

[[noreturn]] inline void throw_cancelled() { throw boost::system::system_error{net::error::operation_aborted}; }
inline bool is_cancelled(const net::cancellation_state& state) {
    return state.cancelled() != net::cancellation_type::none;
}
inline Error destroyed() { return {ErrorCode::kClosed, "the object of this call was destroyed"}; }

// The time since a call of this header last gave this thread back to its loop. A coroutine may change its thread, and
// so must not inline these functions.
class Turn {
public:
    [[gnu::noinline]] static void begin() { began_ = std::chrono::steady_clock::now(); }
    [[gnu::noinline]] static bool is_over() { return std::chrono::steady_clock::now() - began_ > kLongest; }

private:
    static constexpr std::chrono::microseconds kLongest{500};
    static inline thread_local Deadline began_;
};

// Calls `attempt` until it has a result, and sleeps until the object is ready in between.
template <class T, class Object, class Attempt>
Awaitable<T> retry(OperandPtr operand, Object* object, AwaitsPtr awaits, Timeout timeout, Attempt attempt,
                   Result<T> (*timed_out)()) {
    const Deadline deadline = deadline_after(timeout);
    const net::cancellation_state cancellation = co_await net::this_coro::cancellation_state;
    // If a coroutine ends without ever suspending, co_spawn() posts its result, and a rival in Asio's own `||` could
    // overtake that. After a suspension, the attempt and the report are one step.
    if (cancellation.slot().is_connected() || Turn::is_over()) {
        co_await net::post(co_await net::this_coro::executor, net::use_awaitable);
        Turn::begin();
    }
    for (;;) {
        if (is_cancelled(cancellation) || !operand->may_win()) throw_cancelled();
        std::optional<Result<T>> result;
        {
            const std::lock_guard in_use{awaits->mutex};
            if (awaits->is_destroyed) co_return destroyed();
            result = attempt(*object);
        }
        if (result) {
            operand->win();
            co_return std::move(*result);
        }
        if (std::chrono::steady_clock::now() >= deadline) co_return timed_out();
        const bool may_be_ready = co_await Waiters::wait(*object, *awaits, deadline);
        if (!may_be_ready) throw_cancelled();
        Turn::begin();
    }
}

// Carries the result of a call from the client's thread to a sleeping coroutine.
template <class T>
class Reply : public Sleeper {
public:
    using Sleeper::Sleeper;

    Completion<T> callback() const {
        return [result = result_, waker = waker()](Result<T> value) {
            *result = std::move(value);
            waker->wake();
        };
    }
    // REQUIRES: the waker has woken.
    Result<T> take() { return std::move(*result_); }

private:
    const std::shared_ptr<Result<T>> result_ = std::make_shared<Result<T>>();
};

// Such a call cannot be undone once it has begun, so it has won by then.
template <class T, class Start>
Awaitable<T> run_to_end(OperandPtr operand, Start start) {
    if (!operand->may_win()) throw_cancelled();
    Reply<T> reply{co_await net::this_coro::executor};
    operand->win();
    start(reply.callback());
    co_await reply.sleep(false);
    co_return reply.take();
}

// Makes `start` exclude the calls of other coroutines.
template <class Object, class Start>
auto exclusively(Object& object, Start start) {
    if constexpr (std::is_base_of_v<AwaitableObject, Object>) {
        return [awaits = object.awaits(), start = std::move(start)](Completion<void> done) {
            const std::lock_guard in_use{awaits->mutex};
            if (awaits->is_destroyed) return done(destroyed());
            start(std::move(done));
        };
    } else {
        return start;
    }
}

template <class Start>
Awaitable<void> wait_for_flush(OperandPtr /*operand*/, Start start, Timeout timeout) {
    Reply<void> reply{co_await net::this_coro::executor, deadline_after(timeout)};
    start(reply.callback());
    const bool has_ended = co_await reply.sleep();
    if (!has_ended) throw_cancelled();
    if (reply.waker()->is_woken()) co_return reply.take();
    co_return Error{ErrorCode::kTimedOut, "the server has not acknowledged the events in time", Fate::kUnknown};
}

// Ends a take between its attempts to lock records, at the latest when its coroutine is gone.
class TakeControl {
public:
    TakeControl() = default;
    TakeControl(const TakeControl&) = delete;
    TakeControl& operator=(const TakeControl&) = delete;
    ~TakeControl() { stop(); }

    auto goes_on() const {
        // The first attempt always runs, so that a take gets ready records however short a rival's timer is.
        return [state = state_, is_first = true](bool locks) mutable {
            if (std::exchange(is_first, false) && locks) return true;
            State seen = *state;
            return seen != State::kStopped &&
                   state->compare_exchange_strong(seen, locks ? State::kLocking : State::kWaiting);
        };
    }
    // Returns whether an attempt is under way, which may still bring records.
    bool stop() { return state_->exchange(State::kStopped) == State::kLocking; }

private:
    enum class State : std::uint8_t { kWaiting, kLocking, kStopped };
    const std::shared_ptr<std::atomic<State>> state_ = std::make_shared<std::atomic<State>>(State::kLocking);
};

inline Awaitable<std::vector<QueueRecord>> take_records(OperandPtr operand, Queue* queue, AwaitsPtr awaits, int limit,
                                                        std::chrono::milliseconds wait) {
    constexpr std::chrono::seconds kReturnTimeout{2};
    const net::cancellation_state cancellation = co_await net::this_coro::cancellation_state;
    if (is_cancelled(cancellation) || !operand->may_win()) throw_cancelled();
    Reply<std::vector<QueueRecord>> reply{co_await net::this_coro::executor};
    TakeControl control;
    const auto start = [&](const auto& call) {
        const std::lock_guard in_use{awaits->mutex};
        if (!awaits->is_destroyed) call();
        return !awaits->is_destroyed;
    };
    if (!start([&] { queue->take_while(limit, wait, control.goes_on(), reply.callback()); })) co_return destroyed();
    const bool has_ended = co_await reply.sleep();
    if (!has_ended) {
        if (!control.stop()) throw_cancelled();
        const bool throws = co_await net::this_coro::throw_if_cancelled();
        co_await net::this_coro::throw_if_cancelled(false);
        co_await reply.sleep(false);
        co_await net::this_coro::throw_if_cancelled(throws);
    }
    Result<std::vector<QueueRecord>> taken = reply.take();
    const bool has_records = taken && !taken->empty();
    // Only the operator of this library delivers the result of a cancelled operand.
    const bool is_delivered = operand->may_win() && (!is_cancelled(cancellation) || (has_records && operand->outer));
    if (is_delivered) {
        if (has_records) operand->win();
        co_return taken;
    }
    if (has_records) {
        std::vector<Queue::Settlement> returns;
        for (QueueRecord& record : *taken) returns.push_back({std::move(record.receipt), Queue::Verdict::kReturn});
        start([&] { queue->settle_async(std::move(returns), kReturnTimeout, {}); });
    }
    throw_cancelled();
}

// Runs `work` for a completion token of any kind. Only a wait, which has no result, can be cancelled.
template <class Signature, class Token, class T>
auto with_token(net::awaitable<T> work, Token& token) {
    const auto start = [](auto handler, net::awaitable<T> started) {
        net::any_io_executor executor = net::system_executor{};
        if constexpr (std::is_convertible_v<net::associated_executor_t<decltype(handler)>, net::any_io_executor>)
            executor = net::get_associated_executor(handler);
        net::cancellation_slot slot;
        if constexpr (std::is_void_v<T>) slot = net::get_associated_cancellation_slot(handler);
        auto end = [done = std::move(handler)](const std::exception_ptr& thrown, auto... result) mutable {
            if (thrown && !std::is_void_v<T>) std::rethrow_exception(thrown);
            net::dispatch(net::append(std::move(done), std::move(result)...));
        };
        net::co_spawn(executor, std::move(started), net::bind_cancellation_slot(slot, std::move(end)));
    };
    return net::async_initiate<Token, Signature>(start, token, std::move(work));
}

template <class Object>
net::awaitable<void> wait_until_ready(Object* object, AwaitsPtr awaits) {
    co_await Waiters::wait(*object, *awaits, Deadline::max());
}

}  // namespace detail

// Adapts any call that takes a Completion<T>: `start` gets that callback. Once the call has begun, it runs to its end.
// So do those below that have no timeout, and settle().
template <class T, class Start>
Call<T> call(Start start) {
    return Call<T>::of(detail::run_to_end<T, Start>, std::move(start));
}
template <class T, class Start, class Token>
auto call(Start start, Token token) {
    return detail::with_token<void(Result<T>)>(Awaitable<T>{call<T>(std::move(start))}, token);
}

// Completes when a reader, a writer or a worker may be ready, or when Asio cancels the wait.
template <class Object>
boost::asio::awaitable<void> ready(Object& object) {
    return detail::wait_until_ready(&object, object.awaits());
}
template <class Object, class Token>
auto ready(Object& object, Token token) {
    return detail::with_token<void()>(ready(object), token);
}

// Returns the next outcome of an EventReader or a GroupReader. That is kTimedOut only after `timeout`.
template <class Reader>
Call<typename Reader::Next> next(Reader& reader, std::chrono::milliseconds timeout = kNoTimeout) {
    using Next = typename Reader::Next;
    auto attempt = [](Reader& from) {
        std::optional<Result<Next>> found = from.next(std::chrono::milliseconds{0});
        if (found->ok() && (*found)->outcome == Reader::Outcome::kTimedOut) found.reset();
        return found;
    };
    return Call<Next>::of(detail::retry<Next, Reader, decltype(attempt)>, &reader, reader.awaits(), timeout, attempt,
                          [] { return Result<Next>{Next{}}; });
}

// Completes when the writer has accepted the event. kTimedOut: it had no room within `timeout`, and has not.
template <class Rep, class Period>
Call<void> write(EventWriter& writer, std::string routing_key, std::string payload,
                 std::chrono::duration<Rep, Period> timeout, EventWriter::Acknowledged acknowledged = {}) {
    auto attempt = [key = std::move(routing_key), event = std::move(payload),
                    done = std::move(acknowledged)](EventWriter& to) -> std::optional<Result<void>> {
        Result<bool> taken = to.try_write(key, event, done);
        if (!taken) return Result<void>{std::move(taken).error()};
        if (!*taken) return std::nullopt;
        return ok();
    };
    const auto timed_out = []() -> Result<void> {
        return Error{ErrorCode::kTimedOut, "the writer has not taken the event, because earlier ones fill its memory"};
    };
    return Call<void>::of(detail::retry<void, EventWriter, decltype(attempt)>, &writer, writer.awaits(), timeout,
                          std::move(attempt), timed_out);
}
inline Call<void> write(EventWriter& writer, std::string routing_key, std::string payload,
                        EventWriter::Acknowledged acknowledged = {}) {
    return write(writer, std::move(routing_key), std::move(payload), kNoTimeout, std::move(acknowledged));
}

// After a timeout or a cancellation the writer goes on, so the fate of kTimedOut is kUnknown.
inline Call<void> flush(EventWriter& writer, std::chrono::milliseconds timeout = kNoTimeout) {
    auto start = detail::exclusively(writer, [&writer](auto done) { writer.flush(std::move(done)); });
    return Call<void>::of(detail::wait_for_flush<decltype(start)>, std::move(start), timeout);
}

inline Call<std::unique_ptr<GroupReader>> join(GroupManager& groups, GroupName group, GroupReaderOptions options = {}) {
    return call<std::unique_ptr<GroupReader>>(
        [&groups, group, options](auto done) { groups.join_async(group, options, std::move(done)); });
}

inline Call<std::unique_ptr<GroupReader>> join_with_bookmark(GroupManager& groups, GroupName group,
                                                             GroupReaderOptions options = {}) {
    return call<std::unique_ptr<GroupReader>>(
        [&groups, group, options](auto done) { groups.join_with_bookmark_async(group, options, std::move(done)); });
}

// Commits a GroupReader or a Transaction.
template <class Object>
Call<void> commit(Object& object) {
    return call<void>(detail::exclusively(object, [&object](auto done) { object.commit_async(std::move(done)); }));
}

inline Call<void> commit_with(GroupReader& reader, std::vector<Transaction*> transactions) {
    return call<void>(detail::exclusively(
        reader, [&reader, transactions](auto done) { reader.commit_with_async(transactions, std::move(done)); }));
}

inline Call<void> close(GroupReader& reader) {
    return call<void>(detail::exclusively(reader, [&reader](auto done) { reader.close_async(std::move(done)); }));
}

inline Call<std::unique_ptr<Transaction>> begin(TransactionalWriter& writer) {
    return call<std::unique_ptr<Transaction>>([&writer](auto done) { writer.begin_async(std::move(done)); });
}

inline Call<void> abort(Transaction& transaction) {
    return call<void>([&transaction](auto done) { transaction.abort_async(std::move(done)); });
}

// A cancellation waits for the reply to an attempt that is under way.
inline Call<std::vector<QueueRecord>> take(Queue& queue, int limit, std::chrono::milliseconds wait) {
    return Call<std::vector<QueueRecord>>::of(detail::take_records, &queue, queue.awaits(), limit, wait);
}

inline Call<std::vector<Queue::Outcome>> settle(Queue& queue, std::vector<Queue::Settlement> settlements,
                                                std::chrono::milliseconds timeout) {
    return call<std::vector<Queue::Outcome>>(
        [&queue, settlements, timeout](auto done) { queue.settle_async(settlements, timeout, std::move(done)); });
}

}  // namespace millrace::asio
