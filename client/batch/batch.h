// SPDX-License-Identifier: Apache-2.0
//
// Divides a stream into batch ranges, and reads one.
#pragma once

#include <memory>
#include <vector>

#include "client/client_core.h"
#include "millrace/batch.h"

namespace millrace::client {

// Call only on the client's executor.
Task<Result<std::vector<BatchRange>>> find_batch_ranges(ClientCore& client, StreamName stream, BatchOptions options);
ReaderOptions batch_reader_options(const BatchRange& range);
// Any thread except the client's.
Result<std::unique_ptr<EventReader>> make_batch_reader(ClientCore& client, const BatchRange& range);

}  // namespace millrace::client
