// SPDX-License-Identifier: Apache-2.0
//
// Merges and deletes the segments of transactions. Any controller may repeat a merge or a deletion at any
// time, because a merge deletes its source and the store skips a missing one.
// Thread rule: one executor. Lifetime: its arguments outlive it, and it outlives its calls.
#pragma once

#include <functional>
#include <unordered_map>

#include "controller/segments/segments.h"
#include "controller/store/transaction_store.h"
#include "controller/transactions/id.h"

namespace millrace::controller::transactions {

using Position = std::map<SegmentId, std::int64_t>;
// Records a writer's event time for the stream's watermarks.
using NoteTime = std::function<Task<Result<void>>(StreamName, std::string writer, std::int64_t time, Position)>;

// The index of a segment in its epoch. An epoch with transactions has far fewer than 65,536.
using Place = std::uint16_t;
// The parents that a commit or an abort must visit. Nothing means all of them.
using Visits = std::optional<std::vector<Place>>;

// The segments of an epoch, which all of its transactions share.
struct Parents {
    std::vector<stream::Segment> segments;
    std::unordered_map<SegmentId, Place> places;
    mutable std::string encoded;  // the first createTransaction stores its part of the reply here
};
using SharedParents = std::shared_ptr<const Parents>;

struct Batch {
    StreamName name;
    store::SharedStream stream;
    std::vector<records::TransactionRecord> transactions{};
    std::vector<Visits> visits{};  // one for each transaction

    Id id_of(const records::TransactionRecord& one) const {
        return Id::of(stream->record.nonce(), one.epoch(), one.number());
    }
};

class SegmentWork {
public:
    SegmentWork(Clock& clock, store::StreamStore& streams, segments::Segments& segments, NoteTime note_time)
        : clock_{clock}, streams_{streams}, segments_{segments}, note_time_{std::move(note_time)} {}

    // Remembers the last few epochs, so each stream should have its own copy of this object.
    Task<Result<SharedParents>> parents(StreamName name, store::SharedStream stream, std::uint32_t epoch);
    // REQUIRES: the batch is a prefix of the commits admitted to the stream's current epoch.
    Task<Result<void>> merge(Batch batch);
    Task<Result<void>> remove(Batch batch);
    // The sum of the lengths of the transaction's segments.
    Task<Result<std::int64_t>> size_of(StreamName name, store::SharedStream stream, Id id);

private:
    Task<Result<void>> note_times(Batch batch, Position position);
    Deadline deadline() const { return Deadline::after(clock_, std::chrono::seconds{30}); }

    Clock& clock_;
    store::StreamStore& streams_;
    segments::Segments& segments_;
    const NoteTime note_time_;
    std::map<std::pair<std::uint64_t, std::uint32_t>, SharedParents> epochs_;  // by the stream's nonce and the epoch
};

}  // namespace millrace::controller::transactions
