// SPDX-License-Identifier: Apache-2.0
//
// What commands check before they change a storage that servers may be using (docs/operate/copies.md).
// Thread rule: one executor. Lifetime: all arguments that are references outlive the call.
#pragma once

#include <string>

#include "server/recovery/metadata_copies.h"

namespace millrace::recovery {

// kFailedPrecondition names the nodes that still run on `storage`.
Task<Result<void>> refuse_living_cluster(Runtime runtime, storage::LongTermStorage& storage);

// kFailedPrecondition: a server on another copy of the standalone data directory `directory` runs on the storage at
// `place`, or has changed it. The caller holds the directory's lock.
Task<Result<void>> refuse_other_history(Runtime runtime, std::string directory, std::string place,
                                        std::uint64_t history_place);

// Like save_metadata(), after the checks of a starting node.
Task<Result<StoredCopy>> save_metadata_as_visitor(Runtime runtime, metadata::MetadataStore& session, std::string place);

// Makes the storage at `place` the cluster's own, whatever other histories have done to it and whatever it lacks.
// kFailedPrecondition: a copy of the cluster runs on it, or the cluster's nodes run on another copy of it.
Task<Result<void>> trust_storage(Runtime runtime, metadata::MetadataStore& session, std::string place);

}  // namespace millrace::recovery
