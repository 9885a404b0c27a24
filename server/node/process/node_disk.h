// SPDX-License-Identifier: Apache-2.0
//
// The command line's side of guarding a node's data directory: options and advice.
#pragma once

#include "server/node/disk_guard.h"
#include "server/node/process/node_settings.h"

namespace millrace::server {

// Leaves `node`, `place` and `on_lost` to the caller.
DiskGuardOptions disk_options(const NodeSettings& settings);

// Adds what to do to the error of a journal that cannot be opened.
Error damaged_journal(const Error& error, std::uint32_t node);

}  // namespace millrace::server
