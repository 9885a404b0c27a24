// SPDX-License-Identifier: Apache-2.0
//
// Finds the history to which the offsets in a group's state belong (docs/formats/positions.md#reader-groups). The state
// names none. But a recovery also ends the history of the group's log, so a log that has not grown since then has
// offsets from before the recovery.
// Thread rule: executor-confined. Lifetime: the client core and the replica outlive every call.
#pragma once

#include "client/group/replica.h"

namespace millrace::client::group {

// Whether the log, which ends at `revision`, has not grown since a recovery. A restore of one moment does not count.
Task<Result<bool>> predates_restore(ClientCore& client, GroupName group, std::int64_t revision);
// The history of the group's offsets in this stream.
Task<Result<std::uint32_t>> history_in(ClientCore& client, StreamName stream, bool predates);

// Call this before any write to the log, except that of a reset. kFailedPrecondition: the group lies behind lost
// events.
Task<Result<void>> check_group_history(ClientCore& client, const Replica& replica);

}  // namespace millrace::client::group
