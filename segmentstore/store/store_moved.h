// SPDX-License-Identifier: Apache-2.0
//
// After an import into a cluster, segmentstore.format has a form that every server refuses (docs/formats/container.md).
#pragma once

#include <array>
#include <optional>
#include <string>

#include "segmentstore/store/store_format.h"

namespace millrace::segmentstore {

struct MovedStore {
    storage::StorageId storage{};  // the id that the storage had before
    std::array<std::byte, 16> cluster{};
};

// Empty: the directory was not imported. Errors: those of Disk.
Task<Result<std::optional<MovedStore>>> read_store_moved(Runtime runtime, std::string directory);
// Keeps the file's old contents beside it. Errors: those of read_store_format().
Task<Result<void>> mark_store_moved(Runtime runtime, std::string directory, MovedStore moved);

}  // namespace millrace::segmentstore
