// SPDX-License-Identifier: Apache-2.0
//
// One scenario for each rule of a recovery, with and without its planted mistake. A real container writes the log, and
// the tests lay its entries out in ledgers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "segmentstore/tiering/object_writer.h"
#include "server/recovery/testing/old_log_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::recovery::testing {
namespace {

using namespace std::chrono_literals;
using controller::backup::LogCoverage;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

TEST_F(OldLogTest, ASuccessorWinsOverTheTailOfADeposedOwner) {
    append("abcXY");
    add_ledger(0);
    take_over(2);
    append("de");
    add_ledger(2);
    EXPECT_EQ(recovered().salvaged.coverage, LogCoverage::kWhole);
    EXPECT_EQ(recovered().segments.at(kFirst).last_event_number, 7);
    expect_events("abcde", "recover.deposed_tail_wins");
}

TEST_F(OldLogTest, ASuccessorWithoutCopiesWinsToo) {
    append("abcXY");
    add_ledger(0);
    take_over(2);
    append("de");
    add_ledger(4);
    expect_events("abcde", "recover.first_join_is_final");
}

// Only the number of a later creation shows that the chain has one entry too many.
TEST_F(OldLogTest, AnAcknowledgedEntryDoesNotMakeWayForAnEarlierTail) {
    create(kSecond);
    append("X", kSecond);
    add_ledger(0, SIZE_MAX, {1});
    add_ledger_again_without_last({2, 3});
    take_over(1);
    append("ab");
    add_ledger(2, SIZE_MAX, {1, 2, 3});
    take_over();
    create("s/t/2.#epoch.0");
    add_ledger(4, SIZE_MAX, {1, 2, 3});
    const Recovered result = recovered({1, 2, 3});
    EXPECT_EQ(result.salvaged.coverage, LogCoverage::kWhole);
    EXPECT_EQ(events_of(result), "ab");
    EXPECT_EQ(events_of(result, kSecond), "");

    const sim::ScopedMutant mutant{"recover.any_entry_is_a_tail"};
    const Recovered wrong = recovered({1, 2, 3});
    EXPECT_EQ(events_of(wrong), "a");
    EXPECT_EQ(wrong.salvaged.coverage, LogCoverage::kPartial);
}

TEST_F(OldLogTest, ATailShowsManyOwnersLater) {
    create(kSecond);
    append("X", kSecond);
    add_ledger(0, SIZE_MAX, {1});
    add_ledger_again_without_last({2, 3});
    for (std::size_t owner = 0; owner < 8; ++owner) {
        take_over(owner == 0 ? 1 : 0);
        append("ab");
        add_ledger(2 + 2 * owner, SIZE_MAX, {1, 2, 3});
    }
    take_over();
    append("c", kSecond);
    add_ledger(18, SIZE_MAX, {1, 2, 3});
    const Recovered result = recovered({1, 2, 3});
    EXPECT_EQ(result.salvaged.coverage, LogCoverage::kWhole);
    EXPECT_EQ(events_of(result).size(), 16u);
    EXPECT_EQ(events_of(result, kSecond), "c");
}

// Of two large events full of one byte, the successor has found the first, and one entry of the second.
TEST(LedgerChain, OfEqualMatchesTheLatestCounts) {
    const auto stretch = [](std::uint64_t epoch, const std::vector<std::uint64_t>& fingerprints) {
        Stretch made{OwnerEpoch{epoch}};
        for (const std::uint64_t fingerprint : fingerprints) made.entries.emplace_back().place.summary = fingerprint;
        return made;
    };
    const std::vector stretches{stretch(1, {2, 4, 6, 4, 8}), stretch(2, {4, 11})};
    EXPECT_EQ(join_stretches(stretches, 0, {}).links.size(), 5u);
}

TEST_F(OldLogTest, AnUnfinishedTakeoverEndsNothing) {
    append("abcde");
    add_ledger(0);
    take_over();
    add_ledger(2, 4);
    expect_events("abcde", "recover.copies_end_the_log");
}

TEST_F(OldLogTest, TheLedgerOfAFailedRollIsSkipped) {
    append("abcdefghijklmn");
    add_ledger(0);
    add_ledger(2, 4);
    append("o");
    add_ledger(15);
    expect_events("abcdefghijklmno", "recover.abandoned_ledger_counts");
}

TEST_F(OldLogTest, ALogEndsAtItsFirstGapUnlessAnotherDiskClosesIt) {
    append("abcdef");
    add_ledger(0, 3);
    add_ledger(3, 5, {3});
    add_ledger(5);
    EXPECT_THAT(recovered().salvaged.findings,
                Contains(Field(&controller::backup::Finding::text, HasSubstr("the last 2 entries cannot be used"))));
    EXPECT_EQ(events_of(recovered({1, 3})), "abcdef");
    expect_events("ab", "recover.replay_past_a_gap");
}

TEST_F(OldLogTest, AnEntryThatDoesNotFitInsideOneLedgerIsNoGap) {
    append("abc");
    std::swap(written_[2], written_[3]);
    add_ledger(0);
    EXPECT_THAT(recovered().salvaged.findings.at(0).text, HasSubstr("refuses an intact entry"));
}

TEST_F(OldLogTest, AGapThatNoOperationShowsDoesNotCountAsComplete) {
    create(kSecond);
    append("a");
    add_ledger(0);
    const std::int64_t before_gap_ms = world.clock().wall_now().time_since_epoch().count();
    world.run_for(5s);
    append("b");
    append("c", kSecond);
    add_ledger(4);
    const Recovered result = recovered({1});
    EXPECT_EQ(events_of(result) + events_of(result, kSecond), "ac");
    EXPECT_GT(result.salvaged.states.at(kFirst).complete_ms, 0);
    EXPECT_LE(result.salvaged.states.at(kFirst).complete_ms, before_gap_ms);
}

TEST_F(OldLogTest, OneDiskHasTheEventsButCannotProveTheEnd) {
    append("ab");
    tier();
    append("cd");
    add_ledger(0);
    EXPECT_EQ(events_of(recovered({2})), "abcd");
    EXPECT_EQ(recovered({2}).salvaged.coverage, LogCoverage::kPartial);
    EXPECT_EQ(recovered().salvaged.coverage, LogCoverage::kWhole);
    EXPECT_THAT(recovered().leftovers, IsEmpty());
    const sim::ScopedMutant mutant{"recover.one_disk_is_proof"};
    EXPECT_EQ(recovered({2}).salvaged.coverage, LogCoverage::kWhole);
}

TEST_F(OldLogTest, ACommitThatHadBegunIsFinishedAndAnOpenTransactionIsNot) {
    create(kSecond);
    for (const std::string& source :
         {kFirst + "#transaction.1", kSecond + "#transaction.1", kFirst + "#transaction.2"}) {
        create(source);
        append(source.substr(source.size() - 1), source);
    }
    append("a");
    merge(kSecond, kSecond + "#transaction.1");
    add_ledger(0);
    EXPECT_EQ(events_of(recovered(), kSecond), "1");
    expect_events("a1", "recover.commit_stays_half_done");
}

TEST_F(OldLogTest, ALargeEventWhoseEndIsLostDoesNotReturnInPart) {
    stop();
    ContainerImage image;
    image.lsn = container::Lsn{9};
    image.segments.resize(2);
    const std::string event = framed("large");
    for (std::uint64_t key = 1; key <= 2; ++key) {
        container::SnapshotSegment& row = image.segments[key - 1];
        row.key = container::SegmentKey{key};
        row.name = key == 1 ? kFirst : "source";
        row.length = std::ssize(event);
    }
    image.segments[1].extents = {store_object(name_of(1), 0, event.substr(0, 10))};
    image.segments[1].tiered_end = 10;
    image.segments[1].merged = container::MergedInto{container::SegmentKey{1}, 0, image.lsn};
    ASSERT_TRUE(world.run([&] { return store_image(*storage, name_of(50), image); }).ok());
    add_ledger(0, 0);
    expect_events("", "recover.half_a_merge");
}

TEST_F(OldLogTest, ALostObjectCostsOnlyItsOwnBytes) {
    cuts_all = false;
    store_segment(events("abcdefghi"), 18, {81});
    for (const std::uint64_t sequence : {2u, 3u, 51u}) lose(sequence);
    const Recovered result = recover({});
    EXPECT_EQ(result.segments.at(kFirst).bytes, events("ab") + std::string(36, '!') + events("ghi"));
    EXPECT_EQ(result.salvaged.lost_bytes, 36);
    EXPECT_THAT(result.salvaged.findings,
                Contains(Field(&controller::backup::Finding::text, HasSubstr("has lost bytes 18 to 54"))));
    EXPECT_THAT(result.leftovers, IsEmpty());
}

// An event has 9 bytes, and an object 20.
TEST_F(OldLogTest, ADamagedSegmentEndsAtItsLastWholeEvent) {
    store_segment(events("abcdefghi"), 20, {18, 81});
    lose(4);
    EXPECT_EQ(events_of(recover({})), "abcdef");
    EXPECT_THAT(recover({}).leftovers, ElementsAre(name_of(3), name_of(5)));
    const sim::ScopedMutant mutant{"recover.extents_end_at_events"};
    EXPECT_EQ(events_of(recover({})), "abcdef and a part");
}

TEST_F(OldLogTest, ADamagedSegmentBeginsAtATimeMark) {
    store_segment(events("abcdefghi"), 20, {18, 36, 81});
    lose(1);
    EXPECT_EQ(events_of(recover({})), "efghi");
}

TEST_F(OldLogTest, ARunThatBeginsWithAnEventNeedsNoTimeMark) {
    store_segment(events("abcdefghi"), 27, {81});
    lose(1);
    lose(3);
    EXPECT_EQ(events_of(recover({})), "def");
}

TEST_F(OldLogTest, TheZerosOfAnEventAreNoEvents) {
    store_segment(framed(std::string(32, '\0')) + events("a"), 16, {40, 49});
    lose(1);
    EXPECT_EQ(events_of(recover({})), "a");
    const sim::ScopedMutant mutant{"recover.zeros_are_events"};
    EXPECT_EQ(events_of(recover({})),
              "???"
              "a");
}

TEST_F(OldLogTest, ADamagedByteStreamKeepsAllBytesBeforeTheDamage) {
    store_segment(std::string(81, 'x'), 20, {18, 81});
    lose(4);
    EXPECT_EQ(recover({}).segments.at(kFirst).bytes.size(), 60u);
}

TEST_F(OldLogTest, AWriterKeepsItsNumberOnlyIfItsSegmentHasLostNothing) {
    store_segment(events("abcdefghi"), 27, {});
    EXPECT_EQ(recover({}).segments.at(kFirst).last_event_number, 9);
    lose(3);
    EXPECT_EQ(recover({}).segments.at(kFirst).last_event_number, kNoEventNumber);
    const sim::ScopedMutant mutant{"recover.writers_keep_their_numbers"};
    EXPECT_EQ(recover({}).segments.at(kFirst).last_event_number, 9);
}

TEST_F(OldLogTest, LeftoversBecomeGarbageUnlessTheyMayBeTheLastCopy) {
    store_segment(events("abcd"), 18, {18});
    store_object(name_of(40), 0, events("abcd"));  // replaced while a backup was copying
    store_object(name_of(61), 0, events("abcd"));  // a compaction that the snapshot does not know
    store_object(name_of(62), 36, events("e"));    // the next window
    EXPECT_THAT(recover({}).leftovers, ElementsAre(name_of(62)));
    {
        const sim::ScopedMutant mutant{"recover.newer_is_garbage"};
        EXPECT_THAT(recover({}).leftovers, IsEmpty());
    }
    lose(2);
    EXPECT_THAT(recover({}).leftovers, ::testing::IsSupersetOf({name_of(40), name_of(61), name_of(62)}));
    const sim::ScopedMutant mutant{"recover.last_copy_is_garbage"};
    EXPECT_THAT(recover({}).leftovers, ::testing::Not(Contains(name_of(40))));
}

}  // namespace
}  // namespace millrace::recovery::testing
