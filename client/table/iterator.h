// SPDX-License-Identifier: Apache-2.0
//
// Merges the sorted partitions of a table. The iterator holds one page of each partition.
#pragma once

#include "client/table/table_core.h"

namespace millrace::client::table {

// The next key of the same length. REQUIRES: there is one.
std::string key_after(std::string key);

Result<std::unique_ptr<TableIterator>> make_iterator(std::shared_ptr<TableCore> core, const TableScan& scan);

// Like Table::size(). Runs on the client's executor, as does the next function.
Task<Result<std::uint64_t>> count_entries(std::shared_ptr<TableCore> core);

// Returns the first `count` rows of the spans as they are stored, perhaps without their values.
Task<Result<std::vector<TableEntry>>> first_keys(std::shared_ptr<TableCore> core, std::vector<Span> spans,
                                                 std::size_t count);

}  // namespace millrace::client::table
