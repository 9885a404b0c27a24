// SPDX-License-Identifier: Apache-2.0
//
// The network in memory belongs to the machine's thread, and each client has a thread of its own. So a client gets a
// network and an Rpc that carry each call to the machine's thread.
#pragma once

#include <memory>
#include <string>

#include "server/in_memory/machine.h"

namespace millrace::in_memory {

// The client keeps the machine alive. `host` must be unique. Any thread except the machine's.
Result<std::unique_ptr<Client>> connect_client(const std::shared_ptr<Machine>& machine, const std::string& host,
                                               const ClientOptions& options);

}  // namespace millrace::in_memory
