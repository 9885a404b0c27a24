// SPDX-License-Identifier: Apache-2.0
//
// Makes the data directory of a standalone server by a recovery (docs/internals/decisions/recovery.md).
// Thread rule: one executor.
#pragma once

#include <string>

#include "server/recovery/recover.h"

namespace millrace::recovery {

// Returns the number of containers. Servers refuse the directory until the call succeeds, and it can be repeated until
// then. Errors: kFailedPrecondition (a server has used the directory), kInUse, those of recover_cluster() and the disk.
// REQUIRES: the directory exists.
Task<Result<std::uint32_t>> recover_server(Runtime runtime, std::string directory, RecoverRequest request);

}  // namespace millrace::recovery
