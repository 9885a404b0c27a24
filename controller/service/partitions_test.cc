// SPDX-License-Identifier: Apache-2.0
//
// Topics that scale and gain partitions, and streams that become topics.
#include "controller/testing/partitions.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "controller/scaling/planner.h"
#include "controller/store/prelude.h"
#include "controller/testing/audit.h"
#include "controller/testing/retention_rounds.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::controller {
namespace {

using records::TopicRequest;
using service::Service;
using testing::HasSubstr;

const StreamName kElastic{"s", "t"};

class Partitions : public RetentionRounds {
protected:
    Partitions() { answer_about_segments(cluster_); }
    void TearDown() override { EXPECT_THAT(audit(cluster_), testing::IsEmpty()); }

    records::Topic make(int partitions, const TopicSettings& settings = {}) {
        return cluster_.ask(&Service::create_topic, topic_request("t", settings, partitions));
    }
    // Its minimum is 1, so it may merge.
    void make_stream(std::size_t segments) {
        cluster_.create(kElastic, 1);
        write_to_open_segments(cluster_);
        rescale(cluster_, kElastic, 0, 1, segments);
        write_to_open_segments(cluster_);
    }
    Result<records::Topic> partition(int count) {
        return cluster_.call(&Service::partition_topic, partition_request("t", count));
    }
    records::Topic described() {
        TopicRequest request = topic_request("t");
        request.set_with_offsets(true);
        return cluster_.ask(&Service::describe_topic, request);
    }
    std::string refusal(std::size_t place, std::size_t count, std::size_t parts) {
        return rescale(cluster_, kElastic, place, count, parts).refusal_reason();
    }
    std::vector<stream::Segment> now() { return current_segments(cluster_, kElastic); }
    std::vector<KeyRange> ranges() {
        std::vector<KeyRange> all;
        for (const stream::Segment& one : now()) all.push_back(one.range);
        return all;
    }
    // Names the segments as the Kafka port does.
    void delete_records(int partition, const Cluster::Offsets& positions) {
        TopicRequest request = topic_request("t");
        for (const auto& [id, position] : positions) {
            TopicRequest::Position& one = *request.add_positions();
            one.set_partition(partition);
            one.set_segment(id);
            one.set_position(position);
            one.set_with_older(true);
        }
        cluster_.ask(&Service::truncate_topic, request);
    }
    bool exists(SegmentId id) { return cluster_.segments.segments.contains(segment_name(kElastic, id)); }
};

TEST_F(Partitions, KeepTheirSegmentsInOneContainerAndWithinTheirBorders) {
    make(2);
    EXPECT_EQ(refusal(0, 1, 64), "");
    EXPECT_EQ(wrong_partitions(cluster_, kElastic), 0);
    EXPECT_THAT(refusal(0, 1, 2), HasSubstr("more than 64"));
    EXPECT_THAT(refusal(63, 2, 1), HasSubstr("cross the border"));
    EXPECT_EQ(refusal(0, 64, 1), "");
    EXPECT_THAT(refusal(0, 2, 1), HasSubstr("cross the border"));
    write_to_open_segments(cluster_);
    truncate_to_tail(cluster_, kElastic);
    EXPECT_EQ(described().partitions(0).start_offset(), 0) << "its first segment is gone";

    const sim::ScopedMutant mutant{"topic.segments_anywhere"};
    EXPECT_EQ(refusal(0, 1, 8), "");
    EXPECT_GT(wrong_partitions(cluster_, kElastic), 0);
}

TEST_F(Partitions, WouldCrossABorderWithoutTheRule) {
    make(2);
    const store::StoredStream stream{*cluster_.record(kElastic), {}, {}};
    const stream::ScaleRequest merge{{now()[0].id, now()[1].id}, {{0, 1}}};
    const sim::ScopedMutant mutant{"topic.scales_across_borders"};
    EXPECT_TRUE(std::holds_alternative<stream::ScalePlan>(store::plan_scale_of(kElastic, stream, merge, 0)));
}

TEST_F(Partitions, ShareTheStreamsMinimumAndGetItsPolicy) {
    make(2);
    pb::StreamConfig wanted = Cluster::config(kElastic, 3);
    wanted.mutable_scalingpolicy()->set_scaletype(pb::ScalingPolicy::BY_RATE_IN_EVENTS_PER_SEC);
    wanted.mutable_scalingpolicy()->set_targetrate(10);
    wanted.mutable_scalingpolicy()->set_scalefactor(2);
    EXPECT_EQ(cluster_.update(wanted), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_EQ(ranges(), (std::vector<KeyRange>{{0, 0.25}, {0.25, 0.5}, {0.5, 1}}));
    EXPECT_EQ(wrong_partitions(cluster_, kElastic), 0);
    EXPECT_EQ(segment(kElastic, now()[2].id.value).options.target_rate, 10);
    for (const int minimum : {1, 129}) {
        EXPECT_THAT(cluster_.call(&Service::update_stream, Cluster::config(kElastic, minimum)).error().detail(),
                    HasSubstr("2 to 128 segments"));
    }
}

TEST(PartitionPlanner, NeitherMergesAcrossABorderNorOverfillsAPartition) {
    const auto plan_for = [](std::size_t segments, double load) {
        const stream::Epoch epoch = stream::first_epoch(segments, 0, 0);
        scaling::Planner planner{{}, {1, stream::kMaxSegments, 2, {0.5, 1.0}}};
        planner.follow(epoch, 0);
        for (int second = 1; second < 300; ++second) {
            for (std::size_t index = 0; index < segments; ++index) planner.measure(index, 1, load);
            if (const auto plan = planner.decide(second)) return plan->request;
        }
        return stream::ScaleRequest{};
    };
    EXPECT_EQ(plan_for(4, 0).ranges, (std::vector<KeyRange>{{0, 0.5}, {0.5, 1}}));
    const stream::ScaleRequest splits = plan_for(124, 50);
    EXPECT_EQ(splits.ranges.size() - splits.sealed.size(), 4u);
    EXPECT_EQ(std::ranges::count_if(splits.ranges, [](KeyRange one) { return one.low < 0.5; }), 3);
}

TEST_F(Partitions, CompactOnlyIfEachHasOneCurrentSegment) {
    const auto compacts = [this] {
        return cluster_.call(&Service::change_topic, topic_request("t", {{"cleanup.policy", "compact,delete"}})).ok();
    };
    make(1);
    rescale(cluster_, kElastic, 0, 1, 2);
    EXPECT_FALSE(compacts());
    rescale(cluster_, kElastic, 0, 2, 1);
    EXPECT_TRUE(compacts());
    EXPECT_EQ(partition(2).value().partitions_size(), 2);
    EXPECT_TRUE(compacts());
    EXPECT_EQ(wrong_partitions(cluster_, kElastic), 0);
}

TEST_F(Partitions, MergeBeforeTheyLoseKeys) {
    make(1);
    rescale(cluster_, kElastic, 0, 1, 4);
    partition(2).value();
    EXPECT_EQ(now().size(), 4u);
    EXPECT_EQ(now()[0].id.epoch(), StreamEpoch{4}) << "a merge and a barrier precede it";
}

TEST_F(Partitions, ADeletionOvertakesAScaleThatWaits) {
    make(1);
    cluster_.segments.unsealable.insert(segment_name(kElastic, now()[0].id));
    ASSERT_TRUE(cluster_.scale(kElastic, {now()[0].id.value}, {{0, 0.5}, {0.5, 1}}).ok());
    cluster_.world().run_for(std::chrono::minutes{2});
    cluster_.ask(&Service::delete_topic, topic_request("t"));
    EXPECT_FALSE(cluster_.record(kElastic));
    EXPECT_TRUE(cluster_.segments.segments.empty());
}

TEST_F(Partitions, ShowAScaleThatWaitsForKafkasTransactions) {
    make(1);
    cluster_.segments.unsealable.insert(segment_name(kElastic, now()[0].id));
    ASSERT_TRUE(cluster_.scale(kElastic, {now()[0].id.value}, {{0, 0.5}, {0.5, 1}}).ok());
    cluster_.world().run_for(std::chrono::minutes{2});
    cluster_.restart();
    EXPECT_TRUE(described().scale_waits());
    cluster_.segments.unsealable.clear();
    ASSERT_TRUE(cluster_.settle());
    EXPECT_FALSE(described().scale_waits());
    EXPECT_EQ(now().size(), 2u);
}

TEST_F(Partitions, GrowByHalvingTheWidest) {
    const records::Topic before = make(2, {{"retention.bytes", "1000"}});
    rescale(cluster_, kElastic, 0, 1, 3);
    EXPECT_EQ(partition(3).value().partitions_before(), 2);
    const store::StoredStream stream{*cluster_.record(kElastic), {}, {}};
    EXPECT_EQ(store::partition_keys(stream.record.topic()), (std::vector<KeyRange>{{0, 0.25}, {0.5, 1}, {0.25, 0.5}}));
    EXPECT_EQ(now().size(), 5u);
    EXPECT_EQ(described().partitions(0).first_segment(), before.partitions(0).first_segment());
    EXPECT_EQ(stream.record.config().retention_param(), 3000);
    EXPECT_EQ(partition(16).value().containers(), 16);
    EXPECT_EQ(wrong_partitions(cluster_, kElastic), 0);
    EXPECT_THAT(partition(15).error().detail(), HasSubstr("never falls"));
    cluster_.seal(kElastic);
    EXPECT_THAT(partition(17).error().detail(), HasSubstr("sealed"));
}

TEST_F(Partitions, DeleteOnlyTheirOwnRecords) {
    make(1);
    const SegmentId shared = now()[0].id;
    write_to_open_segments(cluster_);
    ASSERT_TRUE(partition(2).ok());
    write_to_open_segments(cluster_);
    delete_records(1, {{now()[1].id.value, 80}});
    EXPECT_TRUE(exists(shared)) << "it has the records of partition 0";
    delete_records(0, {{now()[0].id.value, 8}});
    EXPECT_FALSE(exists(shared));
    EXPECT_EQ(cluster_.head(kElastic), (Cluster::Offsets{{now()[0].id.value, 8}, {now()[1].id.value, 0}}));
}

TEST_F(Partitions, StopATruncationBeforeAMergeThatMustWait) {
    make(1);
    rescale(cluster_, kElastic, 0, 1, 2);
    const std::vector<stream::Segment> old = now();
    write_to_open_segments(cluster_);
    rescale(cluster_, kElastic, 0, 2, 1);
    write_to_open_segments(cluster_);
    delete_records(0, {{old[1].id.value, 40}, {now()[0].id.value, 8}});
    EXPECT_EQ(cluster_.head(kElastic), (Cluster::Offsets{{old[0].id.value, 80}, {old[1].id.value, 40}}));
}

// The store names only its oldest segments, so an unnamed one of the same epoch may have later records.
TEST_F(Partitions, KeepAnUnnamedSegmentOfTheSameEpoch) {
    make(1);
    rescale(cluster_, kElastic, 0, 1, 2);
    write_to_open_segments(cluster_);
    delete_records(0, {{now()[1].id.value, 8}});
    EXPECT_EQ(segment(kElastic, now()[0].id.value).start, 0);
    const sim::ScopedMutant mutant{"topic.truncates_unnamed_siblings"};
    delete_records(0, {{now()[1].id.value, 16}});
    EXPECT_EQ(segment(kElastic, now()[0].id.value).start, 80);
}

TEST_F(Partitions, OfAStreamLieBetweenBordersThatNoKeptSegmentCrosses) {
    make_stream(4);
    EXPECT_THAT(partition(2).error().detail(), HasSubstr("at most 1 partition"));
    {
        const sim::ScopedMutant mutant{"topic.prelude_crosses_borders"};
        TopicRequest plan = partition_request("t", 2);
        plan.set_validate_only(true);
        EXPECT_TRUE(cluster_.call(&Service::partition_topic, plan).ok());
    }
    truncate_to_tail(cluster_, kElastic);
    write_to_open_segments(cluster_);
    rescale(cluster_, kElastic, 1, 2, 1);
    EXPECT_THAT(partition(4).error().detail(), HasSubstr("at most 3 partitions"));
    EXPECT_FALSE(cluster_.record(kElastic)->has_topic());
    EXPECT_EQ(partition(3).value().partitions_before(), 0);
    EXPECT_EQ(wrong_partitions(cluster_, kElastic), 0);
    EXPECT_TRUE(preludes_fit_segments(cluster_, kElastic));
    EXPECT_EQ(described().partitions(1).start_offset(), kOffsetAfterPrelude - 160);
}

TEST_F(Partitions, OfAWideStreamJoinItsSegmentsAndKeepItsRetention) {
    create(config(kElastic, 100, pb::RetentionPolicy::TIME, 7000));
    write_to_open_segments(cluster_);
    const records::Topic topic = partition(1).value();
    EXPECT_EQ(std::pair(topic.containers_before(), topic.containers()), std::pair(16, 1));
    EXPECT_EQ(now().size(), 64u);
    EXPECT_EQ(cluster_.record(kElastic)->config().min_segments(), 64);
    EXPECT_EQ(settings_in(topic), (TopicSettings{{"retention.ms", "7000"}}));
    for (int step = 0; step < 3; ++step) {
        round();
        cluster_.world().run_for(std::chrono::minutes{1});
    }
    EXPECT_FALSE(cluster_.record(kElastic)->topic().has_prelude());
}

TEST_F(Partitions, ThatAreUnderWayShowInTheStreamsConfiguration) {
    make_stream(1);
    const auto config = [this] { return cluster_.ask(&Service::get_stream_configuration, Cluster::info(kElastic)); };
    EXPECT_EQ(config().coming_topic_name(), "");
    cluster_.segments.unsealable.insert(segment_name(kElastic, now()[0].id));
    const TopicRequest request = partition_request("t", 1);
    cluster_.begin([&](Service& service) -> Task<void> { (void)co_await service.partition_topic(request); });
    cluster_.world().run_for(std::chrono::seconds{2});
    EXPECT_EQ(config().coming_topic_name(), "t");
    EXPECT_EQ(config().topic_name(), "");
    cluster_.segments.unsealable.clear();
    ASSERT_TRUE(cluster_.run_until([this] { return cluster_.ended(); }));
    ASSERT_TRUE(cluster_.settle());
    EXPECT_EQ(config().coming_topic_name(), "");
    EXPECT_EQ(config().topic_name(), "t");
}

TEST_F(Partitions, AreRefusedToByteStreamsAndWithoutConsent) {
    make_stream(1);
    const auto paths = cluster_.metadata.paths();
    EXPECT_TRUE(cluster_.call(&Service::partition_topic, topic_request("t", {}, 1)).error().is(ErrorCode::kInUse));
    EXPECT_TRUE(
        cluster_.call(&Service::partition_topic, partition_request("none", 1)).error().is(ErrorCode::kNotFound));
    answer_about_segments(cluster_, 'x');
    EXPECT_THAT(partition(1).error().detail(), HasSubstr("byte stream"));
    EXPECT_EQ(cluster_.metadata.paths(), paths);
}

TEST_F(Partitions, ShortenTheirPreludesWithEachTruncation) {
    make_stream(2);
    const std::vector<stream::Segment> old = now();
    ASSERT_TRUE(partition(1).ok());
    const auto bytes = [this] { return kOffsetAfterPrelude - described().partitions(0).start_offset(); };
    EXPECT_EQ(bytes(), 240);
    const std::uint64_t version = cluster_.ask(&Service::topics_version, {}).version();
    cluster_.truncate(kElastic, {{old[0].id.value, 8}, {old[1].id.value, 16}});
    EXPECT_EQ(bytes(), 152);
    EXPECT_NE(cluster_.ask(&Service::topics_version, {}).version(), version);
    delete_records(0, {{old[1].id.value, 40}});
    EXPECT_EQ(bytes(), 40);
    EXPECT_EQ(segment(kElastic, old[0].id.value).start, 80) << "the head waits at its end for the barrier";
    delete_records(0, {{now()[0].id.value, 0}, {now()[1].id.value, 0}});
    EXPECT_EQ(bytes(), 0);
    EXPECT_FALSE(cluster_.record(kElastic)->topic().has_prelude());
    EXPECT_FALSE(exists(old[0].id));
}

TEST_F(Partitions, BeginBehindTheSegmentsAtWhoseEndsTheHeadWaits) {
    make_stream(2);
    rescale(cluster_, kElastic, 1, 1, 2);
    write_to_open_segments(cluster_);
    const std::vector<stream::Segment> old = now();
    ASSERT_TRUE(partition(1).ok());
    cluster_.truncate(kElastic, {{old[0].id.value, 160}, {old[1].id.value, 80}, {old[2].id.value, 16}});
    EXPECT_EQ(kOffsetAfterPrelude - described().partitions(0).start_offset(), 64);
}

TEST_F(Partitions, ListPreludesOfSeveralPages) {
    cluster_.segments.changed = nullptr;  // it would parse the large record for each segment
    cluster_.create(kElastic, 2100);
    write_to_open_segments(cluster_);
    cluster_.update(Cluster::config(kElastic, 2102));
    write_to_open_segments(cluster_);
    ASSERT_TRUE(partition(1).ok());
    EXPECT_EQ(cluster_.record(kElastic)->topic().prelude().pages(), 2u);
    EXPECT_TRUE(preludes_fit_segments(cluster_, kElastic));
    cluster_.ask(&Service::delete_topic, topic_request("t"));
}

TEST_F(Partitions, WouldDisorderAPreludeByAnotherRule) {
    make_stream(2);
    const sim::ScopedMutant mutant{"topic.prelude_by_number"};
    ASSERT_TRUE(partition(1).ok());
    EXPECT_FALSE(preludes_fit_segments(cluster_, kElastic));
}

TEST_F(Partitions, WouldStayHiddenFromCachesWithoutANewVersion) {
    make_stream(1);
    const sim::ScopedMutant mutant{"topic.partitions_keep_version"};
    ASSERT_TRUE(partition(1).ok());
    EXPECT_EQ(cluster_.ask(&Service::topics_version, {}).version(), 0u);
}

// Goal: a fault at any effect of a conversion, or of more partitions, leaves the old state or the new one.
// Method: each effect in turn is lost or unanswered while the controller dies; then the call is repeated.
class PartitionFaults : public sim::SeededTest {
protected:
    enum class Subject : std::uint8_t { kNewStream, kScaledStream, kSealedStream, kTopic };

    // Returns false once the change has fewer effects than `fault.at`.
    bool walk(Subject subject, Cluster::Fault fault) {
        Cluster cluster{seed()};
        answer_about_segments(cluster);
        cluster.make_scope("s");
        cluster.create(kElastic, 1);
        write_to_open_segments(cluster);
        if (subject == Subject::kTopic) cluster.ask(&Service::partition_topic, partition_request("t", 1));
        for (int i = 0; i < 3 && subject != Subject::kNewStream; ++i) {
            scale_at_random(cluster, kElastic);
            if (i == 0 && subject == Subject::kScaledStream) truncate_to_tail(cluster, kElastic);
        }
        if (subject == Subject::kSealedStream) cluster.seal(kElastic);
        const int before = cluster.record(kElastic)->topic().partitions_size();
        const std::uint64_t version = cluster.ask(&Service::topics_version, {}).version();
        const TopicRequest request = partition_request("t", before + 1);

        cluster.count_effects(fault);
        cluster.begin([&](Service& service) -> Task<void> { (void)co_await service.partition_topic(request); });
        EXPECT_TRUE(cluster.run_until([&] { return cluster.ended() || cluster.crashed(); }));
        const bool has_crashed = cluster.crashed();
        const records::StreamRecord meanwhile = *cluster.record(kElastic);
        EXPECT_TRUE(meanwhile.topic().partitions_size() == before || !meanwhile.has_partitioning());
        cluster.restart();
        EXPECT_TRUE(cluster.settle());
        EXPECT_THAT(audit(cluster), testing::IsEmpty());

        EXPECT_EQ(cluster.ask(&Service::partition_topic, request).partitions_size(), before + 1);
        EXPECT_NE(cluster.ask(&Service::topics_version, {}).version(), version);
        EXPECT_EQ(wrong_partitions(cluster, kElastic), 0);
        EXPECT_TRUE(preludes_fit_segments(cluster, kElastic));
        if (subject == Subject::kTopic)
            EXPECT_EQ(cluster.record(kElastic)->topic().growths().at(0).ends_size(), before);
        EXPECT_THAT(audit(cluster), testing::IsEmpty());
        cluster.ask(&Service::delete_topic, topic_request("t"));
        EXPECT_THAT(cluster.segments.segments, testing::IsEmpty());
        EXPECT_THAT(cluster.metadata.paths(), testing::Each(testing::Not(HasSubstr("prelude"))));
        return has_crashed;
    }
};

TEST_P(PartitionFaults, LeaveTheOldStateOrTheNewOne) {
    for (const Subject subject :
         {Subject::kNewStream, Subject::kScaledStream, Subject::kSealedStream, Subject::kTopic}) {
        std::uint64_t at = 0;
        for (; !HasFailure() && walk(subject, {at, true}) && walk(subject, {at, false}); ++at) continue;
        EXPECT_GE(at, 5u) << static_cast<int>(subject);
    }
}

INSTANTIATE_TEST_SUITE_P(Seeds, PartitionFaults, sim::seeds(3));

}  // namespace
}  // namespace millrace::controller
