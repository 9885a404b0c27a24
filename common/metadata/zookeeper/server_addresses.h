// SPDX-License-Identifier: Apache-2.0
//
// Resolves the names of ZooKeeper's servers, so that ZooKeeper's client gets only numeric addresses. On its own, that
// client counts slow look-ups against the session's timeout, and repeats failed ones without a pause.
// Each name has a look-up of its own, and keeps its last good addresses while it does not resolve.
// Thread rule: the runtime's executor. Lifetime: a look-up cannot be cancelled, so it may outlive this object.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"

namespace millrace::metadata {

// The last good addresses of each name. The sessions of a process share them.
using KnownAddresses = std::map<std::string, std::vector<std::string>>;

class ServerAddresses {
public:
    // The pause between two look-ups of one name.
    static constexpr std::chrono::seconds kPause{1};

    // `answered` runs after each look-up.
    ServerAddresses(Runtime runtime, std::vector<Endpoint> servers, std::shared_ptr<KnownAddresses> known,
                    std::function<void()> answered);
    ~ServerAddresses() { stop(); }

    // Looks the names up again and again, until stop().
    void start();
    void stop();

    // Whether each name has had an answer, good or bad.
    bool is_complete() const;
    // The addresses as ZooKeeper's client takes them; empty if no name has ever resolved.
    std::string list() const;
    // Explains why the first such name has no current address; empty if all have one.
    std::string trouble() const;

private:
    struct State;
    static Task<void> follow(std::shared_ptr<State> state, std::string host);

    const std::shared_ptr<State> state_;
};

}  // namespace millrace::metadata
