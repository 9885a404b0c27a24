// SPDX-License-Identifier: Apache-2.0
//
// Merges the sorted partitions of a table. The iterator holds one page of each partition.
#pragma once

#include "client/table/table_core.h"

namespace millrace::client::table {

Result<std::unique_ptr<TableIterator>> make_iterator(std::shared_ptr<TableCore> core, const TableScan& scan);

}  // namespace millrace::client::table
