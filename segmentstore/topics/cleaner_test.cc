// SPDX-License-Identifier: Apache-2.0
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/key_map.h"
#include "segmentstore/topics/large_map.h"
#include "segmentstore/topics/testing/topic_rig.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::topics {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

constexpr std::int64_t kDayMs = 86'400'000;

class CleanerTest : public ::testing::Test, protected TopicRig {
protected:
    // The offsets that a consumer gets on its way to the end.
    std::vector<std::int64_t> offsets() {
        std::vector<std::int64_t> all;
        const Description partition = Partitions::describe(*container, kName);
        for (std::int64_t offset = partition.start_offset; offset < partition.end_offset;) {
            const Consumed consumed = consume(fetch(offset).pieces).value();
            for (const TestRecord& record : consumed.records) all.push_back(record.offset);
            MR_CHECK(consumed.next_offset > offset);
            offset = consumed.next_offset;
        }
        return all;
    }
    std::uint64_t cleanings() const { return shared->metrics.cleanings.value(); }
    bool has_in_files(std::string_view text) const { return files().find(text) != std::string::npos; }
};

TEST(KeyMapTest, HashesAsSipHashDoes) {
    const Hash128 secret{0x0706050403020100, 0x0f0e0d0c0b0a0908};
    EXPECT_EQ(sip_hash(secret, {}), (Hash128{0xe6a825ba047f81a3, 0x930255c71472f66d}));
    EXPECT_EQ(sip_hash(secret, from_hex("000102030405060708090a0b0c0d0e").view()),
              (Hash128{0x11a8b03399e99354, 0xd9c3cf970fec087e}));
}

TEST_F(CleanerTest, ErasesTheTruncatedPartOfABatchWithinTheRounds) {
    cleaning.erase_every = 6h;
    tiering.erase_within = 12h;
    start();
    const TestRecords records{{"a", "first secret"}, {"b", "second secret"}, {"c", "stays"}};
    produce(records);
    world.run_for(1h);
    for (const std::size_t gone : {1u, 2u}) {
        truncate_at(std::ssize(as_events(std::span{records}.first(gone))));
        EXPECT_TRUE(has_in_files(*records[gone - 1].value));
        world.run_for(18h);
        EXPECT_FALSE(has_in_files(*records[gone - 1].value));
        crash();
        EXPECT_EQ(bytes_of(read(frames().start.event.number(), 1000)), as_events(std::span{records}.subspan(gone)));
    }
    EXPECT_THAT(offsets(), ElementsAre(2));
}

TEST_F(CleanerTest, FinishesTheCutsOfARecoveryWhichKnowsOnlyTheirEventPositions) {
    start();
    const TestRecords records{{"a", "first secret"}, {"b", "second secret"}, {"c", "third secret"}, {"d", "stays"}};
    produce(records);
    const auto position_of = [&](std::size_t record) {
        return EventPosition{std::ssize(as_events(std::span{records}.first(record)))};
    };
    // The first cut lies in the batch, the second in the front, and the third inside a record.
    const std::vector positions{position_of(1), position_of(2), position_of(2) + 3};
    for (std::size_t gone = 1; gone <= positions.size(); ++gone) {
        const TopicCut cut{frames().start.frame, positions[gone - 1], frames().start.offset};
        commit(container->topics().truncate_topic(*segment(), cut));
        erase();
        EXPECT_FALSE(has_in_files(*records[gone - 1].value));
        EXPECT_EQ(offsets().size(), records.size() - gone);
        EXPECT_EQ(bytes_of(read(position_of(gone).number(), 1000)), as_events(std::span{records}.subspan(gone)));
    }
}

TEST_F(CleanerTest, ErasesReplacedValuesAndThenTheirTombstones) {
    cleaning = {.erase_every = 6h, .check_every = 10min};
    tiering.erase_within = 12h;
    start({.compacts = true, .deletes = false, .delete_retention_ms = 2 * kDayMs});
    produce({{"ann", "old address"}, {"secret key", "secret value"}});
    produce({{"ann", "new address"}, {"secret key", std::nullopt}, {"bob", "the last record"}});
    world.run_for(24h);
    EXPECT_THAT(offsets(), ElementsAre(2, 3, 4));
    EXPECT_FALSE(has_in_files("old address") || has_in_files("secret value"));
    // An idle topic is not rewritten, also by a new owner, until its tombstone is due.
    const std::uint64_t before = cleanings();
    crash();
    world.run_for(23h);
    EXPECT_EQ(cleanings(), before);
    world.run_for(25h);
    EXPECT_EQ(cleanings(), before + 1);
    EXPECT_THAT(offsets(), ElementsAre(2, 4));
    EXPECT_FALSE(has_in_files("secret key"));
}

TEST_F(CleanerTest, KeepsALastTombstoneUntilARecordFollowsOrAnOperatorErases) {
    cleaning = {.erase_every = 6h, .check_every = 10min};
    start({.compacts = true, .deletes = false, .delete_retention_ms = 0});
    produce({{"ann", "address"}, {"bob", std::nullopt}, {"eve", std::nullopt}});
    world.run_for(13h);
    EXPECT_THAT(offsets(), ElementsAre(0, 2));
    const std::uint64_t before = cleanings();
    make_cold();
    world.run_for(13h);
    EXPECT_EQ(cleanings(), before);

    produce({{"secret key", std::nullopt}});
    world.run_for(13h);
    EXPECT_THAT(offsets(), ElementsAre(0, 3));
    erase();
    EXPECT_THAT(offsets(), ElementsAre(0));
    EXPECT_FALSE(has_in_files("secret key"));
    for (const std::int64_t offset : {1, 3}) {
        const kafka::BatchHeader marker = kafka::read_batch_header(fetch(offset).pieces.at(0)).value();
        EXPECT_TRUE(marker.control);
        EXPECT_EQ(marker.base_offset, 3);
        EXPECT_TRUE(fetch(offset, 70, false).has_more);
    }
}

TEST_F(CleanerTest, DropsARecordWithoutAKeyEvenAtTheEnd) {
    cleaning = {.erase_every = 6h, .check_every = 10min};
    start({});
    produce({{"ann", std::nullopt}});
    const TestRecords keyless{{std::nullopt, "secret"}};
    for (const std::string& last : {as_events(keyless), as_record_frames(keyless)}) {
        configure({});
        commit(append(last));
        configure({.compacts = true, .deletes = false, .delete_retention_ms = 10 * kDayMs});
        world.run_for(13h);
        EXPECT_THAT(offsets(), ElementsAre(0));
        erase();
        EXPECT_FALSE(has_in_files("secret"));
    }
}

TEST_F(CleanerTest, CleansWhenTheTailIsAsLargeAsTheFrontAndSparesNewRecords) {
    cleaning.tail_bytes_min = 1000;
    start({.compacts = true});
    const auto write = [this](int keys) {
        for (int key = 0; key < keys; ++key) produce({{std::to_string(key), std::string(100, 'v')}});
    };
    write(40);
    world.run_for(50s);
    EXPECT_EQ(frames().start.event.number(), 0);
    world.run_for(30s);
    EXPECT_EQ(frames().start.event, frames().end.event);
    write(30);
    world.run_for(10min);
    EXPECT_EQ(offsets().size(), 70u);
    write(15);
    world.run_for(2min);
    EXPECT_EQ(offsets().size(), 40u);
}

TEST_F(CleanerTest, KeepsToBothCompactionLags) {
    start({.compacts = true, .min_compaction_lag_ms = 600'000, .max_compaction_lag_ms = 1'200'000});
    produce({{"key", "1"}, {"key", "2"}});
    world.run_for(9min);
    clean();
    EXPECT_THAT(offsets(), ElementsAre(0, 1));
    world.run_for(10min);
    produce({{"key", "3"}});
    world.run_for(3min);
    EXPECT_THAT(offsets(), ElementsAre(1, 2));
}

TEST_F(CleanerTest, LeavesRetentionToAControllerThatCutsAtOffsets) {
    start({.compacts = true, .deletes = true, .retention_ms = 0});
    produce({{"key", "unread"}});
    for (int round = 0; round < 2; ++round) clean();
    EXPECT_THAT(offsets(), ElementsAre(0));
}

// Version 0.5 cleaned into fronts whose batches have no list of positions.
TEST_F(CleanerTest, GivesPositionsToTheRecordsOfAFrontWithoutLists) {
    start({.compacts = true});
    const TestRecords records{{"a", "replaced"}, {"b", "second"}, {"a", "third"}, {"c", "in the tail"}};
    for (std::size_t i = 0; i < 3; ++i) produce({records[i]});
    const TopicPlace end = frames().end;
    const CleaningHooks hooks{[] { return false; }, [](std::int64_t) -> Task<void> { co_return; }};
    {
        FrontWriter writer{*shared, *container, segment(), {}, hooks};
        for (const std::int64_t kept : {1, 2}) {
            writer.add(fetch(kept, 1).pieces.at(0).view(), std::ssize(as_events(std::span{records}.subspan(kept, 1))),
                       RecordOffset{kept}, now_ms(), false);
        }
        const TopicCut cut{end, end.event, RecordOffset{0}};
        world.run([&] { return writer.finish(frames().start, cut, {}); }).value();
    }
    EXPECT_TRUE(lacks_positions(*container, *segment()));
    produce({records[3]});
    crash();
    world.run_for(1min);

    EXPECT_FALSE(lacks_positions(*container, *segment()));
    EXPECT_THAT(offsets(), ElementsAre(1, 2, 3));
    // The new positions lie just below those of the tail.
    const auto read_from = [&](std::size_t first) {
        const std::int64_t bytes = std::ssize(as_events(std::span{records}.first(3).subspan(first)));
        return bytes_of(read(end.event.number() - bytes, 1000, ReadForm::kSparse));
    };
    EXPECT_THAT(read_from(0), AllOf(Not(HasSubstr("replaced")), HasSubstr("second"), HasSubstr("third")));
    EXPECT_THAT(read_from(2), AllOf(Not(HasSubstr("second")), HasSubstr("third")));
    EXPECT_EQ(bytes_of(read(end.event.number(), 1000)), as_events(std::span{records}.last(1)));
}

TEST_F(CleanerTest, AnErasureCoversRecordsThatCameDuringACleaning) {
    start({.compacts = true});
    const auto records_left = [this] {
        produce({{"key", "1"}});
        storage.hold(true);
        cleaner->erase();
        world.run_for(1s);
        produce({{"key", "2"}});
        cleaner->erase();
        storage.hold(false);
        EXPECT_TRUE(world.run_until([this] { return cleaner->erasure_obstacle().empty(); }, 1min));
        return offsets().size();
    };
    EXPECT_EQ(records_left(), 1u);
    const sim::ScopedMutant mutant{"topics.erasure_joins_cleaning"};
    EXPECT_EQ(records_left(), 2u);
}

TEST_F(CleanerTest, FindsTheReplacedRecordsInTheRestOfACutBatch) {
    start({.compacts = true});
    const auto records_left = [this] {
        const std::int64_t position = frames().end.event.number();
        produce({{"cut", "1"}, {"key", "2"}, {"key", "3"}});
        truncate_at(position + 1);
        clean();
        return offsets().size();
    };
    EXPECT_EQ(records_left(), 1u);
    const sim::ScopedMutant mutant{"topics.cut_batch_counts_as_clean"};
    EXPECT_EQ(records_left(), 2u);
}

TEST_F(CleanerTest, WritesOnceHoweverManyMapsTheKeysFill) {
    cleaning.key_map_bytes = 100 * 32;
    start({.compacts = true});
    std::map<std::uint64_t, std::int64_t> newest;
    std::int64_t offset = 0;
    // The second round also replaces records of the front, whose offsets have gaps.
    for (int round = 0; round < 2; ++round) {
        for (int batch = 0; batch < 120; ++batch) {
            TestRecords records;
            for (int i = 0; i < 25; ++i) {
                const std::uint64_t key = world.random().between(0, 4000);
                records.push_back({std::to_string(key), "value"});
                newest[key] = offset++;
            }
            produce(records);
        }
        make_cold();
        const std::uint64_t before = shared->metrics.written_bytes.value();
        clean();
        EXPECT_EQ(shared->metrics.written_bytes.value() - before, front_of(*container, *segment())->live_bytes());
        std::vector<std::int64_t> expected;
        for (const auto& [key, at] : newest) expected.push_back(at);
        std::ranges::sort(expected);
        EXPECT_EQ(offsets(), expected);
    }
}

TEST_F(CleanerTest, OnlyManyKeysWaitForTheMapThatAllLoopsShare) {
    LargeMap large{1000 * 32};
    cleaning = {.key_map_bytes = 10 * 32, .large_map = &large, .marked_records_max = 0};
    start({.compacts = true});
    std::optional<LargeMap::Place> other_loop{std::in_place, large};
    for (int i = 0; i < 60; ++i) produce({{std::to_string(i % 3), "value"}});
    clean();
    for (int i = 0; i < 60; ++i) produce({{std::to_string(i % 30), "value"}});
    const std::uint64_t before = cleanings();
    cleaner->erase();
    world.run_for(1min);
    EXPECT_EQ(offsets().size(), 63u);
    other_loop.reset();
    clean();
    EXPECT_EQ(cleanings(), before + 1);
    EXPECT_EQ(offsets().size(), 30u);
    EXPECT_TRUE(LargeMap::Place{large}.is_first());
}

TEST_F(CleanerTest, TheFrontsOfManyPartitionsShareWindows) {
    open();
    for (int topic = 0; topic < 300; ++topic) {
        const std::string name = "shop/t" + std::to_string(topic) + "/0.#epoch.0";
        commit(container->topics().create_in_partition(name, {}, test_partition({.compacts = true})));
        commit(container->topics().produce(name, as_batch({{"key", "old"}, {"key", "new"}})));
    }
    const std::uint64_t before = shared->metrics.dropped_records.value();
    clean();
    EXPECT_EQ(shared->metrics.dropped_records.value() - before, 300u);
    EXPECT_LE(container->counts().windows, 4u);
}

TEST_F(CleanerTest, AFullMapOfKeysOnlyCostsMoreCleanings) {
    cleaning.marked_records_max = 5;
    cleaning.key_map_bytes = 10 * 32;
    start({.compacts = true});
    for (int i = 0; i < 60; ++i) produce({{std::to_string(i % 30), "value"}});
    const std::uint64_t before = cleanings();
    clean();
    EXPECT_GE(cleanings() - before, 6u);
    EXPECT_EQ(offsets().size(), 30u);
    EXPECT_EQ(offsets().front(), 30);
}

TEST_F(CleanerTest, DropsNothingOnceCompactionIsTurnedOff) {
    start({.compacts = true});
    produce({{"key", "1"}, {"key", "2"}});
    storage.hold(true);
    cleaner->erase();
    world.run_for(1s);
    configure({});
    storage.hold(false);
    world.run_for(1min);
    EXPECT_THAT(offsets(), ElementsAre(0, 1));
    EXPECT_EQ(container->counts().segments, 1u);
    EXPECT_EQ(cleaner->erasure_obstacle(), "");
}

TEST_F(CleanerTest, ReportsAFullDiskAndGoesOnAfterIt) {
    start({.compacts = true});
    produce({{"key", "1"}, {"key", "2"}});
    log->set_full(true);
    (void)container->topics().produce(kName, as_batch({{"other", "3"}}));
    world.run_for(2s);
    cleaner->erase();
    world.run_for(10s);
    EXPECT_THAT(cleaner->trouble(), HasSubstr("the disk is full"));
    EXPECT_THAT(cleaner->erasure_obstacle(), HasSubstr("the disk is full"));
    log->set_full(false);
    world.run_for(2min);
    EXPECT_EQ(cleaner->trouble() + cleaner->erasure_obstacle(), "");
    EXPECT_THAT(offsets(), ElementsAre(1, 2));
}

class CleanerOnFullDisk : public CleanerTest {
protected:
    // Writes 20 records of 100 kB to so many keys. Afterwards the log has only its reserve, and the storage nothing.
    void fill(int keys, std::uint64_t reserve) {
        start({.compacts = true});
        storage.room(0);
        for (int number = 0; number < 20; ++number)
            produce({{std::to_string(number % keys), std::string(100'000, 'v')}});
        credits.limit_log([] { return 0; }, 0, [reserve] { return reserve; });
        container->space_is_short(true);
        world.run_for(5min);
        EXPECT_THAT(cleaner->trouble(), HasSubstr("millrace storage erase"));
        EXPECT_EQ(offsets().size(), 20u);
        cleaner->erase();
        world.run_for(30s);
    }
    void expect_refusal() {
        EXPECT_THAT(cleaner->erasure_obstacle(), HasSubstr("cleanup.policy"));
        EXPECT_LT(files().size(), 2'050'000u) << "the reserve is untouched";
        EXPECT_EQ(offsets().size(), 20u);
    }
};

TEST_F(CleanerOnFullDisk, AnErasureCleansWithinTheReserve) {
    fill(2, 16 << 20);
    EXPECT_EQ(cleaner->erasure_obstacle(), "");
    crash();
    EXPECT_THAT(offsets(), ElementsAre(18, 19));
    storage.room(300'000);
    make_cold();
    EXPECT_THAT(offsets(), ElementsAre(18, 19));
}

TEST_F(CleanerOnFullDisk, RefusesAFrontThatFreesLittle) {
    fill(15, 16 << 20);
    expect_refusal();
}

TEST_F(CleanerOnFullDisk, LeavesAPartOfTheReserveToDeletions) {
    fill(2, 2 << 20);
    expect_refusal();
}

TEST_F(CleanerTest, DividesABatchThatExpandsToTheLimit) {
    start({.compacts = true});
    TestRecords records{{"0", "replaced"}};
    for (int key = 0; key < 15; ++key) records.push_back({std::to_string(key), std::string(1 << 20, 'v')});
    produce(records, kafka::Compression::kZstd);
    clean();
    const Consumed consumed = consume(fetch(0).pieces).value();
    EXPECT_EQ(consumed.records.size(), 15u);
    EXPECT_GE(consumed.batches, 4u);
}

TEST_F(CleanerTest, ATopicCostsTheSameAfterAYearAsAfterAMonth) {
    cleaning = {.erase_every = 24h, .check_every = 12h};
    start({.compacts = true, .deletes = false});
    std::size_t after_month = 0;
    for (int day = 1; day <= 360; ++day) {
        produce({{"stays " + std::to_string(day % 10), std::string(1000, 'v')},
                 {"goes " + std::to_string(day), "value"},
                 {"goes " + std::to_string(day - 1), std::nullopt}});
        world.run_for(24h);
        if (day == 30) after_month = files().size();
    }
    EXPECT_LE(files().size(), after_month * 3 / 2);
    EXPECT_LE(container->counts().segments, 3u);
    EXPECT_LE(offsets().size(), 20u);
}

}  // namespace
}  // namespace millrace::topics
