// SPDX-License-Identifier: Apache-2.0
//
// The class of millrace/queue.h as coroutines, on any runtime (docs/formats/queue-calls.md).
// Thread rule: executor-confined, except for open_queue(). Lifetime: the client core outlives every call.
#pragma once

#include <functional>

#include "client/client_core.h"
#include "millrace/queue.h"
#include "millrace/reader_group.h"
#include "proto/records/queue_calls.pb.h"

namespace millrace::client {

// Runs with true before each attempt to lock records, and with false before each wait. Its error ends the take.
using BeforeQueueCall = std::function<Task<Result<void>>(bool takes)>;

// The reply's frames are whole and checked.
Task<Result<records::QueueReply>> take_from_group(ClientCore& client, GroupName group, int limit,
                                                  std::chrono::nanoseconds wait, BeforeQueueCall before = nullptr);
Task<Result<std::vector<Queue::Outcome>>> settle_in_group(ClientCore& client, GroupName group,
                                                          std::vector<Queue::Settlement> settlements,
                                                          std::chrono::nanoseconds timeout);

Result<std::unique_ptr<Queue>> open_queue(ClientCore& client, const GroupName& group);

}  // namespace millrace::client
