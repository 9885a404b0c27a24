// SPDX-License-Identifier: Apache-2.0
//
// Saves the cluster's metadata in long-term storage at intervals. Every segment store has a keeper, and the one with
// the lowest number does the work. The leader cannot, because a plain controller has no storage.
// A standalone server has a keeper if its storage can outlive its data directory.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; the view outlives the keeper.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/cluster/view.h"
#include "common/runtime/permits.h"
#include "controller/cluster/cluster_changes.h"
#include "segmentstore/storage/long_term_storage.h"
#include "server/recovery/metadata_copies.h"

namespace millrace::recovery {

class CopyKeeper {
public:
    CopyKeeper(Runtime runtime, rpc::Rpc& rpc, const cluster::View& view, cluster::NodeId node,
               std::unique_ptr<storage::LongTermStorage> storage, std::chrono::nanoseconds period);
    // For a standalone server. `metadata` outlives the keeper.
    CopyKeeper(Runtime runtime, metadata::MetadataStore& metadata, std::uint32_t containers,
               std::unique_ptr<storage::LongTermStorage> storage, std::chrono::nanoseconds period);

    // Reads all metadata and stores a new copy, even if nothing has changed or another node is responsible. The copy
    // shows a backup that it reads the storage of the servers that it has flushed.
    Task<Result<void>> save_now();
    // Why copies have failed for a whole period; empty if they have not.
    std::string trouble() const;
    // How long ago the last good copy began, or else this node became responsible. Empty while another node is.
    std::optional<std::chrono::nanoseconds> age() const;
    // Close the session first, or this waits for a copy that is being read.
    Task<void> close();

private:
    Task<void> run();
    bool is_responsible() const;
    Task<Result<void>> save();

    const Runtime runtime_;
    const cluster::View* const view_ = nullptr;  // null in a standalone server
    const cluster::NodeId node_ = cluster::kNoNode;
    const std::unique_ptr<storage::LongTermStorage> storage_;
    const std::chrono::nanoseconds period_;
    std::optional<controller::ClusterChanges> changes_;
    LastCopy last_{changes_ ? *changes_ : controller::store::ChangeFeed::none()};
    std::function<Task<Result<StoredCopy>>()> store_;
    std::optional<MonotonicTime> failing_since_;
    std::optional<MonotonicTime> current_at_;
    std::string error_;
    Permits saving_{1};
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::recovery
