// SPDX-License-Identifier: Apache-2.0
//
// The copies of a cluster's metadata in its long-term storage (docs/formats/metadata-copy.md).
// Thread rule: one executor. Lifetime: all arguments that are references outlive the call.
#pragma once

#include <string>
#include <vector>

#include "common/metadata/settled_store.h"
#include "common/runtime/runtime.h"
#include "segmentstore/storage/long_term_storage.h"
#include "server/migrate/container_image.h"

namespace millrace::migrate {

inline constexpr std::size_t kCopiesKept = 24;

struct CopyName {
    Generation generation = 0;
    std::uint64_t number = 0;

    // The name for LongTermStorage.
    std::string document() const;
    auto operator<=>(const CopyName&) const = default;
};

// Oldest first.
Task<Result<std::vector<CopyName>>> list_copies(storage::LongTermStorage& storage);

struct StoredCopy {
    CopyName name;
    bool is_new = false;  // false: the newest copy has the same metadata, and is intact
};
Task<Result<StoredCopy>> store_copy(Runtime runtime, metadata::SettledStore& store, std::string settings,
                                    Generation generation, storage::LongTermStorage& storage);

// Stores a copy of a finished cluster's metadata, and removes all but the newest kCopiesKept.
// kFailedPrecondition: there is no such cluster, or `storage` is not its storage.
Task<Result<StoredCopy>> save_metadata(Runtime runtime, metadata::MetadataStore& session,
                                       storage::LongTermStorage& storage);

}  // namespace millrace::migrate
