// SPDX-License-Identifier: Apache-2.0
//
// Goal: whatever happens to the controller, segment store and network, each acknowledged event is in the stream once,
// in its key's order, across splits and merges; nothing is left over and nothing hangs. Method: run StreamWorkload for
// many seeds. Clients with one broken rule test the workload itself.
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/telemetry/log.h"
#include "tests/endtoend/sim/stream_workload.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

// Show log lines only when a single seed is replayed.
const bool kQuiet = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

class SimEndToEnd : public sim::SeededTest {};

TEST_P(SimEndToEnd, KeepsWhatItAcknowledgedOnceAndInOrder) {
    StreamWorkload workload{seed()};
    EXPECT_EQ(workload.run(), "");
    // A killed process's objects live until the test destroys them, and may still log errors.
    expect_error_lines("process is dead");
    if (workload.disks_fail()) {
        for (const char* line :
             {"journal failed", "segment store failed", "committed bytes cannot be read error=\"i/o error"}) {
            expect_error_lines(line);
        }
    }
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimEndToEnd, sim::seeds(100), sim::seed_name);

TEST(SimEndToEndRun, EndsOnTheSameDigestForTheSameSeed) {
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        StreamWorkload first{seed};
        StreamWorkload second{seed};
        StreamWorkload other{seed + 1'000'000};
        EXPECT_EQ(first.run(), "");
        EXPECT_EQ(second.run(), "");
        EXPECT_EQ(other.run(), "");
        EXPECT_EQ(first.digest(), second.digest()) << "seed " << seed;
        EXPECT_EQ(first.acked(), second.acked());
        EXPECT_NE(first.digest(), other.digest());
    }
}

// The workload must keep reaching these cases.
constexpr const char* kToBeReached[] = {
    "endtoend.metadata.died_after_write",
    "endtoend.reader_goes_on_from_position",
    "endtoend.reply_doubled",
    "endtoend.reply_late",
    "endtoend.reply_lost",
    "endtoend.reader_was_truncated",
    "endtoend.scale_failed",
    "endtoend.writer_gave_up",
    "endtoend.writer_was_truncated",
};

TEST(SimEndToEndRun, MeetsWhatItIsThereFor) {
    std::vector<std::string> missing;
    SimServers::Counts sum;
    std::uint64_t scales = 0;
    std::uint64_t truncations = 0;
    std::uint64_t reconnects = 0;
    std::uint64_t unknown = 0;
    // Some cases are rare, and the seeds that reach them change with the code.
    constexpr std::uint64_t kSeedsMax = 2000;
    for (std::uint64_t seed = 1; seed <= kSeedsMax; ++seed) {
        StreamWorkload workload{seed};
        EXPECT_EQ(workload.run(), "") << "seed " << seed;
        sum.kills += workload.cluster_counts().kills;
        sum.power_cuts += workload.cluster_counts().power_cuts;
        sum.fail_stops += workload.cluster_counts().fail_stops;
        sum.failed_starts += workload.cluster_counts().failed_starts;
        sum.container_moves += workload.cluster_counts().container_moves;
        scales += workload.scales();
        truncations += workload.truncations();
        reconnects += workload.reconnects();
        unknown += workload.unknown();
        missing.clear();
        for (const char* name : kToBeReached) {
            if (sim::probe_count(name) == 0) missing.emplace_back(name);
        }
        for (const auto& [name, count] : {std::pair{"kills", sum.kills},
                                          {"power cuts", sum.power_cuts},
                                          {"fail-stops", sum.fail_stops},
                                          {"failed starts", sum.failed_starts},
                                          {"container moves", sum.container_moves},
                                          {"scales", scales},
                                          {"truncations", truncations},
                                          {"reconnects", reconnects},
                                          {"unknown outcomes", unknown}}) {
            if (count == 0) missing.emplace_back(name);
        }
        if (missing.empty()) break;
    }
    EXPECT_EQ(missing, std::vector<std::string>{});
}

// The first seed that finds a violation, or 0.
std::uint64_t seed_that_catches_client(const char* mistake) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        StreamWorkload workload{seed};
        const std::string violation = workload.run();
        if (violation.empty()) continue;
        std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed), violation.c_str());
        return seed;
    }
    return 0;
}

TEST(SimEndToEndMutants, ResendingWithoutAskingIsCaught) {
    EXPECT_NE(seed_that_catches_client("client.resend_without_asking"), 0u);
}

TEST(SimEndToEndMutants, AcknowledgingWhatWasOnlySentIsCaught) {
    EXPECT_NE(seed_that_catches_client("client.acknowledge_when_sent"), 0u);
}

TEST(SimEndToEndMutants, ForgettingTheOrderOnASplitIsCaught) {
    EXPECT_NE(seed_that_catches_client("client.forget_order_on_split"), 0u);
}

TEST(SimEndToEndMutants, BeginningSuccessorsEarlyIsCaught) {
    EXPECT_NE(seed_that_catches_client("client.begin_successors_early"), 0u);
}

TEST(SimEndToEndMutants, ForgettingSegmentsEarlyIsCaught) {
    EXPECT_NE(seed_that_catches_client("client.forget_segments_early"), 0u);
}

}  // namespace
}  // namespace millrace::testing
