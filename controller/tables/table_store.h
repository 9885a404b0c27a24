// SPDX-License-Identifier: Apache-2.0
//
// Key-value tables in the metadata store (docs/formats/controller-metadata.md#key-value-tables-and-deleted-scopes).
// Each change is one transaction.
// Thread rule: one executor. Lifetime: the metadata store and the clock outlive it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "controller/store/stream_store.h"
#include "controller/store/tickets.h"
#include "proto/records/tables.pb.h"

namespace millrace::controller::tables {

inline constexpr int kMaxPartitions = 4096;
inline constexpr int kMaxKeyBytes = 256;

// kInvalidArgument names the limit that the configuration exceeds.
Result<void> check_config(const records::KeyValueTableRecord& record);

struct StoredTable {
    StreamName name;  // has the form of a stream name, but tables have their own namespace
    records::KeyValueTableRecord record;
    metadata::Version version;
    metadata::ChangeId created;

    bool ready() const { return !record.creating() && !record.deleting(); }
};

class TableStore {
public:
    TableStore(metadata::MetadataStore& metadata, Clock& clock) : nodes_{metadata, clock} {}

    Task<Result<std::optional<StoredTable>>> load(StreamName name);
    // Errors: kNotFound if the scope does not exist.
    Task<Result<store::Page>> list(std::string scope, std::string token);
    // Tables that are being created or deleted.
    Task<Result<std::vector<StreamName>>> unfinished();

    // Whether the table is guarded for a group that still exists.
    Task<Result<bool>> is_owned(StoredTable table);

    // The methods below return false if they lose a race. The caller then reads the table again.

    // Assigns numbers to the table's segments. kNotFound: the scope is missing or is being deleted.
    Task<Result<bool>> begin_creation(StreamName name, records::KeyValueTableRecord record, proto::Ticket ticket);
    // Stores the table's owner and guard. The steps of a creation then carry them to its segments. REQUIRES: ready().
    Task<Result<bool>> begin_guard_change(StoredTable table);
    Task<Result<bool>> end_creation(StoredTable table);
    Task<Result<bool>> begin_deletion(StoredTable table);
    Task<Result<bool>> end_deletion(StoredTable table);

private:
    Task<Result<bool>> change(std::vector<metadata::Operation> operations, Purpose purpose);

    metadata::SettledStore nodes_;
    Permits numbering_{1};  // keeps one controller's calls from competing for the counter
};

}  // namespace millrace::controller::tables
