// SPDX-License-Identifier: Apache-2.0
//
// Goal: a log on bookies keeps what it acknowledged, whatever happens to bookies, ZooKeeper and its owners. Method:
// LedgersWorkload by seed. The checker itself is tried on logs with one rule broken.
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/testing/ledgers_workload.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::ledger {
namespace {

// Show log lines only when a single seed is replayed.
const bool kQuietLedgers = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

class Ledgers : public sim::SeededTest {};

TEST_P(Ledgers, KeepWhatTheyAcknowledged) {
    LedgersWorkload workload{seed()};
    EXPECT_EQ(workload.run(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, Ledgers, sim::seeds(60), sim::seed_name);

class LedgersOverFrames : public sim::SeededTest {};

TEST_P(LedgersOverFrames, KeepWhatTheyAcknowledged) {
    LedgersWorkload workload{seed(), testing::Wire::kFrames};
    EXPECT_EQ(workload.run(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, LedgersOverFrames, sim::seeds(20), sim::seed_name);

class LedgersOnAnotherLoop : public sim::SeededTest {};

TEST_P(LedgersOnAnotherLoop, KeepWhatTheyAcknowledged) {
    LedgersWorkload workload{seed(), testing::Wire::kLanes};
    EXPECT_EQ(workload.run(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, LedgersOnAnotherLoop, sim::seeds(20), sim::seed_name);

TEST(LedgersWorkloadTest, GivesTheSameEventsForTheSameSeed) {
    for (std::uint64_t seed = 100; seed < 103; ++seed) {
        LedgersWorkload first{seed};
        LedgersWorkload second{seed};
        EXPECT_EQ(first.run(), "");
        EXPECT_EQ(second.run(), "");
        EXPECT_EQ(first.digest(), second.digest());
    }
}

TEST(LedgersWorkloadTest, ReachesWhatItIsMeantToReach) {
    LedgersWorkload::Counts sum;
    for (std::uint64_t seed = 200; seed < 230; ++seed) {
        LedgersWorkload workload{seed};
        EXPECT_EQ(workload.run(), "") << "seed " << seed;
        const LedgersWorkload::Counts& counts = workload.counts();
        sum.owners += counts.owners;
        sum.zombies += counts.zombies;
        sum.appends += counts.appends;
        sum.survived_unanswered += counts.survived_unanswered;
        sum.late_answers += counts.late_answers;
        sum.proofs += counts.proofs;
        sum.truncations += counts.truncations;
    }
    std::printf(
        "%llu owners, %llu zombies, %llu entries, %llu unanswered survived, %llu answered late, %llu proofs, %llu "
        "truncations\n",
        static_cast<unsigned long long>(sum.owners), static_cast<unsigned long long>(sum.zombies),
        static_cast<unsigned long long>(sum.appends), static_cast<unsigned long long>(sum.survived_unanswered),
        static_cast<unsigned long long>(sum.late_answers), static_cast<unsigned long long>(sum.proofs),
        static_cast<unsigned long long>(sum.truncations));
    EXPECT_GT(sum.owners, 60u);
    EXPECT_GT(sum.zombies, 20u);
    EXPECT_GT(sum.appends, 2'000u);
    EXPECT_GT(sum.survived_unanswered, 5u);
    EXPECT_GT(sum.proofs, 200u);
    EXPECT_GT(sum.truncations, 50u);
}

// ledger_rules_test.cc scripts the mistakes that random seeds seldom show.
TEST(LedgersMutants, AreCaught) {
    constexpr std::uint64_t kSeedsMax = 2000;
    for (const char* const mistake : {"ledger.ack_out_of_order", "ledger.copy_not_awaited", "ledger.header_on_quorum",
                                      "ledger.proof_in_switch", "ledger.window_ignored"}) {
        const sim::ScopedMutant mutant{mistake};
        std::string violation;
        std::uint64_t seed = 0;
        while (violation.empty() && seed < kSeedsMax) violation = LedgersWorkload{++seed}.run();
        EXPECT_NE(violation, "") << mistake;
        std::printf("%s, seed %llu: %s\n", mistake, static_cast<unsigned long long>(seed), violation.c_str());
    }
}

}  // namespace
}  // namespace millrace::ledger
