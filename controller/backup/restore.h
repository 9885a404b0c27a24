// SPDX-License-Identifier: Apache-2.0
//
// Fits metadata to the fact that it and all segments have gone back to one moment
// (docs/formats/positions.md#restore). Clients may hold positions and transactions that the backup does not know.
// Thread rule: the store's executor. Lifetime: the store outlives the call.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "common/metadata/metadata_store.h"
#include "common/runtime/runtime.h"
#include "controller/store/histories.h"

namespace millrace::controller::backup {

// Empty if the segment is missing.
using LengthOf = std::function<Task<std::optional<std::int64_t>>(std::string segment)>;

struct RestoreHooks {
    std::optional<metadata::Check> guard;  // each write includes it
    std::function<void(const StreamName&, const store::HistoryEnd&)> on_end;
};

// Ends the history of every stream at its tail. Retires the ids of transactions and the versions of bookmarks that the
// lost time may have given out. Safe to repeat. REQUIRES: no controller runs, and no segment grows meanwhile.
Task<Result<void>> note_restore(Runtime runtime, metadata::MetadataStore& metadata, LengthOf length_of,
                                RestoreHooks hooks = {});

}  // namespace millrace::controller::backup
