// SPDX-License-Identifier: Apache-2.0
//
// Result<T> holds a value or an Error. Users may compile it as C++20, which has no std::expected. Asio
// default-constructs a result on its exception path, so a default Result holds an internal error, never a value.
#pragma once

#include <memory>
#include <new>
#include <optional>
#include <type_traits>
#include <utility>
#include <variant>  // programs that use the installed headers may rely on it

#include "common/base/check.h"
#include "common/base/error.h"

namespace millrace {

// Prints the error of a result whose value the program has asked for, and aborts.
[[noreturn]] void check_failed(const Error& error);

template <class T>
class [[nodiscard]] Result {
public:
    using value_type = T;

    Result() : Result{Error{ErrorCode::kInternal, "result was never set"}} {}
    Result(T value) : value_(std::move(value)), holds_{kValue} {}      // NOLINT(google-explicit-constructor)
    Result(Error error) : error_{std::move(error)}, holds_{kError} {}  // NOLINT(google-explicit-constructor)

    Result(const Result& other)
        requires std::is_copy_constructible_v<T>
    {
        take(other);
    }
    Result(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T>) { take(std::move(other)); }
    Result& operator=(const Result& other)
        requires std::is_copy_constructible_v<T>
    {
        return *this = Result{other};
    }
    Result& operator=(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T>) {
        if (this == &other) return *this;
        clear();
        take(std::move(other));
        return *this;
    }
    ~Result() { clear(); }

    bool ok() const { return holds_ == kValue; }
    explicit operator bool() const { return ok(); }

    // Unless ok(), these print the error and end the program.
    T& value() & {
        check();
        return value_;
    }
    const T& value() const& {
        check();
        return value_;
    }
    T&& value() && {
        check();
        return std::move(value_);
    }
    T& operator*() & { return value(); }
    const T& operator*() const& { return value(); }
    T&& operator*() && { return std::move(*this).value(); }
    T* operator->() { return &value(); }
    const T* operator->() const { return &value(); }

    // REQUIRES: !ok().
    const Error& error() const& {
        MR_CHECK(holds_ == kError);
        return error_;
    }
    Error&& error() && {
        MR_CHECK(holds_ == kError);
        return std::move(error_);
    }

private:
    // kNothing remains only after a constructor of T has thrown.
    enum Holds : unsigned char { kValue, kError, kNothing };

    void check() const {
        if (!ok()) [[unlikely]]
            check_failed(error());
    }
    template <class Other>
    void take(Other&& other) {
        if (other.holds_ == kValue) {
            ::new (static_cast<void*>(std::addressof(value_))) T(std::forward<Other>(other).value_);
        } else if (other.holds_ == kError) {
            ::new (&error_) Error(std::forward<Other>(other).error_);
        }
        holds_ = other.holds_;
    }
    void clear() {
        if (holds_ == kValue) {
            std::destroy_at(std::addressof(value_));
        } else if (holds_ == kError) {
            error_.~Error();
        }
        holds_ = kNothing;
    }

    // A plain union, because std::variant instantiates dozens of templates for each T, in every file.
    union {
        std::remove_cv_t<T> value_;
        Error error_;
    };
    Holds holds_ = kNothing;
};

template <>
class [[nodiscard]] Result<void> {
public:
    using value_type = void;

    Result() : error_{std::in_place, ErrorCode::kInternal, "result was never set"} {}
    Result(Error error) : error_{std::move(error)} {}  // NOLINT(google-explicit-constructor)

    static Result success() { return Result{Success{}}; }

    bool ok() const { return !error_.has_value(); }
    explicit operator bool() const { return ok(); }
    void value() const {
        if (error_) [[unlikely]]
            check_failed(*error_);
    }

    const Error& error() const& {
        MR_CHECK(!ok());
        return *error_;
    }
    Error&& error() && {
        MR_CHECK(!ok());
        return std::move(*error_);
    }

private:
    struct Success {};
    explicit Result(Success) {}

    std::optional<Error> error_;
};

// The success of an operation without a value: `return ok();`.
inline Result<void> ok() { return Result<void>::success(); }

}  // namespace millrace

#define MR_CONCAT_INNER(a, b) a##b
#define MR_CONCAT(a, b) MR_CONCAT_INNER(a, b)

// MR_TRY(auto x, f()): x = the value of f(), or return its error. In a coroutine: MR_CO_TRY.
#define MR_TRY(declaration, ...) MR_TRY_INNER(return, MR_CONCAT(mr_result_, __COUNTER__), declaration, __VA_ARGS__)
#define MR_CO_TRY(declaration, ...) \
    MR_TRY_INNER(co_return, MR_CONCAT(mr_result_, __COUNTER__), declaration, __VA_ARGS__)
#define MR_TRY_INNER(leave, temporary, declaration, ...) \
    auto temporary = (__VA_ARGS__);                      \
    if (!temporary) [[unlikely]]                         \
        leave std::move(temporary).error();              \
    declaration = std::move(temporary).value()

// Like MR_TRY and MR_CO_TRY, for results without a value.
#define MR_TRY_VOID(...)                                             \
    do {                                                             \
        if (auto mr_result = (__VA_ARGS__); !mr_result) [[unlikely]] \
            return std::move(mr_result).error();                     \
    } while (false)
#define MR_CO_TRY_VOID(...)                                          \
    do {                                                             \
        if (auto mr_result = (__VA_ARGS__); !mr_result) [[unlikely]] \
            co_return std::move(mr_result).error();                  \
    } while (false)
