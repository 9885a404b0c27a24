// SPDX-License-Identifier: Apache-2.0
//
// The copies of a cluster's metadata in its long-term storage (docs/formats/metadata-copy.md).
// Thread rule: one executor. Lifetime: all arguments that are references outlive the call.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/metadata/settled_store.h"
#include "common/runtime/runtime.h"
#include "controller/backup/metadata_copy.h"
#include "proto/records/cluster.pb.h"
#include "segmentstore/storage/long_term_storage.h"
#include "server/recovery/container_image.h"

namespace millrace::recovery {

inline constexpr std::size_t kCopiesKept = 24;
// A larger copy is stored in parts of about this size or less. Later copies share unchanged parts.
inline constexpr std::size_t kCopyPartBytes = 1024 * 1024;

struct CopyName {
    Generation generation = 0;
    std::uint64_t number = 0;

    // The name for LongTermStorage.
    std::string document() const;
    auto operator<=>(const CopyName&) const = default;
};

// Oldest first.
Task<Result<std::vector<CopyName>>> list_copies(storage::LongTermStorage& storage);

// Returns the copy with the nodes of all its parts. kCorrupt: it is damaged, or lacks a part. kUnsupported.
Task<Result<controller::backup::MetadataCopy>> load_copy(storage::LongTermStorage& storage, CopyName name);

// With this memory of its last copy, a process reads only the nodes that have changed since.
struct LastCopy {
    controller::store::ChangeFeed& changes;
    std::optional<CopyName> name{};  // empty: the next copy reads everything
    std::string settings{};
    std::set<std::string> pending{};  // changed paths that the copy may lack
    bool must_store = false;          // the next copy is stored even if nothing has changed
};

struct StoredCopy {
    CopyName name;
    bool is_new = false;  // false: the newest copy has the same metadata, and is intact
};
Task<Result<StoredCopy>> store_copy(Runtime runtime, metadata::SettledStore& store, std::string settings,
                                    Generation generation, storage::LongTermStorage& storage, LastCopy* last = nullptr);

// Returns the settings of the finished cluster that owns `storage`. kFailedPrecondition as save_metadata().
Task<Result<std::string>> read_settings_for(metadata::SettledStore& store, const storage::LongTermStorage& storage);

// Stores a copy of a finished cluster's metadata, and removes all but the newest kCopiesKept.
// kFailedPrecondition: there is no such cluster, or `storage` is not its storage.
Task<Result<StoredCopy>> save_metadata(Runtime runtime, metadata::MetadataStore& session,
                                       storage::LongTermStorage& storage, LastCopy* last = nullptr);

// The settings in a standalone server's copies. A recovery into a cluster takes its defaults from them.
records::ClusterSettings settings_of_server(std::uint32_t containers, const storage::StorageId& storage);
// Like save_metadata(), for the store of a standalone server.
Task<Result<StoredCopy>> save_server_metadata(Runtime runtime, metadata::MetadataStore& session,
                                              storage::LongTermStorage& storage, std::uint32_t containers,
                                              LastCopy* last = nullptr);

}  // namespace millrace::recovery
