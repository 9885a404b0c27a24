// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "segmentstore/topics/partition_gauges.h"
#include "segmentstore/topics/testing/topic_rig.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::topics {
namespace {

using container::ReadStatus;
using kafka::Compression;

class TopicReadsTest : public ::testing::Test, protected TopicRig {};

struct WokenReader final : container::WaitingReader {
    void on_readable() override { woken = true; }
    bool woken = false;
};

TEST_F(TopicReadsTest, ReadsFromEveryByteWithEveryLength) {
    start();
    const TestRecords records{{"a", "first"}, {"b", std::nullopt}, {"c", "", 5, "x"}};
    produce(records, Compression::kZstd);
    commit(append(as_events(records)));
    commit(append(as_record_frames(records)));
    produce(records);
    const std::string once = as_events(records);
    const std::string all = once + once + once + once;
    for (const std::size_t length : {1u, 7u, 8u, 9u, 30u, 1000u}) {
        for (std::size_t from = 0; from < all.size(); ++from) {
            const std::string bytes = bytes_of(read(static_cast<std::int64_t>(from), length));
            ASSERT_FALSE(bytes.empty());
            ASSERT_EQ(bytes, all.substr(from, std::min(length, bytes.size()))) << from << " " << length;
        }
    }
    EXPECT_EQ(read(-1, 8).status, ReadStatus::kIllegalOffset);
    EXPECT_EQ(read(std::ssize(all) + 1, 8).status, ReadStatus::kNotYet);
    commit(container->seal(kName));
    EXPECT_TRUE(read(std::ssize(all) - 1, 8).end_of_segment);
    EXPECT_TRUE(read(std::ssize(all), 8).end_of_segment);
    EXPECT_EQ(read(std::ssize(all) + 1, 8).status, ReadStatus::kIllegalOffset);
}

TEST_F(TopicReadsTest, SequentialReadersLookNothingUp) {
    start();
    const TestRecords records(20, {"key", std::string(100, 'v')});
    for (int i = 0; i < 50; ++i) {
        produce(records, Compression::kLz4);
        commit(append(as_events(records)));
    }
    for (std::int64_t offset = 0; offset < 2000;) {
        const Fetched fetched = partitions.fetch_now(*container, kName, {offset, 1000});
        ASSERT_EQ(fetched.status, Status::kOk) << offset;
        offset = consume(fetched.pieces)->next_offset;
    }
    for (EventPosition position{0}; position < frames().end.event;) {
        const container::ReadOutcome outcome = events.read_now(*container, segment(), position, 777);
        ASSERT_EQ(outcome.status, ReadStatus::kData) << position.number();
        position = position + std::ssize(bytes_of(outcome));
    }
    EXPECT_EQ(Partitions{}.fetch_now(*container, kName, {1000, 1000}).status, Status::kNotCached);
}

TEST_F(TopicReadsTest, LargeBatchesAndEventsAreSlicesOfTheCache) {
    start();
    const TestRecords records(4, {"key", std::string(50'000, 'v')});
    produce(records);
    const std::int64_t events_at = frames().end.event.number();
    commit(append(as_events(records)));
    const auto share_memory = [](const std::vector<Bytes>& one, const std::vector<Bytes>& other) {
        return std::ranges::any_of(
            one, [&](const Bytes& piece) { return std::ranges::count(other, piece.data(), &Bytes::data) > 0; });
    };
    EXPECT_TRUE(share_memory(fetch(0, 1).pieces, fetch(0, 1).pieces));
    const auto pieces = [&] {
        container::ReadOutcome outcome = read(events_at, 1 << 20);
        outcome.more.push_back(outcome.data);
        return outcome.more;
    };
    EXPECT_TRUE(share_memory(pieces(), pieces()));
    EXPECT_EQ(fetch(0, 1000, false).bytes, 0u);
}

TEST_F(TopicReadsTest, OmitsAnEventAbove8MiBAndStreamsItInSmallReads) {
    start();
    const TestRecords large{{.value = std::string(Partitions::kRecordBytesMax + 1, 'x')}};
    {
        // Only an earlier release stores such an event.
        const sim::ScopedMutant mutant{"topics.takes_large_events"};
        commit(append(as_events(large)));
    }
    produce({{"key", "after"}});
    make_cold();
    const TestRecords fetched = consume(fetch(0).pieces)->records;
    ASSERT_FALSE(fetched.empty());
    EXPECT_EQ(fetched[0].value, "");
    EXPECT_EQ(fetched[0].header, std::to_string(Partitions::kRecordBytesMax + 1));
    std::string all;
    while (std::ssize(all) < frames().end.event.number()) all += bytes_of(read(std::ssize(all), 300'000));
    EXPECT_TRUE(all.starts_with(as_events(large)) && all.ends_with("after"));
}

TEST_F(TopicReadsTest, ALookupInALongHistoryReadsFewObjects) {
    tiering.max_age = 10h;
    tiering.erase_within = 10'000h;
    cleaning.check_every = 100h;
    start();
    for (std::int64_t hour = 0; hour < 1100; ++hour) {
        produce({{"key", "12345678", 1000 + hour}});
        world.run_for(61min);
    }
    ASSERT_GE(frames().marks.front().level, 2);
    make_cold();
    for (const std::int64_t offset : {0, 31, 32, 555, 1023, 1024, 1099}) {
        const std::size_t reads = storage.reads();
        EXPECT_EQ(world.run([&] { return Partitions::position_of(container, kName, offset); }).event_position,
                  offset * 16);
        EXPECT_LE(storage.reads() - reads, 4u);
        EXPECT_EQ(consume(fetch(offset, 1).pieces)->records.at(0).offset, offset);
        EXPECT_EQ(bytes_of(read(offset * 16 + 8, 8)), "12345678");
        EXPECT_EQ(world.run([&] { return Partitions::find_time(container, kName, 1000 + offset); }).offset, offset);
    }
}

TEST_F(TopicReadsTest, TheGreatestTimestampIsNotThatOfATruncatedRecord) {
    start();
    produce({{"a", "1", 900}, {"b", "2", 100}, {"c", "3", 300}, {"d", "4", 300}});
    truncate_at(1);
    const auto latest = [this] { return world.run([this] { return Partitions::find_latest_time(container, kName); }); };
    EXPECT_EQ(latest().offset, 2);
    const sim::ScopedMutant mutant{"topics.time_of_truncated"};
    EXPECT_NE(latest().offset, 2);
}

TEST_F(TopicReadsTest, ManyColdReadersOfALargeBatchLoadItInTurns) {
    start();
    produce({{"key", std::string(3 << 20, 'v')}});
    make_cold();
    int left = 6;
    for (int reader = 0; reader < 6; ++reader) {
        world.spawn([&, reader]() -> Task<void> {
            const container::ReadOutcome outcome = co_await reading(reader * 100 + 8, 4);
            EXPECT_EQ(bytes_of(outcome), "vvvv");
            --left;
        });
    }
    EXPECT_TRUE(world.run_until([&] { return left == 0; }, 1min));
}

TEST_F(TopicReadsTest, APartitionGoesOnInItsNextSegment) {
    start();
    produce({{"a", "1", 100}, {"b", "2", 200}});
    commit(container->topics().create_in_partition("shop/orders/0.#epoch.1", {}, test_partition()));
    commit(container->seal(kName));
    WokenReader reader;
    Partitions::wait(*container, kName, reader);
    produce({{"c", "3", 300}, {"d", "4", 400}});
    EXPECT_TRUE(reader.woken);
    EXPECT_EQ(consume(fetch(0).pieces)->next_offset, 4);
    EXPECT_EQ(consume(fetch(2).pieces)->records.at(0).value, "3");
    EXPECT_EQ(world.run([this] { return Partitions::find_time(container, kName, 250); }).offset, 2);
    EXPECT_EQ(world.run([this] { return Partitions::truncate(container, kName, 3); }).start_offset, 3);
    EXPECT_EQ(fetch(1).status, Status::kOutOfRange);
    EXPECT_EQ(consume(fetch(3).pieces)->records.at(0).value, "4");
}

TEST_F(TopicReadsTest, WakesAWaitingConsumerForRecordsAndAtTheEnd) {
    start();
    for (int round = 0; round < 3; ++round) {
        WokenReader reader;
        Partitions::wait(*container, kName, reader);
        world.run_for(1min);
        EXPECT_FALSE(reader.woken);
        if (round == 0) produce({{"key", "value"}});
        if (round == 1) crash();
        if (round == 2) commit(container->remove(kName));
        EXPECT_TRUE(reader.woken) << round;
    }
    EXPECT_EQ(fetch(0).status, Status::kNoSuchPartition);
}

TEST_F(TopicReadsTest, AReplacedOwnerGivesNoOffsets) {
    disk.exclusive = false;
    start();
    log->hold_confirmations(true);
    const auto may_answer = [this] {
        const std::vector<Answer> answers{Partitions::describe(*container, kName), fetch(5),
                                          world.run([this] { return Partitions::find_time(container, kName, 0); })};
        world.run_for(1s);
        return std::ranges::any_of(answers, [this](const Answer& one) { return container->settled(one.depends_on); });
    };
    EXPECT_FALSE(may_answer());
    {
        const sim::ScopedMutant mutant{"topics.offsets_without_proof"};
        EXPECT_TRUE(may_answer());
    }
    log->hold_confirmations(false);
    EXPECT_TRUE(may_answer());
}

TEST_F(TopicReadsTest, ReportsLostAndDamagedBatches) {
    start();
    container::CheckedBatch lying = as_batch({{"key", "value"}});
    ++lying.event_bytes;
    commit(container->topics().produce(kName, lying));
    const container::ReadOutcome damaged = read(0, 100);
    ASSERT_EQ(damaged.status, ReadStatus::kFailed);
    EXPECT_TRUE(damaged.error.value().is(ErrorCode::kCorrupt));
    make_cold();
    while (!storage.objects().empty())
        world.run([this] { return storage.remove(storage.objects().begin()->first); }).value();
    EXPECT_EQ(fetch(0).status, Status::kFailed);
    EXPECT_EQ(read(0, 100).status, ReadStatus::kFailed);
}

TEST_F(TopicReadsTest, MetricsShowOffsetsWhileTheContainerServes) {
    start();
    const std::string series = R"(millrace_segmentstore_topic_end_offset{partition="0",stream="shop/orders"} 2)";
    {
        const PartitionGauges gauges{shared->runtime, *container};
        produce({{"a", "1"}, {"b", "2"}});
        world.run_for(PartitionGauges::kRefreshEvery + 1s);
        EXPECT_NE(telemetry::render().find(series), std::string::npos);
    }
    EXPECT_EQ(telemetry::render().find("shop/orders"), std::string::npos);
}

}  // namespace
}  // namespace millrace::topics
