// SPDX-License-Identifier: Apache-2.0
//
// Goal: after a lost object, a `read_committed` consumer gets every record that remains with an end of its commit, and
// no other transactional record. Method: a real container writes a partition of several segments, and another one
// serves the recovered snapshot.
#include <gtest/gtest.h>

#include "segmentstore/container/testing/topic_frames.h"
#include "segmentstore/topics/testing/elastic_rig.h"
#include "server/recovery/salvage.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::recovery {
namespace {

using Values = std::set<std::string>;

class DamagedPartition : public topics::ElasticRig {
public:
    static constexpr ContainerId kId{3};

    explicit DamagedPartition(int segments, std::uint64_t seed = 1) : ElasticRig{seed}, segments_{segments} {
        cleaning.check_every = std::chrono::hours{1};
        start_with(segments);
    }

    // Producer 0 has no transactions. A negative segment stands for a batch with several keys.
    void write(std::int64_t producer, int segment, const std::string& value, std::size_t padding = 0) {
        topics::TestRecords records{{.value = value}};
        if (padding > 0) records[0].header = std::string(padding, 'x');
        for (int key = 0; segment < 0 && key < 3; ++key)
            records.push_back({value + std::to_string(key), value + "." + std::to_string(key)});
        kafka::BatchHeader header;
        if (producer > 0) {
            commit(container->topics().begin_transaction(kName, {producer, 0, ended_[producer] + 1}, 1000));
            header = {.transactional = true, .producer_id = producer, .producer_epoch = 0};
            header.base_sequence = std::exchange(sent_[producer], sent_[producer] + static_cast<int>(records.size()));
        }
        commit(offer(batch_of(records, header), (std::max(segment, 0) + 0.5) / segments_));
    }
    void end(std::int64_t producer, bool commits) {
        commit(container->topics().end_transaction(kName, {producer, 0, ++ended_[producer]}, commits));
    }
    // Returns the object with the segment's newest bytes.
    storage::ObjectName tier(int segment = 0) {
        make_cold();
        const auto& extents = find(name_of(segment, 0))->tiered.extents();
        if (extents.empty()) return {};
        return {kId, extents.back().object.epoch, extents.back().object.sequence};
    }

    void recover(const std::vector<storage::ObjectName>& lost, std::int64_t truncation = 0) {
        close();
        const Result<void> done = world.run([&] { return recovering(lost, truncation); });
        ASSERT_TRUE(done.ok()) << done.error().to_string();
        partitions = {};
        open();
        for (const SegmentKey key : partition().segments) {
            const container::SegmentFrames& frames = container->find(key)->topic->committed;
            const std::string bytes = stored(key);
            const auto read = container::reader_of_bytes(as_bytes(bytes), frames.start.frame.stored);
            const Result<void> checked = world.run([&] { return check_frames(frames, read); });
            EXPECT_TRUE(checked.ok()) << checked.error().to_string();
        }
    }

    topics::TestRecords consume(bool committed, std::size_t bytes_max) {
        topics::TestRecords all;
        for (std::int64_t offset = partition().start.number(); offset < partition().end.number();) {
            const topics::Polled polled = poll(fetch_with({offset, bytes_max, true, committed})).value();
            MR_CHECK(polled.next_offset > offset);
            std::ranges::copy_if(polled.records, std::back_inserter(all),
                                 [&](auto& one) { return one.offset >= offset; });
            offset = polled.next_offset;
        }
        return all;
    }
    // The result must not depend on the size of the answers.
    Values visible() {
        const auto values_with = [this](std::size_t bytes_max) {
            Values values;
            for (const topics::TestRecord& record : consume(true, bytes_max)) {
                if (record.key != "end" && !values.insert(*record.value).second) values.insert("twice");
            }
            return values;
        };
        Values values = values_with(1 << 20);
        if (values != values_with(1)) values.insert("differs");
        return values;
    }
    // The values that stream clients get.
    Values events_in(int segment) {
        const std::string name = name_of(segment, 0);
        const container::SegmentFrames& frames = find(name)->topic->committed;
        Values values;
        std::string bytes;
        while (std::ssize(bytes) < frames.end.event - frames.start.event) {
            const std::string more = bytes_of(read_in(name, frames.start.event.number() + std::ssize(bytes), 1 << 20));
            if (more.empty()) return {"unreadable"};
            bytes += more;
        }
        for (BigEndianReader in{as_bytes(bytes)}; in.remaining() > 0 && !in.failed();)
            values.emplace(as_text(in.bytes(in.u64())));
        return values;
    }
    // The heads of the segment's frames.
    std::vector<container::FrameHead> heads(int segment) {
        std::vector<container::FrameHead> all;
        const std::string bytes = stored(find(name_of(segment, 0))->key);
        for (ByteView rest = as_bytes(bytes); !rest.empty();
             rest = rest.subspan(static_cast<std::size_t>(all.back().stored_bytes)))
            all.push_back(container::parse_frame(rest).value());
        return all;
    }

    // The stored ranges that the last recovery has kept, without the frames that it has added.
    std::map<std::string, std::pair<std::int64_t, std::int64_t>> kept;

private:
    using SegmentKey = container::SegmentKey;

    std::string stored(SegmentKey key) {
        const auto segment = container->find(key);
        std::string bytes;
        for (std::int64_t at = segment->committed.start_offset; at < segment->committed.length;) {
            container::ReadCursor cursor = container->open_read(segment->name, at);
            const std::string more = bytes_of(world.run([&] { return container->read_back(cursor, 1 << 20); }));
            MR_CHECK(!more.empty());
            bytes += more;
            at += std::ssize(more);
        }
        return bytes;
    }

    Task<Result<void>> recovering(std::vector<storage::ObjectName> lost, std::int64_t truncation) {
        for (const storage::ObjectName& name : lost) MR_CO_TRY_VOID(co_await storage.remove(name));
        MR_CO_TRY(const auto listed, co_await storage.list(kId));
        MR_CO_TRY(SalvagedContainer salvaged,
                  co_await salvage(storage, kId, listed, {.generation = generation_, .cuts_all = true}));
        ContainerImage& image = salvaged.image;
        for (const container::SnapshotSegment& row : image.segments) {
            const auto place = image.before_ends.find(row.key);
            kept[row.name] = {row.start_offset,
                              place == image.before_ends.end() ? row.length : place->second.stored.number()};
        }
        controller::backup::SegmentState& first = salvaged.states.at(kName);
        first.start = std::max(first.start, truncation);
        MR_CO_TRY_VOID(co_await find_raised_starts(storage, kId, salvaged.states, image));
        apply_states(salvaged.states, now_ms(), image);
        storage::ObjectName name{kId, first_epoch_of(++generation_), 1};
        OldLog none;
        MR_CO_TRY_VOID(co_await none.store_bytes(storage, name, image));
        disk = {};
        disk.epoch = name.epoch;
        MR_CO_TRY(disk.anchor, co_await store_image(storage, name, image));
        co_return ok();
    }

    const int segments_;
    Generation generation_ = 0;
    std::map<std::int64_t, std::int64_t> ended_;
    std::map<std::int64_t, std::int32_t> sent_;
};

// The scenario must have another result with the planted mistake.
void expect_visible(const Values& expected, const char* mistake, const std::function<void(DamagedPartition&)>& steps) {
    const auto result = [&steps] {
        DamagedPartition rig{2};
        steps(rig);
        return rig.visible();
    };
    EXPECT_EQ(result(), expected);
    const sim::ScopedMutant mutant{mistake};
    EXPECT_NE(result(), expected);
}

TEST(TransactionEnds, ALostEndHidesNoLaterCommitAndNoOtherRecord) {
    for (const char* mistake : {"recover.abort_hides_later_commits", "recover.abort_takes_used_offset"}) {
        expect_visible({"plain", "later"}, mistake, [](DamagedPartition& rig) {
            rig.write(1, 0, "unknown");
            rig.write(0, 1, "plain");
            rig.tier();
            rig.end(1, false);
            const storage::ObjectName lost = rig.tier();
            rig.write(1, 1, "later");
            rig.end(1, true);
            rig.write(1, 1, "open");
            rig.tier();
            rig.recover({lost});
        });
    }
}

// Only the first segment loses the ends, because the second one keeps its longer, later run.
void lose_one_piece_of_two_ends(DamagedPartition& rig, std::int64_t truncation) {
    rig.write(0, 0, "first", 5000);
    rig.write(1, 0, "committed");
    rig.write(2, 0, "aborted");
    rig.tier();
    rig.write(1, 0, "lost");
    const storage::ObjectName lost = rig.tier();
    rig.write(0, 1, "plain");
    rig.write(1, 1, "committed too");
    rig.write(2, 1, "aborted too");
    rig.end(2, false);
    rig.end(1, true);
    rig.tier();
    rig.recover({lost}, truncation);
}

TEST(TransactionEnds, AnEndThatRemainsInAnotherSegmentDecides) {
    expect_visible({"first", "plain", "committed", "committed too"}, "recover.abort_hides_later_commits",
                   [](DamagedPartition& rig) { lose_one_piece_of_two_ends(rig, 0); });
    DamagedPartition rig{2};
    lose_one_piece_of_two_ends(rig, 0);
    EXPECT_EQ(rig.events_in(0), (Values{"first", "committed"}));
}

TEST(TransactionEnds, ATruncationOfLostBytesEndsBeforeTheAddedEnds) {
    expect_visible({"plain", "committed too"}, "recover.cut_passes_added_ends",
                   [](DamagedPartition& rig) { lose_one_piece_of_two_ends(rig, 100); });
    DamagedPartition rig{2};
    lose_one_piece_of_two_ends(rig, 20);
    EXPECT_EQ(rig.events_in(0), Values{});
}

TEST(TransactionEnds, ALostBeginningHidesNoRecordOfAnotherSegment) {
    expect_visible({"older", "newer"}, "recover.lost_head_hides_other_segments", [](DamagedPartition& rig) {
        rig.write(1, 1, "older");
        rig.end(1, true);
        rig.tier();
        rig.write(0, 0, "lost", 300'000);
        const storage::ObjectName lost = rig.tier();
        rig.write(0, 0, "newer");
        rig.tier();
        rig.recover({lost});
    });
}

// Writes at random, loses objects, and compares the consumer's view with the frames that remain.
void check_random_losses(std::uint64_t seed) {
    constexpr int kSegments = 3;
    DamagedPartition rig{kSegments, seed};
    const auto draw = [&rig](int count) {
        return static_cast<int>(rig.world.random().next() % static_cast<unsigned>(count));
    };
    std::map<std::string, std::int64_t> commit_of;  // by value: the offset of its commit, or -1 without a transaction
    std::map<std::int64_t, std::vector<std::string>> open;
    std::vector<storage::ObjectName> lost;
    for (int step = 0, busy = 0; step < 90; ++step) {
        const int producer = draw(4);
        if (producer > 0 && draw(3) == 0) {
            const bool commits = draw(3) > 0;
            for (const std::string& value : std::exchange(open[producer], {})) {
                if (commits) commit_of[value] = rig.partition().end.number();
            }
            rig.end(producer, commits);
        } else {
            const std::string value = std::to_string(step);
            const auto segment = draw(12) == 0 ? -1 : busy;
            rig.write(producer, segment, value, draw(20) == 0 ? 270'000 : 0);
            producer > 0 ? open[producer].push_back(value) : void(commit_of[value] = -1);
        }
        if (draw(5) == 0) busy = draw(kSegments);
        if (draw(9) > 0) continue;
        const storage::ObjectName object = rig.tier(busy);
        if (draw(4) == 0) lost.push_back(object);
    }
    rig.tier();
    struct Stored {
        std::string segment;
        std::int64_t position;
        container::FrameHead head;
    };
    std::vector<Stored> frames;
    for (int segment = 0; segment < kSegments; ++segment) {
        std::int64_t position = 0;
        for (const container::FrameHead& head : rig.heads(segment))
            frames.push_back({rig.name_of(segment, 0), std::exchange(position, position + head.stored_bytes), head});
    }
    rig.recover(lost);
    std::set<std::int64_t> ends{-1};
    std::set<std::int64_t> batches;
    for (const auto& [segment, position, head] : frames) {
        const auto [begin, end] = rig.kept.at(segment);
        if (position < begin || position >= end || !head.offset) continue;
        (head.type == container::TopicFrame::kEnd ? ends : batches).insert(head.offset->number());
    }
    Values expected;
    for (const topics::TestRecord& record : rig.consume(false, 1 << 20)) {
        if (record.key == "end") continue;
        // The records of a batch have the suffixes .0 to .2, except for the first.
        const std::size_t dot = record.value->find('.');
        batches.erase(record.offset - (dot == std::string::npos ? 0 : record.value->back() - '0' + 1));
        const auto commit = commit_of.find(record.value->substr(0, dot));
        if (commit != commit_of.end() && ends.contains(commit->second)) expected.insert(*record.value);
    }
    EXPECT_EQ(batches, std::set<std::int64_t>{}) << "these batches remain, but no consumer gets them";
    EXPECT_EQ(rig.visible(), expected);
    for (int segment = 0; segment < kSegments; ++segment)
        EXPECT_TRUE(std::ranges::includes(expected, rig.events_in(segment)));
    rig.recover({});
    EXPECT_EQ(rig.visible(), expected) << "after a second recovery";
}

class LostEnds : public sim::SeededTest {};

TEST_P(LostEnds, AConsumerGetsExactlyTheCommitsThatRemain) { check_random_losses(seed()); }

INSTANTIATE_TEST_SUITE_P(Seeds, LostEnds, sim::seeds(), sim::seed_name);

}  // namespace
}  // namespace millrace::recovery
