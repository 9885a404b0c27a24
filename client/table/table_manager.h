// SPDX-License-Identifier: Apache-2.0
//
// The public classes of millrace/table.h, which carry calls from any thread to the client's executor.
#pragma once

#include <memory>

#include "client/client_core.h"
#include "millrace/table.h"

namespace millrace::client::table {

// The manager must exist until client.close() has completed.
std::unique_ptr<TableManager> make_table_manager(ClientCore& client);

}  // namespace millrace::client::table
