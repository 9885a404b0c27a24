// SPDX-License-Identifier: Apache-2.0
//
// The one way in which ranges change (docs/internals/decisions/workers.md#deals): fence their bookmarks, create those
// of their heirs, and replace the record. Any controller may try any deal. One that fails leaves only fenced bookmarks,
// whose workers then ask for another.
// Thread rule: one executor. Lifetime: the context outlives its users.
#pragma once

#include "controller/bookmarks/bookmarks.h"
#include "controller/store/workers_store.h"
#include "controller/tables/lifecycle.h"
#include "controller/workers/positions.h"

namespace millrace::controller::workers {

struct Context {
    Runtime runtime;
    store::StreamStore& streams;
    bookmarks::Bookmarks& bookmarks;
    tables::Lifecycle& tables;
    store::WorkersStore store{streams};
};

std::string new_range_id(std::uint64_t revision, Random& random);

// Reads the positions without fencing. Those of a missing bookmark are empty.
Task<Result<RangePlaces>> load_places(Context& context, store::StoredWorkers workers,
                                      std::vector<records::RangeTimers>* timers = nullptr);

class Deal {
public:
    Deal(Context& context, store::StoredWorkers was) : context_{context}, was_{std::move(was)}, next_{was_.record} {}

    // Ends the ranges with these indexes, which completes their output. Returns the positions of all that it has ended.
    // A bookmark is missing if the record is outdated, which gives kVersionMismatch, or after a recovery.
    Task<Result<RangePlaces>> fence(std::vector<int> indexes, bool may_be_missing = false);
    Task<Result<RangePlaces>> fence_all(bool may_be_missing = false);

    // The record that finish() stores.
    records::WorkersRecord& next() { return next_; }
    // Adds a range that begins at `places`. Set the inputs first.
    void add(records::RangeRecord heir, const proto::PlacesByStream& places);
    // kVersionMismatch: another change came first.
    Task<Result<void>> finish(std::string reason, std::optional<store::WorkersStore::GroupChange> group = {});

private:
    records::RangeTimers timers_for(const KeyRange& keys) const;

    Context& context_;
    const store::StoredWorkers was_;
    records::WorkersRecord next_;
    store::WorkersStore::NewRanges heirs_;
    std::vector<std::pair<KeyRange, records::RangeTimers>> fenced_;
};

}  // namespace millrace::controller::workers
