// SPDX-License-Identifier: Apache-2.0
//
// What the kernel says about this machine and this process. Any thread.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "common/telemetry/process_metrics.h"

namespace millrace {

// Returns (name, value) pairs.
std::vector<std::pair<std::string, std::string>> environment_variables();

// Reads this process's statistics from `proc`. Blocks, so do not call it on a shard.
telemetry::ProcessSample sample_process(const std::string& proc = "/proc");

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
