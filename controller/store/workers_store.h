// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes the record of a group's workers, and creates and removes the bookmarks of their ranges
// (docs/formats/workers.md). Every write fails with kVersionMismatch if the record has changed or gone since its read.
// Thread rule: one executor. Lifetime: the stream store outlives it.
#pragma once

#include "controller/store/bookmark_store.h"
#include "proto/records/workers.pb.h"

namespace millrace::controller::store {

// An empty child of the record's node. A node that is created again restarts its version, so writes check this one.
std::string workers_nonce_path(const stream::ReaderGroupName& group, std::uint64_t nonce);

struct StoredWorkers {
    stream::ReaderGroupName name;
    records::WorkersRecord record;
    metadata::Stat stat{};

    BookmarkKey bookmark_of(const records::RangeRecord& range) const { return BookmarkKey::of_range(name, range.id()); }
};

class WorkersStore {
public:
    // The encoded first positions of new ranges, by their ids.
    using NewRanges = std::map<std::string, std::string>;
    // A write to the group's own record, in the same transaction.
    struct GroupChange {
        StoredReaderGroup was;
        records::ReaderGroupRecord now;
    };

    explicit WorkersStore(StreamStore& streams) : streams_{streams}, nodes_{streams.metadata_} {}

    // Returns nothing if the group has no such record, or does not exist.
    Task<Result<std::optional<StoredWorkers>>> load(stream::ReaderGroupName name);
    Task<Result<std::optional<metadata::Stat>>> stat(stream::ReaderGroupName name);

    Task<Result<void>> create(stream::ReaderGroupName name, StoredReaderGroup group, records::WorkersRecord record,
                              NewRanges ranges);
    // Gives `now` the next revision.
    Task<Result<void>> replace(StoredWorkers was, records::WorkersRecord now, NewRanges ranges = {},
                               std::optional<GroupChange> group = {});
    // Removes the bookmarks that the record has outlived.
    Task<Result<void>> sweep(StoredWorkers workers);
    // REQUIRES: the record is closed, and the bookmarks of its ranges are fenced.
    Task<Result<void>> remove(StoredWorkers workers);

private:
    Task<Result<void>> remove_bookmarks(StoredWorkers workers, bool all);

    StreamStore& streams_;
    metadata::SettledStore& nodes_;
};

}  // namespace millrace::controller::store
