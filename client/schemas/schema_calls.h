// SPDX-License-Identifier: Apache-2.0
//
// Creates the public, blocking schema registry. Any thread except the client's own may call it.
#pragma once

#include "client/client_core.h"
#include "millrace/schemas.h"

namespace millrace::client {

std::unique_ptr<SchemaRegistry> make_schema_registry(ClientCore& client);

}  // namespace millrace::client
