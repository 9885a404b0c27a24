// SPDX-License-Identifier: Apache-2.0
//
// Creates, merges and deletes the segments of transactions. Any controller may repeat a merge or a deletion at any
// time, because a merge deletes its source and the store skips a missing one.
// Thread rule: one executor. Lifetime: its arguments outlive it, and it outlives its calls.
#pragma once

#include <functional>

#include "controller/segments/segments.h"
#include "controller/store/transaction_store.h"
#include "controller/transactions/id.h"

namespace millrace::controller::transactions {

using Position = std::map<SegmentId, std::int64_t>;
// Records a writer's event time for the stream's watermarks.
using NoteTime = std::function<Task<Result<void>>(StreamName, std::string writer, std::int64_t time, Position)>;

struct Batch {
    StreamName name;
    store::SharedStream stream;
    std::vector<records::TransactionRecord> transactions;

    Id id_of(const records::TransactionRecord& one) const {
        return Id::of(stream->record.nonce(), one.epoch(), one.number());
    }
};

class SegmentWork {
public:
    SegmentWork(Clock& clock, store::StreamStore& streams, segments::Segments& segments, NoteTime note_time)
        : clock_{clock}, streams_{streams}, segments_{segments}, note_time_{std::move(note_time)} {}

    // Returns the parents of the new segments.
    Task<Result<std::vector<stream::Segment>>> create(StreamName name, store::SharedStream stream, Id id);
    // REQUIRES: the batch is a prefix of the commits admitted to the stream's current epoch.
    Task<Result<void>> merge(Batch batch);
    Task<Result<void>> remove(Batch batch);

private:
    Task<Result<void>> note_times(Batch batch, Position position);
    Deadline deadline() const { return Deadline::after(clock_, std::chrono::seconds{30}); }

    Clock& clock_;
    store::StreamStore& streams_;
    segments::Segments& segments_;
    const NoteTime note_time_;
};

}  // namespace millrace::controller::transactions
