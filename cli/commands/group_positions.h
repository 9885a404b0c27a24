// SPDX-License-Identifier: Apache-2.0
//
// A reader group changes its configuration only by a reset. This lets it keep its positions.
#pragma once

#include "millrace/client.h"

namespace millrace::cli {

// Starts each stream at its stored position and a recreated one at its head, and leaves out deleted ones.
Result<GroupConfig> config_at_stored_positions(Client& client, const GroupName& name);

}  // namespace millrace::cli
