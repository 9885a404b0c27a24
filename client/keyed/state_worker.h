// SPDX-License-Identifier: Apache-2.0
//
// The public worker with state for each key, around a WorkerCore. Any thread except the client's own.
#pragma once

#include "client/client_core.h"
#include "millrace/reader_group.h"

namespace millrace::client::keyed {

Result<std::unique_ptr<StateWorker>> make_state_worker(ClientCore& client, const GroupName& group,
                                                       StateOptions options);

}  // namespace millrace::client::keyed
