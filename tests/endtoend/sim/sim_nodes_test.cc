// SPDX-License-Identifier: Apache-2.0
//
// Goal: whatever happens to the nodes of a cluster, its bookies, ZooKeeper and the network, each acknowledged event is
// in the stream once and in its key's order. Afterwards the cluster balances itself and regains all copies.
// Method: StreamWorkload on SimNodes, by seed.
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/telemetry/log.h"
#include "tests/endtoend/sim/stream_workload.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

// Show log lines only when a single seed is replayed.
const bool kLogsLittle = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

const StreamWorkload::Options kOnNodes{.plan = {}, .on_nodes = true};

class SimClusterOfNodes : public sim::SeededTest {};

TEST_P(SimClusterOfNodes, KeepsWhatItAcknowledgedAndHealsItself) {
    StreamWorkload workload{seed(), kOnNodes};
    EXPECT_EQ(workload.run(), "");
    RecordProperty("longest_wait_ms", static_cast<int>(workload.longest_wait() / std::chrono::milliseconds{1}));
    // The objects of a killed process live until they are closed.
    expect_error_lines("process is dead");
    expect_error_lines("the storage is away");
    if (workload.disks_fail()) expect_error_lines("i/o error");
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

// Runs seeds until each of the probes has been reached, and returns those that none reached.
std::vector<const char*> never_reached(std::vector<const char*> missing) {
    for (std::uint64_t seed = 1; seed <= 300 && !missing.empty(); ++seed) {
        EXPECT_EQ((StreamWorkload{seed, kOnNodes}.run()), "") << "seed " << seed;
        std::erase_if(missing, [](const char* probe) { return sim::probe_count(probe) > 0; });
    }
    return missing;
}

// The workload must keep reaching the cases that it exists for.
TEST(SimClusterOfNodesRun, ReachesFailoversAndLosses) {
    const std::vector<const char*> cases{"cluster.address_waits",
                                         "cluster.asks_stores",
                                         "cluster.container_declined",
                                         "cluster.eviction_was_wrong",
                                         "cluster.ledger_collected",
                                         "cluster.minority_evicts_nobody",
                                         "cluster.node_evicted",
                                         "cluster.node_is_gone",
                                         "cluster.suspicion_withdrawn",
                                         "disk.doubted",
                                         "endtoend.all_disks_full",
                                         "endtoend.clock_years_ahead",
                                         "endtoend.clock_years_behind",
                                         "endtoend.disk_restored_from_files",
                                         "endtoend.disk_rolled_back_to_snapshot",
                                         "endtoend.disk_wiped",
                                         "endtoend.log_setting_changed",
                                         "endtoend.node_cut_off",
                                         "endtoend.node_stays_dead",
                                         "endtoend.operator_erased",
                                         "endtoend.operator_flushed",
                                         "endtoend.operator_removed_node",
                                         "endtoend.operator_trusted_during_takeover",
                                         "endtoend.zone_crashed",
                                         "endtoend.zone_cut_off",
                                         "endtoend.zone_stays_dead",
                                         "endtoend.zone_wiped",
                                         "storage.call_failed",
                                         "storage.finish_unknown",
                                         "storage.late_removal",
                                         "storage.late_write"};
    EXPECT_EQ(never_reached(cases), std::vector<const char*>{});
}

// A cluster sends too few calls to fill a queue of messages, so faults_test.cc reaches those two faults.
TEST(SimClusterOfNodesRun, ReachesEveryFault) {
    const std::vector<const char*> faults{"sim.disk.call_stalled",
                                          "sim.disk.corrupted_at_crash",
                                          "sim.disk.full",
                                          "sim.disk.name_lost",
                                          "sim.disk.read_failed",
                                          "sim.disk.slow",
                                          "sim.disk.stalled",
                                          "sim.disk.sync_failed",
                                          "sim.disk.write_failed",
                                          "sim.disk.write_lost",
                                          "sim.disk.write_reordered",
                                          "sim.disk.write_torn",
                                          "sim.message.blocked",
                                          "sim.message.dropped",
                                          "sim.message.reordered",
                                          "sim.message.repeated",
                                          "sim.message.returned",
                                          "sim.network.broken",
                                          "sim.network.clogged",
                                          "sim.network.closed_with_bytes_unread",
                                          "sim.network.connect_blocked",
                                          "sim.network.connect_hangs",
                                          "sim.network.connect_refused",
                                          "sim.network.cut",
                                          "sim.network.delay_spike",
                                          "sim.network.half_open",
                                          "sim.network.partitioned",
                                          "sim.network.partitioned_one_way",
                                          "sim.network.process_died_in_silence",
                                          "sim.network.silent_death",
                                          "sim.network.slow_way",
                                          "sim.network.window_full",
                                          "sim.network.writer_waits",
                                          "sim.node.clock_drifts",
                                          "sim.node.crashed",
                                          "sim.node.killed",
                                          "sim.node.paused",
                                          "sim.node.wall_clock_jumped"};
    EXPECT_EQ(never_reached(faults), std::vector<const char*>{});
}

// Whether one of the first seeds reports a violation.
bool is_caught(const char* mistake, std::optional<sim::FaultPlan> plan = std::nullopt) {
    const sim::ScopedMutant mutant{mistake};
    const StreamWorkload::Options options{.plan = plan, .on_nodes = true, .only_built_in_bookies = true};
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        const std::string violation = StreamWorkload{seed, options}.run();
        if (violation.empty()) continue;
        std::fprintf(stderr, "seed %llu: %.300s\n", static_cast<unsigned long long>(seed), violation.c_str());
        return true;
    }
    return false;
}

TEST(SimClusterMutants, AcknowledgingBeforeTheSyncIsCaught) {
    EXPECT_TRUE(is_caught("journal.acknowledge_before_sync", sim::FaultPlan::only({sim::Fault::kDiskSlow})));
}

TEST(SimClusterMutants, ForgettingAFenceIsCaught) { EXPECT_TRUE(is_caught("bookie.fence_in_memory_only")); }

TEST(SimClusterMutants, TrustingARolledBackDiskIsCaught) { EXPECT_TRUE(is_caught("disk.never_doubts")); }

TEST(SimClusterMutants, CollectingWhatARecordLacksIsCaught) { EXPECT_TRUE(is_caught("collector.absence_is_evidence")); }

TEST(SimClusterMutants, CollectingALedgerThatHasOnlyEndedIsCaught) {
    EXPECT_TRUE(is_caught("collector.keeps_only_current"));
}

}  // namespace
}  // namespace millrace::testing
