// SPDX-License-Identifier: Apache-2.0
//
// Asks the kernel about this machine and this process. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/telemetry/process_metrics.h"

namespace millrace {

// Returns (name, value) pairs.
std::vector<std::pair<std::string, std::string>> environment_variables();

// Reads this process's statistics from `proc`. Blocks, so do not call it on a shard.
telemetry::ProcessSample sample_process(const std::string& proc = "/proc");

// MemoryLimit::set_by if no control group has a lower limit than the machine.
inline constexpr const char* kMachineMemory = "/proc/meminfo";

struct MemoryLimit {
    std::uint64_t bytes = 0;
    std::string set_by;  // the file that states the limit
};
// The machine's memory, or a lower limit of a control group. Tests pass another file system `root`.
std::optional<MemoryLimit> memory_limit(const std::string& root = "");

// The cores that this process may use, by its affinity and its control group's quota. At least 1.
std::size_t usable_cores();
// The limit on open descriptors. SIZE_MAX: there is none, or it is unknown.
std::size_t descriptor_limit();
// Raises the limit on open descriptors to the hard limit.
void raise_descriptor_limit();

// Empty on failure.
std::string host_name();
// Whether a socket that binds to this numeric address listens on all addresses.
bool is_wildcard_address(const std::string& address);

}  // namespace millrace
