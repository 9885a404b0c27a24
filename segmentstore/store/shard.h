// SPDX-License-Identifier: Apache-2.0
//
// The part of a segment store that runs on one event loop: some of the connections, and perhaps some of the containers
// with their cache and tables. A store with one loop has one shard. See docs/internals/decisions/loops.md.
// Thread rule: the shard's loop. The main loop constructs a shard and sets it up, before that loop first uses it.
// Lifetime: the host's close() and close_sessions() must have completed before destruction.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/telemetry/rate_limit.h"
#include "common/transport/connection_options.h"
#include "segmentstore/container/container.h"
#include "segmentstore/store/back_pressure.h"
#include "segmentstore/store/container_host.h"
#include "segmentstore/store/placement.h"
#include "segmentstore/store/segment_store.h"
#include "segmentstore/store/server_metrics.h"
#include "segmentstore/store/session_factory.h"
#include "segmentstore/tables/shared.h"
#include "segmentstore/topics/large_map.h"

namespace millrace::segmentstore {

// The size of the store's largest map of keys. It exists only during a cleaning.
std::size_t key_map_bytes(const SegmentStoreOptions& options);

// All shards of a store use this object, so it must outlive them. Any thread.
struct ShardCommons {
    const SegmentStoreOptions& options;
    const bool with_journal;
    const std::size_t loops;
    const std::size_t container_loops;  // the first loops run the containers
    const std::vector<std::size_t> loop_of =
        millrace::loops::place_containers(options.containers, container_loops, with_journal);
    ServerMetrics metrics{};
    const std::shared_ptr<MemoryBudget> received = std::make_shared<MemoryBudget>(options.received_bytes_max);
    const std::shared_ptr<std::atomic<std::size_t>> table_hot_bytes = std::make_shared<std::atomic<std::size_t>>();
    std::atomic<std::size_t> admitted_bytes{0};
    topics::LargeMap large_map{key_map_bytes(options)};
};

class Shard {
public:
    // The state of a shard at one moment.
    struct Report {
        bool is_full = false;  // a container refuses appends
        std::string storage_trouble;
        std::string compaction_trouble;
        std::string halted;
        std::string refusals;
        std::string scrub_stall;
        std::size_t unknown_objects = 0;
        std::uint64_t segments = 0;
        std::uint64_t untiered_bytes = 0;
        std::size_t cache_bytes = 0;
        std::size_t admitted_bytes = 0;
        std::size_t idle_buffer_bytes = 0;
        transport::ConnectionCounters connections;
    };

    // The main loop has the number 0.
    Shard(Runtime runtime, ShardCommons& commons, std::size_t loop);
    ~Shard();

    // Call this first. It lets the shard's sessions reach the containers of the other shards.
    void connect(std::deque<Shard>& shards);
    // Call this next, once for each port.
    void add_factory(std::unique_ptr<SessionFactory> factory) { factories_.push_back(std::move(factory)); }
    // Lets the shard run containers. `logs` and `storage` belong to its loop, and must outlive it.
    void make_host(log::Logs& logs, storage::ObjectStorage& storage, ContainerHost::Options options,
                   ContainerHost::Events events);

    const Runtime& runtime() const { return runtime_; }
    const ShardCommons& commons() const { return commons_; }
    ServerMetrics& metrics() { return commons_.metrics; }
    transport::ConnectionResources& connections() { return connections_; }
    // Null if the shard runs no containers.
    ContainerHost* host() const { return host_.get(); }
    ContainerDirectory& containers() { return containers_; }
    container::AdmissionCredits& credits() { return credits_; }
    const container::AdmissionCredits& credits() const { return credits_; }
    container::DataCache& cache() { return cache_; }
    BackPressure& pressure() { return pressure_; }

    // Whether clients should look for the container at another store. Always false outside a cluster.
    bool is_elsewhere(ContainerId id) const;
    void learn_containers() { knows_its_containers_ = true; }
    // Reports a connection that closed because its peer sent bad input or stopped reading.
    void report_bad_peer(const std::string& peer, const Error& reason);

    // Serves a connection that already belongs to this loop, and calls `ended` afterwards.
    void start_session(std::size_t port, std::unique_ptr<ByteStream> stream, UniqueFunction<void()> ended);
    // These call SessionFactory's methods for the ports, which take turns in an eviction.
    bool evict_one();
    void redirect_writers(ContainerId container);
    void set_cache_budget(std::size_t bytes);
    Report report() const;

    // Stops reading requests. Admitted ones still commit and get their replies.
    void stop_intake();
    void disconnect_clients();
    Task<void> close_sessions();

private:
    void set_reports();

    const Runtime runtime_;
    ShardCommons& commons_;
    transport::ConnectionResources connections_;
    RateLimit bad_peers_ = kPeerLogLimit;
    container::AdmissionCredits credits_;
    container::DataCache cache_;
    const tiering::Pace& pace_ = cache_.pace();
    ContainerDirectory containers_;
    BackPressure pressure_;
    std::vector<std::unique_ptr<SessionFactory>> factories_;  // indexed by port
    std::size_t evicted_from_ = 0;  // the port that was last asked to make room for a connection
    std::optional<tables::Shared> tables_;
    std::unique_ptr<topics::CleanerShared> cleaners_;
    std::unique_ptr<ContainerHost> host_;
    bool knows_its_containers_ = commons_.options.knows_its_containers;
    std::list<std::unique_ptr<ShardSession>> sessions_;
    Gate session_gate_;
};

}  // namespace millrace::segmentstore
