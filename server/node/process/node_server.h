// SPDX-License-Identifier: Apache-2.0
//
// A node of a cluster as a process: its data directory, its ports, and its sessions with the real ZooKeeper.
#pragma once

#include <functional>

#include "common/base/result.h"
#include "server/node/process/node_settings.h"

namespace millrace::server {

// See ServerProcess::run().
int run_node(const NodeSettings& settings, const std::function<void(const Error&)>& report);

}  // namespace millrace::server
