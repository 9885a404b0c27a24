// SPDX-License-Identifier: Apache-2.0
//
// The public state synchronizer: a StateLog on the client's thread, and the application's state on the caller's.
#pragma once

#include <memory>

#include "client/client_core.h"
#include "millrace/state_synchronizer.h"

namespace millrace::client {

Result<std::unique_ptr<StateSynchronizer>> make_synchronizer(ClientCore& client, const StreamName& stream,
                                                             SharedState& state);

}  // namespace millrace::client
