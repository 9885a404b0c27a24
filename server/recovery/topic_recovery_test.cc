// SPDX-License-Identifier: Apache-2.0
//
// Recovers topics with and without their logs, and with lost objects.
#include <gtest/gtest.h>

#include "segmentstore/container/testing/topic_frames.h"
#include "segmentstore/groups/group_log.h"
#include "server/recovery/testing/old_log_fixture.h"

namespace millrace::recovery::testing {
namespace {

using container::Listed;
using container::RecordOffset;
using container::SegmentFrames;
using container::TestBatch;

class TopicRecovery : public OldLogTest {
protected:
    TopicRecovery() {
        for (const std::int32_t number : {2, 3})
            owner().topics().create_in_partition(container::test_segment(number), {}, container::test_spec(number));
        settle();
    }

    container::Container& owner() { return owner_->container; }
    // Each batch has two records, and three batches fill a span.
    void produce(int batches = 1, std::size_t padding = 100'000) {
        for (; batches > 0; --batches) {
            ++id_;
            owner().topics().produce(
                name, TestBatch{id_, 2, id_, {5, 0, std::exchange(sequence_, sequence_ + 2)}, padding}.make());
            settle();
        }
    }
    void append_event(const std::string& segment) {
        append_bytes(std::string{as_text(container::test_event(++id_).view())}, segment);
    }
    container::ObjectId newest_object() { return owner().find(name)->tiered.extents().back().object; }
    void lose(container::ObjectId object) {
        stop();
        ASSERT_TRUE(world.run([&] { return storage->remove({kContainer, object.epoch, object.sequence}); }).ok());
    }

    // Also checks the index, and the state that the controller gets.
    std::vector<Listed> listed(const Recovered& result, const std::string& segment) {
        const Recovered::Segment& found = result.segments.at(segment);
        const SegmentFrames& frames = found.frames.value();
        const ByteView bytes = as_bytes(found.bytes);
        const Result<void> checked = world.run(
            [&] { return check_frames(frames, container::reader_of_bytes(bytes, frames.start.frame.stored)); });
        EXPECT_TRUE(checked.ok()) << checked.error().to_string();
        const controller::backup::SegmentState& state = result.salvaged.states.at(segment);
        EXPECT_EQ(state.start, frames.start.event.number());
        EXPECT_EQ(state.length, frames.end.event.number());
        EXPECT_EQ(state.policy.partition.value().topic, "t");
        return container::list_frames(bytes, frames.start.frame).frames;
    }
    static Listed batch(std::uint32_t id) { return {id, 2 * (id - 1), 2, 2000 * (id - 1), 2000, id}; }
    const container::Partition& partition(const Recovered& result) const { return *result.partitions.find(name); }

    // Adds a batch of two records to the producer's transaction.
    void produce_pending(std::int64_t producer, std::int32_t sequence = 0) {
        owner().topics().begin_transaction(name, {producer, 0, 1}, 1000);
        ++id_;
        owner().topics().produce(name, TestBatch{id_, 2, id_, {producer, 0, sequence}, 100'000, 0x10}.make());
        settle();
    }
    void end(std::int64_t producer, bool commit) {
        owner().topics().end_transaction(name, {producer, 0, 1}, commit);
        settle();
    }
    // Each end as "+PRODUCER" for a commit, and "-PRODUCER" for an abort.
    std::string ends(const Recovered& result) {
        listed(result, name);
        std::string text;
        for (ByteView rest = as_bytes(result.segments.at(name).bytes); !rest.empty();) {
            const container::FrameHead head = container::parse_frame(rest).value();
            if (head.type == container::TopicFrame::kEnd)
                text += (head.commits ? "+" : "-") + std::to_string(head.producer.id);
            rest = rest.subspan(static_cast<std::size_t>(head.stored_bytes));
        }
        return text;
    }

    const std::string name = container::test_segment(2);
    const std::string other = container::test_segment(3);
    std::uint32_t id_ = 0;
    std::int32_t sequence_ = 0;
};

// The parameter is the step during which the snapshot is taken.
class TopicRecoveryFromLog : public TopicRecovery, public ::testing::WithParamInterface<std::size_t> {};

TEST_P(TopicRecoveryFromLog, HasExactlyTheCommittedState) {
    const std::string transaction = container::test_transaction(name);
    const auto start = [this] { return owner().find(name)->topic->committed.start; };
    const std::vector<std::function<void()>> steps{
        [&] { produce(3, 10); },
        [&] { create(transaction); },
        [&] { append_event(transaction); },
        [&] {
            owner().topics().truncate_topic(*owner().find(name),
                                            {start().frame, container::EventPosition{1000}, RecordOffset{1}});
        },
        [&] { merge(name, transaction); },
        [&] { owner().topics().configure_partition(name, {.version = 3}); },
        [&] { owner().topics().create_in_partition(container::test_segment(2, 1), {}, container::test_spec(2)); },
        [&] { owner().seal(name); },
        [&] { produce(2, 10); },
        [&] { owner().remove(other); },
        [&] { owner().topics().end_transaction(name, {8, 0, 1}, false); },
        [&] { owner().topics().raise_start(name, RecordOffset{2}); }};
    for (std::size_t step = 0; step < steps.size(); ++step) {
        if (step == GetParam()) {
            // The snapshot follows the window, so it includes this step, whose bytes only the log has.
            log_->set_unavailable(true);
            owner().tier_now();
            ASSERT_TRUE(world.run_until([&] { return owner().counts().windows > 0; }, 1min));
        }
        steps[step]();
        settle();
        if (step != GetParam()) continue;
        ASSERT_TRUE(world.run_until([&] { return log_->truncations() > 0; }, 1min));
        settle();
        log_->set_unavailable(false);
    }
    const container::Partitions partitions = owner().partitions();
    const SegmentFrames frames = owner().find(name)->topic->committed;
    add_ledger(0);
    const Recovered result = recovered();
    EXPECT_EQ(result.salvaged.coverage, controller::backup::LogCoverage::kWhole);
    EXPECT_TRUE(result.partitions == partitions);
    EXPECT_TRUE(result.segments.at(name).frames == frames);
    EXPECT_EQ(listed(result, name).size(), 4u);
    EXPECT_EQ(listed(result, container::test_segment(2, 1)).at(0).offset, 7);
}

INSTANTIATE_TEST_SUITE_P(Steps, TopicRecoveryFromLog, ::testing::Values(1, 3, 4, 5, 8, 10, 99));

TEST_F(TopicRecovery, ARefusedOperationEndsOnlyItsPartition) {
    produce(2, 10);
    owner().topics().raise_start(name, RecordOffset{1});
    settle();
    const std::size_t first_change = written_.size() - 1;
    owner().topics().raise_start(name, RecordOffset{2});
    settle();
    // The second change now has a number that the rules of topics refuse.
    written_[first_change] = written_.back();
    produce(1, 10);
    append("ab");
    append_event(other);
    add_ledger(0);
    const Recovered result = recovered();
    EXPECT_EQ(listed(result, name), (std::vector{batch(1), batch(2)}));
    EXPECT_EQ(partition(result).gaps, (std::vector<std::int64_t>{4, offset_behind_gap(4, 0)}));
    EXPECT_EQ(listed(result, other).size(), 1u);
    const std::string& said = result.salvaged.findings.at(0).text;
    EXPECT_NE(said.find("does not fit its partition); the partition of segment " + name), std::string::npos) << said;
    EXPECT_EQ(said.find("gap"), std::string::npos) << said;
    expect_events("ab", "recover.refusal_ends_the_log");
}

TEST_F(TopicRecovery, WithoutTheLogCutsAtATieredFrameAndSkipsOffsets) {
    produce(4);
    owner().seal(other);
    owner().tier_now();
    ASSERT_TRUE(world.run_until([&] { return owner().counts().windows > 0; }, 1min));
    produce(1);
    world.run_for(5s);
    produce(3);
    const Recovered result = recovered({});
    EXPECT_EQ(result.salvaged.lost_bytes, 2000);
    EXPECT_EQ(listed(result, name), (std::vector{batch(1), batch(2), batch(3), batch(4)}));
    EXPECT_EQ(partition(result).end.number(), offset_behind_gap(10, 0));
    EXPECT_EQ(partition(result).gaps.at(0), 10);
    EXPECT_TRUE(partition(result).producers.empty()) << "a lost batch must not count as a duplicate";
    EXPECT_EQ(result.partitions.find(other)->end, RecordOffset{0});
    const sim::ScopedMutant mutant{"recover.offsets_are_reused"};
    EXPECT_LT(partition(recover({})).end.number(), 16);
}

// The parameter is the lost one of four objects. The last has a batch of a transaction whose end was never tiered.
class TopicRecoveryWithLoss : public TopicRecoveryFromLog {};

TEST_P(TopicRecoveryWithLoss, KeepsTheLaterRecordsUnlessTheLossHidesATransaction) {
    cuts_all = false;
    std::vector<container::ObjectId> objects;
    for (int window = 0; window < 3; ++window) {
        produce(3);
        tier();
        objects.push_back(newest_object());
    }
    produce_pending(1);
    produce(3);
    owner().tier_now();
    ASSERT_TRUE(world.run_until([&] { return owner().counts().windows > 3; }, 1min));
    end(1, true);
    world.run_for(5s);
    objects.push_back(newest_object());
    lose(objects.at(GetParam()));
    const Recovered result = recovered({});
    if (GetParam() == 3) {
        EXPECT_EQ(listed(result, name).back(), batch(9));
        return;
    }
    const SegmentFrames& frames = *result.segments.at(name).frames;
    EXPECT_EQ(frames.start.offset, RecordOffset{0});
    EXPECT_EQ(frames.end.event.number(), 12 * 2000);
    EXPECT_EQ(result.salvaged.image.added.size(), 1u) << "the transaction gets an abort";
    const std::string loss =
        "records between offsets " + std::to_string(6 * GetParam()) + " and " + std::to_string(6 * GetParam() + 6);
    EXPECT_TRUE(
        std::ranges::any_of(result.salvaged.findings, [&](const auto& one) { return one.text.ends_with(loss); }));
}

INSTANTIATE_TEST_SUITE_P(Objects, TopicRecoveryWithLoss, ::testing::Values(0, 1, 2, 3));

TEST_F(TopicRecovery, BeginsAtAMarkAfterALostObject) {
    produce(2);
    tier();
    const container::ObjectId first = newest_object();
    produce(100);
    tier();
    ASSERT_TRUE(owner().find(name)->topic->committed.marks.front().has_index());
    lose(first);
    const Recovered result = recovered({});
    const std::vector<Listed> left = listed(result, name);
    ASSERT_EQ(left.size(), 99u);
    EXPECT_EQ(left.front(), batch(4));
    EXPECT_EQ(partition(result).start, RecordOffset{6});
}

TEST_F(TopicRecovery, EndsBeforeALostObjectThatHasItsIndex) {
    produce(80);
    tier();
    produce(20);
    tier();
    ASSERT_TRUE(owner().find(name)->topic->committed.marks.front().has_index());
    const container::ObjectId last = newest_object();
    add_ledger(0);
    lose(last);
    const Recovered result = recovered();
    EXPECT_EQ(listed(result, name).back(), batch(80));
    EXPECT_EQ(partition(result).end, RecordOffset{200}) << "the log says which offsets were given out";
}

TEST_F(TopicRecovery, AbortsTheOpenTransactions) {
    for (const std::int64_t producer : {1, 2}) produce_pending(producer);
    tier();
    produce_pending(3);
    owner().topics().begin_transaction(name, {4, 0, 1}, 1000);
    end(2, true);
    add_ledger(0);
    const Recovered result = recovered();
    EXPECT_EQ(ends(result), "+2-1-3");
    EXPECT_TRUE(partition(result).transactions.empty());
    EXPECT_EQ(partition(result).stable_offset(), RecordOffset{9});
    const sim::ScopedMutant mutant{"recover.transactions_stay_open"};
    EXPECT_EQ(ends(recover({1, 2})), "+2");
}

TEST_F(TopicRecovery, WithTheLogCommitsWhatACoordinatorHasDecided) {
    for (const std::int64_t producer : {1, 2, 3}) produce_pending(producer);
    kafka::groups::GroupLog changes{owner()};
    const auto decide = [&](std::int64_t producer, std::int64_t number, kafka::groups::Stage stage) {
        changes.append({.key = {"s", "id" + std::to_string(producer), true},
                        .replaces = true,
                        .id_head = kafka::groups::IdHead{.producer = {producer, 0}, .number = number, .stage = stage}});
        settle();
    };
    decide(1, 1, kafka::groups::Stage::kCommitting);
    tier();
    for (const std::int64_t producer : {4, 5}) produce_pending(producer);
    decide(2, 1, kafka::groups::Stage::kAborting);
    decide(3, 1, kafka::groups::Stage::kOpen);
    decide(4, 1, kafka::groups::Stage::kCommitting);
    decide(5, 2, kafka::groups::Stage::kCommitting);
    add_ledger(0);
    const Recovered result = recovered();
    EXPECT_EQ(ends(result), "+1-2-3+4-5");
    EXPECT_EQ(result.salvaged.states.at(name).length, 2 * 2000);
    EXPECT_TRUE(partition(result).producers.at(1).has_committed);
    EXPECT_EQ(ends(recover({})), "-1-2-3") << "the storage alone may lack some of the batches";
    const sim::ScopedMutant mutant{"recover.aborts_decided_commits"};
    EXPECT_EQ(ends(recover({1, 2})), "-1-2-3-4-5");
}

TEST_F(TopicRecovery, AbortsBeforeALaterCommitThatOnlyTheLogHas) {
    produce_pending(1);
    produce(4);
    tier();
    end(1, true);
    owner().topics().create_in_partition(container::test_segment(2, 1), {}, container::test_spec(2));
    owner().seal(name);
    tier();
    const container::ObjectId lost = newest_object();
    owner().topics().begin_transaction(name, {1, 0, 2}, 1000);
    owner().topics().produce(name, TestBatch{9, 2, 9, {1, 0, 2}, 10, 0x10}.make());
    owner().topics().end_transaction(name, {1, 0, 2}, true);
    settle();
    add_ledger(0);
    lose(lost);
    const Recovered result = recovered();
    EXPECT_EQ(ends(result), "-1");
    EXPECT_EQ(result.segments.at(name).frames->end.offset, RecordOffset{11});
    EXPECT_EQ(listed(result, container::test_segment(2, 1)).at(0).offset, 11);
}

TEST_F(TopicRecovery, AbortsTheTransactionsWhoseEndsAreLost) {
    for (const std::int64_t producer : {1, 2, 3}) produce_pending(producer);
    end(3, true);
    produce(4);
    tier();
    produce_pending(4);
    end(1, false);
    end(2, true);
    tier();
    lose(newest_object());
    const Recovered result = recovered({});
    EXPECT_EQ(ends(result), "+3-1-2");
    EXPECT_GT(result.segments.at(name).frames->end.offset.number(), kRecoveryOffsetGap);
}

TEST_F(TopicRecovery, StreamClientsBeginBehindACommitThatHasLostBatches) {
    produce_pending(1);
    tier();
    const container::ObjectId first = newest_object();
    produce(5);
    produce_pending(1, 2);
    end(1, true);
    produce(1);
    tier();
    lose(first);
    EXPECT_EQ(recovered({}).salvaged.states.at(name).start, 7 * 2000);
    const sim::ScopedMutant mutant{"recover.broken_commits_stay"};
    EXPECT_EQ(recover({}).salvaged.states.at(name).start, 2 * 2000);
}

TEST_F(TopicRecovery, TakesSegmentsFromShelvesAndSurvivesALostOne) {
    stop();
    log_.emplace(disk_);
    const container::TieringOptions shelving{.sealed_kept = 0, .shelf_rows_min = 1};
    owner_.emplace(node.runtime(), *log_, container::ContainerOptions{kContainer, storage.get(), shelving});
    ASSERT_TRUE(world.run([&] { return owner().recover(); }).ok());
    produce(2, 10);
    owner().topics().create_in_partition(container::test_segment(2, 1), {}, container::test_spec(2));
    for (const std::string& segment : {name, other}) owner().seal(segment);
    produce(1, 10);
    world.run_for(1h);
    const container::Ticket flushed = owner().flush();
    ASSERT_TRUE(world.run_until([&] { return owner().missing(flushed).empty(); }, 1h));
    ASSERT_EQ(owner().shelves().segments(), 2u);
    const container::ShelfPlace shelf = owner().shelves().all().begin()->second.place;
    const Recovered whole = recovered({});
    EXPECT_EQ(listed(whole, name), (std::vector{batch(1), batch(2)}));
    EXPECT_EQ(partition(whole).segments.size(), 2u);
    for (const container::ObjectId copy : shelf.copies) lose(copy);
    const Recovered rest = recover({});
    EXPECT_EQ(listed(rest, container::test_segment(2, 1)), (std::vector<Listed>{{3, 4, 2, 0, 2000, 3}}));
    EXPECT_EQ(rest.partitions.find(other), nullptr);
}

TEST_F(TopicRecovery, FinishesACommitWithOffsetsThatNoRecordHasHad) {
    for (const std::string& parent : {other, name}) {
        create(container::test_transaction(parent));
        append_event(container::test_transaction(parent));
    }
    append_event(name);
    merge(other, container::test_transaction(other));
    // One disk cannot prove where the log ends.
    add_ledger(0);
    const Recovered result = recovered({1});
    const std::vector<Listed> frames = listed(result, name);
    ASSERT_EQ(frames.size(), 2u);
    EXPECT_EQ(frames[1].id, 2u);
    EXPECT_EQ(frames[1].offset, offset_behind_gap(1, 0));
    EXPECT_EQ(partition(result).end.number(), offset_behind_gap(1, 0) + 1);
}

TEST_F(TopicRecovery, KeepsTheFrontThatItsSegmentUses) {
    produce(2);
    const auto segment = owner().find(name);
    const SegmentFrames before = segment->topic->committed;
    const Bytes kept{TestBatch{2, 1}.frame(3)};
    std::shared_ptr<const container::Segment> front;
    for (int attempt = 0; attempt < 2; ++attempt) {
        front = owner().topics().create_front(*segment, {}).front;
        owner().topics().append_to_front(*front, {&kept, 1});
    }
    ASSERT_EQ(world.run([&] { return owner().topics().finish_front(front); }), container::Status::kOk);
    ASSERT_EQ(
        owner().topics().switch_front(*segment, front.get(), before.start, {before.end, before.end.event, {}}).status,
        container::Status::kOk);
    world.run_for(5s);
    produce(1);
    tier();
    const std::string front_name = front->name;
    const Recovered result = recovered({});
    EXPECT_EQ(result.segments.size(), 4u);
    EXPECT_EQ(result.segments.at(front_name).bytes, as_text(kept));
    EXPECT_EQ(listed(result, name), std::vector{batch(3)});
    EXPECT_EQ(partition(result).start, RecordOffset{0});
}

TEST_F(TopicRecovery, KeepsTheCleanedRangeBeforeALostObject) {
    produce(2);
    const auto segment = owner().find(name);
    const SegmentFrames before = segment->topic->committed;
    const Bytes kept{TestBatch{2, 1}.frame(3)};
    const auto front = owner().topics().create_front(*segment, {}).front;
    owner().topics().append_to_front(*front, {&kept, 1});
    ASSERT_EQ(world.run([&] { return owner().topics().finish_front(front); }), container::Status::kOk);
    const container::FrontTimes times{.cleaned_from = container::EventPosition{1000},
                                      .cleaned_until = before.end.event};
    const container::TopicCut cut{before.end, before.end.event, {}};
    ASSERT_EQ(owner().topics().switch_front(*segment, front.get(), before.start, cut, times).status,
              container::Status::kOk);
    tier();
    produce(3);
    tier();
    const container::ObjectId first = newest_object();
    produce(1);
    tier();
    lose(first);
    const Recovered result = recovered({});
    EXPECT_EQ(listed(result, name), std::vector{batch(6)});
    EXPECT_TRUE(result.segments.at(name).frames->has_cleaned_range());
    EXPECT_EQ(result.salvaged.states.at(name).first_position(), 1000);
    const sim::ScopedMutant mutant{"recover.lost_head_hides_cleaned_records"};
    EXPECT_FALSE(recover({}).segments.at(name).frames->has_cleaned_range());
}

TEST_F(TopicRecovery, FollowsTheTruncationsAndPartitionsOfTheMetadata) {
    produce(5);
    tier();
    const std::string unknown = container::test_segment(4);
    reconcile = [&](controller::backup::SegmentStates& states) {
        states.at(name).start = 8000;
        states.at(name).policy.partition->settings.version = 9;
        states.at(other).start = states.at(other).length = 500;
        states[unknown] = {.start = 70, .length = 70, .policy = {.partition = container::test_spec(4)}, .is_new = true};
    };
    const Recovered result = recovered({});
    EXPECT_EQ(listed(result, name), std::vector{batch(5)});
    EXPECT_EQ(partition(result).start, RecordOffset{8});
    EXPECT_EQ(partition(result).spec.settings.version, 9);
    EXPECT_TRUE(listed(result, other).empty());
    EXPECT_TRUE(listed(result, unknown).empty());
    EXPECT_EQ(result.partitions.find(unknown)->start.number(), kRecoveryOffsetGap);
}

}  // namespace
}  // namespace millrace::recovery::testing
