// SPDX-License-Identifier: Apache-2.0
//
// Divides one memory budget among a server's pools (docs/internals/decisions/memory.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/os/machine.h"

namespace millrace::server {

struct ServerSettings;

// The size of each pool in bytes; 0 for a pool that this server does not have.
struct MemoryShares {
    // The memory of an HTTP follower, without its large events.
    static constexpr std::uint64_t kFollowerBytes = 100 << 10;

    std::uint64_t cache = 0;
    std::uint64_t admitted = 0;
    std::uint64_t received = 0;
    std::uint64_t unsent = 0;
    std::uint64_t tables = 0;
    std::uint64_t keyvalue_cache = 0;
    std::uint64_t keyvalue_buffers = 0;
    std::uint64_t http = 0;
    std::uint64_t followers = 0;
    std::uint64_t bookie = 0;
    std::uint64_t uploads = 0;  // to S3
    std::uint64_t kafka = 0;

    std::uint64_t reserve = 0;  // for the process, the allocator and the kernel
    std::uint64_t total = 0;    // of all the above
    // The budget that the shares follow. Empty: they are the settings' values.
    std::optional<MemoryLimit> budget;
};

// `limit` is that of the machine or its control group. The total exceeds the budget if the given settings and the
// smallest size of the other pools do.
MemoryShares divide_memory(const ServerSettings& settings, const std::optional<MemoryLimit>& limit);

// The smallest budget that fits this kind of server, if no setting overrides a share.
std::uint64_t least_memory(const ServerSettings& settings);

// Logs the shares if they follow a budget. Warns if they exceed it or the limit, because the kernel would kill the
// process without a message.
void report_memory(const ServerSettings& settings, const std::optional<MemoryLimit>& limit);

}  // namespace millrace::server
