// SPDX-License-Identifier: Apache-2.0
//
// Makes a cluster with contents in an empty path of ZooKeeper. Until the last step, /cluster holds a note instead of
// the settings, and nodes refuse to join (docs/formats/zookeeper.md). Every write checks the note's version, so a new
// attempt fences earlier ones.
// Thread rule: one executor. Lifetime: the session outlives this object.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "controller/backup/restore.h"
#include "controller/backup/tree.h"
#include "proto/records/cluster.pb.h"
#include "segmentstore/storage/long_term_storage.h"
#include "server/recovery/container_image.h"

namespace millrace::recovery {

// The note that an unfinished attempt leaves in /cluster.
struct Attempt {
    std::string command;        // "cluster import" or "admin recover"
    std::string source;         // the id that the source's storage had, in hex
    Generation generation = 0;  // of the source
    records::ClusterSettings settings;
};

class NewCluster {
public:
    // `place` names the path in messages.
    NewCluster(Runtime runtime, metadata::MetadataStore& session, std::string place);

    // Call this first. kFailedPrecondition: the path has nodes that belong to no cluster.
    Task<Result<void>> look();
    // At most one of these is set; neither if the path is empty.
    const std::optional<Attempt>& unfinished() const { return unfinished_; }
    const std::optional<records::ClusterSettings>& finished() const { return finished_; }
    // Explains why a command cannot use the path. REQUIRES: it is not empty.
    Error occupied() const;

    // Writes the note, and removes what an earlier attempt has written. REQUIRES: !finished().
    Task<Result<void>> begin(Attempt attempt);
    // Writes the controller's nodes, and a log for each anchor.
    Task<Result<void>> fill(controller::backup::Tree nodes, const std::vector<Bytes>& anchors, Generation generation);
    // See controller::backup::note_restore(). It follows fill().
    Task<Result<void>> note_restore(controller::backup::LengthOf length_of, controller::backup::RestoreHooks hooks);
    // Stores the first copy of the metadata, so that the storage alone can restore the cluster from the start.
    Task<Result<void>> store_first_copy(storage::LongTermStorage& storage, Generation generation);
    // Replaces the note of an unfinished attempt with the cluster's settings. REQUIRES: unfinished().
    Task<Result<void>> finish();

private:
    Error explain(Error error) const;

    const Runtime runtime_;
    metadata::SettledStore store_;
    const std::string place_;
    std::optional<Attempt> unfinished_;
    std::optional<records::ClusterSettings> finished_;
    metadata::Check guard_;
};

// Gives the storage the id that the settings name. Servers that know it by another id can no longer change it, and
// stop.
Task<Result<void>> hand_storage_to(const records::ClusterSettings& settings, storage::LongTermStorage& storage);

}  // namespace millrace::recovery
