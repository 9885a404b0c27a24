// SPDX-License-Identifier: Apache-2.0
//
// Finds the process's memory limit: the machine's memory, or a lower cgroup (container) limit.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/settings/server_settings.h"

namespace millrace::server {

struct MemoryLimit {
    std::uint64_t bytes = 0;
    std::string set_by;  // the file that states the limit
};
// Reads the lowest limit, if there is any. Tests pass another file system `root`.
std::optional<MemoryLimit> memory_limit(const std::string& root = "");

// Warns if the settings allow more memory than the limit, because the kernel would kill the process without a message.
void check_memory_settings(const ServerSettings& settings, const std::optional<MemoryLimit>& limit);

}  // namespace millrace::server
