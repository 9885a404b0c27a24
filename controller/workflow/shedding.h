// SPDX-License-Identifier: Apache-2.0
//
// Removes the epochs and watermarks that a stream's head has left behind
// (docs/internals/decisions/scaling.md#the-history-of-a-stream).
// Thread rule: one executor. Lifetime: the store outlives it, and it outlives its calls.
#pragma once

#include <cstdint>
#include <functional>

#include "controller/store/cuts.h"

namespace millrace::controller::workflow {

// No stream has this many epochs, so with this value all of them stay.
inline constexpr std::uint64_t kAllEpochs = stream::kMaxEpoch;

class Shedding {
public:
    // REQUIRES: 1 <= epochs_before_head <= kAllEpochs.
    Shedding(store::StreamStore& store, std::uint64_t epochs_before_head)
        : store_{store}, epochs_before_head_{static_cast<std::int32_t>(epochs_before_head)} {}

    using TruncateMarks = std::function<Task<Result<void>>(StreamName, metadata::ChangeId created, stream::Cut head)>;
    void set_truncate_marks(TruncateMarks truncate) { truncate_marks_ = std::move(truncate); }

    // Returns the stream as it is afterwards. Errors: as for StreamStore::update().
    // REQUIRES: the segments before the head are deleted, and no scale is running.
    Task<Result<store::StoredStream>> shed(StreamName name, store::StoredStream stream);

private:
    // Returns the oldest epoch whose key ranges a present or future transaction has.
    Task<Result<std::int32_t>> oldest_for_transactions(StreamName name, store::SharedStream stream);

    store::StreamStore& store_;
    TruncateMarks truncate_marks_;
    const std::int32_t epochs_before_head_;
};

}  // namespace millrace::controller::workflow
