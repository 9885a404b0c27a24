// SPDX-License-Identifier: Apache-2.0
//
// Goal: whatever happens to the nodes of a cluster, its bookies, ZooKeeper and the network, each acknowledged event is
// in the stream once and in its key's order. Afterwards the cluster balances itself and regains all copies.
// Method: StreamWorkload on SimNodes, by seed.
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/telemetry/log.h"
#include "tests/endtoend/sim/stream_workload.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

// Log lines are of interest when one seed is replayed.
const bool kLogsLittle = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

const StreamWorkload::Options kOnNodes{.plan = {}, .mutations = {}, .on_nodes = true};

class SimClusterOfNodes : public sim::SeededTest {};

TEST_P(SimClusterOfNodes, KeepsWhatItAcknowledgedAndHealsItself) {
    StreamWorkload workload{seed(), kOnNodes};
    EXPECT_EQ(workload.run(), "");
    // The objects of a killed process live until they are closed.
    expect_error_lines("process is dead");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimClusterOfNodes, sim::seeds(100), sim::seed_name);

TEST(SimClusterOfNodesRun, EndsOnTheSameDigestForTheSameSeed) {
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        StreamWorkload first{seed, kOnNodes};
        StreamWorkload second{seed, kOnNodes};
        EXPECT_EQ(first.run(), second.run());
        EXPECT_EQ(first.digest(), second.digest()) << "seed " << seed;
    }
}

// The workload must keep reaching the cases that it exists for.
TEST(SimClusterOfNodesRun, ReachesFailovers) {
    std::vector<const char*> missing{"cluster.node_is_gone", "cluster.address_waits", "cluster.asks_stores",
                                     "cluster.container_declined"};
    for (std::uint64_t seed = 1; seed <= 300 && !missing.empty(); ++seed) {
        EXPECT_EQ((StreamWorkload{seed, kOnNodes}.run()), "") << "seed " << seed;
        std::erase_if(missing, [](const char* probe) { return sim::probe_count(probe) > 0; });
    }
    EXPECT_EQ(missing, std::vector<const char*>{});
}

}  // namespace
}  // namespace millrace::testing
