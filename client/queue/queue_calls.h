// SPDX-License-Identifier: Apache-2.0
//
// The class of millrace/queue.h as coroutines, on any runtime (docs/formats/kafka-queues.md#the-call-for-workers).
// Thread rule: executor-confined, except for the last two functions. Lifetime: the client core outlives every call.
#pragma once

#include <functional>
#include <span>

#include "client/client_core.h"
#include "millrace/queue.h"
#include "millrace/reader_group.h"
#include "proto/records/queue_calls.pb.h"

namespace millrace::client {

struct QueueTake {
    int limit = 1;
    std::chrono::nanoseconds wait{0};
    // They outlive the take, and travel with its first attempt. The reply has an outcome for each.
    std::span<const Queue::Settlement> settlements{};
    // Runs with true before each attempt to lock records, and with false before each wait. The take ends unless it
    // returns true.
    std::function<Task<Result<bool>>(bool takes)> before = nullptr;
    bool takes_runs = false;
    std::uint64_t worker = 0;  // the same in all takes of one worker; 0: unknown
    // The caller may leave at any time. Its last wait stays at the server, and may get another worker's wake-up. So the
    // waits begin short, and grow.
    bool may_leave = false;
};

// The reply's frames are whole and checked. After an error, no delivery counts, if the server could learn of it.
Task<Result<records::QueueReply>> take_from_group(ClientCore& client, GroupName group, QueueTake take);
// Ends the locks of a take whose records will reach no worker, as far as the server answers soon.
Task<void> return_to_group(ClientCore& client, GroupName group, const records::QueueReply& taken);
// `settlements` outlives the call.
Task<Result<std::vector<Queue::Outcome>>> settle_in_group(ClientCore& client, GroupName group,
                                                          std::span<const Queue::Settlement> settlements,
                                                          std::chrono::nanoseconds timeout);

// Unlike open_queue(), it does not check that the group exists.
std::unique_ptr<Queue> make_queue(ClientCore& client, GroupName group, std::uint64_t worker = 0);
Result<std::unique_ptr<Queue>> open_queue(ClientCore& client, const GroupName& group);

}  // namespace millrace::client
