// SPDX-License-Identifier: Apache-2.0
//
// Goal: a container preserves every owner's answers across takeovers, whatever a replaced owner still does.
// Method: run OwnersWorkload for many seeds. Containers and logs with one broken rule test the checker itself.
#include <gtest/gtest.h>

#include <cstdlib>
#include <cstring>

#include "common/telemetry/log.h"
#include "segmentstore/container/testing/owners_workload.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::container {
namespace {

// Show log lines only when a single seed is replayed.
const bool kQuietOwners = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

class ContainerOwners : public sim::SeededTest {};

TEST_P(ContainerOwners, KeepWhatAnyOfThemAnswered) {
    OwnersWorkload workload{seed()};
    EXPECT_EQ(workload.run(), "");
}

TEST_P(ContainerOwners, KeepTheirShelvedSegments) {
    OwnersWorkload workload{seed(), true};
    EXPECT_EQ(workload.run(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, ContainerOwners, sim::seeds(60), sim::seed_name);
// This one asks for a snapshot while the previous one lacks its anchor.
INSTANTIATE_TEST_SUITE_P(Unanchored, ContainerOwners, ::testing::Values(std::uint64_t{732}), sim::seed_name);

TEST(OwnersWorkloadTest, GivesTheSameEventsForTheSameSeed) {
    for (std::uint64_t seed = 100; seed < 103; ++seed) {
        OwnersWorkload first{seed};
        OwnersWorkload second{seed};
        EXPECT_EQ(first.run(), "");
        EXPECT_EQ(second.run(), "");
        EXPECT_EQ(first.digest(), second.digest());
    }
}

TEST(OwnersWorkloadTest, ReachesEveryGapBetweenTheStepsOfTiering) {
    OwnersWorkload::Counts sum;
    const auto misses_a_gap = [&sum] {
        return std::ranges::count(sum.gaps.crashed, 0u) + std::ranges::count(sum.gaps.replaced, 0u) > 0;
    };
    // The shortest gap is hit about three times in 100 seeds.
    for (std::uint64_t seed = 200; seed < 300 || (seed < 500 && misses_a_gap()); ++seed) {
        OwnersWorkload workload{seed};
        EXPECT_EQ(workload.run(), "") << "seed " << seed;
        const OwnersWorkload::Counts& counts = workload.counts();
        sum.owners += counts.owners;
        sum.operations += counts.operations;
        sum.lost_unanswered += counts.lost_unanswered;
        sum.survived_unanswered += counts.survived_unanswered;
        sum.zombies += counts.zombies;
        sum.windows += counts.windows;
        sum.snapshots += counts.snapshots;
        sum.from_snapshots += counts.from_snapshots;
        sum.compactions += counts.compactions;
        sum.gaps += counts.gaps;
    }
    for (std::size_t step = 0; step < TieringGaps::kSteps; ++step) {
        std::printf("after step %zu: %llu crashes, %llu replacements\n", step,
                    static_cast<unsigned long long>(sum.gaps.crashed[step]),
                    static_cast<unsigned long long>(sum.gaps.replaced[step]));
        EXPECT_GT(sum.gaps.crashed[step], 0u) << "after step " << step;
        EXPECT_GT(sum.gaps.replaced[step], 0u) << "after step " << step;
    }
    std::printf(
        "%llu owners, %llu zombies, %llu operations; unanswered: %llu survived, %llu lost; %llu windows, %llu "
        "snapshots\n",
        static_cast<unsigned long long>(sum.owners), static_cast<unsigned long long>(sum.zombies),
        static_cast<unsigned long long>(sum.operations), static_cast<unsigned long long>(sum.survived_unanswered),
        static_cast<unsigned long long>(sum.lost_unanswered), static_cast<unsigned long long>(sum.windows),
        static_cast<unsigned long long>(sum.snapshots));
    EXPECT_GT(sum.operations, 10'000u);
    EXPECT_GT(sum.lost_unanswered, 100u);
    EXPECT_GT(sum.survived_unanswered, 10u);
    EXPECT_GT(sum.compactions, 500u);
    EXPECT_GT(sum.zombies, 50u);
    EXPECT_GT(sum.from_snapshots, 50u);
}

TEST(OwnersWorkloadTest, ShelvesOften) {
    std::uint64_t lookups = 0;
    std::uint64_t shelved = 0;
    for (std::uint64_t seed = 200; seed < 220; ++seed) {
        OwnersWorkload workload{seed, true};
        EXPECT_EQ(workload.run(), "") << "seed " << seed;
        lookups += workload.counts().shelf_lookups;
        shelved += workload.counts().shelved_at_takeovers;
    }
    EXPECT_GT(lookups, 200u);
    EXPECT_GT(shelved, 80u);
}

// The first seed that finds a violation, or 0.
std::uint64_t owners_seed_that_catches(const char* mistake) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 1000; ++seed) {
        OwnersWorkload workload{seed, std::string_view{mistake}.starts_with("shelf.")};
        const std::string violation = workload.run();
        if (violation.empty()) continue;
        std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed), violation.c_str());
        return seed;
    }
    return 0;
}

TEST(OwnersMutants, ReplyingWithoutWaitingIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.reply_without_waiting"), 0u);
}

TEST(OwnersMutants, AnsweringWithoutProofIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.answer_without_proof"), 0u);
}

TEST(OwnersMutants, TruncatingAtTheSnapshotIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.truncate_at_snapshot"), 0u);
}

TEST(OwnersMutants, RemovingBeforeTheAnchorIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.remove_before_anchor"), 0u);
}

TEST(OwnersMutants, ShowingAnOperationBeforeItsLastEntryIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.show_before_last_entry"), 0u);
}

TEST(OwnersMutants, KeepingAnEventNumberWithoutItsAppendIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.snapshot_admitted_attributes"), 0u);
}

TEST(OwnersMutants, KeepingCreditsIsCaught) { EXPECT_NE(owners_seed_that_catches("container.keep_credits"), 0u); }

TEST(OwnersMutants, ContinuingAnotherOwnersOperationIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.ignore_first_of_epoch"), 0u);
}

TEST(OwnersMutants, ForgettingLateObjectsIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.forget_late_objects"), 0u);
}

TEST(OwnersMutants, ForgettingAFailedWriteIsCaught) {
    EXPECT_NE(owners_seed_that_catches("container.forget_failed_writes"), 0u);
}

class CompactionMutants : public ::testing::TestWithParam<const char*> {};

TEST_P(CompactionMutants, IsCaught) { EXPECT_NE(owners_seed_that_catches(GetParam()), 0u); }

INSTANTIATE_TEST_SUITE_P(Owners, CompactionMutants,
                         ::testing::Values("compaction.copy_from_extent_start", "compaction.drop_unread_index",
                                           "compaction.erase_without_marks", "compaction.forget_changed_writer",
                                           "compaction.never_erase", "compaction.never_recall",
                                           "compaction.older_run_wins", "compaction.overlook_cut_extent",
                                           "compaction.reuse_removed_name", "compaction.snapshot_without_removals",
                                           "compaction.trust_earlier_snapshot"),
                         [](const auto& info) { return std::string{std::strchr(info.param, '.') + 1}; });

INSTANTIATE_TEST_SUITE_P(Shelves, CompactionMutants,
                         ::testing::Values("shelf.compact_without_shelved", "shelf.drop_held_segment",
                                           "shelf.last_name_is_highest", "shelf.replay_without_shelves",
                                           "shelf.trust_stale_search", "shelf.shelve_changed_segment"),
                         [](const auto& info) { return std::string{std::strchr(info.param, '.') + 1}; });

TEST(OwnersMutants, ALogThatForgetsItsPromiseIsCaught) {
    EXPECT_NE(owners_seed_that_catches("shared_log.forget_promise"), 0u);
}

}  // namespace
}  // namespace millrace::container
