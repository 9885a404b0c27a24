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

struct QueueTake {
    int limit = 1;
    std::chrono::nanoseconds wait{0};
    // They travel with the first attempt. The reply has their outcomes.
    std::vector<Queue::Settlement> settlements{};
    // Runs with true before each attempt to lock records, and with false before each wait. The take ends unless it
    // returns true.
    std::function<Task<Result<bool>>(bool takes)> before = nullptr;
};

// The reply's frames are whole and checked. After an error, no delivery counts, if the server could learn of it.
Task<Result<records::QueueReply>> take_from_group(ClientCore& client, GroupName group, QueueTake take);
// Ends the locks of a take whose records will reach no worker, as far as the server answers soon.
Task<void> return_to_group(ClientCore& client, GroupName group, const records::QueueReply& taken);
Task<Result<std::vector<Queue::Outcome>>> settle_in_group(ClientCore& client, GroupName group,
                                                          std::vector<Queue::Settlement> settlements,
                                                          std::chrono::nanoseconds timeout);

Result<std::unique_ptr<Queue>> open_queue(ClientCore& client, const GroupName& group);

}  // namespace millrace::client
