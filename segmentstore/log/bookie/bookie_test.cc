// SPDX-License-Identifier: Apache-2.0
//
// Tests the bookie's storage with scripted scenarios: files, space, damage and failures.
#include "segmentstore/log/bookie/bookie.h"

#include "segmentstore/log/bookie/testing/bookie_fixture.h"
#include "segmentstore/log/journal/journal.h"

namespace millrace::bookie::testing {
namespace {

const std::string kUnknown{to_string(ErrorCode::kIo)};
const std::string kLarge(100'000, 'x');

class BookieTest : public BookieFixture {
protected:
    void SetUp() override { ASSERT_EQ(code(open()), "ok"); }

    // Creates the ledger and adds about `mebibytes`.
    void fill(std::int64_t ledger, std::int64_t mebibytes) {
        create(ledger);
        for (std::int64_t entry = 2; entry < 2 + 10 * mebibytes; ++entry) ASSERT_EQ(add(ledger, entry, kLarge), "ok");
    }
    // Returns the first entry that is refused.
    std::int64_t fill_until_refused(std::int64_t ledger) {
        create(ledger);
        std::int64_t entry = 2;
        while (entry < 1000 && add(ledger, entry, kLarge) == "ok") ++entry;
        EXPECT_EQ(add(ledger, entry, kLarge), "no space");
        return entry;
    }
    std::vector<std::string> files() {
        std::vector<std::string> paths = node.disk().files();
        std::erase_if(paths, [](const std::string& path) { return !path.ends_with(".wal"); });
        return paths;
    }
    std::pair<std::string, std::size_t> place_of(const std::string& text) {
        for (const std::string& path : files()) {
            const ByteBuffer contents = node.disk().contents(path);
            if (const std::size_t at = as_text(contents.view()).find(text); at != std::string::npos) return {path, at};
        }
        MR_CHECK(false);
    }
    void damage_entry(const std::string& text) {
        const auto [path, at] = place_of(text);
        node.disk().flip(path, at, 1);
    }
    void damage_batch_of(const std::string& text) {
        const auto [path, at] = place_of(text);
        node.disk().flip(path, align_down(at) + 20, 1);
    }
};

TEST_F(BookieTest, ListsLedgersWithTheirOwners) {
    create(5);
    EXPECT_EQ(fence(9), "not found");
    lose_power();
    ASSERT_EQ(code(open()), "ok");
    const std::vector<HeldLedger> held = bookie->ledgers();
    ASSERT_EQ(held.size(), 2u);
    EXPECT_EQ(held[0].owner, (LedgerOwner{"c", ContainerId{7}, OwnerEpoch{3}}));
    EXPECT_EQ(held[0].entries, 2u);
    EXPECT_FALSE(held[0].fenced);
    EXPECT_EQ(held[1].id, LedgerId{9});
    EXPECT_FALSE(held[1].owner);
    EXPECT_TRUE(held[1].fenced);
}

TEST_F(BookieTest, RefusesWhatItShouldNotHold) {
    EXPECT_EQ(add(1, 0, header("mr-2")), "permission denied");
    create(1);
    EXPECT_EQ(add(1, 2, std::string(kMiB / 4, 'x')), kUnknown);
    EXPECT_EQ(add(1, -1, "negative"), kUnknown);
    EXPECT_EQ(read(1, -1), "m");
}

TEST_F(BookieTest, WritesAnEntryOnce) {
    create(1);
    const std::uint64_t before = bookie->written();
    ASSERT_EQ(add(1, 2, "only copy"), "ok");
    const std::uint64_t after = bookie->written();
    EXPECT_GT(after, before);
    ASSERT_EQ(add(1, 2, "only copy"), "ok");
    EXPECT_EQ(bookie->written(), after);
    close();
    const auto [path, at] = place_of("only copy");
    EXPECT_EQ(as_text(node.disk().contents(path).view()).rfind("only copy"), at);
}

TEST_F(BookieTest, ARemovedLedgerStaysGoneAndRefusesItsOldWriter) {
    fill(1, 1);
    EXPECT_EQ(remove(1), "ok");
    EXPECT_EQ(remove(1), "ok");
    create(2);
    lose_power();
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(read(1, 2), "not found");
    EXPECT_EQ(read(2, 2), "not found");
    EXPECT_EQ(add(1, 12, "late"), "fenced");
    // The owner of an empty ledger sends entry 1 again to prove its ownership.
    EXPECT_EQ(add(1, 1, "m"), kUnknown);
    EXPECT_EQ(bookie->status().ledgers, 1u);
}

TEST_F(BookieTest, IdleLedgersDoNotKeepFiles) {
    for (std::int64_t round = 0; round < 6; ++round) {
        create(100 + round);
        fill(round, 1);
        ASSERT_EQ(remove(round), "ok");
    }
    EXPECT_EQ(fence(100), "m");
    EXPECT_GT(bookie->status().used_bytes, 6 * kMiB);
    world.run_for(70s);
    EXPECT_LE(bookie->status().used_bytes, 2 * kMiB);
    EXPECT_LE(files().size(), 4u);
    lose_power();
    ASSERT_EQ(code(open()), "ok");
    for (std::int64_t round = 0; round < 6; ++round) EXPECT_EQ(read(100 + round, 0), header());
    EXPECT_EQ(add(100, 2, "late"), "fenced");
    EXPECT_EQ(add(101, 2, "next"), "ok");
}

TEST_F(BookieTest, ReusesTheFilesOfALargeLedgerAndCountsThemAsFree) {
    const std::uint64_t free_at_first = bookie->status().free_bytes;
    fill(1, 12);
    ASSERT_EQ(remove(1), "ok");
    world.run_for(10s);
    const std::uint64_t on_disk = node.disk().used_bytes();
    EXPECT_GT(on_disk, options.reserve_bytes + 12 * kMiB);
    EXPECT_GT(bookie->status().free_bytes, free_at_first - 2 * kMiB);
    fill(2, 8);
    EXPECT_LE(node.disk().used_bytes(), on_disk) << "it has made new files instead of taking its spares";
    ASSERT_EQ(remove(2), "ok");
    world.run_for(70s);
    EXPECT_EQ(node.disk().used_bytes(), on_disk) << "its spares must stay for the next burst";
    EXPECT_GT(bookie->status().free_bytes, free_at_first - 2 * kMiB);
}

TEST_F(BookieTest, RestartsDoNotPileUpFiles) {
    for (std::int64_t ledger = 1; ledger <= 10; ++ledger) {
        create(ledger);
        ASSERT_EQ(code(open()), "ok");
    }
    world.run_for(40s);
    EXPECT_LE(files().size(), 3u);
    EXPECT_EQ(read(1, 1), "m");
}

TEST_F(BookieTest, AFullQuotaRefusesOnlyOrdinaryAdds) {
    options.quota_bytes = 6 * kMiB;
    ASSERT_EQ(code(open()), "ok");
    fill(1, 3);
    EXPECT_FALSE(bookie->status().full);
    const std::int64_t refused = fill_until_refused(2);
    world.run_for(2s);
    const BookieStatus full = bookie->status();
    EXPECT_TRUE(full.full && full.nearly_full);
    EXPECT_NE(full.lack_of_space.find("at most 6291456 bytes"), std::string::npos) << full.lack_of_space;
    EXPECT_TRUE(bookie->ledgers().at(0).pinning);

    // More than the rest of the last file can take.
    for (std::int64_t ledger = 10; ledger < 50; ++ledger) {
        create(ledger);
        ASSERT_EQ(fence(ledger), "m");
    }
    EXPECT_EQ(add(2, refused, kLarge), "no space");
    EXPECT_EQ(read(1, 2), kLarge);
    ASSERT_EQ(remove(1), "ok");
    EXPECT_TRUE(world.run_until([&] { return !bookie->status().full; }, 3s));
    EXPECT_EQ(add(2, refused, kLarge), "ok");
}

TEST_F(BookieTest, AFullDiskSurvivesARestartAndRecoversByItself) {
    create(1);
    node.disk().fill_up();
    const std::int64_t refused = fill_until_refused(2);
    lose_power();
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(add(2, refused, kLarge), "no space");
    EXPECT_TRUE(bookie->status().full);
    EXPECT_EQ(fence(1), "m");
    EXPECT_EQ(remove(1), "ok");
    node.disk().make_room();
    EXPECT_TRUE(world.run_until([&] { return !bookie->status().full; }, 3s));
    EXPECT_EQ(add(2, refused, kLarge), "ok");
}

TEST_F(BookieTest, AFullDiskTakesEntriesThatMakeRoomAndKeepsSomeForSmallOnes) {
    create(1);
    node.disk().fill_up();
    std::int64_t entry = fill_until_refused(2);
    ASSERT_EQ(add(2, entry, kLarge, Purpose::kMakesRoom), "ok");
    while (entry < 1000 && add(2, entry, kLarge, Purpose::kMakesRoom) == "ok") ++entry;
    EXPECT_EQ(add(2, entry, kLarge, Purpose::kMakesRoom), "no space");
    EXPECT_EQ(add(2, entry, "small"), "no space");
    EXPECT_EQ(add(2, entry, "small", Purpose::kMakesRoom), "ok");
    EXPECT_EQ(fence(2), "small");
    EXPECT_EQ(add(2, entry + 1, "small", Purpose::kMakesRoom), name_of(ErrorCode::kFenced));
}

TEST_F(BookieTest, LeavesRoomForItsLedgersInAStorageOnTheSameDisk) {
    options.shares_disk_with_storage = true;
    node.disk().options().capacity_bytes = 32 * kMiB;
    ASSERT_EQ(code(open()), "ok");
    fill_until_refused(1);
    EXPECT_GT(bookie->ledgers().at(0).bytes, 8 * kMiB);
    EXPECT_GE(32 * kMiB - node.disk().used_bytes(), bookie->ledgers().at(0).bytes);
}

TEST_F(BookieTest, LimitsTheNumberOfLedgers) {
    std::int64_t ledger = 0;
    while (ledger < 2000 && add(ledger, 0, header()) == "ok") ++ledger;
    EXPECT_EQ(add(ledger, 0, header()), "no space");
    EXPECT_EQ(fence(ledger), kUnknown);
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(bookie->status().ledgers, 910u);
    ASSERT_EQ(remove(0), "ok");
    EXPECT_EQ(add(ledger, 0, header()), "ok");
}

TEST_F(BookieTest, ADamagedEntryIsNeverAbsent) {
    create(1);
    create(2);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    world.run_for(1s);
    damage_entry("victim");
    EXPECT_EQ(read(1, 2), kUnknown);
    EXPECT_EQ(read(1, 3), "not found");
    EXPECT_NE(bookie->status().damage.find("entry 2 of ledger 1"), std::string::npos);

    // The entry's id was in its body, so a start cannot tell which entry it has lost.
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(read(1, 2), kUnknown);
    EXPECT_EQ(read(1, 3), kUnknown);
    EXPECT_EQ(add(1, 3, "more"), kUnknown);
    EXPECT_EQ(read(2, 2), "not found");

    // The knowledge outlives the damaged file.
    const std::string damaged = files().front();
    world.run_for(70s);
    EXPECT_NE(files().front(), damaged);
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(read(1, 2), kUnknown);
    EXPECT_EQ(read(1, 1), "m");
    EXPECT_EQ(bookie->status().damaged_ledgers, 1u);
    ASSERT_EQ(remove(1), "ok");
    EXPECT_EQ(bookie->status().damage, "");
}

TEST_F(BookieTest, AddingADamagedEntryAgainRepairsIt) {
    create(1);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    damage_entry("victim");
    EXPECT_EQ(read(1, 2), kUnknown);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    EXPECT_EQ(read(1, 2), "victim");
    EXPECT_EQ(bookie->status().damaged_ledgers, 0u);
}

TEST_F(BookieTest, AFailedReadCountsAsDamageUntilOneSucceeds) {
    create(1);
    node.disk().faults().fail_read_in = 1;
    EXPECT_EQ(read(1, 1), kUnknown);
    EXPECT_EQ(bookie->status().damaged_ledgers, 1u);
    EXPECT_EQ(read(1, 1), "m");
    EXPECT_EQ(bookie->status().damaged_ledgers, 0u);
}

TEST_F(BookieTest, AScrubFindsDamageThatNobodyReads) {
    create(1);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    damage_entry("victim");
    world.run_for(options.scrub_interval - 1min);
    EXPECT_FALSE(bookie->ledgers().at(0).damaged);
    world.run_for(2min);
    EXPECT_TRUE(bookie->ledgers().at(0).damaged);
}

TEST_F(BookieTest, ADamagedBatchOfAnOlderFileCostsOnlyItsLedgers) {
    create(1);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    ASSERT_EQ(add(1, 3, "after"), "ok");
    fill(2, 2);
    close();
    damage_batch_of("victim");
    for (int start = 0; start < 2; ++start) {
        ASSERT_EQ(code(open()), "ok");
        EXPECT_EQ(read(1, 2), kUnknown);
        EXPECT_EQ(read(1, 3), "after");
        EXPECT_EQ(read(2, 2), kLarge);
        EXPECT_EQ(read(2, 99), "not found");
        EXPECT_EQ(read(3, 0), "not found");
        EXPECT_NE(bookie->status().damage.find(".wal is damaged at offset"), std::string::npos);
    }
}

TEST_F(BookieTest, AMissingOlderFileCostsOnlyItsLedgers) {
    fill(1, 3);
    create(2);
    close();
    node.disk().remove(files().at(1));
    for (int start = 0; start < 2; ++start) {
        ASSERT_EQ(code(open()), "ok");
        EXPECT_EQ(read(1, 2), kLarge);
        EXPECT_EQ(read(1, 14), kUnknown);
        EXPECT_EQ(read(1, 31), kLarge);
        EXPECT_EQ(read(2, 2), "not found");
    }
}

TEST_F(BookieTest, ADamagedBatchOfTheNewestFileMayHaveHeldAnything) {
    create(1);
    create(2);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    ASSERT_EQ(add(1, 3, "after"), "ok");
    close();
    damage_batch_of("victim");
    for (int start = 0; start < 2; ++start) {
        ASSERT_EQ(code(open()), "ok");
        EXPECT_EQ(read(1, 2), kUnknown);
        EXPECT_EQ(read(1, 3), "after");
        EXPECT_EQ(add(2, 2, "was it fenced?"), kUnknown);
        EXPECT_EQ(read(3, 0), kUnknown);
        create(10 + start);
        EXPECT_EQ(read(10, 2), "not found");
        lose_power();
    }
}

// The last batch holds a new lane's promise and its first state, and no witness follows it.
TEST_F(BookieTest, StartsAgainAndAgainWithANewLaneBehindADamagedBatch) {
    create(1);
    ASSERT_EQ(add(1, 2, "victim"), "ok");
    ASSERT_EQ(add(1, 3, "after"), "ok");
    ASSERT_EQ(fence(9), "not found");
    lose_power();
    damage_batch_of("victim");
    for (int start = 0; start < 3; ++start) {
        ASSERT_EQ(code(open()), "ok") << "start " << start;
        EXPECT_EQ(read(1, 3), "after");
        ASSERT_EQ(bookie->ledgers().size(), 2u);
        EXPECT_TRUE(bookie->ledgers().back().fenced);
        lose_power();
    }
}

TEST_F(BookieTest, ServesALedgerWhoseStateIsLost) {
    create(1);
    close();
    node.disk().flip(files().back(), 2 * 4096 + 20, 1);  // the batch after the file's first
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(fence(1), "m");
    EXPECT_EQ(read(1, 2), kUnknown);
}

TEST_F(BookieTest, RefusesToStartWithoutTheBeginningOfTheNewestFile) {
    create(1);
    close();
    node.disk().flip(files().back(), 40, 1);
    const Result<void> opened = open();
    ASSERT_FALSE(opened);
    EXPECT_TRUE(opened.error().is(ErrorCode::kCorrupt));
    EXPECT_NE(opened.error().detail().find(files().back()), std::string::npos);
}

TEST_F(BookieTest, ARolledBackDiskShowsInTheCountAndCanBeDistrusted) {
    create(1);
    const InstanceId instance = bookie->instance();
    const auto copy = node.disk().image();
    ASSERT_EQ(add(1, 2, "lost"), "ok");
    const std::uint64_t written = bookie->written();
    lose_power();
    node.disk().load(*copy);
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(bookie->instance(), instance);
    EXPECT_LT(bookie->written_before_open(), written);

    ASSERT_EQ(code(world.run([&] { return bookie->distrust("an old copy"); })), "ok");
    EXPECT_EQ(bookie->status().damage, "an old copy");
    lose_power();
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(read(1, 1), "m");
    EXPECT_EQ(read(1, 2), kUnknown);
    EXPECT_EQ(add(1, 3, "more"), kUnknown);
    create(2);
    EXPECT_EQ(bookie->status().damaged_ledgers, 1u);
    // The copy may lack whole ledgers, and a fence must not turn that into a "no".
    EXPECT_EQ(fence(3), kUnknown);
    ASSERT_EQ(remove(3), "ok");

    ASSERT_EQ(code(world.run([&] { return bookie->trust(); })), "ok");
    lose_power();
    ASSERT_EQ(code(open()), "ok");
    EXPECT_EQ(read(1, 2), "not found");
    ASSERT_EQ(code(world.run([&] { return bookie->distrust("again"); })), "ok");
    EXPECT_EQ(bookie->status().damaged_ledgers, 2u);
}

TEST_F(BookieTest, AFailedSyncStopsIt) {
    int failures = 0;
    options.on_failure = [&](const Error&) { ++failures; };
    ASSERT_EQ(code(open()), "ok");
    create(1);
    const auto connection = bookie->connect();
    node.disk().faults().fail_sync_in = 1;
    EXPECT_EQ(add(1, 2, "doubtful"), name_of(ErrorCode::kUnavailable));
    EXPECT_EQ(failures, 1);
    EXPECT_NE(bookie->status().failure, "");
    EXPECT_FALSE(connection->is_open());
    EXPECT_FALSE(bookie->connect()->is_open());
    EXPECT_EQ(remove(1), name_of(ErrorCode::kClosed));
    close();
}

TEST_F(BookieTest, ReportsASlowDiskAndEndsCallsToAHangingOne) {
    create(1);
    node.disk().options().slow_factor = 3000;
    node.disk().options().slow_one_in = 0;
    for (std::int64_t entry = 2; entry < 12; ++entry) ASSERT_EQ(add(1, entry, "slow"), "ok");
    EXPECT_TRUE(bookie->status().slow);
    EXPECT_GT(bookie->status().slow_syncs, 5u);
    node.disk().options().slow_factor = 1;
    world.run_for(11s);
    EXPECT_FALSE(bookie->status().slow);

    node.disk().stall(20s);
    EXPECT_EQ(add(1, 12, "stuck"), name_of(ErrorCode::kUnavailable));
    EXPECT_TRUE(bookie->status().slow);
    world.run_for(20s);
    EXPECT_EQ(add(1, 12, "stuck"), "ok");
}

TEST_F(BookieTest, StandaloneAndBookieRefuseEachOthersJournal) {
    close();
    const auto standalone = [&](const std::string& directory) {
        return world.run(
            [&] { return log::Journal::open(node.runtime(), {.directory = directory, .file_bytes = kMiB}); });
    };
    const auto refused = standalone(options.directory);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().detail().find("a node of a cluster wrote it"), std::string::npos);

    options.directory = "/data/other";
    const auto journal = standalone(options.directory);
    ASSERT_TRUE(journal);
    world.run([&] { return (*journal)->close(); });
    const Result<void> opened = open();
    ASSERT_EQ(code(opened), name_of(ErrorCode::kUnsupported));
    EXPECT_NE(opened.error().detail().find("`millrace standalone` wrote it"), std::string::npos);
}

TEST_F(BookieTest, RefusesAQuotaOfTooFewFiles) {
    options.quota_bytes = 3 * kMiB;
    EXPECT_EQ(code(open()), name_of(ErrorCode::kInvalidArgument));
}

class BookieErasureTest : public BookieTest {
protected:
    bool holds(const std::string& text) {
        return std::ranges::any_of(node.disk().files(), [&](const std::string& file) {
            return as_text(node.disk().contents(file).view()).find(text) != std::string_view::npos;
        });
    }
    // Ledger 1 stays, and fills most of the files that ledger 2 has entries in.
    void remove_a_neighbour() {
        create(1);
        create(2);
        for (std::int64_t entry = 2; entry < 30; ++entry) {
            ASSERT_EQ(add(1, entry, kLarge), "ok");
            ASSERT_EQ(add(2, entry, "a secret"), "ok");
        }
        ASSERT_EQ(remove(2), "ok");
    }
    void expect_only_the_secret_gone() {
        lose_power();
        EXPECT_FALSE(holds("a secret"));
        ASSERT_EQ(code(open()), "ok");
        for (std::int64_t entry = 2; entry < 30; ++entry) EXPECT_TRUE(read(1, entry) == kLarge) << entry;
    }
    void erase() {
        bookie->erase();
        EXPECT_TRUE(world.run_until([&] { return bookie->erasure_obstacle().empty(); }, 1min))
            << bookie->erasure_obstacle();
    }
};

TEST_F(BookieErasureTest, MovesTheOtherLedgersOutOfTheFilesOfARemovedOne) {
    erase();  // without any ledger
    remove_a_neighbour();
    world.run_for(10min);
    EXPECT_TRUE(holds("a secret"));
    erase();
    expect_only_the_secret_gone();
}

TEST_F(BookieErasureTest, CatchesUpSoonAfterAStart) {
    remove_a_neighbour();
    options.erase_every = 6h;
    ASSERT_EQ(code(open()), "ok");
    world.run_for(26min);
    expect_only_the_secret_gone();
}

}  // namespace
}  // namespace millrace::bookie::testing
