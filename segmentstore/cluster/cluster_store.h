// SPDX-License-Identifier: Apache-2.0
//
// The segment store of a cluster's node: its logs lie on bookies, and it serves the containers that the map assigns to
// it. Thread rule: one executor. Lifetime: close() must have completed before destruction; sessions, view and
// bookies outlive it.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/cluster/view.h"
#include "segmentstore/cluster/assignments.h"
#include "segmentstore/cluster/bookie_probe.h"
#include "segmentstore/cluster/hand_overs.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/log_records.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::segmentstore {

struct ClusterStoreOptions {
    // The store calls `level` and `logs_lack_room` only in follow_map(), and all loops read their last results.
    SegmentStoreOptions store;
    ledger::LogRecordsOptions records;
    ledger::LedgerLogsOptions logs;
    std::unique_ptr<storage::ObjectStorage> storage;
    // Fails when this machine does not have the shared storage now.
    std::function<Task<Result<void>>()> check_storage;
};

class ClusterStore {
public:
    static constexpr std::chrono::seconds kCheckEvery{5};
    // Appends work without the shared storage, so a node keeps its containers through a short outage.
    static constexpr std::chrono::minutes kStorageOutageMax{5};
    // In this time the store reads the log record of each of its containers once.
    static constexpr std::chrono::minutes kOwnerCheckEvery{1};

    ClusterStore(Runtime runtime, metadata::Sessions& sessions, cluster::View& view, ledger::Bookies& bookies,
                 cluster::NodeId node)
        : runtime_{runtime}, sessions_{sessions}, view_{view}, bookies_{bookies}, node_{node} {}

    // Opens the ports, with no container yet. Errors as Network::listen.
    Task<Result<void>> start(ClusterStoreOptions options);
    // See Assignments::follow() and HandOvers::follow(). A container that opens or closes wakes the view's waiters.
    cluster::ContainerReport follow_map(bool leaving, bool is_urgent);
    SegmentStore& store() { return *store_; }
    const SegmentStore& store() const { return *store_; }
    const ledger::LedgerLogs& logs() const { return *logs_; }
    // Whether the other nodes and enough bookies seem to work, but this node reaches too few of the bookies.
    bool has_lost_bookies() const;
    std::string storage_trouble() const { return storage_error_.empty() ? store_->storage_trouble() : storage_error_; }

    Task<void> close();

private:
    Task<Result<void>> may_claim(ContainerId container);
    void follow_bookies();
    bool is_served_reluctantly(ContainerId container) const;
    Task<Result<void>> await_release(ContainerId container);
    Task<Result<void>> confirm_assignment(ContainerId container);
    Task<Result<void>> check_storage();
    Task<void> watch_storage();
    Task<void> watch_isolation();
    Task<bool> is_isolated();
    Task<void> watch_owners(std::string own_name);
    // Returns false if the store is closing.
    Task<bool> wait_for_next_check();

    const Runtime runtime_;
    metadata::Sessions& sessions_;
    cluster::View& view_;
    ledger::Bookies& bookies_;
    const cluster::NodeId node_;
    std::function<Task<Result<void>>()> check_storage_;
    std::uint32_t ack_quorum_ = 0;
    std::unique_ptr<ledger::LogRecords> records_;
    ledger::LedgerLogs* logs_ = nullptr;  // the store owns them
    std::unique_ptr<SegmentStore> store_;
    std::optional<BookieProbe> probe_;
    std::optional<Assignments> assignments_;
    std::optional<HandOvers> hand_overs_;
    std::optional<MonotonicTime> storage_missing_since_;
    std::string storage_error_;
    bool knows_its_containers_ = false;
    FeatureLevel ask_level_;
    std::function<bool()> ask_lack_of_room_;
    std::atomic<std::uint32_t> level_{0};
    std::atomic<bool> lacks_room_{false};
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::segmentstore
