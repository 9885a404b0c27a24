// SPDX-License-Identifier: Apache-2.0
//
// The servers that a simulated workload runs against: one store with its controller (SimCluster), or the nodes of a
// cluster (SimNodes). Thread rule: the world's thread. Lifetime: the world outlives them; stop() before destruction.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/runtime/network.h"
#include "common/sim/rpc/sim_rpc.h"
#include "tests/endtoend/sim/reply_faults.h"
#include "tests/sim/fault_plan.h"

namespace millrace::testing {

class WholeLogs;

class SimServers {
public:
    static constexpr std::uint16_t kControllerPort = 9090;
    static constexpr std::uint16_t kStorePort = 12345;

    struct Counts {
        std::uint64_t kills = 0;
        std::uint64_t power_cuts = 0;
        std::uint64_t fail_stops = 0;
        std::uint64_t failed_starts = 0;
        std::uint64_t container_moves = 0;
    };

    virtual ~SimServers() = default;

    // Starts all server programs. They begin to serve a little later.
    virtual void start() = 0;
    virtual bool serving() const = 0;
    // Whether the servers are serving, with nothing left to repair or move.
    virtual bool at_rest() const { return serving(); }
    // Describes the garbage that the servers keep and the promises that they broke; empty if there is none. Garbage
    // collection takes some time.
    virtual std::string audit() const { return ""; }
    // Replays each log from its first entry, and returns what went wrong. REQUIRES: the servers began with empty logs.
    virtual std::string replay_logs() = 0;
    // Stops the servers cleanly, and waits. REQUIRES: nothing fails any more.
    virtual void stop() = 0;

    // The machines into which faults may be injected.
    virtual std::vector<sim::FaultTarget> targets() = 0;
    // Turns the faults that are specific to these servers on or off.
    virtual void set_own_faults(bool on) = 0;
    // From now on no operator changes anything.
    virtual void faults_have_ended() {}
    sim::RpcFaults& rpc_faults() { return *rpc_faults_; }
    std::shared_ptr<const sim::RpcFaults> shared_rpc_faults() const { return rpc_faults_; }
    // Faults in the replies of segment stores.
    ReplyFaults& reply_faults() { return *reply_faults_; }
    std::shared_ptr<const ReplyFaults> shared_reply_faults() const { return reply_faults_; }

    virtual std::vector<Endpoint> controllers() const = 0;
    // REQUIRES: serving().
    virtual Endpoint store_of(const std::string& segment) const = 0;
    virtual std::vector<std::string> metadata_paths() const = 0;
    // Describes the servers' state, for a test's timeout message.
    virtual std::string describe() const = 0;
    const Counts& counts() const { return counts_; }

protected:
    const std::shared_ptr<sim::RpcFaults> rpc_faults_ = std::make_shared<sim::RpcFaults>();
    const std::shared_ptr<ReplyFaults> reply_faults_ = std::make_shared<ReplyFaults>();
    Counts counts_;
    std::shared_ptr<WholeLogs> whole_logs_;
};

}  // namespace millrace::testing
