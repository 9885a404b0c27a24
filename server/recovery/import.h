// SPDX-License-Identifier: Apache-2.0
//
// Makes a new cluster from the data directory of a stopped standalone server (docs/operate/import.md).
// Thread rule: one executor. Lifetime: the session outlives the call.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/keyvalue/keyvalue.h"
#include "server/node/join.h"

namespace millrace::recovery {

struct ImportRequest {
    std::string data_directory;
    std::string source_storage;  // empty: in the data directory, or the same as the cluster's
    server::ClusterRequest cluster;
    std::shared_ptr<keyvalue::Engine> engine;
    // Called before the import touches the storage in a directory. It may refuse one that a running server uses.
    std::function<Task<Result<void>>(std::string directory)> claim_storage;
    // Returns the server's HistoryMember::place with this storage, which spares the question after a kill.
    std::function<std::uint64_t(const std::string& storage)> history_place = [](const std::string&) { return 0; };
    std::function<void(const std::string&)> progress;
};

// Returns false if an earlier call has imported the directory into this cluster. A call that fails or is killed can be
// repeated. Errors: kInUse (a server runs), kFailedPrecondition, kCorrupt, those of the storages and of ZooKeeper.
Task<Result<bool>> import_directory(Runtime runtime, metadata::MetadataStore& session, ImportRequest request);

}  // namespace millrace::recovery
