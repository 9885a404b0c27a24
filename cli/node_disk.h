// SPDX-License-Identifier: Apache-2.0
//
// Turns a node's settings into the options that guard its data directory.
#pragma once

#include "cli/node/disk_guard.h"
#include "cli/node_settings.h"

namespace millrace::cli {

// Leaves `node`, `place` and `on_lost` to the caller.
DiskGuardOptions disk_options(const NodeSettings& settings);

}  // namespace millrace::cli
