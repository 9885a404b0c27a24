// SPDX-License-Identifier: Apache-2.0
//
// `||` for the calls of <millrace/asio.h>. Asio's own operator returns the operand that ends first, and discards the
// result of the other. This one has the same type, but returns the call that has taken effect, whichever ended first.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <variant>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/use_awaitable.hpp>

namespace millrace::asio {

namespace detail {

namespace net = boost::asio;

// A call or a `||` in an expression. Only one call of an expression may take effect, because only one has its result
// returned. All operands run on one strand.
struct Operand {
    bool may_win() const { return !has_won && (!outer || outer->may_win()); }
    void win() {
        for (Operand* operand = this; operand != nullptr; operand = operand->outer.get()) operand->has_won = true;
    }

    std::shared_ptr<Operand> outer;
    bool has_won = false;
};

}  // namespace detail

// An awaitable of Asio that has its own `||`.
template <class T>
class [[nodiscard]] Operation : public boost::asio::awaitable<T> {
public:
    // Passes the operand, and then `arguments`, to a coroutine.
    template <class Coroutine, class... Arguments>
    static Operation of(Coroutine coroutine, Arguments... arguments) {
        const auto operand = std::make_shared<detail::Operand>();
        return Operation{coroutine(operand, std::move(arguments)...), operand};
    }

    Operation(boost::asio::awaitable<T> work, std::shared_ptr<detail::Operand> operand)
        : boost::asio::awaitable<T>{std::move(work)}, operand_{std::move(operand)} {}

    const std::shared_ptr<detail::Operand>& operand() const { return operand_; }

private:
    std::shared_ptr<detail::Operand> operand_;
};

namespace detail {

template <class T>
using ValueOf = std::conditional_t<std::is_void_v<T>, std::monostate, T>;

// As in Asio, a variant on the left grows by one alternative.
template <class Left, class Right>
struct Either {
    using Type = std::variant<Left, Right>;
    static Type from_left(Left& left) { return Type{std::in_place_index<0>, std::move(left)}; }
};
template <class... Left, class Right>
struct Either<std::variant<Left...>, Right> {
    using Type = std::variant<Left..., Right>;
    template <std::size_t kIndex = 0>
    static Type from_left(std::variant<Left...>& left) {
        if constexpr (kIndex + 1 < sizeof...(Left)) {
            if (left.index() != kIndex) return from_left<kIndex + 1>(left);
        }
        return Type{std::in_place_index<kIndex>, std::get<kIndex>(std::move(left))};
    }
};

template <class T>
struct Branch {
    explicit Branch(net::awaitable<T> other) : work{std::move(other)} {}
    explicit Branch(Operation<T> call) : operand{call.operand()}, work{std::move(call)} {}

    net::awaitable<void> run() {
        if constexpr (std::is_void_v<T>) {
            co_await std::move(work);
            result.emplace();
        } else {
            result.emplace(co_await std::move(work));
        }
    }

    std::shared_ptr<Operand> operand = std::make_shared<Operand>();
    net::awaitable<T> work;
    std::optional<ValueOf<T>> result;
};

// Asio's cancellation is not thread-safe, so `work` gets a strand, and its cancellation arrives there.
template <class T>
net::awaitable<T> on_strand(net::awaitable<T> work) {
    const auto strand = net::make_strand(co_await net::this_coro::executor);
    const auto signal = std::make_shared<net::cancellation_signal>();
    const net::cancellation_state cancellation = co_await net::this_coro::cancellation_state;
    if (net::cancellation_slot slot = cancellation.slot(); slot.is_connected()) {
        slot.assign([strand, signal](net::cancellation_type type) {
            net::dispatch(strand, [signal, type] { signal->emit(type); });
        });
    }
    co_return co_await net::co_spawn(strand, std::move(work),
                                     net::bind_cancellation_slot(signal->slot(), net::use_awaitable));
}

template <class T, class U>
net::awaitable<typename Either<ValueOf<T>, ValueOf<U>>::Type> race(Branch<T> left, Branch<U> right) {
    using Type = typename Either<ValueOf<T>, ValueOf<U>>::Type;
    const auto first = co_await on_strand(net::experimental::awaitable_operators::operator||(left.run(), right.run()));
    const bool is_left_better = left.operand->has_won || (!right.operand->has_won && first.index() == 0);
    if (left.result && (is_left_better || !right.result))
        co_return Either<ValueOf<T>, ValueOf<U>>::from_left(*left.result);
    co_return Type{std::in_place_index<std::variant_size_v<Type> - 1>, std::move(right.result).value()};
}

template <class T, class U>
Operation<typename Either<ValueOf<T>, ValueOf<U>>::Type> either(Branch<T> left, Branch<U> right) {
    const auto both = std::make_shared<Operand>();
    left.operand->outer = right.operand->outer = both;
    return {race(std::move(left), std::move(right)), both};
}

}  // namespace detail

template <class T, class U>
auto operator||(Operation<T> left, boost::asio::awaitable<U> right) {
    return detail::either(detail::Branch<T>{std::move(left)}, detail::Branch<U>{std::move(right)});
}
template <class T, class U>
auto operator||(boost::asio::awaitable<T> left, Operation<U> right) {
    return detail::either(detail::Branch<T>{std::move(left)}, detail::Branch<U>{std::move(right)});
}
template <class T, class U>
auto operator||(Operation<T> left, Operation<U> right) {
    return detail::either(detail::Branch<T>{std::move(left)}, detail::Branch<U>{std::move(right)});
}

}  // namespace millrace::asio

// Lets co_spawn() take a function that returns an Operation.
template <class T>
struct boost::asio::detail::awaitable_signature<millrace::asio::Operation<T>> : awaitable_signature<awaitable<T>> {};
