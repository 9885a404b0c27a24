// SPDX-License-Identifier: Apache-2.0
//
// Records changes and refusals in the process's audit log (docs/formats/audit.md). Without one, these calls only run
// the work. An entry must hold no secret and no event. Any thread.
//
//     audit::refused({.user = name, .peer = peer, .action = "read", .object = "shop/orders"}, error.detail());
//     co_return co_await audit::change({.user = name, .peer = peer, .action = "seal", .object = "shop/orders"},
//     seal());
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/result.h"
#include "common/runtime/task.h"

namespace millrace::audit {

struct Entry {
    std::string user{};  // empty if the server does not know it
    std::string peer{};  // address and port, as gRPC or Endpoint::to_string() writes them
    std::string action{};
    std::string object{};
    std::string detail{};
};

struct Outcome {
    enum class Kind : std::uint8_t { kDone, kFailed, kUnknown, kRefused };
    Kind kind = Kind::kDone;
    std::string reason{};
};
Outcome outcome_of(const Error& error);

bool is_on();

// Records a refused login or permission. It never waits, and it only counts most entries of a flood.
void refused(const Entry& entry, std::string_view reason);

// The files for what any client can cause at any rate. They have a bounded size, and never stop a change.
enum class Trail : std::uint8_t { kRefusals, kLogins, kOffsets, kStreams };
// Records a success in the manner of refused().
void note(Trail trail, const Entry& entry);
// Records that a user may now read or write a stream. The same entry from the same host has one line in an hour.
inline void opened(const Entry& entry) { note(Trail::kStreams, entry); }

namespace detail {
// Returns the entry's slot.
Task<Result<std::size_t>> begin(Entry entry);
Task<void> end(std::size_t slot, Outcome outcome);
}  // namespace detail

// Makes the entry durable, runs `work`, and records its result. `judge` serves replies that can hold a failure.
// kUnavailable [not applied]: the audit log cannot take the entry, so `work` has not run.
template <class T>
Task<Result<T>> change(Entry entry, Task<Result<T>> work, std::function<Outcome(const Result<T>&)> judge = {}) {
    if (!is_on()) co_return co_await std::move(work);
    MR_CO_TRY(const std::size_t slot, co_await detail::begin(std::move(entry)));
    Result<T> result = co_await std::move(work);
    Outcome outcome = !result ? outcome_of(result.error()) : judge ? judge(result) : Outcome{};
    co_await detail::end(slot, std::move(outcome));
    co_return result;
}

}  // namespace millrace::audit
