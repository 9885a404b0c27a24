// SPDX-License-Identifier: Apache-2.0
//
// Metadata store, segment store and controller in one process. The segment store may also be alone.
// Layout of the data directory: LOCK, metadata/, journal/, storage/, secrets/.
#pragma once

#include <cstdint>
#include <functional>

#include "common/base/result.h"
#include "server/settings/server_settings.h"

namespace millrace::server {

enum class ServerParts : std::uint8_t { kAll, kSegmentStore };

// See ServerProcess::run().
int run_standalone(const ServerSettings& settings, ServerParts parts, const std::function<void(const Error&)>& report);

}  // namespace millrace::server
