// SPDX-License-Identifier: Apache-2.0
//
// Writes the mark of a storage again (docs/internals/decisions/ownership.md#a-lost-mark). Thread rule: one executor.
#pragma once

#include <string>

#include "common/runtime/runtime.h"

namespace millrace::recovery {

// Returns false if the mark is intact. `directory` is the data directory of the storage's standalone server, or empty.
// Errors: kFailedPrecondition (nothing proves the id, or the directory has another), those of the storage and the disk.
Task<Result<bool>> restore_mark(Runtime runtime, std::string place, std::string directory);

}  // namespace millrace::recovery
