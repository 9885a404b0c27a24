// SPDX-License-Identifier: Apache-2.0
//
// A callable that may own move-only values. It may be called as often as its target allows. Unlike in
// std::move_only_function, the target never moves, even while it runs, and calling an empty one ends the process.
#pragma once

#include <memory>
#include <type_traits>
#include <utility>

#include "common/base/check.h"

namespace millrace {

template <class Signature>
class UniqueFunction;

template <class R, class... Args>
class UniqueFunction<R(Args...)> {
public:
    UniqueFunction() = default;
    UniqueFunction(std::nullptr_t) {}  // NOLINT(google-explicit-constructor)

    template <class F>
        requires(!std::is_same_v<std::decay_t<F>, UniqueFunction> &&
                 std::is_invocable_r_v<R, std::decay_t<F>&, Args...>)
    UniqueFunction(F&& f)  // NOLINT(google-explicit-constructor,bugprone-forwarding-reference-overload)
                           // std::make_unique would compile a std::unique_ptr of its own for every lambda.
        : target_{static_cast<Base*>(new Target<std::decay_t<F>>(std::forward<F>(f)))} {}

    explicit operator bool() const { return target_ != nullptr; }
    R operator()(Args... args) {
        MR_CHECK(target_ != nullptr);
        return target_->call(std::forward<Args>(args)...);
    }

private:
    struct Base {
        virtual ~Base() = default;
        virtual R call(Args&&... args) = 0;
    };
    template <class F>
    struct Target final : Base {
        explicit Target(F&& f) : f_{std::move(f)} {}
        explicit Target(const F& f) : f_{f} {}
        R call(Args&&... args) override { return f_(std::forward<Args>(args)...); }
        F f_;
    };
    std::unique_ptr<Base> target_;
};

}  // namespace millrace
