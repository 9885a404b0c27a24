// SPDX-License-Identifier: Apache-2.0
//
// The manifests in a place for backups (docs/formats/backup.md). A backup exists once its manifest does.
// Thread rule: one executor. Lifetime: all arguments that are references outlive the call.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/recovery/document_pair.h"
#include "server/recovery/metadata_copies.h"

namespace millrace::recovery {

struct Manifest {
    std::uint64_t number = 0;
    Generation generation = 0;
    controller::backup::MetadataCopy metadata;             // its time is that of the backup
    std::map<storage::ObjectName, std::uint64_t> objects;  // with their sizes; 0: the backup has no intact copy
    std::string moment = {};                               // empty: the backup is not one moment

    std::uint64_t bytes() const;
    // Whether it has all objects, and a moment if its servers could take one.
    bool is_complete() const;
    // kCorrupt.
    Result<std::uint32_t> containers() const;
};

// Is called after each object.
using CopyProgress = std::function<void(std::size_t done, std::size_t objects)>;
// Each copy holds up to 8 MiB of memory, and two keep a disk busy while the others wait for S3.
inline constexpr std::size_t kCopiesAtOnce = 4;

// Opens the place for the backups of `source`. Creates it if it is new or empty, and `approve` succeeds.
// kFailedPrecondition: it holds something else.
Task<Result<std::unique_ptr<storage::LongTermStorage>>> claim_backups(Runtime runtime, std::string place,
                                                                      storage::StorageId source,
                                                                      std::function<Task<Result<void>>()> approve);
// Opens it for reading. kNotFound: it has no finished backup.
Task<Result<std::unique_ptr<storage::LongTermStorage>>> open_backups(Runtime runtime, std::string place);

// Oldest first.
Task<Result<std::vector<std::uint64_t>>> list_manifests(storage::LongTermStorage& backups);
// One intact copy is enough. kNotFound, kCorrupt, kUnsupported.
Task<Result<Manifest>> load_manifest(storage::LongTermStorage& backups, std::uint64_t number,
                                     PairCheck* both = nullptr);
// kAlreadyExists: another run has taken the number.
Task<Result<void>> store_manifest(storage::LongTermStorage& backups, Manifest manifest);
Task<Result<void>> remove_manifest(storage::LongTermStorage& backups, std::uint64_t number);

// Takes a storage that a killed command has formatted, but not yet given its first document in `folder`. False, without
// a change, if the storage has anything else, or if a server or cluster has claimed it.
// With `only_looks` it takes nothing, and so cannot see a claim in S3.
Task<Result<bool>> adopt_blank(Runtime runtime, storage::LongTermStorage& storage, std::string folder,
                               bool only_looks = false);

}  // namespace millrace::recovery
