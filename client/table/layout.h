// SPDX-License-Identifier: Apache-2.0
//
// A table's key lengths and partitions: checks a caller's keys and turns them into requests. Immutable; any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/model/segment_name.h"
#include "common/wire/messages/tables.h"
#include "millrace/table.h"

namespace millrace::client::table {

struct Partition {
    SegmentId id;
    double high = 1.0;  // the highest key position in this partition
};

// Padded keys of one partition, with their conditions and values.
struct Batch {
    SegmentId partition;
    std::vector<wire::TableEntry> entries;
    std::size_t bytes = 0;
};

// The padded keys of one partition from `from` to `to`, both included.
struct Span {
    SegmentId partition;
    std::string from;
    std::string to;
};

struct Layout {
    TableName name;
    TableConfig config;
    std::vector<Partition> partitions;   // sorted by `high`; the last one has 1.0
    std::optional<std::string> group{};  // see Table::group()
    // A worker passes the table's guard, and sees the rows as they are stored.
    bool writes_as_worker = false;

    // Whether the functions below take and give the real keys of states, and leave out the workers' other rows.
    bool shows_states() const { return group && !writes_as_worker; }
    // The same table with its rows as they are stored.
    Layout rows() const { return {name, config, partitions}; }

    // The name under which the stores know the table's segments.
    StreamName stream() const { return {name.scope, name.table + "_kvtable"}; }
    std::size_t key_bytes() const {
        return static_cast<std::size_t>(config.primary_key_bytes) +
               static_cast<std::size_t>(config.secondary_key_bytes);
    }

    // Returns the index in `partitions`.
    std::size_t partition_of(std::string_view padded_primary) const;

    // The errors are those that millrace/table.h lists.
    Result<Batch> batch(const TableKey& key, std::optional<std::string_view> value = {},
                        TableVersion expected = {}) const;
    Result<Batch> batch(const std::vector<TablePut>& puts) const;
    Result<Batch> batch(const std::vector<TableRemoval>& removals) const;
    // With shows_states(), the spans hold more than the scan selects; see shown().
    Result<std::vector<Span>> spans(const TableScan& scan) const;

    // REQUIRES: the key has key_bytes() bytes.
    TableEntry entry(SegmentId partition, const wire::TableEntry& stored) const;
    // Returns a result of entry() as users see it, or nothing if the scan leaves it out. Errors: a damaged row.
    Result<std::optional<TableEntry>> shown(TableEntry row, const TableScan& scan = {}) const;
};

}  // namespace millrace::client::table
