// SPDX-License-Identifier: Apache-2.0
//
// Bounds what the connections of a server with users can hold. A connection is a stranger until a call on it logs in.
// At a limit we end a connection that is already there and never refuse the new one, so a flood cannot shut users out.
// Thread rule: executor-confined.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "common/runtime/clock.h"

namespace millrace::rpc {

struct CallerLimits {
    std::size_t connections = 100'000;  // one more ends a stranger, or else a connection of the user with the most
    // These three count all strangers together. Calls and bytes count from the start of each connection.
    std::size_t strangers = 1024;
    std::size_t stranger_calls = 2048;
    std::size_t stranger_bytes = 16 * 1024 * 1024;
    std::chrono::milliseconds login_time = std::chrono::seconds{30};
    // For calls of strangers and users whose request has not fully arrived. One more cancels the oldest.
    std::size_t incomplete_calls = 4096;
    std::chrono::milliseconds request_time = std::chrono::seconds{30};

    // The limits for a server whose connections may take this many descriptors. Each takes three.
    static CallerLimits within(std::size_t descriptors);
};

class Callers {
public:
    // Maps a Request::peer to the addresses that one machine may own. By default, each address stands alone.
    using NetworkOf = std::function<std::string(std::string_view peer)>;

    explicit Callers(CallerLimits limits, NetworkOf network_of = {})
        : limits_{limits}, network_of_{std::move(network_of)} {}

    // Reports that a call has proved who its caller is. `peer` is that call's Request::peer. `user` is empty for a
    // node.
    void logged_in(const std::string& peer, std::string_view user);

    // The rest is for the server. `name` identifies a connection, and unknown names are ignored. `end` closes the
    // connection, and must not call this object.
    void add(const std::string& name, std::string peer, MonotonicTime now, std::function<void()> end);
    void remove(const std::string& name);
    void count_call(const std::string& name);
    void count_bytes(const std::string& name, std::size_t bytes);
    void end_late_strangers(MonotonicTime now);
    bool is_user(const std::string& name) const { return users_.contains(name); }
    const CallerLimits& limits() const { return limits_; }

private:
    struct Connection {
        std::string peer;
        std::string network;
        MonotonicTime opened;
        std::function<void()> end;
        std::uint64_t turn = 0;  // orders strangers by their arrival, and users by their last call
        std::size_t calls = 0;
        std::size_t bytes = 0;
        std::string user{};
    };
    using Connections = std::map<std::string, Connection>;

    Connections::node_type take_stranger(Connections::iterator stranger);
    void evict_stranger(const std::function<std::size_t(const Connection&)>& weight);
    void evict_user();

    const CallerLimits limits_;
    const NetworkOf network_of_;
    Connections strangers_;
    Connections users_;
    std::size_t stranger_calls_ = 0;
    std::size_t stranger_bytes_ = 0;
    std::uint64_t turns_ = 0;
};

}  // namespace millrace::rpc
