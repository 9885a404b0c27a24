// SPDX-License-Identifier: Apache-2.0
//
// Goal: a topic keeps each acknowledged record at its offset and its event position, and stores no batch twice.
// Method: a seed mixes batches, retries, events, records, transactions, large events, rolls, truncations and fronts
// with takeovers, tiering and jumps of the clock. A plain list says what each operation must answer and what must be
// stored.
#include <gtest/gtest.h>

#include <deque>
#include <map>

#include "segmentstore/container/testing/log_history.h"
#include "segmentstore/container/testing/topic_machine.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::container {
namespace {

using namespace std::chrono_literals;  // NOLINT

class TopicWorkload {
public:
    explicit TopicWorkload(std::uint64_t seed) : machine_{seed} {
        TieringOptions& tiering = machine_.options.tiering;
        tiering.window_bytes = random_.one_in(2) ? 8192 : 1 << 20;
        tiering.snapshot_piece_bytes = 1;
        tiering.fan_in = 2;
        take_over();
        for (std::int32_t number = 0; number < 2; ++number) {
            model_.emplace_back().segments.push_back({test_segment(number)});
            admitted(machine_.create(number));
        }
        check();
    }

    // Returns the first violation.
    std::string run(int steps = 500) {
        for (; steps > 0 && violation_.empty(); --steps) step();
        check();
        return violation_.empty() ? machine_.history.replay_problem(machine_.world, *machine_.container) : violation_;
    }

    std::map<std::string, int> counts;

private:
    struct ModelSegment {
        std::string name;
        std::vector<Listed> frames{};  // with those in its front
        std::int64_t start = 0;
        std::int64_t end = 0;
        std::int64_t end_offset = 0;
        bool sealed = false;
    };
    struct ModelPartition {
        std::vector<ModelSegment> segments;
        std::int64_t start = 0;
        std::int64_t end = 0;
        std::int32_t epoch = 0;
        std::optional<std::vector<Listed>> transaction;
        std::vector<std::pair<TestBatch, std::int64_t>> batches;  // the producer's last five, with their offsets
        int producer_since = 0;                                   // in jumps of the clock
    };
    using Model = std::vector<ModelPartition>;
    // The time of a plain event until it is stored in a partition.
    static constexpr std::int64_t kAtCommit = -2;

    std::size_t pick(std::size_t count) { return random_.between(0, count); }
    void expect(bool holds, const std::string& what) {
        if (!holds && violation_.empty()) violation_ = what + ", at id " + std::to_string(id_);
    }
    // Call this after the model has changed.
    void admitted(const auto& outcome) {
        expect(outcome.status == Status::kOk, "an operation was refused");
        history_.emplace_back(std::max(outcome.depends_on.lsn, history_.empty() ? Lsn{} : history_.back().first),
                              model_);
    }

    void step() {
        number_ = static_cast<std::int32_t>(pick(5) / 4);
        const std::size_t choice = pick(200);
        if (choice < 50) return produce();
        if (choice < 65) return retry();
        if (choice < 95) return append();
        if (choice < 115) return use_transaction();
        if (choice < 120) return write_large();
        if (choice < 122) return roll();
        if (choice < 125) return truncate();
        if (choice < 128) return clean();
        if (choice < 133) return take_over();
        if (choice < 135) return crash_after_snapshot();
        if (choice < 145) return machine_.log->hold(held_ = random_.one_in(2));
        if (choice < 150) return machine_.container->tier_now();
        if (choice < 160) {
            if (held_) machine_.log->release_one();
            return machine_.wait();
        }
        ++jumps_;
        machine_.jump(random_.one_in(10) ? -2h : 1h);
    }

    ModelPartition& partition() { return model_[static_cast<std::size_t>(number_)]; }
    ModelSegment& oldest_open() { return *std::ranges::find(partition().segments, false, &ModelSegment::sealed); }
    ModelSegment& any_open() { return random_.one_in(2) ? oldest_open() : partition().segments.back(); }
    std::size_t padding() { return random_.one_in(150) ? 300'000 : pick(50); }
    std::int64_t any_time() { return static_cast<std::int64_t>(pick(1'000'000)); }

    void store(ModelSegment& segment, const std::vector<Listed>& frames) {
        // The container reads its clock only once in a millisecond.
        const std::int64_t now_ms = machine_.container->info(segment.name).last_modified_ms;
        expect(std::abs(now_ms - machine_.now_ms()) <= 1, "an operation has a wrong time");
        for (Listed one : frames) {
            one.offset = std::exchange(partition().end, partition().end + one.records);
            one.event = std::exchange(segment.end, segment.end + one.event_bytes);
            if (one.time_ms == kAtCommit) one.time_ms = now_ms;
            segment.frames.push_back(one);
            segment.end_offset = partition().end;
        }
    }
    std::vector<Listed> make_events(ByteBuffer& bytes, bool with_records) {
        std::vector<Listed> made;
        for (std::size_t count = 1 + pick(3); count > 0; --count) {
            const std::size_t size = padding();
            const std::int64_t time_ms = with_records && random_.one_in(2) ? any_time() : kAtCommit;
            made.push_back({++id_, 0, 1, 0, static_cast<std::int64_t>(size + 12), time_ms});
            bytes.append((time_ms == kAtCommit ? test_event(id_, size) : test_record(id_, time_ms, size)).view());
        }
        return made;
    }

    void produce() {
        auto& batches = partition().batches;
        if (!has_producer()) {
            batches.clear();
            partition().producer_since = jumps_;
        }
        TestBatch batch{++id_, static_cast<std::int32_t>(1 + pick(4)), any_time(), {id_, 0, 0}, padding()};
        if (!batches.empty()) {
            batch.producer = batches.back().first.producer;
            batch.producer.sequence += batches.back().first.records;
        }
        const ProduceOutcome outcome = machine_.container->topics().produce(test_segment(number_), batch.make());
        expect(outcome.sequence == SequenceCheck::kNext && outcome.first.number() == partition().end,
               "a new batch got a wrong answer");
        batches.emplace_back(batch, partition().end);
        if (batches.size() > Producer::kBatchesKept) batches.erase(batches.begin());
        store(oldest_open(), {{id_, 0, batch.records, 0, batch.records * TestBatch::kEventBytes, batch.time_ms}});
        admitted(outcome);
    }
    // Each jump ages a producer by up to an hour.
    bool has_producer() { return jumps_ - partition().producer_since < 20; }
    void retry() {
        if (partition().batches.empty() || !has_producer()) return;
        const auto& [batch, offset] = partition().batches[pick(partition().batches.size())];
        const ProduceOutcome outcome = machine_.container->topics().produce(test_segment(number_), batch.make());
        expect(outcome.sequence == SequenceCheck::kDuplicate && outcome.first.number() == offset,
               "a retry was not recognised");
        ++counts["retries"];
    }

    void append() {
        ByteBuffer bytes;
        const std::vector<Listed> made = make_events(bytes, true);
        ModelSegment& segment = any_open();
        const AppendOutcome outcome = machine_.append(segment.name, bytes.view(), segment.end);
        store(segment, made);
        expect(outcome.length_after == segment.end, "an append got a wrong length");
        admitted(outcome);
    }
    // Its parent may be deleted by now.
    std::string transaction() const { return test_transaction(test_segment(number_)); }
    void merge(const std::string& source, const std::vector<Listed>& frames) {
        ModelSegment& segment = any_open();
        const MergeOutcome outcome = machine_.container->merge(segment.name, source);
        store(segment, frames);
        expect(outcome.length_after == segment.end, "a merge got a wrong length");
        admitted(outcome);
        ++counts["merges"];
    }
    void use_transaction() {
        auto& open = partition().transaction;
        if (!open) {
            open.emplace();
            return admitted(machine_.container->create(transaction(), {}));
        }
        if (random_.one_in(4)) return merge(transaction(), *std::exchange(open, {}));
        // A long transaction gets index frames of its own.
        for (std::size_t appends = random_.one_in(15) ? 40 : 1; appends > 0; --appends) {
            ByteBuffer bytes;
            std::ranges::copy(make_events(bytes, true), std::back_inserter(*open));
            admitted(machine_.append(transaction(), bytes.view()));
            if (appends == 1) return;
            ++jumps_;
            machine_.jump(1h);
        }
    }
    void write_large() {
        ByteBuffer bytes;
        const std::vector<Listed> made = make_events(bytes, false);
        const bool in_transaction = partition().transaction && random_.one_in(2);
        const std::string transient =
            TopicMachine::transient_of(in_transaction ? transaction() : test_segment(number_));
        admitted(machine_.container->create(transient, {}));
        const std::size_t cut = pick(bytes.size());
        admitted(machine_.append(transient, bytes.view().first(cut)));
        admitted(machine_.append(transient, bytes.view().subspan(cut)));
        if (!in_transaction) return merge(transient, made);
        std::ranges::copy(made, std::back_inserter(*partition().transaction));
        admitted(machine_.container->merge(transaction(), transient));
    }

    // Creates a segment, seals the one before it, or deletes a sealed one.
    void roll() {
        std::vector<ModelSegment>& segments = partition().segments;
        if (segments.front().sealed && random_.one_in(2)) {
            const ModelSegment gone = segments.front();
            segments.erase(segments.begin());
            partition().start = std::max(partition().start, gone.end_offset);
            admitted(machine_.container->remove(gone.name));
            is_start_exact_ = false;
        } else if (ModelSegment& oldest = oldest_open(); &oldest != &segments.back()) {
            oldest.sealed = true;
            admitted(machine_.container->seal(oldest.name));
        } else {
            segments.push_back({test_segment(number_, ++partition().epoch)});
            admitted(machine_.create(number_, partition().epoch));
            ++counts["rolls"];
        }
    }

    void truncate() {
        commit();
        ModelSegment& segment = partition().segments.front();
        const FrameList stored = machine_.list(segment.name);
        if (stored.frames.empty()) return;
        const std::size_t at = pick(1 + stored.frames.size() / 3);
        const Listed& first = stored.frames[at];
        const std::int64_t inside = first.records > 1 ? 1 : 0;
        const TopicCut cut{stored.places[at], EventPosition{first.event + inside * TestBatch::kEventBytes},
                           RecordOffset{first.offset + inside}};
        std::erase_if(segment.frames, [&first](const Listed& one) { return one.offset < first.offset; });
        segment.start = std::max(segment.start, cut.event.number());
        partition().start = std::max(partition().start, cut.offset.number());
        admitted(machine_.container->topics().truncate_topic(*machine_.container->find(segment.name), cut));
        ++counts["truncations"];
    }

    // Copies the old front and the first frames into a new front. Sometimes it does not switch to it.
    void clean() {
        commit();
        Container& container = *machine_.container;
        const std::shared_ptr<const Segment> segment = container.find(partition().segments.front().name);
        const SegmentFrames state = segment->topic->committed;
        const std::shared_ptr<const Segment> old = container.find(state.front);
        const ByteBuffer tail = machine_.stored(*segment);
        const std::vector<TopicPlace> places = list_frames(tail.view(), state.start.frame).places;
        if (places.size() < 2) return;
        const TopicPlace cut = places[1 + pick(places.size() - 1)];
        ByteBuffer bytes = old ? machine_.stored(*old) : ByteBuffer{};
        bytes.append(tail.view().first(static_cast<std::size_t>(cut.stored - state.start.frame.stored)));
        const auto front = container.topics()
                               .create_front(*segment, old ? old->topic->committed.start.frame : state.start.frame)
                               .front;
        for (ByteView rest = bytes.view(); !rest.empty();) {
            const FrameHead head = parse_frame(rest).value();
            const Bytes frame{nullptr, rest.first(static_cast<std::size_t>(head.stored_bytes))};
            rest = rest.subspan(frame.size());
            if (head.type != TopicFrame::kIndex) admitted(container.topics().append_to_front(*front, {&frame, 1}));
        }
        expect(machine_.world.run([&] { return container.topics().finish_front(front); }) == Status::kOk,
               "a front was not finished");
        if (random_.one_in(3)) return take_over();
        admitted(container.topics().switch_front(*segment, front.get(), state.start,
                                                 {cut, state.start.event, state.start.offset}));
        ++counts["fronts"];
    }

    void commit() {
        machine_.log->hold(held_ = false);
        machine_.wait();
    }
    void take_over() {
        if (random_.one_in(2)) machine_.wait();
        const Lsn acknowledged = machine_.container->committed();
        const Result<void> opened = machine_.take_over(pick(3));
        held_ = false;
        expect(opened.ok(), opened ? "" : opened.error().detail());
        expect(machine_.replayed >= acknowledged, "an acknowledged operation is lost");
        if (!violation_.empty() || history_.empty()) return;
        for (; history_.back().first > machine_.replayed; history_.pop_back()) ++counts["lost"];
        model_ = history_.back().second;
        history_.erase(history_.begin(), history_.end() - 1);
        if (machine_.container->anchored_snapshot()) ++counts["snapshots"];
        check();
    }

    // The snapshot is taken while operations wait for the log.
    void crash_after_snapshot() {
        machine_.log->hold(held_ = true);
        machine_.container->tier_now();
        const std::uint64_t before = machine_.container->counts().snapshots;
        for (int round = 0; round < 20 && machine_.container->counts().snapshots == before; ++round) {
            produce();
            machine_.log->release_one();
            machine_.wait();
            produce();
            machine_.wait();
        }
        take_over();
    }

    void check() {
        if (!violation_.empty()) return;
        commit();
        std::size_t fronts = 0;
        for (number_ = 0; number_ < 2; ++number_) {
            const Partition& found = machine_.partition(number_);
            expect(found.end.number() == partition().end, "a partition has a wrong end");
            // A stamp that a crash has left at the end of a deleted segment may raise the start further.
            expect(found.start.number() == partition().start ||
                       (!is_start_exact_ && found.start.number() > partition().start),
                   "a partition has a wrong start");
            expect(found.segments.size() == partition().segments.size(), "a partition has other segments");
            for (const ModelSegment& segment : partition().segments) fronts += check(segment) ? 1u : 0u;
        }
        expect(machine_.fronts() == fronts, "an unused front remains");
    }
    // Returns whether it has a front.
    bool check(const ModelSegment& wanted) {
        const std::shared_ptr<const Segment> segment = machine_.container->find(wanted.name);
        const InfoOutcome info = machine_.container->info(wanted.name);
        expect(info.status == Status::kOk && info.start_offset == wanted.start && info.length == wanted.end &&
                   info.sealed == wanted.sealed,
               "a segment has a wrong start or end");
        if (!segment) return false;
        const SegmentFrames& state = segment->topic->committed;
        expect(state == segment->topic->admitted, "the committed state differs from the admitted one");
        expect(!wanted.sealed || state.marks.size() <= 1, "a sealed segment has several marks");
        const std::shared_ptr<const Segment> front = machine_.container->find(state.front);
        std::vector<Listed> found = front ? listed(*front) : std::vector<Listed>{};
        std::ranges::copy(listed(*segment), std::back_inserter(found));
        const auto [is, ought] = std::ranges::mismatch(found, wanted.frames);
        expect(found == wanted.frames,
               "segment " + wanted.name + " has " + (is == found.end() ? "nothing" : ::testing::PrintToString(*is)) +
                   " instead of " + (ought == wanted.frames.end() ? "nothing" : ::testing::PrintToString(*ought)));
        return front != nullptr;
    }
    std::vector<Listed> listed(const Segment& segment) {
        const SegmentFrames& state = segment.topic->committed;
        const ByteBuffer bytes = machine_.stored(segment);
        const Result<void> checked = machine_.world.run(
            [&] { return check_frames(state, reader_of_bytes(bytes.view(), state.start.frame.stored)); });
        expect(checked.ok(), checked ? "" : checked.error().detail());
        if (std::ranges::any_of(state.marks, &IndexMark::has_index)) ++counts["indexes"];
        return list_frames(bytes.view(), state.start.frame).frames;
    }

    TopicMachine machine_;
    Random& random_ = machine_.world.random();
    Model model_;
    std::deque<std::pair<Lsn, Model>> history_;  // the model after each operation
    std::string violation_;
    std::int32_t number_ = 0;  // the partition of this step
    std::uint32_t id_ = 0;
    int jumps_ = 0;
    bool held_ = false;
    bool is_start_exact_ = true;
};

class TopicCrash : public sim::SeededTest {};

TEST_P(TopicCrash, KeepsEachRecordAtItsOffsetAndPosition) { EXPECT_EQ(TopicWorkload{seed()}.run(), ""); }

INSTANTIATE_TEST_SUITE_P(Seeds, TopicCrash, sim::seeds(6), sim::seed_name);

TEST(TopicWorkloadTest, ReachesWhatItIsMeantToReach) {
    std::map<std::string, int> counts;
    for (std::uint64_t seed = 100; seed < 103; ++seed) {
        TopicWorkload workload{seed};
        EXPECT_EQ(workload.run(), "");
        for (const auto& [what, count] : workload.counts) counts[what] += count;
    }
    for (const char* what : {"retries", "merges", "rolls", "truncations", "fronts", "lost", "snapshots", "indexes"})
        EXPECT_GT(counts[what], 2) << what;
}

TEST(TopicWorkloadDeathTest, AdmissionStopsAtAnOperationThatAReplayWouldRefuse) {
    const auto run_with_mistake = [] {
        const sim::ScopedMutant mutant{"topics.stamp_only_for_time"};
        for (std::uint64_t seed = 1; seed <= 10; ++seed) TopicWorkload{seed}.run();
    };
    EXPECT_DEATH(run_with_mistake(), "check failed: accepted");
}

TEST(TopicWorkloadTest, FindsEachPlantedMistake) {
    for (const char* mistake : {"topics.snapshot_without_producers", "topics.snapshot_admitted_partitions",
                                "topics.unused_fronts_stay", "topics.merged_events_have_no_time"}) {
        const sim::ScopedMutant mutant{mistake};
        std::uint64_t seed = 1;
        while (seed <= 10 && TopicWorkload{seed}.run().empty()) ++seed;
        EXPECT_LE(seed, 10u) << mistake;
    }
}

}  // namespace
}  // namespace millrace::container
