// SPDX-License-Identifier: Apache-2.0
//
// A transaction's events are partitioned by the key ranges of its epoch. If the stream has scaled since, it rolls: one
// scale brings those ranges back, the transaction merges, and a second scale restores the present ranges. A segment
// that comes back keeps its number, and so shares a container with the transaction's segment. Thread rule: one
// executor.
#pragma once

#include "controller/store/transaction_store.h"

namespace millrace::controller::transactions {

// Stores the intent of the first scale. REQUIRES: Book::needs_roll().
Task<Result<void>> begin_roll(store::StreamStore& streams, StreamName name, store::StoredTransactions state,
                              std::int64_t now_ms);

// See workflow::Participant::end_scale().
Task<Result<records::StreamRecord>> continue_roll(store::StreamStore& streams, StreamName name, store::StoredStream was,
                                                  records::StreamRecord now);

}  // namespace millrace::controller::transactions
