// SPDX-License-Identifier: Apache-2.0
//
// Runs the servers that a benchmark compares in turn. Each is a child process, and all keep their files under one
// directory.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "tests/bench/server_process.h"

namespace millrace::bench {

enum class Kind { kStore, kNull, kRedis };
const char* name_of(Kind kind);

struct Running {
    std::unique_ptr<ServerProcess> process;
    std::uint16_t port = 0;
};

class BenchServers {
public:
    // Creates the directory.
    BenchServers(std::string millrace, std::string directory);

    bool has_redis() const { return has_redis_; }
    // The servers available on this machine. The order rotates each round, so that none always gets a warm machine.
    std::vector<Kind> turns(int round) const;

    // Starts a server and waits until it is ready. `more` holds extra options for a store. A store reuses the previous
    // store's data; other servers start empty.
    Running start(Kind kind, const std::vector<std::string>& more = {}) const;
    void clear_store() const;

    // Returns the results of `millrace bench limits` on this machine.
    nlohmann::json limits() const;

private:
    Running start_redis() const;
    std::string path(const char* name) const { return directory_ + "/" + name; }

    const std::string millrace_;
    const std::string directory_;
    bool has_redis_ = false;
};

}  // namespace millrace::bench
