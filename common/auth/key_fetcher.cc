// SPDX-License-Identifier: Apache-2.0
#include "common/auth/key_fetcher.h"

#include <algorithm>

#include "common/runtime/backoff.h"
#include "common/telemetry/log.h"

namespace millrace::auth {
namespace {

// A waiting call holds one of the server's places for calls, and its client retries anyway.
constexpr std::chrono::seconds kWaitForKeys{2};
constexpr std::size_t kWaitingForKeysMax = 16;

}  // namespace

void KeyFetcher::start() {
    gate_.spawn(runtime_.executor, [this] { return run(); });
}

Task<void> KeyFetcher::close() {
    gate_.shut();
    if (source_.cancel) source_.cancel();
    wake_.notify_all();
    fetch_ended_.notify_all();
    co_await gate_.close();
}

std::uint64_t KeyFetcher::ask() {
    // The provider may have answered a running fetch before it made the key.
    if (!std::exchange(asked_, true)) wake_.notify_all();
    return begun_ + 1;
}

Task<bool> KeyFetcher::fetched(std::uint64_t ticket) {
    const MonotonicTime end = runtime_.clock.now() + kWaitForKeys;
    while (ended_ < ticket && !gate_.closed() && fetch_ended_.waiting() < kWaitingForKeysMax) {
        if (!co_await fetch_ended_.wait_until(runtime_.clock, end)) break;
    }
    co_return succeeded_ >= ticket;
}

Task<void> KeyFetcher::run() {
    Clock& clock = runtime_.clock;
    Backoff after_failure{kKeyFetchPause, std::chrono::minutes{1}};
    while (!gate_.closed()) {
        asked_ = false;
        ++begun_;
        Result<std::string> document = co_await source_.fetch();
        if (gate_.closed()) co_return;
        const Result<void> taken = take(std::move(document));
        ended_ = begun_;
        std::chrono::nanoseconds rest = source_.refresh_every;
        if (taken) {
            succeeded_ = begun_;
            trouble_.clear();
            after_failure.reset();
        } else {
            std::string trouble = "JWT keys of " + source_.name + ": " + taken.error().detail() +
                                  (in_force_ ? "; the last good keys stay in force" : "; no bearer token logs in yet");
            if (trouble_.empty()) MR_LOG_WARN("keys not fetched", {"reason", trouble});
            trouble_ = std::move(trouble);
            rest = std::min<std::chrono::nanoseconds>(rest, after_failure.next());
        }
        fetch_ended_.notify_all();

        const MonotonicTime ended = clock.now();
        while (!gate_.closed()) {
            const MonotonicTime due =
                ended + (asked_ ? std::min<std::chrono::nanoseconds>(rest, kKeyFetchPause) : rest);
            if (clock.now() >= due) break;
            co_await wake_.wait_until(clock, due);
        }
    }
}

Result<void> KeyFetcher::take(Result<std::string> document) {
    if (!document) return std::move(document).error();
    // New keys make the authenticator verify every token again.
    if (*document == in_force_) return ok();
    MR_TRY(BearerKeys keys, BearerKeys::parse(*document));
    MR_LOG_INFO("keys fetched", {"url", source_.name}, {"keys", keys.size()});
    apply_(std::move(keys));
    in_force_ = std::move(*document);
    return ok();
}

}  // namespace millrace::auth
