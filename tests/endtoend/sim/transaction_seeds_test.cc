// SPDX-License-Identifier: Apache-2.0
//
// Goal: under crashes, lost replies, scaling and truncation, a transaction's events appear all or not at all, once, and
// in commit order. No segment or record is left over. Method: run StreamWorkload with transactional writers for many
// seeds.
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/telemetry/log.h"
#include "controller/transactions/transaction_metrics.h"
#include "tests/endtoend/sim/stream_workload.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

class SimTransactions : public sim::SeededTest {
protected:
    void run(bool on_nodes) {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        StreamWorkload workload{seed(), {.plan = {}, .on_nodes = on_nodes, .transactions = true}};
        EXPECT_EQ(workload.run(), "");
        expect_error_lines("process is dead");
        if (on_nodes) expect_error_lines("the storage is away");
        if (!workload.disks_fail()) return;
        for (const char* line : {"journal failed", "segment store failed", "i/o error"}) expect_error_lines(line);
    }
};

TEST_P(SimTransactions, AreAtomicAndOrderedOnOneServer) { run(false); }
TEST_P(SimTransactions, AreAtomicAndOrderedInACluster) { run(true); }

INSTANTIATE_TEST_SUITE_P(Seeds, SimTransactions, sim::seeds(20), sim::seed_name);

TEST(SimTransactionsRun, ReachesRollsExpiriesAndRetries) {
    const controller::transactions::TransactionMetrics metrics;
    std::vector<std::pair<const telemetry::Counter*, std::uint64_t>> missing;
    for (const auto* counter : {&metrics.committed, &metrics.rolls, &metrics.expired, &metrics.failures})
        missing.emplace_back(counter, counter->value());
    for (std::uint64_t seed = 1; seed <= 30 && !missing.empty(); ++seed) {
        EXPECT_EQ((StreamWorkload{seed, {.plan = {}, .transactions = true}}.run()), "") << seed;
        std::erase_if(missing, [](const auto& one) { return one.first->value() > one.second; });
    }
    EXPECT_TRUE(missing.empty());
}

}  // namespace
}  // namespace millrace::testing
