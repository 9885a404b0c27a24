// SPDX-License-Identifier: Apache-2.0
//
// A node of a cluster as a process: its data directory, its HTTP port, and its sessions with the real ZooKeeper.
// Thread rule: the shard's executor. Lifetime: stop() must have completed before destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/http/http_server.h"
#include "common/telemetry/process_metrics.h"
#include "server/migrate/copy_keeper.h"
#include "server/node/cluster_node.h"
#include "server/node/disk_guard.h"
#include "server/node/join.h"
#include "server/node/process/node_settings.h"
#include "server/process/event_loops.h"
#include "server/security/agreement.h"
#include "server/security/security.h"

namespace millrace::server {

class NodeServer {
public:
    // `settings` are loaded and outlive the server.
    NodeServer(Runtime runtime, const NodeSettings& settings);
    ~NodeServer();

    // Joins or creates the cluster and opens the ports. Waits for ZooKeeper. Call stop() even after a failure.
    Task<Result<void>> start();
    // Serves until end(). Calls `ready` once.
    Task<Result<void>> run(std::function<void()> ready);
    // Ends start() and run() soon.
    void end();
    // Whether run() has ended because the journal failed.
    bool disk_failed() const { return node_ && node_->disk_failed(); }
    // REQUIRES: start() and run() have ended.
    Task<void> stop();

    // "ready controller=HOST:PORT segmentstore=HOST:PORT http=HOST:PORT bookie=HOST:PORT", without the ports
    // that the node has not opened.
    std::string ready_line() const;

private:
    // Empty: the directory is new.
    Task<Result<std::optional<NodeIdentity>>> open_data_directory();
    Task<Result<Cluster>> join(std::optional<NodeIdentity> identity);
    // Returns the node's number, once the data directory may run under it.
    Task<Result<std::uint32_t>> identify(const Cluster& joined, std::optional<NodeIdentity> identity);
    Task<Result<void>> start_roles(Cluster joined, std::uint32_t id);
    // Turns the address that clients use for a segment store into the one that nodes use.
    Endpoint address_inside(const Endpoint& store) const;
    std::uint64_t place() const;
    Task<void> watch_process();
    void warn_of_plain_bookies();
    const telemetry::Health& health();

    const Runtime runtime_;
    const NodeSettings& settings_;
    Security security_;
    EventLoops loops_;
    rest::LocalCalls local_calls_;
    std::unique_ptr<rpc::Rpc> rpc_;
    telemetry::Health health_;
    telemetry::ProcessMetrics process_metrics_;
    std::unique_ptr<DirectoryLock> lock_;
    std::unique_ptr<telemetry::HttpServer> http_;
    metadata::ZooKeeperOptions zookeeper_;
    metadata::KeptSessions sessions_;
    Agreement agreement_{runtime_, sessions_, security_};
    std::uint64_t place_ = 0;
    std::optional<DiskGuard> disk_;
    std::optional<ClusterNode> node_;
    std::optional<migrate::CopyKeeper> copy_keeper_;
    bool ending_ = false;
    Signal stopping_;
    Gate gate_;
};

}  // namespace millrace::server
