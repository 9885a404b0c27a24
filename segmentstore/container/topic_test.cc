// SPDX-License-Identifier: Apache-2.0
//
// One scenario for each rule by which a container admits operations on a topic.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "common/model/store_attributes.h"
#include "segmentstore/container/testing/topic_machine.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/tiering/object_format.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::container {
namespace {

using namespace std::chrono_literals;  // NOLINT
using ::testing::HasSubstr;

// The newest snapshot, and the size of its body.
std::pair<Snapshot, std::size_t> anchored_snapshot(TopicMachine& machine) {
    const Anchor anchor = decode_anchor(machine.disk.anchor.view()).value();
    const storage::ObjectName name{machine.options.id, anchor.snapshot.epoch, anchor.snapshot.sequence};
    const Bytes body =
        machine.world.run([&] { return machine.storage.read(name, tiering::kObjectHeaderBytes, anchor.body_bytes); })
            .value();
    return {decode_snapshot(body.view()).value(), body.size()};
}

class Topic : public ::testing::Test, protected TopicMachine {
protected:
    Topic() { create(); }

    ProduceOutcome produce(const TestBatch& batch) { return container->topics().produce(name, batch.make()); }
    std::shared_ptr<const Segment> finished_front(const ByteBuffer& bytes, const TopicPlace& begin) {
        std::shared_ptr<const Segment> front = container->topics().create_front(*container->find(name), begin).front;
        const Bytes piece{nullptr, bytes.view()};
        EXPECT_EQ(container->topics().append_to_front(*front, {&piece, 1}).status, Status::kOk);
        EXPECT_EQ(world.run([&] { return container->topics().finish_front(front); }), Status::kOk);
        return front;
    }

    const std::string name = test_segment();
};

TEST_F(Topic, StoresABatchAsItCameButForItsOffsetAndLeaderEpoch) {
    produce({1, 3});
    const TestBatch batch{2, 2, 55, {9, 0, 0}, 100'000};
    EXPECT_EQ(produce(batch).first, RecordOffset{3});
    wait();
    ByteBuffer expected = batch.frame(3);
    BigEndianWriter{expected}.patch_u32(kBatchBeginsAt + 12, UINT32_MAX);
    EXPECT_TRUE(std::ranges::equal(stored(*container->find(name)).view().last(expected.size()), expected));
    EXPECT_EQ(container->info(name).length, 5 * TestBatch::kEventBytes);
    EXPECT_EQ(container->attribute(name, {end_offset_attribute().bytes}).value, 5);
    EXPECT_EQ(container->set_attribute(name, {end_offset_attribute().bytes}, 0, 5).status, Status::kConditionFailed);
}

TEST_F(Topic, RefusesBadBatchesAndStoresNothing) {
    const Lsn before = container->admitted();
    const CheckedBatch good = TestBatch{1, 2}.make();
    for (const CheckedBatch& bad :
         {CheckedBatch{good.bytes.slice(0, 60), 16}, CheckedBatch{good.bytes.slice(0, 62), 16},
          CheckedBatch{good.bytes, 15}, TestBatch{1, 0}.make(), TestBatch{.producer = {1, 0, -1}}.make(),
          TestBatch{.attributes = 0x10}.make(), TestBatch{.attributes = 0x20}.make()}) {
        const ProduceOutcome outcome = container->topics().produce(name, bad);
        EXPECT_EQ(outcome.status, Status::kInvalidArgument);
        EXPECT_THAT(outcome.problem, HasSubstr("batch"));
        EXPECT_EQ(outcome.first, RecordOffset{-1});
    }
    EXPECT_EQ(container->topics().produce(test_segment(1), good).status, Status::kNoSuchSegment);
    EXPECT_EQ(container->admitted(), before);
}

TEST_F(Topic, AStreamClientCannotForgeAFrameOrWriteBytes) {
    ByteBuffer stamp;
    encode_stamp_frame(RecordOffset{99}, 0, stamp);
    ByteBuffer lying_record = test_record(1, 0);
    lying_record[35] = std::byte{5};  // the length of its header's name
    const std::string transaction = test_transaction(name);
    container->create(transaction, {});
    const Lsn before = container->admitted();
    for (const std::string& target : {name, transaction}) {
        for (const ByteBuffer& bad :
             {stamp, TestBatch{}.frame(0), lying_record, from_hex("00000000 00000002 00"), from_hex("68 69")}) {
            ByteBuffer bytes = test_event(1);
            bytes.append(bad.view());
            const AppendOutcome outcome = append(target, bytes.view());
            ASSERT_EQ(outcome.status, Status::kInvalidArgument);
            EXPECT_THAT(outcome.problem, HasSubstr("whole events"));
        }
    }
    EXPECT_EQ(container->admitted(), before);
    const auto forge = [&] {
        const sim::ScopedMutant mutant{"topics.clients_append_any_frame"};
        append(transaction, stamp.view());
    };
    EXPECT_DEATH(forge(), "check failed: accepted");
}

TEST_F(Topic, ConditionsSeeksAndTheLoadUseEventPositions) {
    container->take_load(false, [](const auto&, const auto&) {});
    produce({1, 3});
    jump(10s);
    const std::int64_t between = now_ms() - 5000;
    EXPECT_EQ(append(name, test_event(2).view(), container->find(name)->admitted.length).length_after, 3000);
    EXPECT_EQ(append(name, test_event(2).view(), 3000).length_after, 3012);
    wait();
    SegmentLoad load;
    container->take_load(false, [&load](const auto&, const SegmentLoad& one) { load = one; });
    EXPECT_EQ(load.events, 4u);
    EXPECT_EQ(load.bytes, 3012u);
    // Enough time marks leave memory for a run.
    for (std::uint32_t id = 3; id < 600; ++id) {
        jump(1s);
        produce({id});
    }
    ASSERT_TRUE(flush());
    wait(1h);
    ASSERT_TRUE(take_over().ok());
    ASSERT_FALSE(container->find(name)->past.empty());
    ASSERT_TRUE(world.run([&] { return container->recall(name, {{offset_at_attribute(between).bytes}}); }).ok());
    EXPECT_EQ(container->offset_at(name, between).value, 3000);
}

TEST_F(Topic, ADuplicateWaitsForItsOriginalAndForProofOfOwnership) {
    const auto is_early = [this](std::int64_t producer) {
        wait();
        log->hold(true);
        produce({1, 1, 0, {producer, 0, 0}});
        const ProduceOutcome again = produce({1, 1, 0, {producer, 0, 0}});
        EXPECT_EQ(again.sequence, SequenceCheck::kDuplicate);
        wait(1s);
        const bool early = container->settled(again.depends_on);
        log->hold(false);
        wait(1s);
        EXPECT_TRUE(container->settled(again.depends_on));
        return early;
    };
    EXPECT_FALSE(is_early(1));
    {
        const sim::ScopedMutant mutant{"topics.duplicate_does_not_wait"};
        EXPECT_TRUE(is_early(2));
    }
    log->set_fenced(true);
    const ProduceOutcome refused = produce({1, 1, 0, {1, 0, 5}});
    EXPECT_EQ(refused.sequence, SequenceCheck::kOutOfOrder);
    wait(1s);
    EXPECT_FALSE(container->settled(refused.depends_on));
}

TEST_F(Topic, AFullDiskOrASealUsesUpNoSequenceNumber) {
    wait();
    log->set_full(true);
    produce({1, 1, 0, {1, 0, 0}});
    wait();
    EXPECT_EQ(produce({2, 1, 0, {1, 0, 1}}).status, Status::kFull);
    log->set_full(false);
    wait(1s);
    EXPECT_EQ(produce({2, 1, 0, {1, 0, 1}}).sequence, SequenceCheck::kNext);
    container->seal(name);
    EXPECT_EQ(produce({3, 1, 0, {1, 0, 2}}).status, Status::kSealed);
    EXPECT_EQ(produce({2, 1, 0, {1, 0, 1}}).first, RecordOffset{1}) << "a stored batch stays stored";
}

TEST_F(Topic, MergesOnlyWholeEventsOfItsOwn) {
    const std::string transient = transient_of(name);
    const ByteBuffer event = test_event(1, 100);
    container->create(transient, {});
    EXPECT_EQ(append(transient, test_record(1, 0).view()).status, Status::kInvalidArgument);
    ASSERT_EQ(append(transient, event.view().first(50)).status, Status::kOk);
    EXPECT_THAT(container->merge(name, transient).problem, HasSubstr("inside an event"));
    container->create("s/plain/0.#epoch.0", {});
    create(1);
    for (const auto& [target, source] : std::vector<std::pair<std::string, std::string>>{
             {name, "s/plain/0.#epoch.0"}, {"s/plain/0.#epoch.0", name}, {name, test_segment(1)}}) {
        EXPECT_EQ(container->merge(target, source).status, Status::kInvalidArgument);
    }
    ASSERT_EQ(append(transient, event.view().subspan(50)).status, Status::kOk);
    EXPECT_EQ(container->merge(name, transient).length_after, 112);
}

TEST_F(Topic, RefusesAnEventAbove8MiBAtItsPrefix) {
    const std::string transient = transient_of(name);
    container->create(transient, {});
    const ByteBuffer large = test_event(1, kRecordPayloadBytesMax - 3);
    EXPECT_THAT(append(name, large.view()).problem, HasSubstr("at most 8 MiB"));
    ASSERT_EQ(append(transient, large.view().first(5)).status, Status::kOk);
    EXPECT_THAT(append(transient, large.view().subspan(5, 5)).problem, HasSubstr("at most 8 MiB"));
    EXPECT_EQ(append(name, test_event(1, kRecordPayloadBytesMax - 4).view()).status, Status::kOk);
}

TEST_F(Topic, KeepsItsNewestSettingsAndWantsKeysIfItCompacts) {
    EXPECT_EQ(container->topics().configure_partition(name, {.version = 2, .compacts = true}).status, Status::kOk);
    EXPECT_EQ(container->topics().configure_partition(name, {.version = 1}).status, Status::kOk);
    container->create(test_transaction(name), {});
    for (const bool from_snapshot : {false, true}) {
        wait();
        ASSERT_TRUE((!from_snapshot || flush()) && take_over().ok());
        EXPECT_EQ(partition().spec.settings, (PartitionSettings{.version = 2, .compacts = true}));
        for (const std::string& target : {name, test_transaction(name)}) {
            EXPECT_THAT(append(target, test_event(1).view()).problem, HasSubstr("needs a key"));
            EXPECT_EQ(append(target, test_record(1, 0).view()).status, Status::kOk);
        }
    }
}

TEST_F(Topic, APartitionThatIsMadeAgainInheritsNothing) {
    PartitionSpec later = test_spec();
    ++later.topic_id;
    produce({1, 3, 0, {1, 0, 0}});
    EXPECT_EQ(create().status, Status::kAlreadyExists);
    EXPECT_EQ(container->topics().create_in_partition(name, {}, later).status, Status::kInvalidArgument);
    container->remove(name);
    EXPECT_EQ(container->topics().create_in_partition(name, {}, later).status, Status::kOk);
    const ProduceOutcome first = produce({2, 3, 0, {1, 0, 0}});
    EXPECT_EQ(first.sequence, SequenceCheck::kNext);
    EXPECT_EQ(first.first, RecordOffset{0});
    wait();
    ASSERT_TRUE(take_over().ok());
    EXPECT_EQ(list().frames.at(0).id, 2u);
}

TEST_F(Topic, LeavesNoTraceInTheSnapshotOnceItIsDeleted) {
    container->create("s/plain/0.#epoch.0", {});
    append("s/plain/0.#epoch.0", as_bytes("any bytes"));
    container->create(test_transaction(name), {});
    for (const std::string& segment : {name, test_transaction(name)}) {
        ASSERT_TRUE(flush() && take_over().ok());
        EXPECT_EQ(anchored_snapshot(*this).first.head.version, kPartedSnapshotVersion);
        container->remove(segment);
    }
    ASSERT_TRUE(flush());
    EXPECT_EQ(anchored_snapshot(*this).first.head.version, kCompactedSnapshotVersion);
}

TEST_F(Topic, AFrontKeepsTheRestOfABatchUntilATruncationPassesIt) {
    produce({1, 3});
    produce({2, 3});
    wait();
    const std::shared_ptr<const Segment> segment = container->find(name);
    const FrameList all = list();
    EXPECT_EQ(container->truncate(name, 1000).status, Status::kNotLocated);
    const TopicCut inside{all.places[0], EventPosition{1000}, RecordOffset{1}};
    EXPECT_EQ(container->topics().truncate_topic(*segment, inside).start_offset, 1000);

    const TopicCut cut{all.places[1], inside.event, inside.offset};
    const auto unfinished = container->topics().create_front(*segment, {}).front;
    EXPECT_EQ(container->topics().switch_front(*segment, unfinished.get(), inside, cut).status,
              Status::kInvalidArgument);
    const auto front = finished_front(TestBatch{1, 2}.frame(1), {{}, inside.event, inside.offset});
    EXPECT_EQ(front->tiered.end(), front->committed.length);
    EXPECT_EQ(container->topics().switch_front(*segment, front.get(), {}, cut).status, Status::kConditionFailed);
    EXPECT_EQ(container->topics().switch_front(*segment, front.get(), inside, cut, {5, 6}).status, Status::kOk);
    EXPECT_EQ(
        container->topics().truncate_topic(*segment, {all.places[0], EventPosition{2000}, RecordOffset{2}}).status,
        Status::kOk);
    ASSERT_TRUE(flush() && take_over().ok());
    wait();
    EXPECT_EQ(fronts(), 1u);
    EXPECT_EQ(frames().front_times, (FrontTimes{5, 6}));
    EXPECT_EQ(container->info(name).start_offset, 2000);
    EXPECT_EQ(partition().start, RecordOffset{2});
    EXPECT_EQ(container->truncate(name, 6000).status, Status::kOk);
    wait();
    EXPECT_EQ(fronts(), 0u);
    EXPECT_EQ(partition().start, RecordOffset{6});
}

// Returns the greatest size of a snapshot in the first month, and in the last. Each hour has a new producer.
std::pair<std::size_t, std::size_t> snapshot_bytes_in(int months, bool keeps_all) {
    TopicMachine machine;
    machine.create();
    std::vector<std::size_t> greatest(static_cast<std::size_t>(months));
    std::deque<TopicPlace> kept;
    for (std::uint32_t hour = 0; hour < greatest.size() * 720; ++hour) {
        machine.container->topics().produce(test_segment(), TestBatch{hour, 2, hour, {hour, 0, 0}}.make());
        machine.jump(1h);
        if (hour % 90 != 89) continue;
        kept.push_back(machine.frames().end);
        if (!keeps_all && kept.size() > 2) {
            machine.container->topics().truncate_topic(*machine.container->find(test_segment()),
                                                       TopicCut::at(kept.front()));
            kept.pop_front();
        }
        EXPECT_TRUE(machine.flush());
        const auto [snapshot, all_bytes] = anchored_snapshot(machine);
        // The time index and the extents of kept bytes have bounds of their own.
        const std::size_t bytes =
            keeps_all ? snapshot.parts.at(0).bytes.size() + snapshot.segments.at(0).parts.at(0).bytes.size()
                      : all_bytes;
        greatest[hour / 720] = std::max(greatest[hour / 720], bytes);
    }
    std::printf("snapshot bytes in month 1: %zu, in month %d: %zu\n", greatest.front(), months, greatest.back());
    return {greatest.front(), greatest.back()};
}

TEST(TopicGrowth, AYearCostsTheSameAsAMonth) {
    const auto stays_flat = [](int months, bool keeps_all) {
        const auto [first, last] = snapshot_bytes_in(months, keeps_all);
        // A year of kept records needs one more level of marks, which has up to 31 of 46 bytes.
        return last <= first + (keeps_all ? 31 * 46 : first / 10);
    };
    EXPECT_TRUE(stays_flat(12, false));
    EXPECT_TRUE(stays_flat(12, true));
    for (const char* mistake : {"topics.marks_never_fold", "topics.producers_never_expire"}) {
        const sim::ScopedMutant mutant{mistake};
        EXPECT_FALSE(stays_flat(2, true)) << mistake;
    }
}

TEST_F(Topic, DropsTheMarksOfTruncatedFrames) {
    const auto marks_left = [this] {
        produce({1});
        container->truncate(name, container->info(name).length);
        wait();
        return frames().marks.size();
    };
    EXPECT_EQ(marks_left(), 0u);
    const sim::ScopedMutant mutant{"topics.truncated_marks_stay"};
    EXPECT_EQ(marks_left(), 1u);
}

}  // namespace
}  // namespace millrace::container
