// SPDX-License-Identifier: Apache-2.0
//
// New partitions follow all old segments, through a barrier. partitions_test.cc walks their crashes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "controller/store/paths.h"
#include "controller/testing/audit.h"
#include "controller/testing/partitions.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller {
namespace {

using service::Service;

class Growth : public testing::Test {
protected:
    Growth() {
        cluster_.make_scope("s");
        answer_about_segments(cluster_);
    }
    void TearDown() override { EXPECT_THAT(audit(cluster_), testing::IsEmpty()); }

    void make(int partitions, bool kafka_hash = true) {
        records::TopicRequest request = topic_request("t", {}, partitions);
        request.set_kafka_hash(kafka_hash);
        cluster_.ask(&Service::create_topic, request);
        write_to_open_segments(cluster_);
    }
    records::Topic grow(int count) { return cluster_.ask(&Service::partition_topic, partition_request("t", count)); }
    std::vector<stream::Segment> now() { return current_segments(cluster_, name_); }
    records::TopicRecord topic() { return cluster_.record(name_)->topic(); }
    const segments::FakeSegments::Segment& stored(std::int64_t id) {
        return cluster_.segments.segments.at(segment_name(name_, SegmentId{id}));
    }
    // The segments that a reader may begin once it has finished only these, and all empty ones on its way.
    std::set<std::int64_t> reachable(const std::vector<stream::Segment>& finished) {
        std::set<std::int64_t> done;
        for (const stream::Segment& one : finished) done.insert(one.id.value);
        std::set<std::int64_t> open;
        for (std::vector<std::int64_t> next{done.begin(), done.end()}; !next.empty();) {
            pb::SegmentId request;
            *request.mutable_streaminfo() = Cluster::info(name_);
            request.set_segmentid(next.back());
            next.pop_back();
            const pb::SuccessorResponse reply = cluster_.ask(&Service::get_successors, request);
            for (const auto& one : reply.segments()) {
                const std::int64_t id = one.segment().segmentid().segmentid();
                if (!std::ranges::all_of(one.value(), [&done](std::int64_t old) { return done.contains(old); }))
                    continue;
                if (!stored(id).sealed)
                    open.insert(id);
                else if (stored(id).length == 0 && done.insert(id).second)
                    next.push_back(id);
            }
        }
        return open;
    }
    bool waits_for_all(const std::vector<stream::Segment>& old, std::size_t created) {
        return reachable({old.begin() + 1, old.end()}).empty() && reachable({old.begin(), old.end() - 1}).empty() &&
               reachable(old).size() == created;
    }

    Cluster cluster_;
    const StreamName name_{"s", "t"};
};

TEST_F(Growth, MakesEachNewSegmentWaitForAllOldOnes) {
    make(2);
    const std::vector<stream::Segment> old = now();
    const records::Topic grown = grow(3);
    EXPECT_TRUE(waits_for_all(old, 3));
    ASSERT_EQ(grown.growths_size(), 1);
    EXPECT_EQ(grown.growths(0).ends_size(), 2);
    // Queues learn of a growth from the version.
    for (const stream::Segment& one : now())
        EXPECT_EQ(stored(one.id.value).options.partition->settings.version, grown.settings_version());
    EXPECT_LT(stored(old[0].id.value).options.partition->settings.version, grown.settings_version());
}

TEST_F(Growth, WouldLetAKeyOvertakeItselfWithoutTheBarrier) {
    make(2);
    const std::vector<stream::Segment> old = now();
    const sim::ScopedMutant mutant{"topic.grows_without_barrier"};
    grow(3);
    EXPECT_FALSE(waits_for_all(old, 3));
}

TEST_F(Growth, OfAStreamIntoATopicHasABarrierToo) {
    cluster_.create(name_, 4);
    write_to_open_segments(cluster_);
    const std::vector<stream::Segment> old = now();
    EXPECT_EQ(grow(2).growths_size(), 0) << "the old events have no keys for a queue";
    EXPECT_TRUE(waits_for_all(old, 4));
    EXPECT_FALSE(topic().enforces_hash());
}

// The history is stored and indexed in chunks, and the two epochs may lie in different ones.
TEST_F(Growth, ShowsBothEpochsWhileTheSealsRun) {
    make(2);
    for (int partitions = 2; partitions < 5; ++partitions) {
        // Three growths begin three, two and one epoch before the end of a chunk.
        const int begin = (partitions - 1) * store::kEpochsPerChunk + partitions - 5;
        while (std::cmp_less(cluster_.record(name_)->current().epoch(), begin)) rescale(cluster_, name_, 0, 1, 1);
        write_to_open_segments(cluster_);
        const std::vector<stream::Segment> old = now();
        cluster_.segments.unsealable.insert(segment_name(name_, old.back().id));
        cluster_.begin([&](Service& service) -> Task<void> {
            (void)co_await service.partition_topic(partition_request("t", partitions + 1));
        });
        ASSERT_TRUE(cluster_.run_until([this] { return cluster_.record(name_)->scale().published(); }));
        EXPECT_TRUE(waits_for_all(old, old.size() + 1));
        pb::GetEpochSegmentsRequest request;
        *request.mutable_streaminfo() = Cluster::info(name_);
        request.set_epoch(begin + 1);
        const pb::SegmentRanges barrier = cluster_.ask(&Service::get_epoch_segments, request);
        ASSERT_EQ(barrier.segmentranges_size(), 1);
        EXPECT_TRUE(cluster_.valid(name_, {{barrier.segmentranges(0).segmentid().segmentid(), 0}}));
        request.set_epoch(begin + 2);
        EXPECT_EQ(cluster_.ask(&Service::get_epoch_segments, request).segmentranges_size(), partitions + 1);

        cluster_.segments.unsealable.clear();
        ASSERT_TRUE(cluster_.run_until([this] { return cluster_.ended(); }));
        ASSERT_TRUE(cluster_.settle());
        EXPECT_TRUE(waits_for_all(old, old.size() + 1));
        cluster_.restart();
        EXPECT_TRUE(waits_for_all(old, old.size() + 1));
    }
}

TEST_F(Growth, NeedsRoomForItsEndsOrAGrowthThatTheHeadHasPassed) {
    make(1);
    grow(2);
    write_to_open_segments(cluster_);
    const auto plan = [this] {
        store::StoredStream stream{*cluster_.record(name_), {}, {}};
        stream.record.mutable_topic()->mutable_growths(0)->mutable_ends()->Resize(32'767, 0);
        return store::plan_more_partitions(name_, stream, 3, {});
    };
    EXPECT_THAT(plan().error().detail(), testing::HasSubstr("too often"));
    truncate_to_tail(cluster_, name_);
    EXPECT_EQ(cluster_.segments.segments.size(), 2u) << "the barrier is deleted too";
    EXPECT_EQ(plan().value().partitioning().topic().growths_size(), 1);
}

TEST_F(Growth, KeepsTheHashEnforced) {
    make(1);
    grow(2);
    for (const stream::Segment& one : now())
        EXPECT_TRUE(stored(one.id.value).options.partition->settings.enforces_hash);
}

}  // namespace
}  // namespace millrace::controller
