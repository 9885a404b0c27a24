// SPDX-License-Identifier: Apache-2.0
//
// Scripted cases of partitions with many segments, and of Kafka's transactions. The model covers their mixtures.
#include <gtest/gtest.h>

#include "common/model/copy.h"
#include "common/model/routing_hash.h"
#include "common/telemetry/log.h"
#include "common/wire/partition_query.h"
#include "segmentstore/topics/testing/elastic_rig.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::topics {
namespace {

using container::TransactionCheck;
using container::TransactionName;
using Stored = container::Status;

constexpr const char* kPartition = TopicRig::kName;

TestRecords keyed_records(int count, std::size_t value_bytes = 20) {
    TestRecords records;
    for (int i = 0; i < count; ++i)
        records.push_back({"key" + std::to_string(i), std::string(value_bytes, 'v'), 1000 + i % 7, {}, i});
    return records;
}

container::CheckedBatch pending_batch(std::int64_t producer, std::int32_t sequence, const std::string& value,
                                      std::int16_t epoch = 0) {
    return ElasticRig::batch_of(
        {{"k", value}},
        {.transactional = true, .producer_id = producer, .producer_epoch = epoch, .base_sequence = sequence});
}

TEST(ElasticPartition, GivesAConsumerTheProducersBatchAndEachSegmentItsLoad) {
    ElasticRig rig;
    rig.start_with(16);
    rig.container->take_load(false, {});
    const container::CheckedBatch batch =
        ElasticRig::batch_of(keyed_records(200), {.producer_id = 7, .producer_epoch = 1, .base_sequence = 0});
    rig.commit(rig.offer(batch));
    const Fetched fetched = rig.fetch(0);
    ASSERT_EQ(fetched.pieces.size(), 1u);
    EXPECT_EQ(as_text(fetched.pieces[0].view()), as_text(batch.bytes.view()));
    std::uint64_t events = 0;
    std::size_t segments = 0;
    rig.container->take_load(false, [&](std::string_view name, const container::SegmentLoad& load) {
        EXPECT_EQ(load.bytes, static_cast<std::uint64_t>(rig.container->find(name)->visible_length()));
        events += load.events;
        ++segments;
    });
    EXPECT_EQ(events, 200u);
    EXPECT_EQ(segments, 16u);
}

TEST(ElasticPartition, KeepsAllPiecesOrNoneWhereverTheLogEnds) {
    // Returns the number of records after a crash that keeps so many entries of a batch of 2.4 MB.
    const auto records_after = [](std::size_t survivors) {
        ElasticRig rig;
        rig.start_with(8);
        rig.log->hold(true);
        rig.offer(as_batch(keyed_records(24, 100'000)));
        rig.world.run_for(5ms);
        rig.log->release_one();
        rig.world.run_for(5ms);
        rig.crash(survivors - 1);
        rig.commit(rig.offer(as_batch(keyed_records(1))));
        rig.make_cold();
        return poll(rig.fetch(0, 8 << 20)).value().records.size();
    };
    EXPECT_EQ(records_after(1), 1u);
    EXPECT_EQ(records_after(2), 1u);
    EXPECT_GE(records_after(3), 24u);
    const sim::ScopedMutant mutant{"topics.pieces_are_not_joined"};
    EXPECT_NE(records_after(1), 1u);
}

TEST(ElasticPartition, AcknowledgesAndShowsNoPieceBeforeTheLast) {
    ElasticRig rig;
    rig.start_with(8);
    rig.log->hold(true);
    const container::ProduceOutcome outcome = rig.offer(as_batch(keyed_records(24, 100'000)));
    rig.world.run_for(5ms);
    rig.log->release_one();
    rig.world.run_for(5ms);
    EXPECT_FALSE(rig.container->settled(outcome.depends_on));
    EXPECT_EQ(Partitions::describe(*rig.container, kPartition).event_bytes, 0);
}

TEST(ElasticPartition, HasAtMostTwoEpochsOf64OpenSegments) {
    ElasticRig rig;
    rig.start_with(64);
    for (std::int32_t number = 64; number < 128; ++number)
        EXPECT_EQ(rig.create(ElasticRig::name_of(number, 1), {(number - 64) / 64.0, (number - 63) / 64.0}).status,
                  Stored::kOk);
    EXPECT_EQ(rig.create(ElasticRig::name_of(128, 1), {}).status, Stored::kInvalidArgument);
    rig.commit(rig.offer(as_batch(keyed_records(500), kafka::Compression::kGzip)));
    EXPECT_EQ(poll(rig.fetch(0)).value().records, keyed_records(500));
}

TEST(ElasticPartition, ALaterSegmentIsWrittenOnceAndEachOfItsMapsCleansTheOlderFront) {
    ElasticRig rig;
    rig.cleaning.key_map_bytes = 10 * 32;
    rig.start_with(1);
    const auto write = [&rig](int keys) {
        for (int key = 0; key < keys; ++key) rig.commit(rig.offer(as_batch({{std::to_string(key), "value"}})));
    };
    write(5);
    rig.configure({.compacts = true});
    rig.clean();
    rig.commit(rig.create(ElasticRig::name_of(1, 1), {0, 1}));
    rig.commit(rig.container->seal(kPartition));
    write(60);
    const CleanerMetrics metrics;
    const std::uint64_t cleanings = metrics.cleanings.value();
    const std::uint64_t dropped = metrics.dropped_records.value();
    rig.clean();
    EXPECT_EQ(metrics.cleanings.value() - cleanings, 2u);
    EXPECT_EQ(metrics.dropped_records.value() - dropped, 5u);
}

TEST(ElasticPartition, TheFirstCleaningWritesEachOfManySegmentsOnce) {
    constexpr std::int32_t kSegments = 12;
    ElasticRig rig;
    rig.start_with(1);
    for (std::int32_t epoch = 0; epoch < kSegments; ++epoch) {
        if (epoch > 0) {
            rig.commit(rig.create(ElasticRig::name_of(epoch, epoch), {0, 1}));
            rig.commit(rig.container->seal(ElasticRig::name_of(epoch - 1, epoch - 1)));
        }
        // Each two segments share a key.
        for (std::int32_t other = 0; other < kSegments; ++other) {
            const std::string key = std::to_string(std::min(epoch, other) * kSegments + std::max(epoch, other));
            rig.commit(rig.offer(as_batch({{key, "value"}})));
        }
    }
    rig.configure({.compacts = true});
    const CleanerMetrics metrics;
    const std::uint64_t cleanings = metrics.cleanings.value();
    const std::uint64_t dropped = metrics.dropped_records.value();
    rig.clean();
    EXPECT_EQ(metrics.cleanings.value() - cleanings, std::uint64_t{kSegments});
    EXPECT_EQ(metrics.dropped_records.value() - dropped, std::uint64_t{kSegments * (kSegments - 1) / 2});
}

TEST(ElasticPartition, RefusesBatchesOnceItsStreamIsSealedInPart) {
    ElasticRig rig;
    rig.start_with(2);
    rig.commit(rig.container->seal(ElasticRig::name_of(1, 0)));
    EXPECT_EQ(rig.offer(as_batch(keyed_records(9))).status, Stored::kSealed) << "no key may move to a sibling";
}

TEST(ElasticPartition, ACutAtASegmentsEndIgnoresTheEndOfAnEmptyTransaction) {
    ElasticRig rig;
    rig.start_with(2);
    rig.commit(rig.offer(as_batch({{.value = "cut"}}), 0.1));
    rig.commit(rig.offer(as_batch({{.value = "kept"}}), 0.9));
    rig.commit(rig.container->topics().begin_transaction(kPartition, {1, 0, 1}, 1000));
    rig.commit(rig.container->topics().end_transaction(kPartition, {1, 0, 1}, true));
    rig.truncate_in(kPartition, rig.frames().end.event.number());
    EXPECT_EQ(rig.partition().start, RecordOffset{1});
}

TEST(ElasticPartition, LeavesTheKeysOfANewPartition) {
    ElasticRig rig;
    rig.start_with(1);
    rig.commit(rig.container->topics().begin_transaction(kPartition, {1, 0, 1}, 1000));
    rig.keys = {0, 0.5};
    rig.commit(rig.create(ElasticRig::name_of(1, 1), rig.keys));
    rig.commit(rig.container->topics().begin_transaction(kPartition, {2, 0, 1}, 1000));
    EXPECT_EQ(rig.container->seal(kPartition).status, Stored::kConditionFailed);
    rig.commit(rig.container->topics().end_transaction(kPartition, {1, 0, 1}, true));
    rig.commit(rig.container->topics().end_transaction(kPartition, {2, 0, 1}, true));
    rig.commit(rig.container->seal(kPartition));
    rig.commit(rig.offer(as_batch(keyed_records(9))));
    EXPECT_EQ(rig.find(ElasticRig::name_of(1, 1))->visible_length(), std::ssize(as_events(keyed_records(9))));
}

// Each scale replaces the only segment, which has one record.
class ManyScales : public ElasticRig {
public:
    explicit ManyScales(std::int32_t scales) {
        cleaning.check_every = 1h;
        tiering.shelf_bytes = 64 * 1024;
        start_with(1);
        for (std::int32_t epoch = 1; epoch <= scales; ++epoch) {
            offer(as_batch({{"k", std::to_string(epoch - 1), epoch}}));
            create(name_of(epoch, epoch), {});
            container->seal(name_of(epoch - 1, epoch - 1));
            if (epoch % 100 == 0) world.run_for(11min);
        }
        world.run_for(1h);
        make_cold();
    }

    std::size_t snapshot_bytes() const {
        return storage.objects().at(tiering::object_name(container->id(), *container->anchored_snapshot())).size();
    }
    // Returns the number of records that come in order.
    std::int64_t read_all() {
        std::int64_t next = 0;
        for (Polled polled; !(polled = poll(fetch(next)).value()).records.empty();) {
            for (const TestRecord& record : polled.records) {
                if (record.offset != next || record.value != std::to_string(next)) return next;
                ++next;
            }
        }
        return next;
    }
};

TEST(ElasticPartition, CostsTheSameAfterTenTimesTheScales) {
    ManyScales few{200};
    ManyScales many{2000};
    EXPECT_EQ(many.container->segments().size(), few.container->segments().size());
    EXPECT_LT(many.snapshot_bytes(), few.snapshot_bytes() * 5 / 4);
    EXPECT_EQ(Partitions::describe(*many.container, kPartition).event_bytes, 2000 * 8 + 6890);
    const auto reads_for = [](ManyScales& rig, const auto& call) {
        const std::uint64_t before = rig.storage.reads();
        rig.world.run(call);
        return rig.storage.reads() - before;
    };
    EXPECT_EQ(reads_for(many, [&] { return many.fetching({2000, 100}); }), 0u);
    EXPECT_LE(reads_for(many, [&] { return many.fetching({1000, 100}); }), 8u);
    EXPECT_LE(reads_for(many, [&] { return Partitions::find_time(many.container, kPartition, 500); }), 8u);
    EXPECT_EQ(many.world.run([&] { return Partitions::find_time(many.container, kPartition, 500); }).offset, 499);
    EXPECT_EQ(many.read_all(), 2000);
    EXPECT_LT(many.container->shelves().lent(), 600u);
    {
        const sim::ScopedMutant mutant{"topics.window_has_no_end"};
        EXPECT_LT(few.read_all(), 200);
    }

    EXPECT_EQ(few.world.run([&] { return Partitions::truncate(few.container, kPartition, 50); }).start_offset, 50);
    few.crash();
    EXPECT_EQ(few.find(ElasticRig::name_of(49, 49))->live_bytes(), 0);
    for (std::int32_t epoch = 200; epoch >= 0; --epoch) {
        EXPECT_EQ(few.container->partitions().all().size(), 1u) << "the partition ends with its last segment";
        few.commit(few.container->remove(few.find(ElasticRig::name_of(epoch, epoch))->name));
        if (epoch == 100) few.make_cold();
    }
    EXPECT_TRUE(few.container->partitions().all().empty());
}

TEST(ElasticPartition, GivesAConsumerNoLz4OfItsOwnAfterACleaning) {
    ElasticRig rig;
    rig.settings.compacts = true;
    rig.start_with(2);
    TestRecords records = keyed_records(20, 1000);
    // Each piece then covers offsets that the other lacks, so a fetch can send it as it is.
    std::ranges::sort(records, {}, [](const TestRecord& one) { return record_key_position(as_bytes(*one.key)); });
    rig.commit(rig.offer(ElasticRig::batch_of(records, {.compression = kafka::Compression::kGzip})));
    rig.clean();
    for (const std::int64_t offset : {0, 19}) {
        const Fetched fetched = rig.fetch(offset);
        EXPECT_EQ(kafka::read_batch_header(fetched.pieces.at(0).view()).value().compression, kafka::Compression::kGzip);
    }
}

TEST(ElasticPartition, WarnsOfAWriterThatIgnoresItsHash) {
    const auto warnings = [](bool kafka_hash, KeyRange keys) {
        ElasticRig rig;
        rig.settings.kafka_hash = kafka_hash;
        rig.keys = keys;
        rig.open();
        rig.commit(rig.create(kPartition, keys));
        int count = 0;
        log_line::set_level(log_line::Level::kWarn);
        log_line::set_log_observer([&count](log_line::Level, std::string_view line) {
            count += line.find("ignores the topic's hash") != std::string_view::npos ? 1 : 0;
        });
        rig.commit(rig.append(as_record_frames(keyed_records(3))));
        log_line::set_log_observer({});
        log_line::set_level(log_line::Level::kError);
        return count;
    };
    EXPECT_EQ(warnings(true, {0, 0.5}), 1);
    EXPECT_EQ(warnings(true, {0, 1}), 0);
    EXPECT_EQ(warnings(false, {0, 0.5}), 0);
}

TEST(ElasticPartition, RefusesAWriterThatIgnoresItsHashIfItCompactsOrEnforcesIt) {
    const auto status = [](const PartitionSettings& settings, KeyRange keys) {
        ElasticRig rig;
        rig.settings = settings;
        rig.keys = keys;
        rig.open();
        rig.commit(rig.create(kPartition, keys));
        return rig.append(as_record_frames(keyed_records(3))).status;
    };
    EXPECT_EQ(status({.compacts = true, .kafka_hash = true}, {0, 0.5}), Stored::kInvalidArgument);
    EXPECT_EQ(status({.kafka_hash = true, .enforces_hash = true}, {0, 0.5}), Stored::kInvalidArgument);
    EXPECT_EQ(status({.kafka_hash = true, .enforces_hash = true}, {0, 1}), Stored::kOk);
}

class KafkaTransactions : public ::testing::Test, public ElasticRig {
protected:
    KafkaTransactions() {
        cleaning.check_every = 10min;
        start_with(1);
    }
    container::TransactionOutcome begin(const TransactionName& name) {
        return container->topics().begin_transaction(kName, name, 60'000);
    }
    container::TransactionOutcome end(const TransactionName& name, bool commits) {
        return commit(container->topics().end_transaction(kName, name, commits));
    }
    std::string all_events() { return bytes_of(read(frames().start.event.number(), 1000)); }
};

TEST_F(KafkaTransactions, AnEndWithoutABeginFencesItsNumberAndEpoch) {
    EXPECT_EQ(end({1, 2, 7}, false).check, TransactionCheck::kDone);
    make_cold();
    EXPECT_EQ(begin({1, 2, 7}).check, TransactionCheck::kOld);
    EXPECT_EQ(begin({1, 1, 8}).check, TransactionCheck::kOld);
    EXPECT_EQ(offer(pending_batch(1, 0, "late")).sequence, container::SequenceCheck::kOldEpoch);
    EXPECT_EQ(end({1, 2, 7}, true).check, TransactionCheck::kAborted);
    EXPECT_EQ(partition().end, RecordOffset{0});
}

TEST_F(KafkaTransactions, AHoldKeepsNewOnesOutUntilItsEnd) {
    commit(begin({1, 0, 1}));
    EXPECT_GT(container->topics().hold_begins(kName, 0), 0);
    EXPECT_EQ(begin({2, 0, 1}).check, TransactionCheck::kTooMany);
    end({1, 0, 1}, true);
    EXPECT_EQ(container->topics().hold_begins(kName, 0), 0);
    commit(create(name_of(1, 1), {}));
    EXPECT_EQ(begin({2, 0, 1}).check, TransactionCheck::kTooMany);
    commit(container->seal(kName));
    commit(begin({2, 0, 1}));
    container->topics().hold_begins(kName, 0);
    world.run_for(10s);
    EXPECT_EQ(begin({3, 0, 1}).status, Stored::kOk) << "the controller is gone";
}

TEST_F(KafkaTransactions, AnAbandonedOneCostsTheOthersOnePause) {
    commit(begin({1, 0, 1}));
    container->topics().hold_begins(kName, 0);
    EXPECT_EQ(begin({2, 0, 1}).check, TransactionCheck::kTooMany);
    world.run_for(5s);
    EXPECT_LT(container->topics().hold_begins(kName, 0), 0);
    container->topics().release_begins(kName, true);
    EXPECT_LT(container->topics().hold_begins(kName, 0), 0);
    commit(begin({2, 0, 1}));
    end({1, 0, 1}, false);
    EXPECT_GT(container->topics().hold_begins(kName, 0), 0);
}

TEST_F(KafkaTransactions, OnlyThoseOfTheUsualLengthAreWorthWaitingFor) {
    const auto outlook_after = [this](std::chrono::seconds time) {
        world.run_for(time);
        return container->topics().outlook(kName);
    };
    commit(begin({1, 0, 1}));
    EXPECT_EQ(outlook_after(60s), wire::PartitionQuery::kBusy);
    end({1, 0, 1}, true);
    EXPECT_EQ(outlook_after(0s), 0);
    commit(begin({2, 0, 1}));
    EXPECT_EQ(outlook_after(70s), 1);
    EXPECT_EQ(outlook_after(10s), wire::PartitionQuery::kBusy);
    end({2, 0, 1}, false);
    world.run_for(3min);
    commit(begin({2, 0, 2}));
    EXPECT_EQ(outlook_after(5s), wire::PartitionQuery::kBusy) << "the long one is forgotten";
}

TEST_F(KafkaTransactions, ADivertedOneCommitsAfterTheSealAndABriskOneAtOnce) {
    using Query = wire::PartitionQuery;
    commit(begin({1, 0, 1}));
    world.run_for(60s);
    end({1, 0, 1}, true);
    commit(begin({1, 0, 2}));
    commit(begin({3, 0, 1}));
    end({3, 0, 1}, true);
    commit(create(name_of(1, 1), {}));
    EXPECT_EQ(container->topics().divert(kName, false), Query::kSlowLeft);
    commit(begin({2, 0, 1}));
    commit(offer(pending_batch(2, 0, "diverted")));
    commit(begin({3, 0, 2}));
    commit(offer(pending_batch(3, 0, "brisk")));
    end({1, 0, 2}, true);
    EXPECT_EQ(container->topics().divert(kName, false), Query::kBriskLeft);
    end({3, 0, 2}, true);
    EXPECT_EQ(all_events().substr(8), "brisk");
    make_cold();
    EXPECT_EQ(container->topics().end_transaction(kName, {2, 0, 1}, true).check, TransactionCheck::kTooMany);
    EXPECT_EQ(container->topics().divert(kName, false), Query::kNoneLeft);
    world.run_for(31s);
    EXPECT_EQ(container->topics().divert(kName, false), Query::kSealIsUrgent);
    commit(container->seal(kName));
    end({2, 0, 1}, true);
    EXPECT_EQ(bytes_of(read_in(name_of(1, 1), 0, 100)).substr(8), "diverted");
}

// Flink's next transaction ends only after the previous commit has returned.
class TransactionsInTurns : public KafkaTransactions {
protected:
    // Producer 3 has a short commit behind it, and producer 1 holds a scale up.
    void create_successor() {
        commit(begin({1, 0, 1}));
        world.run_for(60s);
        end({1, 0, 1}, true);
        commit(begin({1, 0, 2}));
        commit(begin({3, 0, 1}));
        end({3, 0, 1}, true);
        commit(create(name_of(1, 1), {}));
    }
    void expect_commit_while_the_next_is_open(const TransactionName& name) {
        end({1, 0, 2}, true);
        if (container->topics().divert(kName, false) == wire::PartitionQuery::kNoneLeft) commit(container->seal(kName));
        EXPECT_EQ(container->topics().end_transaction(kName, name, true).check, TransactionCheck::kDone);
    }
};

TEST_F(TransactionsInTurns, AReusedIdIsNotBriskInItsNewEpoch) {
    create_successor();
    container->topics().divert(kName, false);
    commit(begin({2, 0, 1}));
    commit(offer(pending_batch(2, 0, "first")));
    commit(begin({3, 1, 2}));
    commit(offer(pending_batch(3, 0, "next", 1)));
    expect_commit_while_the_next_is_open({2, 0, 1});
}

TEST_F(TransactionsInTurns, ALateBatchStaysWithALaterTransactionInTheOldSegments) {
    create_successor();
    commit(begin({2, 0, 1}));
    world.run_for(1s);
    commit(begin({4, 0, 1}));
    commit(offer(pending_batch(4, 0, "next")));
    container->topics().divert(kName, false);
    commit(offer(pending_batch(2, 0, "first")));
    expect_commit_while_the_next_is_open({2, 0, 1});
}

TEST_F(KafkaTransactions, TheDeletedBatchesOfAnOpenOneLeaveTheFiles) {
    commit(begin({1, 0, 1}));
    commit(offer(pending_batch(1, 0, "secret")));
    commit(offer(pending_batch(1, 1, "kept")));
    world.run([this] { return Partitions::truncate(container, kName, 1, true, true); });
    erase();
    EXPECT_EQ(files().find("secret"), std::string::npos);
    end({1, 0, 1}, true);
    make_cold();
    EXPECT_EQ(read(0, 100).resumes_at, 14);
    EXPECT_EQ(bytes_of(read(14, 100)).substr(8), "kept");
}

TEST(CleanedRecords, ComeInBoundedRepliesAndInTheOrderOfTheirCommits) {
    ElasticRig rig;
    rig.settings.compacts = true;
    rig.start_with(1);
    rig.commit(rig.container->topics().begin_transaction(kPartition, {1, 0, 1}, 60'000));
    rig.commit(rig.offer(pending_batch(1, 0, "late")));
    const TestRecords records = keyed_records(5000, 100);
    for (auto one = records.begin(); one != records.end(); one += 500) rig.produce({one, one + 500});
    rig.commit(rig.container->topics().end_transaction(kPartition, {1, 0, 1}, true));
    rig.clean();
    rig.make_cold();
    EXPECT_EQ(rig.read(0, 100, ReadForm::kRecords).status, container::ReadStatus::kTruncated);
    std::string all;
    for (std::int64_t at = 0; at < 5000 * 108 + 12;) {
        const std::string reply = TopicRig::bytes_of(rig.read(at, 100'000, ReadForm::kSparse));
        ASSERT_LE(reply.size(), 100'000u);
        at += wire::measure_sparse(as_bytes(reply), INT64_MAX).value().positions;
        all += reply.substr(wire::kGapFrameBytes);
    }
    EXPECT_TRUE(all.starts_with(as_record_frames(records)) && all.ends_with("late"));
}

TEST_F(KafkaTransactions, AHigherNumberAbortsTheOpenOne) {
    for (const bool by_end : {false, true}) {
        const std::int64_t producer = by_end ? 1 : 2;
        commit(begin({producer, 0, 1}));
        commit(offer(pending_batch(producer, 0, "lost")));
        if (!by_end) commit(begin({producer, 0, 2}));
        end({producer, 0, 2}, true);
    }
    EXPECT_EQ(frames().end.event, EventPosition{0});
    EXPECT_TRUE(partition().transactions.empty());
}

TEST_F(KafkaTransactions, ACleaningTellsAProducersCutCommitFromItsNextAbort) {
    commit(begin({1, 0, 1}));
    commit(offer(pending_batch(1, 0, "open")));
    for (const std::int32_t number : {1, 2}) {
        commit(begin({2, 0, number}));
        commit(offer(pending_batch(2, number - 1, "secret")));
        end({2, 0, number}, number == 1);
    }
    const std::int64_t last = partition().end.number();
    ASSERT_EQ(world.run([&] { return Partitions::truncate(container, kName, last); }).status, Status::kOk);
    end({1, 0, 1}, true);
    ASSERT_TRUE(try_clean()) << cleaner->trouble();
    erase_dead_bytes();
    EXPECT_EQ(files().find("secret"), std::string::npos);
}

TEST_F(KafkaTransactions, AreBoundedAndKeepTheirProducers) {
    for (std::int64_t producer = 0; producer < 1000; ++producer) ASSERT_EQ(begin({producer, 0, 1}).status, Stored::kOk);
    EXPECT_EQ(begin({1000, 0, 1}).check, TransactionCheck::kTooMany);
    for (std::int64_t producer = 1; producer < 1000; ++producer)
        container->topics().end_transaction(kName, {producer, 0, 1}, true);
    end({0, 0, 1}, true);
    commit(container->topics().begin_transaction(kName, {0, 0, 2}, INT32_MAX));
    for (int hours = 0; hours < 26; ++hours) {
        world.run_for(1h);
        produce({{"k", "v"}});
    }
    EXPECT_EQ(partition().producers.size(), 1u);
    EXPECT_TRUE(partition().transactions.contains(0));
}

TEST_F(KafkaTransactions, TheSealOfTheStreamRefusesNewOnesAndWaitsForTheOthers) {
    for (const std::int64_t producer : {1, 2}) {
        commit(begin({producer, 0, 1}));
        commit(offer(pending_batch(producer, 0, std::to_string(producer))));
    }
    EXPECT_EQ(container->seal(kName).status, Stored::kConditionFailed);
    EXPECT_EQ(begin({3, 0, 1}).status, Stored::kSealed);
    EXPECT_EQ(end({1, 0, 1}, true).check, TransactionCheck::kDone);
    for (int attempt = 0; attempt < 10; ++attempt) {
        world.run_for(20s);
        EXPECT_EQ(begin({3, 0, 1}).status, Stored::kSealed);
        EXPECT_EQ(container->seal(kName).status, Stored::kConditionFailed);
    }
    EXPECT_EQ(end({2, 0, 1}, true).check, TransactionCheck::kDone);
    commit(container->seal(kName));
    EXPECT_EQ(all_events(), as_events(TestRecords{{.value = "1"}, {.value = "2"}}));
}

TEST_F(KafkaTransactions, ACommitArrivesWholeAfterAWeekWithoutItsCoordinator) {
    commit(begin({1, 0, 1}));
    commit(offer(pending_batch(1, 0, "decided")));
    world.run_for(7 * 24h);
    EXPECT_EQ(end({1, 0, 1}, true).check, TransactionCheck::kDone);
    EXPECT_EQ(all_events(), as_events(TestRecords{{.value = "decided"}}));
}

TEST(KafkaTransactionsErasure, DropsTruncatedRecordsBehindABatchThatCommitsLater) {
    const auto events_after_two_cuts = [] {
        ElasticRig rig;
        rig.start_with(1);
        rig.commit(rig.container->topics().begin_transaction(kPartition, {1, 0, 1}, INT32_MAX));
        rig.commit(rig.offer(pending_batch(1, 0, "kept")));
        for (const std::string secret : {"secret-1", "secret-2"}) {
            rig.produce({{"k", secret}});
            rig.truncate_in(kPartition, rig.frames().end.event.number());
            rig.erase();
            EXPECT_EQ(rig.files().find(secret), std::string::npos);
        }
        rig.commit(rig.container->topics().end_transaction(kPartition, {1, 0, 1}, true));
        return TopicRig::bytes_of(rig.read(32, 100));
    };
    EXPECT_EQ(events_after_two_cuts(), as_events(TestRecords{{.value = "kept"}}));
    const sim::ScopedMutant mutant{"topics.cut_drops_pending_front"};
    EXPECT_EQ(events_after_two_cuts(), "");
}

TEST(KafkaTransactionsErasure, AFrontWithALaterPieceCanBeReplayed) {
    ElasticRig rig;
    rig.start_with(2);
    TestRecords records;
    for (int key = 0; key < 20; ++key) records.push_back({std::to_string(key), "value"});
    for (const std::int64_t producer : {1, 2}) {
        rig.commit(rig.container->topics().begin_transaction(kPartition, {producer, 0, 1}, INT32_MAX));
        rig.commit(rig.offer(ElasticRig::batch_of(
            records, {.transactional = true, .producer_id = producer, .producer_epoch = 0, .base_sequence = 0})));
    }
    for (const std::int64_t producer : {1, 2})
        rig.commit(rig.container->topics().end_transaction(kPartition, {producer, 0, 1}, true));
    for (const std::int32_t number : {0, 1}) rig.truncate_in(ElasticRig::name_of(number, 0), 1);
    rig.clean();
    EXPECT_EQ(rig.container->counts().segments, 4u) << "each segment has a front";
    EXPECT_EQ(rig.history.replay_problem(rig.world, *rig.container), "");
}

TEST(CopiedSegments, ASkipBehindAnUncommittedChangeOfThePolicyCanBeReplayed) {
    TopicRig rig;
    rig.open();
    rig.commit(rig.container->create("copy", {.scale_type = kCopyScaleType}));
    ASSERT_EQ(rig.container->set_policy("copy", {}).status, Stored::kOk);
    rig.commit(rig.container->truncate("copy", 1000));
    EXPECT_EQ(rig.history.replay_problem(rig.world, *rig.container), "");
}

TEST(CopiedBatches, NeedACopyAndOffsetsAboveItsEnd) {
    ElasticRig rig;
    rig.open();
    rig.commit(rig.create(kPartition, {}, {.scale_type = kCopyScaleType}));
    const auto copy = [&rig](std::int64_t expected, std::int64_t end, const kafka::BatchHeader& header = {}) {
        const container::CheckedBatch batch = ElasticRig::batch_of({{"k", "v"}}, header);
        return rig.container->topics()
            .copy_batches(kPartition, {RecordOffset{expected}, RecordOffset{end}, "", {&batch, 1}})
            .status;
    };
    EXPECT_EQ(copy(0, 0), Stored::kInvalidArgument);
    EXPECT_EQ(copy(0, INT64_MAX), Stored::kInvalidArgument);
    EXPECT_EQ(copy(0, 1, {.producer_id = 1, .producer_epoch = 0, .base_sequence = 0}), Stored::kInvalidArgument);
    EXPECT_EQ(copy(0, 5), Stored::kOk);
    EXPECT_EQ(copy(5, 9), Stored::kInvalidArgument) << "the batch has offset 0";
    EXPECT_EQ(rig.container->topics().begin_transaction(kPartition, {1, 0, 1}, 0).status, Stored::kInvalidArgument);
    EXPECT_EQ(rig.offer(as_batch({{"k", "v"}})).status, Stored::kInvalidArgument);
    rig.commit(rig.container->set_policy(kPartition, {}));
    EXPECT_EQ(rig.container->topics().copy_batches(kPartition, {RecordOffset{5}, RecordOffset{6}}).status,
              Stored::kInvalidArgument);
}

}  // namespace
}  // namespace millrace::topics
