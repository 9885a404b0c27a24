// SPDX-License-Identifier: Apache-2.0
//
// An operator who runs the commands of `millrace cluster` and `millrace storage` against simulated nodes, without a
// look at their health. A command runs in the background, and may fail or give up. Thread rule: the world's thread.
// Lifetime: the world and the nodes outlive it.
#pragma once

#include <functional>

#include "server/node/cluster_operator.h"
#include "tests/endtoend/sim/sim_nodes.h"

namespace millrace::testing {

class SimOperator {
public:
    SimOperator(sim::World& world, SimNodes& nodes) : world_{world}, nodes_{nodes}, host_{world.add_node("console")} {}
    // Runs the world until all commands have ended.
    ~SimOperator();

    void flush();
    void erase();
    void trust_disks();
    // Repeats `cluster remove` until the cluster accepts it or `latest` has come. Then runs `trust-disks` if `trusts`.
    void remove(cluster::NodeId node, MonotonicTime latest, bool trusts);

private:
    using Command = std::function<Task<void>(server::ClusterOperator&, Deadline)>;

    void run(Command command);
    Task<void> connect_and_run(Command command);

    sim::World& world_;
    SimNodes& nodes_;
    sim::Node& host_;
    std::size_t running_ = 0;
};

}  // namespace millrace::testing
