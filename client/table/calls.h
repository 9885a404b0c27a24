// SPDX-License-Identifier: Apache-2.0
//
// The controller's calls that involve key-value tables.
// Thread rule: executor-confined. Lifetime: the controller client outlives every call.
#pragma once

#include "client/control/controller_client.h"
#include "client/table/layout.h"

namespace millrace::client::table {

Task<Result<bool>> create_table(ControllerClient& controller, TableName name, TableConfig config);
Task<Result<Layout>> fetch_layout(ControllerClient& controller, TableName name);
Task<Result<std::vector<std::string>>> list_tables(ControllerClient& controller, std::string scope);
Task<Result<void>> delete_table(ControllerClient& controller, TableName name);
Task<Result<void>> delete_scope_recursive(ControllerClient& controller, std::string scope);

}  // namespace millrace::client::table
