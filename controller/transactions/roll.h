// SPDX-License-Identifier: Apache-2.0
//
// A transaction's events are partitioned by the key ranges of its epoch. If the stream has scaled since, it rolls: one
// scale brings those ranges back, the transaction merges, and a second scale restores the present ranges. A segment
// that comes back keeps its number, and so shares a container with the transaction's segment. Thread rule: one
// executor.
#pragma once

#include "controller/store/transaction_store.h"

namespace millrace::controller::transactions {

// Stores the intent of the first scale. If it `renews`, it also replaces the segments that both epochs have.
// REQUIRES: Book::needs_roll().
Task<Result<void>> begin_roll(store::StreamStore& streams, StreamName name, store::StoredTransactions state,
                              std::int64_t now_ms, bool renews);

// Takes the next step to give the commits open segments, after a client has sealed one of `epoch`, as the writer of a
// byte stream may do. A merge deletes its source, so the commits go on where they have stopped.
Task<Result<void>> replace_sealed(store::StreamStore& streams, StreamName name, std::uint32_t epoch,
                                  std::int64_t now_ms);

// See workflow::Participant::end_scale().
Task<Result<records::StreamRecord>> continue_roll(store::StreamStore& streams, StreamName name, store::StoredStream was,
                                                  records::StreamRecord now);

}  // namespace millrace::controller::transactions
