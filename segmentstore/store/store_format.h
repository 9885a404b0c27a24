// SPDX-License-Identifier: Apache-2.0
//
// The file <directory>/segmentstore.format (docs/formats/container.md) records the permanent choices for a data
// directory: the number of containers, which determines each segment's log, and the identities of its long-term storage
// and journal.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/runtime/runtime.h"
#include "common/runtime/task.h"
#include "segmentstore/log/journal/format.h"
#include "segmentstore/storage/open/open_storage.h"

namespace millrace::segmentstore {

// Rises with kNewestLevel, which a standalone server uses at once.
inline constexpr std::uint32_t kStoreFormat = 9;

struct StoreFormat {
    std::uint32_t containers = 0;
    storage::StorageId storage{};
    // Empty until the journal exists. The store acknowledges nothing before then.
    std::optional<log::StoreUuid> journal;
    std::uint32_t version = kStoreFormat;
};

ByteBuffer encode_store_format(const StoreFormat& format);
// Errors: kCorrupt, kUnsupported (a newer version wrote the file).
Result<StoreFormat> decode_store_format(ByteView bytes);

// Reads the file and changes nothing. Errors: kNotFound (not formatted), kCorrupt, kUnsupported, those of Disk.
Task<Result<StoreFormat>> read_store_format(Runtime runtime, std::string directory);

struct OpenedStore {
    StoreFormat format;
    std::unique_ptr<storage::LongTermStorage> storage;
};

// Checks the data directory and opens the long-term storage at `storage_root`, a location in the format of
// open_storage(). Formats both if they are new. Errors: kFailedPrecondition (another number of containers, another
// store's storage), kNotFound (the storage is gone; is it mounted?), kCorrupt, kUnsupported, those of Disk.
Task<Result<OpenedStore>> open_store(Runtime runtime, std::string directory, std::string storage_root,
                                     std::uint32_t containers);

// Replaces the file atomically. Errors: those of Disk.
Task<Result<void>> write_store_format(Runtime runtime, std::string directory, StoreFormat format);

}  // namespace millrace::segmentstore
