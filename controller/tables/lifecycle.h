// SPDX-License-Identifier: Apache-2.0
//
// Creates, guards and deletes key-value tables. A change is recorded first, then made in the segment store, then marked
// as finished. Any controller can finish it, and several may do so at once. Thread rule: one executor. Lifetime:
// close() must have completed before destruction.
#pragma once

#include "controller/segments/segments.h"
#include "controller/tables/table_store.h"
#include "controller/workflow/jobs.h"

namespace millrace::controller::tables {

std::vector<stream::Segment> partitions_of(const StoredTable& table);
// SCOPE/GROUP. REQUIRES: the table has an owner.
std::string owner_of(const StoredTable& table);

class Lifecycle {
public:
    Lifecycle(Runtime runtime, TableStore& store, segments::Segments& segments);

    // Returns false if another request has created the table. Errors: kNotFound if the scope does not exist.
    Task<Result<bool>> create(StreamName name, records::KeyValueTableRecord config, proto::Ticket ticket,
                              Deadline deadline);
    // Waits while the table is being created or deleted, so that clients never see an incomplete table.
    Task<Result<std::optional<StoredTable>>> find(StreamName name, Deadline deadline);
    // Never deletes a later table of the same name. Ignores the guard.
    Task<Result<void>> remove(StoredTable table, Deadline deadline);

    // Gives the table to a reader group, and returns when only workers can change it. Creates a missing table unless
    // `key_bytes` is 0. A group gets the states in a freed table only if it `adopts` them.
    // Errors: kNotFound, kInvalidArgument (the keys are too short), kFailedPrecondition (another group's states).
    // REQUIRES: feature level 7.
    Task<Result<StoredTable>> claim(StreamName name, records::TableOwner group, int key_bytes, bool adopts,
                                    Deadline deadline);
    // Ends the guard if it is for the group with this id.
    Task<Result<void>> release(StreamName name, std::string group_id, Deadline deadline);

    // Continues the unfinished changes of all controllers in the background.
    Task<Result<void>> resume();
    void stop() { jobs_.stop(); }
    Task<void> close() { return jobs_.close(); }

private:
    Task<Result<void>> finish_change(StreamName name);
    Task<Result<bool>> finish_creation(StoredTable table);
    Task<Result<void>> begin_guard_change(StoredTable table);
    Task<Result<bool>> set_guards(StoredTable table);
    Task<Result<bool>> finish_deletion(StoredTable table);
    // Returns nothing if the table was deleted, even if a new table now has its name.
    Task<Result<std::optional<StoredTable>>> reload(StoredTable table);
    // `call` takes a segment and a deadline, and returns the store's reply.
    template <class Done, class DoneBefore, class Call>
    Task<Result<void>> ask_partitions(StoredTable table, Call call);
    Task<Result<void>> delete_segments(StoredTable table);

    Runtime runtime_;
    TableStore& store_;
    segments::Segments& segments_;
    workflow::Jobs jobs_;
};

}  // namespace millrace::controller::tables
