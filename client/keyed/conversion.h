// SPDX-License-Identifier: Apache-2.0
//
// Hands a reader group over to workers with key ranges (docs/formats/workers.md#the-conversion). It may be new, or have
// had ordinary readers or the workers of version 0.7. Each step can be repeated, and several processes may run at once.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include "client/client_core.h"
#include "millrace/reader_group.h"
#include "proto/records/workers.pb.h"

namespace millrace::client::keyed {

// Returns the group's record once a worker with this table may join. kFailedPrecondition says why it may not.
Task<Result<records::WorkersRecord>> admit_worker(ClientCore& client, GroupName group, TableName table, int key_bytes);

// Converts the group with the table that its state names, whatever has happened to its streams.
Task<Result<void>> convert_for_reset(ClientCore& client, GroupName group, TableName table);

}  // namespace millrace::client::keyed
