// SPDX-License-Identifier: Apache-2.0
//
// Goal: after any crash, acknowledged entries are intact, in order and without gaps, and only a prefix of the
// unacknowledged ones survives. Method: run JournalWorkload for many seeds. Journals with one broken rule test the
// checker itself.
#include <gtest/gtest.h>

#include "segmentstore/log/journal/testing/journal_workload.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::log {
namespace {

class JournalCrash : public sim::SeededTest {
protected:
    // The workload's disks sometimes fail.
    JournalCrash() { expect_error_lines("journal failed"); }
};

TEST_P(JournalCrash, KeepsWhatItAcknowledged) {
    JournalWorkload workload{seed()};
    EXPECT_EQ(workload.run(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, JournalCrash, sim::seeds(20), sim::seed_name);

TEST(JournalWorkloadTest, GivesTheSameEventsForTheSameSeed) {
    JournalWorkload first{7};
    JournalWorkload second{7};
    EXPECT_EQ(first.run(), "");
    EXPECT_EQ(second.run(), "");
    EXPECT_EQ(first.digest(), second.digest());
}

TEST(JournalWorkloadTest, ReachesWhatItIsMeantToReach) {
    std::uint64_t acknowledged = 0, unacknowledged = 0, files = 0, recycled = 0, retirements = 0;
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        JournalWorkload workload{seed};
        EXPECT_EQ(workload.run(), "");
        acknowledged += workload.entries_acknowledged();
        unacknowledged += workload.entries_recovered_unacknowledged();
        files = std::max(files, workload.files_seen());
        recycled += workload.files_recycled();
        retirements += workload.retirements();
    }
    EXPECT_GT(acknowledged, 1000u);
    EXPECT_GT(unacknowledged, 10u);
    EXPECT_GT(files, 5u);
    EXPECT_GT(retirements, 10u);
    EXPECT_GT(recycled, 10u);
}

// Returns the first seed that detects the broken journal, or 0 if none does.
std::uint64_t seed_that_catches(const char* mistake) {
    const sim::ScopedMutant mutant{mistake};
    constexpr std::uint64_t kSeedsMax = 300;
    for (std::uint64_t seed = 1; seed <= kSeedsMax; ++seed) {
        JournalWorkload workload{seed};
        const std::string violation = workload.run();
        if (violation.empty()) continue;
        std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed), violation.c_str());
        return seed;
    }
    return 0;
}

TEST(JournalMutants, AcknowledgingBeforeTheSyncIsCaught) {
    EXPECT_NE(seed_that_catches("journal.acknowledge_before_sync"), 0u);
}

TEST(JournalMutants, SkippingTheRecordChecksumIsCaught) {
    EXPECT_NE(seed_that_catches("journal.skip_record_checksum"), 0u);
}

TEST(JournalMutants, SkippingTheDirectorySyncIsCaught) {
    EXPECT_NE(seed_that_catches("journal.skip_directory_sync"), 0u);
}

TEST(JournalMutants, TrustingAnUnprovenTailIsCaught) {
    EXPECT_NE(seed_that_catches("journal.trust_unproven_tail"), 0u);
}

TEST(JournalMutants, RetiringFilesBeforeItIsDurableIsCaught) {
    EXPECT_NE(seed_that_catches("journal.retire_before_durable"), 0u);
}

TEST(JournalMutants, RecyclingAnErasedFileIsCaught) { EXPECT_NE(seed_that_catches("journal.erasure_recycles"), 0u); }

}  // namespace
}  // namespace millrace::log
