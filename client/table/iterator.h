// SPDX-License-Identifier: Apache-2.0
//
// Merges the sorted partitions of a table. The iterator holds one page of each partition.
#pragma once

#include "client/table/table_core.h"

namespace millrace::client::table {

Result<std::unique_ptr<TableIterator>> make_iterator(std::shared_ptr<TableCore> core, const TableScan& scan);

// Returns the first `count` entries of the spans, without their values. Runs on the client's executor.
Task<Result<std::vector<TableEntry>>> first_keys(std::shared_ptr<TableCore> core, std::vector<Span> spans,
                                                 std::size_t count);

}  // namespace millrace::client::table
