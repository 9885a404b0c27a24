// SPDX-License-Identifier: Apache-2.0
//
// Passes a batch to the client's writers and transactions.
// Thread rule: executor-confined. Lifetime: the arguments outlive the call.
#pragma once

#include "client/writer/writer_core.h"
#include "millrace/transaction.h"
#include "server/events/batch.h"

namespace millrace::server::events {

// Exceeds the memory of all running batches, so a writer never refuses one.
inline constexpr std::size_t kWriterMemoryBytes = 256 * 1024 * 1024;

// Returns when all events are stored. At `ends_at` it fails the writer, which frees the events' memory.
// An error has an unknown fate if some of the events may be stored.
Task<Result<void>> write_batch(Clock& clock, client::WriterCore& writer, const Batch& batch, MonotonicTime ends_at);

// Returns an open transaction that holds the events. It expires unless the caller commits it soon.
Task<Result<TransactionId>> prepare_batch(client::ClientCore& client, const StreamName& stream, const Batch& batch,
                                          MonotonicTime ends_at);

// Commits the transaction if it is open, and waits until readers see it. Returns false if it was aborted.
// kNotFound: the controller does not know it.
Task<Result<bool>> commit_batch(client::ClientCore& client, const StreamName& stream, TransactionId id,
                                MonotonicTime ends_at);

}  // namespace millrace::server::events
