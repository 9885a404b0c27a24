// SPDX-License-Identifier: Apache-2.0
//
// Fits the metadata of a standalone server to the fact that its directory comes from a backup
// (docs/formats/positions.md#restore). Clients may hold positions and transactions that the backup does not know.
// Thread rule: the store's executor. Lifetime: the store outlives the call.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "common/metadata/metadata_store.h"
#include "common/runtime/runtime.h"

namespace millrace::controller::backup {

// Empty if the segment is missing.
using LengthOf = std::function<Task<std::optional<std::int64_t>>(std::string segment)>;

// Ends the history of every stream at its tail, and retires the ids of its transactions. Safe to repeat.
// REQUIRES: no controller runs, and no segment grows meanwhile.
Task<Result<void>> note_restore(Runtime runtime, metadata::MetadataStore& metadata, LengthOf length_of);

}  // namespace millrace::controller::backup
