// SPDX-License-Identifier: Apache-2.0
//
// Gives a part of a process its own network, such as one with TLS.
#pragma once

#include "common/runtime/runtime.h"

namespace millrace {

// Returns the runtime unchanged if `network` is null.
inline Runtime with_network(const Runtime& runtime, Network* network) {
    return {runtime.executor, runtime.clock,    runtime.disk,       network != nullptr ? *network : runtime.network,
            runtime.random,   runtime.blocking, runtime.remote_disk};
}

}  // namespace millrace
