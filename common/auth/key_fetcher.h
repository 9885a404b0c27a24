// SPDX-License-Identifier: Apache-2.0
//
// Keeps an identity provider's public keys up to date. It fetches them on a timer, and sooner when a token names a key
// that the server lacks. After a failure the last good keys stay in force.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "common/auth/bearer.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"

namespace millrace::auth {

// Strangers can cause fetches, so the provider gets at most one in this time.
inline constexpr std::chrono::seconds kKeyFetchPause{5};

struct KeySource {
    std::string name;  // the URL, for messages
    // Returns the provider's document. It must end by itself, and soon after `cancel`.
    std::function<Task<Result<std::string>>()> fetch;
    std::function<void()> cancel;
    std::chrono::nanoseconds refresh_every = std::chrono::minutes{5};
};

class KeyFetcher {
public:
    KeyFetcher(Runtime runtime, KeySource source, std::function<void(BearerKeys)> apply)
        : runtime_{std::move(runtime)}, source_{std::move(source)}, apply_{std::move(apply)} {}

    // Does not wait for the first fetch, because other logins must work while the provider is down.
    void start();
    Task<void> close();

    // Asks for a fetch soon. The result identifies that fetch.
    std::uint64_t ask();
    // Returns whether that fetch, or a later one, has succeeded. Waits for it briefly, unless many callers wait
    // already.
    Task<bool> fetched(std::uint64_t ticket);

    // Says why the last fetch failed. Empty if it succeeded.
    const std::string& trouble() const { return trouble_; }

private:
    Task<void> run();
    Result<void> take(Result<std::string> document);

    const Runtime runtime_;
    const KeySource source_;
    const std::function<void(BearerKeys)> apply_;
    std::optional<std::string> in_force_;
    std::uint64_t begun_ = 0;  // these three count fetches
    std::uint64_t ended_ = 0;
    std::uint64_t succeeded_ = 0;
    bool asked_ = false;
    std::string trouble_;
    Signal wake_;
    Signal fetch_ended_;
    Gate gate_;
};

}  // namespace millrace::auth
