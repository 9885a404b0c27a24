// SPDX-License-Identifier: Apache-2.0
//
// Loads the lists that a snapshot only names, for tools that need all of them. The results grow with the history, so a
// server that serves clients does not keep them. Thread rule: one executor. Lifetime: references outlive the call.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "segmentstore/state/snapshot.h"
#include "segmentstore/tiering/index_rebuilder.h"

namespace millrace::tiering {

class History {
public:
    History(storage::ObjectStorage& storage, ContainerId container) : storage_{storage}, container_{container} {}

    // The calls go on past an object that is missing or damaged, and note it here. They return all other errors.
    const std::map<container::ObjectId, Error>& lost() const { return lost_; }
    // Returns the error of one lost object, if there is any.
    Result<void> check_whole() const;

    // Makes expand() rebuild the pages of lost indexes. `listed` are the objects of the snapshot that has the rows.
    // lost() then omits an index whose pages were all rebuilt, and objects() adds the members that these pages name.
    void rebuild_lost_indexes(const std::vector<container::ObjectTable::Object>& listed);
    const std::set<container::ObjectId>& rebuilt() const { return rebuilt_; }

    // Replaces the pages with the extents of data that they stand for, and drops those that end at or before `start`.
    // A page of a lost index stays.
    Task<Result<std::vector<container::TieredExtent>>> extents(std::vector<container::TieredExtent> listed,
                                                               std::int64_t start);
    // Adds the members of all indexes, and their members.
    Task<Result<std::map<container::ObjectId, container::ObjectTable::Object>>> objects(
        std::map<container::ObjectId, container::ObjectTable::Object> listed);
    // Makes the snapshot hold the rows of its shelves itself. Returns false if a shelf is lost.
    Task<Result<bool>> unshelve(container::Snapshot& snapshot);
    // Makes the row hold its extents, attributes and time marks itself.
    Task<Result<void>> expand(container::SnapshotSegment& row);

private:
    Result<void> note_lost(container::ObjectId id, const Error& error);
    Task<Result<void>> rebuild_pages(container::SnapshotSegment& row);
    Task<Result<void>> add_run(const container::PastRun& run,
                               std::map<container::AttributeId, std::int64_t>& attributes, container::TimeIndex& times);

    storage::ObjectStorage& storage_;
    const ContainerId container_;
    std::map<container::ObjectId, Error> lost_;
    std::optional<IndexRebuilder::Objects> listed_;  // set if indexes are to be rebuilt
    std::optional<IndexRebuilder> rebuilder_;        // loaded for the first lost page
    std::set<container::ObjectId> rebuilt_;
    std::set<container::ObjectId> beyond_repair_;
};

}  // namespace millrace::tiering
