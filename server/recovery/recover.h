// SPDX-License-Identifier: Apache-2.0
//
// Makes a new cluster from the long-term storage and the disks of a lost one (docs/operate/backup.md).
// Thread rule: one executor. Lifetime: the session outlives the call.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/keyvalue/keyvalue.h"
#include "controller/backup/reconcile.h"
#include "server/node/join.h"

namespace millrace::recovery {

struct SavedMoment;

struct RecoveryReport {
    struct Container {
        std::string snapshot;          // empty: there is none
        std::int64_t complete_ms = 0;  // all data stored before this wall time is present; 0: unknown
        std::uint64_t segments = 0;
        std::int64_t lost_bytes = 0;  // bytes known to have existed; later ones leave no trace
    };

    std::string copy;  // the document with the metadata
    std::int64_t copy_ms = 0;
    std::vector<Container> containers;
    std::vector<controller::backup::RecoveredStream> streams;
    std::vector<controller::backup::Finding> findings;
    bool has_read_logs = false;
    bool is_moment = false;   // everything is as it was at `copy_ms`
    bool has_damage = false;  // an object or a copy of the metadata is missing or damaged
    std::string stored_as;    // the document that keeps this report; empty in a dry run
};

struct RecoverRequest {
    // The lost cluster's settings apply where the user gave none.
    server::ClusterRequest cluster;
    bool log_given = false;
    bool verify = false;
    // Gets the report before the cluster opens, and returns the text to keep in the storage. An error ends the call.
    std::function<Result<std::string>(const RecoveryReport&)> report;
    // Data directories of the lost cluster's nodes, which the call only reads. REQUIRES: no node runs on them.
    // Or that of one standalone server, whose metadata store the call opens.
    std::vector<std::string> node_directories{};
    bool force = false;                          // takes the storage even from nodes that still run
    std::shared_ptr<keyvalue::Engine> engine{};  // opens the metadata of standalone servers
    // If set, the storage has the objects of this moment, and the call restores it.
    const SavedMoment* moment = nullptr;
};

// Without a session it only reports, and changes nothing. A call that fails or is killed can be repeated.
// Errors: kFailedPrecondition, kNotFound (the storage has no metadata), kUnsupported, those of the storage and of
// ZooKeeper.
Task<Result<void>> recover_cluster(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request);
// The same, for a storage that is open already.
Task<Result<void>> recover_cluster(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request,
                                   std::unique_ptr<storage::LongTermStorage> storage);

}  // namespace millrace::recovery
