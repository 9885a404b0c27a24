// SPDX-License-Identifier: Apache-2.0
//
// Damage in long-term storage: what readers get before and after an operator has accepted it, and how it is found.
#include <gtest/gtest.h>

#include "common/model/copy.h"
#include "common/model/offset_gap.h"
#include "segmentstore/topics/loss_plan.h"
#include "segmentstore/topics/testing/elastic_rig.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::topics {
namespace {

using container::ReadStatus;
using container::TieredExtent;
using Values = std::vector<std::string>;

class DamageRig : public ElasticRig {
public:
    static constexpr const char* kPlain = "shop/plain/0.#epoch.0";
    using ElasticRig::ElasticRig;

    void flush() {
        const container::Ticket ticket = container->flush();
        MR_CHECK(world.run_until([&] { return container->missing(ticket).empty(); }, 1h));
    }
    void restart() {
        crash();
        events = {};
    }
    std::vector<TieredExtent> extents(const std::string& name = kName) { return find(name)->tiered.extents(); }
    storage::ObjectName object_of(const TieredExtent& extent) const {
        return tiering::object_name(container->id(), extent.object);
    }
    void remove(const TieredExtent& extent) {
        world.run([&] { return storage.remove(object_of(extent)); }).value();
    }
    void flip(storage::ObjectName name, std::size_t position) {
        ByteBuffer bytes;
        bytes.append(storage.objects().at(name));
        bytes.mutable_view()[position] ^= std::byte{1};
        storage.put(name, Bytes{std::move(bytes)});
    }
    void flip(const TieredExtent& extent) { flip(object_of(extent), extent.position + extent.stored_length() / 2); }

    // These two take the steps of `storage verify` and `storage accept-loss`.
    LossPlan verify() {
        container::ObjectId done;
        world.run([&] { return container->scrubber().read_all(done, [] { return true; }); }).value();
        for (int round = 0;; ++round, world.run_for(1s)) {
            MR_CHECK(round < 100);
            const Result<bool> is_mending = world.run([&] { return container->scrubber().examine(); });
            if (is_mending && !*is_mending) return world.run([&] { return plan_losses(*container); }).value();
        }
    }
    void accept() {
        const LossPlan plan = verify();
        world.run([&] { return accept_losses(*container, plan); }).value();
        restart();
        verify();
        EXPECT_EQ(container->scrubber().report(), "");
        make_cold();
        EXPECT_TRUE(verify().lines.empty());
    }

    // Both end with "failed" after an error.
    Values consumed(std::int64_t offset = 0) {
        Values values;
        while (offset < partition().end.number()) {
            const Fetched fetched =
                fetch_with({.offset = offset, .bytes_max = 200, .first_whole = true, .committed = true});
            if (fetched.status != Status::kOk) {
                values.emplace_back("failed");
                break;
            }
            const Polled polled = poll(fetched).value();
            for (const TestRecord& record : polled.records) {
                if (record.key == "end") continue;
                values.push_back(*record.value);
                offsets[*record.value] = record.offset;
            }
            MR_CHECK(polled.next_offset > offset);
            offset = polled.next_offset;
        }
        return values;
    }
    Values streamed(const std::string& name = kName, std::int64_t position = 0) {
        std::string bytes;
        bool has_failed = false;
        while (!has_failed && position < find(name)->visible_length()) {
            container::ReadCursor cursor = container->open_read(name, position);
            const container::ReadOutcome read = cursor.is_in_topic()
                                                    ? read_in(name, position, 100'000)
                                                    : world.run([&] { return container->read_back(cursor, 100'000); });
            has_failed = read.status != ReadStatus::kData && read.resumes_at == 0;
            bytes += bytes_of(read);
            position = std::max(read.resumes_at, position + std::ssize(bytes_of(read)));
        }
        Values values;
        for (BigEndianReader in{as_bytes(bytes)}; in.remaining() > 0 && !in.failed();)
            values.emplace_back(as_text(in.bytes(in.u64())));
        if (has_failed) values.emplace_back("failed");
        return values;
    }
    // The keys that a reader gets which takes gaps. A notice of a loss appears as "lost".
    Values streamed_keys() {
        Values found;
        for (std::int64_t at = 0; at < segment()->visible_length();) {
            const container::ReadOutcome outcome = read(at, 4 << 20, ReadForm::kSparse);
            const std::string reply = bytes_of(outcome);
            if (reply.empty()) {
                MR_CHECK(outcome.resumes_at > at);
                found.emplace_back("lost");
                at = outcome.resumes_at;
            }
            for (ByteView rest = as_bytes(reply); !rest.empty();) {
                if (wire::is_gap(rest)) {
                    at += wire::gap_positions(rest);
                    rest = rest.subspan(wire::kGapFrameBytes);
                    continue;
                }
                const wire::RecordHead head = wire::parse_record_head(rest).value();
                found.emplace_back(head.key.value());
                at += 8 + static_cast<std::int64_t>(head.value_bytes.value());
                rest = rest.subspan(head.size + *head.value_bytes);
            }
        }
        return found;
    }
    // Sequence 0 begins the producer's only transaction.
    void add_pending(std::int64_t producer, std::int32_t sequence, const std::string& key, std::size_t bytes = 1) {
        if (sequence == 0) commit(container->topics().begin_transaction(kName, {producer, 0, 1}, 600'000));
        commit(offer(batch_of(
            {{key, std::string(bytes, 'x')}},
            {.transactional = true, .producer_id = producer, .producer_epoch = 0, .base_sequence = sequence})));
    }
    void commit_pending(std::int64_t producer) {
        commit(container->topics().end_transaction(kName, {producer, 0, 1}, true));
    }
    void produce_windows(const Values& values) {
        for (const std::string& value : values) {
            produce({{value, value}});
            flush();
        }
    }

    std::map<std::string, std::int64_t> offsets;  // as consumed() has seen them
};

class DamageTest : public ::testing::Test, public DamageRig {};

TEST_F(DamageTest, RecordsBehindALostObjectAreFetchedReadAndCut) {
    start();
    produce_windows({"a", "b", "c"});
    remove(extents()[1]);
    restart();
    produce({{"d", "d"}});
    EXPECT_EQ(consumed(), (Values{"a", "failed"}));
    EXPECT_EQ(streamed(), (Values{"a", "failed"}));
    EXPECT_EQ(consumed(3), Values{"d"});
    EXPECT_EQ(consumed(2), (Values{"c", "d"}));
    EXPECT_EQ(streamed(kName, 18), (Values{"c", "d"}));
    EXPECT_EQ(cut_at(18).offset, RecordOffset{2});
    world.run_for(5s);
    EXPECT_NE(container->scrubber().report().find(kName), std::string::npos);
    EXPECT_EQ(world.run([&] { return Partitions::truncate(container, kName, 2); }).start_offset, 2);
    EXPECT_EQ(consumed(2), (Values{"c", "d"}));
    world.run_for(5s);
    EXPECT_EQ(container->scrubber().report(), "");
}

TEST_F(DamageTest, ANewRecordNeedsNoStorage) {
    start();
    const auto transact = [this](std::int32_t number, bool commits) {
        commit(container->topics().begin_transaction(kName, {7, 0, number + 1}, 60'000));
        commit(offer(batch_of(
            {{"k", "t"}}, {.transactional = true, .producer_id = 7, .producer_epoch = 0, .base_sequence = number})));
        commit(container->topics().end_transaction(kName, {7, 0, number + 1}, commits));
    };
    transact(0, false);
    produce_windows({"a"});
    transact(1, true);
    restart();
    const std::size_t reads = storage.reads();
    EXPECT_EQ(consumed(3), Values{"t"});
    EXPECT_EQ(streamed(kName, 9), Values{"t"});
    EXPECT_EQ(storage.reads(), reads);
}

TEST_F(DamageTest, TheLaterRecordsOfAScaledPartitionNeedNoOldObject) {
    start_with(3);
    const auto write = [this](const Values& values) {
        for (std::int32_t number = 0; number < 3; ++number)
            commit(
                append(as_events(TestRecords{{"k", values.at(static_cast<std::size_t>(number))}}), name_of(number, 0)));
    };
    write({"a", "b", "c"});
    flush();
    restart();
    write({"d", "e", "f"});
    const std::size_t reads = storage.reads();
    EXPECT_EQ(consumed(3), (Values{"d", "e", "f"}));
    EXPECT_EQ(storage.reads(), reads);
    EXPECT_EQ(consumed(2), (Values{"c", "d", "e", "f"}));

    flush();
    flip(extents(name_of(2, 0)).front());
    restart();
    partitions = {};
    EXPECT_EQ(consumed(3), (Values{"d", "e", "f"}));
    EXPECT_EQ(consumed(1), (Values{"b", "failed"}));
    EXPECT_EQ(consumed(2), Values{"failed"});
}

TEST_F(DamageTest, ABatchWithADamagedPieceSkipsNoRecord) {
    start_with(2);
    Values all;
    for (int window = 0; window < 3; ++window, flush()) {
        TestRecords records;
        while (records.size() < 20)
            records.push_back({std::to_string(records.size()), all.emplace_back(std::to_string(all.size()))});
        commit(offer(batch_of(records, {})));
    }
    for (const std::int32_t number : {0, 1}) {
        flip(extents(name_of(number, 0)).at(1));
        restart();
        partitions = {};
        EXPECT_EQ(consumed(20), Values{"failed"});
        EXPECT_EQ(consumed(40), Values(all.begin() + 40, all.end()));
        flip(extents(name_of(number, 0)).at(1));
    }
}

TEST(DamageSweepTest, ACutInsideATransactionWithALossStopsNoCleaning) {
    for (std::size_t run = 0; run < 16; ++run) {
        SCOPED_TRACE(run);
        const std::size_t lost = run % 4;
        const bool compacts = run < 12;
        const auto cut = static_cast<std::int64_t>(compacts ? run / 4 + 2 : 3);
        DamageRig rig;
        rig.start({.compacts = compacts});
        rig.commit(rig.container->topics().begin_transaction(rig.kName, {7, 0, 1}, 600'000));
        Values kept;
        for (std::int32_t number = 0; number < 5; ++number, rig.flush()) {
            const std::string value = "value" + std::to_string(number);
            rig.commit(rig.offer(
                rig.batch_of({{value, value}},
                             {.transactional = true, .producer_id = 7, .producer_epoch = 0, .base_sequence = number})));
            rig.produce({{value + "+", value + "+"}});
            if (number >= cut && std::cmp_not_equal(number, lost)) kept.insert(kept.end(), {value, value + "+"});
        }
        rig.commit(rig.container->topics().end_transaction(rig.kName, {7, 0, 1}, true));
        rig.produce_windows({"x", "x"});
        rig.remove(rig.extents().at(lost));
        rig.restart();
        rig.accept();
        const auto erases_before = [&rig](std::int64_t offset) {
            const auto truncate = [&] { return Partitions::truncate(rig.container, rig.kName, offset); };
            EXPECT_EQ(rig.world.run(truncate).start_offset, offset);
            rig.cleaner->erase();
            rig.world.run_for(1min);
            return rig.cleaner->erasure_obstacle().empty();
        };
        ASSERT_TRUE(erases_before(2 * cut)) << rig.cleaner->erasure_obstacle();
        kept.insert(kept.end(), compacts ? 1 : 2, "x");
        EXPECT_EQ(rig.consumed(rig.partition().start.number()), kept);
        rig.erase_dead_bytes();
        EXPECT_EQ(rig.files().find("value0+"), std::string::npos);
    }
}

// Long transactions lose windows, and are then cut again and again. No erasure may change what a reader gets.
void check_cuts_around_losses(std::uint64_t seed) {
    DamageRig rig{seed};
    rig.start();
    Random& random = rig.world.random();
    const std::uint64_t writers = 1 + seed % 3;  // the third has no transaction
    std::array<std::int32_t, 2> sequences{};
    for (const std::int64_t producer : {0, 1})
        rig.commit(rig.container->topics().begin_transaction(rig.kName, {producer, 0, 1}, 600'000));
    for (int step = 0; step < 12; ++step) {
        const std::string value = "<value " + std::to_string(step) + ">";
        const std::uint64_t writer = random.next() % writers;
        if (writer == 2) {
            rig.produce({{"k", value}});
        } else {
            rig.commit(rig.offer(rig.batch_of({{"k", value}}, {.transactional = true,
                                                               .producer_id = static_cast<std::int64_t>(writer),
                                                               .producer_epoch = 0,
                                                               .base_sequence = sequences.at(writer)++})));
        }
        if (step % 2 == 1) rig.flush();
    }
    for (const std::int64_t producer : {0, 1})
        rig.commit(rig.container->topics().end_transaction(rig.kName, {producer, 0, 1}, true));
    rig.produce_windows({"last"});
    const Values all = rig.consumed();
    const std::vector<TieredExtent> windows = rig.extents();
    const std::size_t first = random.next() % 6;
    rig.remove(windows.at(first));
    if (first < 4 && random.next() % 2 == 0) rig.remove(windows.at(first + 2));
    rig.restart();
    rig.accept();

    const auto streamed = [&rig] { return rig.streamed(rig.kName, rig.segment()->visible_start()); };
    const auto consumed = [&rig] { return rig.consumed(rig.partition().start.number()); };
    while (rig.segment()->visible_start() + 40 < rig.segment()->visible_length() && !::testing::Test::HasFailure()) {
        const auto step = static_cast<std::int64_t>(1 + random.next() % 2);
        const std::int64_t offset = rig.partition().start.number() + step;
        if (offset < 14 && random.next() % 3 > 0)
            rig.world.run([&] { return Partitions::truncate(rig.container, rig.kName, offset, true, true); });
        else
            rig.truncate_at(rig.segment()->visible_start() + 17 * step);
        const std::pair before{consumed(), streamed()};
        ASSERT_EQ(std::pair(before.first.back(), before.second.back()), std::pair(all.back(), all.back()));
        ASSERT_TRUE(rig.try_clean()) << rig.cleaner->erasure_obstacle();
        if (random.next() % 2 == 0) rig.restart();
        EXPECT_EQ(std::pair(consumed(), streamed()), before);
    }
    rig.truncate_at(rig.segment()->visible_length() - 12);
    rig.erase();
    EXPECT_EQ(rig.files().find("<value"), std::string::npos);
    EXPECT_EQ(rig.history.replay_problem(rig.world, *rig.container), "");
    rig.world.run_for(1min);
    EXPECT_EQ(rig.container->segments().size(), 1u) << "the notes end with their fronts";
}

class CutsAroundLosses : public sim::SeededTest {};
TEST_P(CutsAroundLosses, AreErasedAndTakeNoOtherRecord) { check_cuts_around_losses(seed()); }
INSTANTIATE_TEST_SUITE_P(Seeds, CutsAroundLosses, sim::seeds(40), sim::seed_name);

TEST(DamageSweepTest, ALossBehindACutInATransactionTakesNoOtherRecord) {
    for (const bool loses_commit : {false, true}) {
        DamageRig rig;
        rig.start();
        rig.commit(rig.container->topics().begin_transaction(rig.kName, {7, 0, 1}, 600'000));
        for (std::int32_t number = 0; number < 4; ++number, rig.flush()) {
            rig.commit(rig.offer(
                rig.batch_of({{"k", "value" + std::to_string(number)}},
                             {.transactional = true, .producer_id = 7, .producer_epoch = 0, .base_sequence = number})));
        }
        rig.commit(rig.container->topics().end_transaction(rig.kName, {7, 0, 1}, true));
        rig.flush();
        rig.produce_windows({"x"});
        rig.world.run([&] { return Partitions::truncate(rig.container, rig.kName, 1, true, true); });
        rig.remove(rig.extents().at(loses_commit ? 4 : 2));
        rig.restart();
        rig.accept();
        if (loses_commit) {
            rig.cleaner->erase();
            rig.world.run_for(1min);
            EXPECT_NE(rig.cleaner->erasure_obstacle().find("Truncate behind its end"), std::string::npos);
            EXPECT_EQ(rig.consumed(1), (Values{"value1", "value2", "value3", "x"}));
            continue;
        }
        rig.erase();
        EXPECT_EQ(rig.files().find("value0"), std::string::npos);
        EXPECT_EQ(rig.consumed(1), (Values{"value1", "value3", "x"}));
        EXPECT_EQ(rig.streamed(rig.kName, 14), (Values{"value1", "value3", "x"}));
        EXPECT_EQ(rig.streamed(rig.kName, 42), (Values{"value3", "x"}));
    }
}

TEST(RestoredCopyTest, LeavesItsGapAtTheFinish) {
    for (int run = 0; run < 4; ++run) {
        DamageRig rig;
        rig.start();
        rig.commit(rig.container->set_policy(rig.kName, {.scale_type = kCopyScaleType}));
        rig.is_restored = run > 1;
        rig.restart();
        rig.commit(rig.container->topics().copy_batches(rig.kName,
                                                        {.expected_end = RecordOffset{0}, .new_end = RecordOffset{5}}));
        if (run % 2 == 1) rig.flush();
        rig.restart();
        rig.commit(rig.container->set_policy(rig.kName, {}));
        const RecordOffset end = rig.partition().end;
        EXPECT_EQ(end.number() > kRecoveryOffsetGap, run > 1);
        rig.commit(rig.container->set_policy(rig.kName, {}));
        EXPECT_EQ(rig.partition().end, end);
        EXPECT_EQ(rig.history.replay_problem(rig.world, *rig.container), "");
    }
}

TEST_F(DamageTest, APartitionKeepsItsNewestGapsInLogAndSnapshot) {
    start();
    for (int round = 1; round <= 10; ++round) {
        const RecordOffset end = partition().end;
        is_restored = true;
        restart();
        produce({{"k", "v"}});
        if (round % 2 == 0) flush();
        restart();
        EXPECT_GT(partition().end - end, kRecoveryOffsetGap);
        const std::vector<std::int64_t>& gaps = partition().gaps;
        EXPECT_EQ(offsets_between(gaps.at(0), partition().end.number(), gaps), std::min(round, 8));
        EXPECT_EQ(container->attribute(kName, {gap_bound_attribute(1).bytes}).value, gaps.at(1));
    }
    EXPECT_EQ(consumed(), Values(10, "v"));
    EXPECT_EQ(history.replay_problem(world, *container), "");
}

TEST_F(DamageTest, ALostIndexFrameCostsNoOtherRecord) {
    start();
    produce({{"k", std::string(300'000, 'a'), 10}});
    produce({{"k", "b", 20}});
    flush();
    produce({{"k", "c", 30}});
    commit(container->seal(kName));
    make_cold();
    flip(extents().back());
    EXPECT_EQ(consumed(1), (Values{"b", "failed"}));
    EXPECT_EQ(world.run([&] { return Partitions::find_time(container, kName, 15); }).offset, 1);
    accept();
    EXPECT_EQ(consumed(1), Values{"b"});
}

// Writes six windows of batches, events and transactions, damages one, and compares with the readers' earlier results.
void check_loss_of_window(std::uint64_t seed, std::size_t damaged) {
    DamageRig rig{seed};
    if (seed / 12 % 2 == 1) rig.tiering.compression = tiering::Compression::kOn;
    rig.start();
    std::map<std::string, std::size_t> written_in;
    std::map<std::string, std::size_t> ended_in;
    struct Producer {
        container::TransactionName name;
        std::int32_t sequence = 0;
        Values open{};
    };
    std::array<Producer, 2> producers{{{{1, 0, 1}}, {{2, 0, 1}}}};
    for (std::size_t window = 0; window < 6; ++window, rig.flush()) {
        const auto end = [&](Producer& producer) {
            if (producer.open.empty()) return;
            rig.commit(
                rig.container->topics().end_transaction(rig.kName, producer.name, rig.world.random().next() % 2 == 0));
            for (const std::string& value : std::exchange(producer.open, {})) ended_in[value] = window;
            ++producer.name.number;
        };
        for (int step = 0; step < 5; ++step) {
            rig.world.run_for(2ms);
            const std::string value = std::to_string(window) + "." + std::to_string(step);
            written_in[value] = ended_in[value] = window;
            const TestRecords records{{"k", value}};
            const std::uint64_t kind = rig.world.random().next() % 4;
            if (kind == 2) rig.produce(records);
            if (kind == 3) rig.commit(rig.append(as_events(records)));
            if (kind >= 2) continue;
            Producer& producer = producers.at(kind);
            rig.commit(rig.container->topics().begin_transaction(rig.kName, producer.name, 600'000));
            rig.commit(rig.offer(rig.batch_of(records, {.transactional = true,
                                                        .producer_id = producer.name.producer,
                                                        .producer_epoch = 0,
                                                        .base_sequence = producer.sequence++})));
            producer.open.push_back(value);
            if (rig.world.random().next() % 3 == 0) end(producer);
        }
        if (window == 5) std::ranges::for_each(producers, end);
    }
    Values consumed = rig.consumed();
    Values streamed = rig.streamed();
    const auto offsets = rig.offsets;
    ASSERT_EQ(rig.extents().size(), 6u);
    seed % 2 == 0 ? rig.remove(rig.extents()[damaged]) : rig.flip(rig.extents()[damaged]);
    rig.restart();
    EXPECT_EQ(rig.consumed().back(), "failed");
    rig.accept();
    std::erase_if(consumed, [&](const std::string& value) { return written_in[value] == damaged; });
    // The events of a transaction lie where its commit does.
    std::erase_if(streamed,
                  [&](const std::string& value) { return written_in[value] == damaged || ended_in[value] == damaged; });
    EXPECT_EQ(rig.consumed(), consumed);
    EXPECT_EQ(rig.offsets, offsets);
    EXPECT_EQ(rig.streamed(), streamed);

    const std::int64_t cut = rig.partition().end.number() / 2;
    EXPECT_EQ(rig.world.run([&] { return Partitions::truncate(rig.container, rig.kName, cut); }).start_offset, cut);
    streamed = rig.streamed(rig.kName, rig.segment()->visible_start());
    rig.cleaner->erase();
    rig.world.run_for(1min);
    std::erase_if(consumed, [&](const std::string& value) { return offsets.at(value) < cut; });
    EXPECT_EQ(rig.consumed(cut), consumed);
    EXPECT_EQ(rig.streamed(rig.kName, rig.segment()->visible_start()), streamed);
}

TEST(DamageSweepTest, EveryOtherCommittedRecordComesBackAndNoAbortedOne) {
    for (std::uint64_t seed = 1; seed <= 120 && !HasFailure(); ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        check_loss_of_window(seed, seed / 2 % 6);
    }
}

class DamageInEitherForm : public DamageTest, public ::testing::WithParamInterface<tiering::Compression> {
protected:
    DamageInEitherForm() { tiering.compression = GetParam(); }
};
INSTANTIATE_TEST_SUITE_P(Forms, DamageInEitherForm,
                         ::testing::Values(tiering::Compression::kOff, tiering::Compression::kOn));

TEST_P(DamageInEitherForm, AnExtentThatEndsInsideAnEventCostsOnlyTheEventsThatItTouches) {
    start();
    commit(container->create(kPlain, {}));
    // The zeros look like empty events.
    Values all;
    for (int i = 0; i < 300; ++i) {
        const TestRecords records{{"k", all.emplace_back(std::to_string(1000 + i) + std::string(9'996, '\0'))}};
        commit(append(as_events(records), kPlain));
        produce(records);
    }
    make_cold();
    std::map<std::string, Values> kept;
    for (const char* const name : {kPlain, kName}) {
        const TieredExtent extent = extents(name).at(1);
        const std::int64_t size = find(name)->committed.length / 300;
        EXPECT_EQ(extent.is_compressed(), GetParam() == tiering::Compression::kOn);
        flip(extent);
        Values& values = kept[name] = all;
        values.erase(values.begin() + extent.offset / size, values.begin() + (extent.end() + size - 1) / size);
    }
    accept();
    for (const auto& [name, values] : kept) EXPECT_TRUE(streamed(name) == values) << name;
    EXPECT_TRUE(consumed() == kept[kName]);
}

TEST_F(DamageTest, AShelvedSegmentBehindAnIndexLosesOnlyItsDamagedExtents) {
    tiering.fan_in = 2;
    tiering.large_run_bytes = 1;
    tiering.sealed_kept = 0;
    tiering.shelf_rows_min = 1;
    start();
    commit(container->create(kPlain, {}));
    std::vector<TieredExtent> written;
    for (const char* const value : {"a", "b", "c", "d", "e", "f"}) {
        commit(append(as_events(TestRecords{{"k", value}}), kPlain));
        flush();
        written.push_back(extents(kPlain).back());
    }
    commit(container->seal(kPlain));
    world.run_for(2h);
    make_cold();
    ASSERT_EQ(container->shelves().segments(), 1u);
    ASSERT_TRUE(extents(kPlain).at(2).is_page());
    remove(written[0]);
    flip(written[2]);
    flip(tiering::object_name(container->id(), container->shelves().all().begin()->first), 70);
    accept();
    EXPECT_EQ(streamed(kPlain), (Values{"b", "d", "e", "f"}));
    commit(container->remove(kPlain));
    world.run_for(1min);
    EXPECT_EQ(container->segments().size(), 1u) << "the notes end with their segment";
}

TEST_F(DamageTest, ATruncationEndsTheLossOfAnIndexThatCannotBeRebuilt) {
    tiering.fan_in = 2;
    tiering.large_run_bytes = 1;
    start();
    std::map<std::int64_t, TieredExtent> members;
    const auto page = [this] { return std::ranges::max(extents(), {}, &TieredExtent::is_page); };
    for (int window = 0; window < 16; ++window) {
        produce_windows({"a"});
        members.emplace(extents().back().offset, extents().back());
    }
    world.run_for(2h);
    ASSERT_TRUE(page().is_page());
    produce({{"c", "c"}});
    remove(page());
    remove(members.at(page().offset));
    restart();
    const auto losses = [this] {
        world.run_for(2h);
        return world.run([this] { return container->check_storage(); }).value().losses;
    };
    EXPECT_NE(losses(), "");
    EXPECT_EQ(consumed(16), Values{"c"});
    EXPECT_EQ(world.run([&] { return Partitions::truncate(container, kName, 16); }).start_offset, 16);
    EXPECT_EQ(losses(), "");
    EXPECT_EQ(consumed(16), Values{"c"});
}

TEST_F(DamageTest, AVerificationReadsSeveralObjectsAtOnce) {
    start();
    produce_windows({"a", "b", "c", "d", "e"});
    const std::size_t reads = storage.reads();
    storage.hold_reads(true);
    world.after(1s, [&] {
        EXPECT_EQ(storage.reads() - reads, 4u);
        storage.hold_reads(false);
    });
    EXPECT_TRUE(verify().lines.empty());
}

TEST_F(DamageTest, ACompactedTopicIsCleanedAgainAfterALossInItsFront) {
    PartitionSettings compacted;
    compacted.compacts = true;
    start(compacted);
    produce_windows({"a", "a"});
    clean();
    produce_windows({"b", "b"});
    flip(front_of(*container, *segment())->tiered.extents().front());
    restart();
    EXPECT_TRUE(verify().lines.at(0).starts_with(std::string{"the cleaned part of segment "} + kName));
    accept();
    clean();
    EXPECT_EQ(consumed(), Values{"b"});
}

TEST_F(DamageTest, AnErasureListsTheCleanedRecordsWhoseListIsLostThoughNoRecordFollows) {
    start({.compacts = true});
    produce({{"intact", "value"}});
    produce({{"damaged", std::string(1'200'000, 'x')}});
    // One list names both records, and lies in the front's second extent.
    clean();
    flip(front_of(*container, *segment())->tiered.extents().back());
    restart();
    accept();
    EXPECT_EQ(consumed(), Values{"value"});
    EXPECT_EQ(streamed_keys(), Values{"lost"});
    clean();
    EXPECT_EQ(streamed_keys(), Values{"intact"});
}

TEST(DamageInAFront, HidesNoRecordOfTheSegmentThatALostListHasNamed) {
    for (const std::size_t padding : {0, 1'200'000}) {
        for (const bool is_open : {false, true}) {
            SCOPED_TRACE(std::to_string(padding) + (is_open ? " open" : ""));
            DamageRig rig;
            rig.start({.compacts = true});
            rig.add_pending(1, 0, "early");
            rig.add_pending(1, 1, "damaged", padding);
            // The cleaning stops at this open transaction, but its lists reach the other one's commit.
            rig.add_pending(2, 0, "later");
            rig.produce({{"plain", "x"}});
            rig.add_pending(1, 2, "late");
            rig.commit_pending(1);
            rig.clean();
            if (!is_open) rig.commit_pending(2);
            rig.flush();
            rig.flip(front_of(*rig.container, *rig.segment())->tiered.extents().back());
            rig.restart();
            rig.accept();
            rig.clean();
            if (is_open) rig.commit_pending(2);
            Values intact{"plain", "late", "later"};
            if (padding > 0) intact.insert(intact.begin(), "early");
            EXPECT_EQ(rig.consumed().size(), intact.size());
            EXPECT_EQ(rig.streamed_keys(), intact);
            rig.clean();
            EXPECT_EQ(rig.streamed_keys(), intact);
        }
    }
}

TEST_F(DamageTest, ARecordWithALaterListLeavesTheLostPositionsToTheOthers) {
    start({.compacts = true});
    for (const std::int32_t number : {0, 1, 2}) add_pending(1, number, "long" + std::to_string(number), 1'024'000);
    produce({{"intact", std::string(1'024'000, 'x')}});
    produce({{"damaged", std::string(200'000, 'x')}});
    for (const char* key : {"damaged too", "last"}) produce({{key, std::string(1'024'000, 'x')}});
    commit_pending(1);
    clean();
    for (const TieredExtent& extent : extents(front_of(*container, *segment())->name)) {
        if (extent.offset <= 4'500'000 && extent.end() > 4'500'000) flip(extent);
    }
    restart();
    accept();
    clean();
    EXPECT_EQ(streamed_keys(), (Values{"intact", "last", "long0", "long1", "long2"}));
}

// No damage is needed here: a list fills up among the records that the first cleaning has left in the segment.
TEST_F(DamageTest, AFullListOfUncleanedRecordsOutlastsLaterCleanings) {
    start({.compacts = true});
    add_pending(1, 0, "early");
    add_pending(2, 0, "later");
    produce({{"large", std::string(600'000, 'x')}});
    commit_pending(1);
    clean();
    commit_pending(2);
    Values keys{"large", "early", "later"};
    for (const char* key : {"a", "b", "c"}) {
        produce({{keys.emplace_back(key), "x"}});
        clean();
        EXPECT_EQ(streamed_keys(), keys);
    }
}

// Overlapping transactions and cleanings come in any order, and each front may lose an extent.
void check_losses_in_fronts(std::uint64_t seed) {
    DamageRig rig{seed};
    rig.start({.compacts = true});
    Random& random = rig.world.random();
    std::array<std::int32_t, 2> sequences{};
    std::array<std::int64_t, 2> ended{};
    std::array<bool, 2> is_open{};
    const auto end = [&](std::size_t one) {
        if (!std::exchange(is_open.at(one), false)) return;
        const container::TransactionName name{static_cast<std::int64_t>(one), 0, ++ended.at(one)};
        rig.commit(rig.container->topics().end_transaction(rig.kName, name, random.next() % 4 > 0));
    };
    for (int step = 0; step < 40; ++step) {
        const std::string key = "k" + std::to_string(random.next() % 30);
        const TestRecords records{{key, key + std::string(random.next() % 6 == 0 ? 500'000 : 1, ' ')}};
        const std::size_t one = random.next() % 2;
        const auto producer = static_cast<std::int64_t>(one);
        const std::uint64_t choice = random.next() % 12;
        if (choice < 2) {
            rig.produce(records);
        } else if (choice < 8) {
            if (!std::exchange(is_open.at(one), true))
                rig.commit(
                    rig.container->topics().begin_transaction(rig.kName, {producer, 0, ended.at(one) + 1}, 900'000));
            rig.commit(rig.offer(rig.batch_of(records, {.transactional = true,
                                                        .producer_id = producer,
                                                        .producer_epoch = 0,
                                                        .base_sequence = sequences.at(one)++})));
        } else if (choice < 10) {
            end(one);
        } else {
            rig.clean();
            rig.flush();
            const SegmentHandle front = front_of(*rig.container, *rig.segment());
            if (!front || random.next() % 2 == 0) continue;
            const std::vector<TieredExtent> extents = front->tiered.extents();
            const TieredExtent lost = extents.at(random.next() % extents.size());
            rig.flip(lost);
            rig.restart();
            rig.accept();
        }
    }
    end(0);
    end(1);
    ASSERT_TRUE(rig.try_clean()) << rig.cleaner->erasure_obstacle();
    Values wanted = rig.consumed();
    for (std::string& value : wanted) value.resize(value.find(' '));
    Values got = rig.streamed_keys();
    // An intact list still names the records of lost batches, so the reader reports those.
    std::erase(got, "lost");
    std::ranges::sort(wanted);
    std::ranges::sort(got);
    EXPECT_EQ(got, wanted);
}

class LossesInFronts : public sim::SeededTest {};
TEST_P(LossesInFronts, LeaveAllReadersTheSameRecords) { check_losses_in_fronts(seed()); }
INSTANTIATE_TEST_SUITE_P(Seeds, LossesInFronts, sim::seeds(20), sim::seed_name);

// An extent that is readable at times lets a cleaning begin. Its loss is accepted after so many steps.
bool keeps_the_newest_records_with_a_loss_after(int steps) {
    DamageRig rig;
    rig.cleaning = {.key_map_bytes = 2 * 32, .turn = {}};
    rig.start({.compacts = true});
    rig.produce_windows({"lost", "a", "b", "a", "c", "d", "e", "f", "g", "h"});
    const TieredExtent first = rig.extents().front();
    rig.flip(first);
    rig.restart();
    const LossPlan plan = rig.verify();
    rig.flip(first);
    rig.cleaner->erase();
    rig.world.run_until([&] { return steps-- == 0; }, 1s);
    (void)rig.world.run([&] { return accept_losses(*rig.container, plan); });
    rig.clean();
    Values kept = rig.consumed();
    std::erase(kept, "lost");
    return kept == Values{"b", "a", "c", "d", "e", "f", "g", "h"};
}

TEST(DamageDuringCleaning, MakesNoMarkHitAnotherRecord) {
    const auto always_keeps = [] {
        for (int steps = 0; steps < 200; steps += 8) {
            if (!keeps_the_newest_records_with_a_loss_after(steps)) return false;
        }
        return true;
    };
    EXPECT_TRUE(always_keeps());
    const sim::ScopedMutant mutant{"topics.marks_outlast_loss"};
    EXPECT_FALSE(always_keeps());
}

TEST_F(DamageTest, TheScrubMendsFromMemory) {
    tiering.scrub_every = 24h;
    start();
    produce_windows({"a", "b", "c"});
    flip(extents()[0]);
    remove(extents()[1]);
    flip(object_of(extents()[2]), 20);
    world.run_for(26h);
    restart();
    EXPECT_EQ(consumed(), (Values{"a", "b", "c"}));
    for (const TieredExtent& extent : extents()) EXPECT_GT(extent.object.sequence, 6u);
}

TEST_P(DamageInEitherForm, TheScrubMendsFromTheLog) {
    tiering.compresses_log = GetParam() == tiering::Compression::kOn;
    // A large snapshot waits for several windows.
    tiering.large_snapshot_bytes = 1;
    tiering.window_bytes = 4096;
    start();
    for (int number = 0; number < 100; ++number)
        commit(container->create("s/p/" + std::to_string(number) + ".#epoch.0", {}));
    flush();
    const Values all{std::string(1500, 'a'), std::string(1500, 'b'), std::string(1500, 'c')};
    for (const std::string& value : all) produce({{"k", value}});
    world.run_for(10s);
    remove(extents().at(0));
    std::const_pointer_cast<container::Segment>(segment())->cache.clear();
    EXPECT_TRUE(verify().lines.empty());
    make_cold();
    EXPECT_TRUE(consumed() == all);
}

TEST_F(DamageTest, TheScrubAndItsFindingsOutlastRestartsUntilTheObjectIsRestored) {
    tiering.scrub_every = 24h;
    start();
    produce_windows({"a", "b"});
    flip(extents()[1]);
    for (int i = 0; i < 13; ++i) {
        restart();
        world.run_for(2h);
    }
    restart();
    world.run_for(1s);
    EXPECT_NE(container->scrubber().report().find(object_of(extents()[1]).to_string()), std::string::npos);
    flip(extents()[1]);
    world.run_for(11min);
    EXPECT_EQ(container->scrubber().report(), "");
    EXPECT_EQ(container->segments().size(), 1u);
}

class RefusalTest : public DamageTest {
protected:
    void refuse(const TieredExtent& extent, ErrorCode code = ErrorCode::kPermissionDenied) {
        storage.fail_reads(object_of(extent), code);
    }
    bool names(const std::string& text, const TieredExtent& extent) const {
        return text.find(object_of(extent).to_string()) != std::string::npos;
    }
    tiering::Scrubber& scrubber() { return container->scrubber(); }
};

TEST_F(RefusalTest, TheScrubGoesOnAndNamesTheObjectUntilItIsReadable) {
    tiering.scrub_every = 24h;
    start();
    produce_windows({"a", "b", "c"});
    restart();
    refuse(extents()[0]);
    world.run_for(26h);
    flip(extents()[1]);
    world.run_for(26h);
    for (int start = 0; start < 2; ++start, restart(), world.run_for(10s)) {
        EXPECT_TRUE(names(scrubber().refusals(), extents()[0]));
        EXPECT_TRUE(scrubber().refusals().ends_with("the fake storage has its reasons"));
        EXPECT_TRUE(names(scrubber().report(), extents()[1]));
        EXPECT_FALSE(names(scrubber().report(), extents()[0]));
    }
    EXPECT_EQ(scrubber().stall(), "");
    flip(extents()[1]);
    storage.allow_reads();
    world.run_for(11min);
    EXPECT_EQ(scrubber().refusals(), "");
    EXPECT_EQ(container->segments().size(), 1u);
}

TEST_F(RefusalTest, NoAcceptanceGivesUpARefusedObject) {
    start();
    produce_windows({"a", "b", "c"});
    flip(extents()[1]);
    restart();
    EXPECT_EQ(verify().lines.size(), 1u);
    refuse(extents()[1]);
    const LossPlan plan = verify();
    EXPECT_TRUE(plan.losses.empty() && plan.refusals.empty());

    // The borders of a loss may not move into a refused neighbour.
    storage.allow_reads();
    refuse(extents()[2]);
    restart();
    world.run_for(10s);
    const Result<LossPlan> wider = world.run([&] { return plan_losses(*container); });
    ASSERT_FALSE(wider.ok());
    EXPECT_TRUE(wider.error().is(ErrorCode::kPermissionDenied));
    storage.allow_reads();
    accept();
    EXPECT_EQ(consumed(), (Values{"a", "c"}));
}

TEST_F(RefusalTest, AStalledScrubIsReportedAndPassesASingleFailingObject) {
    tiering.scrub_every = 24h;
    start();
    produce_windows({"a", "b", "c"});
    restart();
    for (const TieredExtent& extent : extents()) refuse(extent, ErrorCode::kUnavailable);
    world.run_for(30h);
    EXPECT_NE(scrubber().stall().find("has not advanced"), std::string::npos);
    EXPECT_EQ(scrubber().refusals(), "");
    storage.allow_reads();
    world.run_for(2h);
    EXPECT_EQ(scrubber().stall(), "");

    refuse(extents()[0], ErrorCode::kUnavailable);
    flip(extents()[1]);
    world.run_for(60h);
    EXPECT_TRUE(names(scrubber().refusals(), extents()[0]));
    EXPECT_TRUE(names(scrubber().report(), extents()[1]));
}

TEST(DamageLimitsTest, RefusedObjectsAreBoundedAndLeaveRoomForSuspects) {
    container::Damage damage;
    for (std::uint64_t number = 1; number <= 1000; ++number) damage.add_refused({OwnerEpoch{1}, number}, "archived");
    damage.suspect({OwnerEpoch{2}, 1});
    EXPECT_EQ(damage.refused().size(), container::Damage::kRefusedMax);
    EXPECT_EQ(damage.suspects().size(), 1u);
}

TEST_F(DamageTest, TheScrubKeepsItsRate) {
    tiering.scrub_every = 1s;
    tiering.scrub_bytes_per_second = 100'000;
    start();
    produce_windows(Values(4, std::string(400'000, 'v')));
    const std::size_t before = storage.bytes_read();
    world.run_for(200s);
    EXPECT_GT(storage.bytes_read() - before, 10'000'000u);
    EXPECT_LT(storage.bytes_read() - before, 20'000'000u);
}

TEST(DamageNoteTest, TheExamplesOfTheFormatPageDecode) {
    container::Damage damage;
    damage.on_created("#internal loss 1 7 86 9 1 0 172 18 2 0 0");
    damage.on_created("#internal damage 1 3 12");
    const container::Loss loss{container::SegmentKey{7},
                               {StoredPosition{86}, EventPosition{9}, RecordOffset{1}, 0},
                               {StoredPosition{172}, EventPosition{18}, RecordOffset{2}, 0}};
    ASSERT_NE(damage.losses(loss.segment).at(86), nullptr);
    EXPECT_EQ(*damage.losses(loss.segment).at(86), loss);
    EXPECT_TRUE(damage.suspects().contains({OwnerEpoch{3}, 12}));
}

}  // namespace
}  // namespace millrace::topics
