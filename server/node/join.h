// SPDX-License-Identifier: Apache-2.0
//
// All nodes of a cluster share its settings in ZooKeeper, its long-term storage, and BookKeeper's root. The first node
// makes these (docs/formats/zookeeper.md); later ones must agree with them.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/base/tunable.h"
#include "common/cluster/settings.h"
#include "common/metadata/sessions.h"
#include "common/model/container_count.h"
#include "common/runtime/runtime.h"
#include "proto/records/cluster.pb.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/node/identity.h"

namespace millrace::server {

struct ClusterRequest {
    static constexpr TunableNumber kCopies{.initial = 3, .min = 2, .max = 7};
    static constexpr TunableNumber kAcks{.initial = 2, .min = 2, .max = 7};

    std::string place;                     // the cluster's ZooKeeper address, for messages
    std::string data_directory;            // for messages
    std::optional<NodeIdentity> identity;  // set if the node has joined before
    std::string storage_root;              // empty for a controller, which cannot make a cluster
    // For a new cluster. An existing one must have the same values where the user gave them.
    std::uint32_t containers = kContainerCount.initial;
    std::uint32_t copies = kCopies.initial;
    std::uint32_t acks = kAcks.initial;
    bool containers_given = false;
    bool copies_given = false;
    bool acks_given = false;
    // For a new cluster only: `millrace cluster set log` changes it later.
    cluster::LogKind log = cluster::LogKind::kBuiltIn;
    bool lacks_security_setting = false;
    // If set, a node or an import creates a cluster only after this has succeeded. A recovery does not ask.
    std::function<Task<Result<void>>()> admit_new{};
};

struct Cluster {
    records::ClusterSettings settings;
    std::unique_ptr<storage::LongTermStorage> storage;  // null for a controller

    ClusterId id() const;
};

// Waits while ZooKeeper is unreachable or another node creates the cluster.
// Errors: kFailedPrecondition (a resource belongs to another cluster, or a setting differs), kNotFound (the storage is
// missing), kUnsupported, kCorrupt, kClosed (the sessions were closed), those of Disk.
Task<Result<Cluster>> join_cluster(Runtime runtime, metadata::Sessions& sessions, ClusterRequest request);

// With a new id, password and range of ledger ids.
records::ClusterSettings new_cluster_settings(Runtime runtime, const ClusterRequest& request,
                                              const storage::StorageId& storage);

// kFailedPrecondition: the storage is missing or is not this cluster's. `settings` outlives the call.
Task<Result<std::unique_ptr<storage::LongTermStorage>>> open_cluster_storage(Runtime runtime, std::string root,
                                                                             const records::ClusterSettings& settings);

// Reserves a node number: `wanted`, or a new one if that is 0. Errors: kClosed, kCorrupt.
Task<Result<std::uint32_t>> new_node_number(Runtime runtime, metadata::Sessions& sessions, std::uint32_t wanted);

}  // namespace millrace::server
