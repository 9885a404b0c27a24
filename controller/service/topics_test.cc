// SPDX-License-Identifier: Apache-2.0
#include "controller/testing/topics.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "controller/testing/audit.h"
#include "controller/testing/retention_rounds.h"
#include "proto/records/overview.pb.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller {
namespace {

using records::TopicRequest;
using service::Service;
using testing::HasSubstr;
using namespace std::chrono_literals;

class Topics : public RetentionRounds {
protected:
    void TearDown() override { EXPECT_THAT(audit(cluster_), testing::IsEmpty()); }

    records::Topic make(int partitions, const TopicSettings& settings = {}, const std::string& topic = "a_b") {
        return cluster_.ask(&Service::create_topic, topic_request(topic, settings, partitions));
    }
    void change(const TopicSettings& settings) { cluster_.ask(&Service::change_topic, topic_request("a_b", settings)); }
    TopicSettings settings() { return settings_in(cluster_.ask(&Service::describe_topic, topic_request("a_b"))); }
    std::optional<stream::RetentionPolicy> policy() {
        return store::retention_policy(cluster_.record(name_)->config());
    }
    std::uint64_t version() { return cluster_.ask(&Service::topics_version, {}).version(); }

    template <class Reply, class Request>
    void expect_error(Task<Result<Reply>> (Service::*call)(Request), Request request, ErrorCode code,
                      const std::string& words) {
        const Result<Reply> reply = cluster_.call(call, std::move(request));
        ASSERT_FALSE(reply.ok()) << words;
        EXPECT_TRUE(reply.error().is(code)) << reply.error().to_string();
        EXPECT_THAT(reply.error().detail(), HasSubstr(words));
    }

    const StreamName name_{"s", "a.b"};
};

TEST(TopicPlacement, GivesNoContainerTwoPartitionsMoreThanAnother) {
    for (const std::uint32_t containers : {1u, 3u, 16u, 4096u}) {
        for (const std::size_t partitions : {1u, 2u, 16u, 17u, 100u, 4096u}) {
            const StreamName name{"s", "t" + std::to_string(partitions)};
            const stream::Epoch epoch = store::spread_partitions(name, partitions, 5, store::Owners(containers), 0);
            std::vector<int> counts(containers);
            for (const auto& one : epoch.segments)
                ++counts[container_of(segment_name(name, one.id), containers).number()];
            EXPECT_LE(std::ranges::max(counts) - std::ranges::min(counts), 1) << partitions << " in " << containers;
            EXPECT_GE(epoch.segments.front().id.number(), 5);
            EXPECT_EQ(std::ranges::adjacent_find(epoch.segments, std::ranges::greater_equal{}, &stream::Segment::id),
                      epoch.segments.end());
        }
    }
}

TEST(TopicPlacement, GivesNoNodeTwoPartitionsMoreThanAnother) {
    for (const std::size_t nodes : {2u, 3u, 5u, 16u}) {
        store::Owners owners;
        while (owners.size() < 16) owners.push_back(owners.size() % nodes);
        for (std::size_t partitions = 1; partitions <= 60; ++partitions) {
            const StreamName name{"s", "t" + std::to_string(partitions)};
            const stream::Epoch epoch = store::spread_partitions(name, partitions, 0, owners, 0);
            std::vector<int> counts(nodes);
            for (const auto& one : epoch.segments)
                ++counts[owners[container_of(segment_name(name, one.id), 16).number()]];
            EXPECT_LE(std::ranges::max(counts) - std::ranges::min(counts), 1) << partitions << " on " << nodes;
        }
    }
}

TEST_F(Topics, NameTheirChangesAsFarAsTheListReaches) {
    make(1, {});
    const records::TopicsVersion first = cluster_.ask(&Service::topics_version, {});
    EXPECT_FALSE(first.names_all());
    records::TopicsVersion seen = first;
    for (int count = 1; count <= 40; ++count) {
        records::TopicRequest request = topic_request(std::string(240, 'x') + std::to_string(count));
        request.set_partitions(1);
        cluster_.ask(&Service::create_topic, request);
        seen = cluster_.ask(&Service::topics_version, seen);
        EXPECT_THAT(seen.streams(), testing::ElementsAre("s/" + request.topic()));
        const records::TopicsVersion all = cluster_.ask(&Service::topics_version, first);
        EXPECT_EQ(all.names_all(), count <= 33) << count;
        EXPECT_EQ(all.streams_size(), all.names_all() ? count : 0);
    }
}

TEST_F(Topics, TellTheStoresTheirPartitions) {
    const records::Topic topic = make(16, {{"cleanup.policy", " compact, delete"}, {"max.message.bytes", "2000"}});
    EXPECT_EQ(topic.name(), "a_b");
    EXPECT_EQ(settings().at("cleanup.policy"), "compact,delete");
    std::set<ContainerId> containers;
    for (int i = 0; i < 16; ++i) {
        const PartitionSpec spec = segment(name_, topic.partitions(i).first_segment()).options.partition.value();
        EXPECT_EQ(std::tuple(spec.topic, spec.topic_id, spec.index), std::tuple("a_b", topic.id(), i));
        EXPECT_EQ(spec.keys, (KeyRange{i / 16.0, (i + 1) / 16.0}));
        EXPECT_TRUE(spec.settings.compacts && spec.settings.max_batch_bytes == 2000);
        containers.insert(container_of(segment_name(name_, spec.first_segment), 16));
    }
    EXPECT_EQ(containers.size(), 16u);
    EXPECT_EQ(cluster_.ask(&Service::get_stream_configuration, Cluster::info(name_)).topic_name(), "a_b");

    cluster_.ask(&Service::delete_topic, topic_request("a_b"));
    const records::Topic again = make(1);
    EXPECT_NE(again.id(), topic.id());
    EXPECT_GT(again.partitions(0).first_segment(), topic.partitions(15).first_segment());
    TopicRequest stale = topic_request("a_b");
    stale.set_id(topic.id());
    expect_error(&Service::delete_topic, stale, ErrorCode::kNotFound, "no topic 's/a_b'");
}

TEST_F(Topics, TheLargestCanBeTruncated) {
    cluster_.segments.changed = nullptr;  // it would parse the large record for each segment
    const records::Topic topic = make(kMaxPartitions);
    Cluster::Offsets cut;
    for (const std::int64_t offset : {std::int64_t{1} << 54, std::int64_t{1} << 55}) {
        for (const auto& one : topic.partitions())
            cut[one.first_segment()] = segment(name_, one.first_segment()).length = offset;
        EXPECT_EQ(cluster_.truncate(name_, cut), pb::UpdateStreamStatus::SUCCESS);
    }
}

TEST_F(Topics, RefuseBadRequestsAndStoreNothing) {
    const auto refused = [this](TopicRequest request, ErrorCode code, const std::string& words) {
        for (const bool validate_only : {false, true}) {
            request.set_validate_only(validate_only);
            expect_error(&Service::create_topic, request, code, words);
        }
    };
    make(1);
    cluster_.create({"s", "plain"}, 1);
    const auto paths = cluster_.metadata.paths();
    refused(topic_request("__", {}, 1), ErrorCode::kInvalidArgument, "no topic name");
    refused(topic_request("t", {}, 0), ErrorCode::kInvalidArgument, "0 partitions");
    refused(topic_request("t", {}, kMaxPartitions + 1), ErrorCode::kInvalidArgument, "1 to 4096");
    refused(topic_request("t", {{"colour", "red"}}, 1), ErrorCode::kInvalidArgument, "no setting 'colour'");
    refused(topic_request("t", {{"min.compaction.lag.ms", "9"}, {"max.compaction.lag.ms", "8"}}, 1),
            ErrorCode::kInvalidArgument, "above");
    refused(topic_request("a_b", {}, 1), ErrorCode::kAlreadyExists, "exists already");
    refused(topic_request("a.b", {}, 1), ErrorCode::kInUse, "differs only in _ and .");
    refused(topic_request("plain", {}, 1), ErrorCode::kInUse, "is no topic");
    TopicRequest request = topic_request("t", {}, 2);
    request.set_config(Cluster::config(name_, 3).SerializeAsString());
    refused(request, ErrorCode::kInvalidArgument, "one segment for each partition");
    request.clear_config();
    request.set_validate_only(true);
    cluster_.ask(&Service::create_topic, request);
    expect_error(&Service::delete_topic, topic_request("plain"), ErrorCode::kInUse, "is no topic");
    expect_error(&Service::delete_topic, topic_request("a.b"), ErrorCode::kInUse, "'a_b'");
    EXPECT_EQ(cluster_.metadata.paths(), paths);
    request.set_scope("other");
    refused(request, ErrorCode::kNotFound, "no scope");
}

TEST_F(Topics, DoNotScaleIfTheyAreCompacted) {
    const std::int64_t first = make(2, {{"cleanup.policy", "compact"}}).partitions(0).first_segment();
    const pb::ScaleResponse scaled = cluster_.scale(name_, {first}, {{0, 0.25}, {0.25, 0.5}}).value();
    EXPECT_EQ(scaled.status(), pb::ScaleResponse::FAILURE);
    EXPECT_THAT(scaled.refusal_reason(), HasSubstr("is compacted"));
    expect_error(&Service::update_stream, Cluster::config(name_, 3), ErrorCode::kInvalidArgument, "does not scale");
    pb::StreamConfig by_rate = Cluster::config(name_, 2);
    by_rate.mutable_scalingpolicy()->set_scaletype(pb::ScalingPolicy::BY_RATE_IN_EVENTS_PER_SEC);
    by_rate.mutable_scalingpolicy()->set_targetrate(10);
    by_rate.mutable_scalingpolicy()->set_scalefactor(2);
    expect_error(&Service::update_stream, by_rate, ErrorCode::kInvalidArgument, "does not scale");
}

TEST_F(Topics, ChangeTheirSettingsAsKafkaDoes) {
    make(2, {{"segment.ms", "5"}});
    const auto apply = [this](const char* name, TopicRequest::Change::Operation operation, const char* value) {
        TopicRequest request = topic_request("a_b", {{name, value}});
        request.mutable_settings(0)->set_operation(operation);
        return cluster_.call(&Service::change_topic, request).ok();
    };
    EXPECT_TRUE(apply("cleanup.policy", TopicRequest::Change::APPEND, "compact"));
    EXPECT_EQ(settings().at("cleanup.policy"), "delete,compact");
    EXPECT_TRUE(apply("cleanup.policy", TopicRequest::Change::SUBTRACT, "delete"));
    EXPECT_FALSE(apply("segment.ms", TopicRequest::Change::APPEND, "1"));
    EXPECT_FALSE(apply("colour", TopicRequest::Change::REMOVE, ""));
    EXPECT_TRUE(apply("segment.ms", TopicRequest::Change::REMOVE, ""));
    EXPECT_EQ(settings(), (TopicSettings{{"cleanup.policy", "compact"}}));
    EXPECT_EQ(wrong_partitions(cluster_, name_), 0);

    TopicRequest replace = topic_request("a_b", {{"flush.ms", "1"}});
    replace.set_replace_settings(true);
    replace.set_validate_only(true);
    cluster_.ask(&Service::change_topic, replace);
    EXPECT_TRUE(settings().contains("cleanup.policy"));
    replace.set_validate_only(false);
    cluster_.ask(&Service::change_topic, replace);
    EXPECT_EQ(settings(), (TopicSettings{{"flush.ms", "1"}}));
    EXPECT_EQ(wrong_partitions(cluster_, name_), 0);
    cluster_.seal(name_);
    expect_error(&Service::change_topic, replace, ErrorCode::kFailedPrecondition, "sealed");
}

TEST_F(Topics, RetentionSettingsAndThePolicyFollowEachOther) {
    using By = stream::RetentionPolicy::By;
    make(4, {{"retention.bytes", "1000"}});
    EXPECT_EQ(policy(), (stream::RetentionPolicy{By::kSize, 4000}));
    change({{"retention.ms", "0"}});
    EXPECT_EQ(policy(), (stream::RetentionPolicy{By::kTime, 1}));
    cluster_.update(config(name_, 4, pb::RetentionPolicy::SIZE, 1001, 5000));
    EXPECT_EQ(settings(),
              (TopicSettings{{"millrace.retention.topic.bytes", "1001"}, {"millrace.retention.max.bytes", "5000"}}));
    change({{"segment.ms", "5"}});
    EXPECT_EQ(policy(), (stream::RetentionPolicy{By::kSize, 1001, 5000}));
    cluster_.update(config(name_, 4, pb::RetentionPolicy::TIME, 7000));
    EXPECT_EQ(settings(), (TopicSettings{{"retention.ms", "7000"}, {"segment.ms", "5"}}));
    EXPECT_EQ(wrong_partitions(cluster_, name_), 0);
    cluster_.update(Cluster::config(name_, 4));
    EXPECT_EQ(settings(), (TopicSettings{{"segment.ms", "5"}}));
    change({{"retention.bytes", std::to_string(INT64_MAX)}});
    EXPECT_GT(policy()->least, INT64_MAX / 2);
}

TEST_F(Topics, ApplyBothRetentionSettings) {
    const std::int64_t id =
        make(1, {{"retention.ms", "3600000"}, {"retention.bytes", "6400"}}).partitions(0).first_segment();
    round();
    for (int step = 0; step < 100; ++step) {
        write(name_, id, 100);
        round();
    }
    EXPECT_EQ(segment(name_, id).start, 3600);
    // Too little for a cut by size. The time must still remove it.
    write(name_, id, 10);
    for (int step = 0; step < 3; ++step) {
        cluster_.world().run_for(61min);
        round();
    }
    EXPECT_EQ(segment(name_, id).start, 10'010);
}

TEST_F(Topics, AgeByElapsedTimeWhateverTheWallClockShows) {
    const std::int64_t id = make(1, {{"retention.ms", "3600000"}}).partitions(0).first_segment();
    write(name_, id, 100);
    round();
    cluster_.node().jump_wall_clock(48h);
    cluster_.world().run_for(59min);
    round();
    EXPECT_EQ(segment(name_, id).start, 0);
    cluster_.world().run_for(2min);
    round();
    EXPECT_EQ(segment(name_, id).start, 100);
}

TEST_F(Topics, KeepAllRecordsIfTheyOnlyCompact) {
    const auto start_after_a_day = [this] {
        const std::int64_t id =
            make(1, {{"cleanup.policy", "compact"}, {"retention.ms", "1000"}}).partitions(0).first_segment();
        write(name_, id, 100);
        round();
        cluster_.world().run_for(24h);
        round();
        return segment(name_, id).start;
    };
    EXPECT_EQ(start_after_a_day(), 0);
    expect_error(&Service::truncate_topic, topic_request("a_b"), ErrorCode::kFailedPrecondition, "cleanup.policy");
    expect_error(&Service::truncate_stream, Cluster::cut(name_, {{0, 100}}), ErrorCode::kFailedPrecondition,
                 "cleanup.policy");
    expect_error(&Service::update_stream, config(name_, 1, pb::RetentionPolicy::TIME, 5), ErrorCode::kInvalidArgument,
                 "cleanup.policy");

    cluster_.ask(&Service::delete_topic, topic_request("a_b"));
    const sim::ScopedMutant mutant{"topic.retains_compacted"};
    EXPECT_EQ(start_after_a_day(), 100);
}

TEST_F(Topics, TruncateSinglePartitionsAndNeverBackwards) {
    const records::Topic topic = make(3);
    for (const auto& one : topic.partitions()) write(name_, one.first_segment(), 100);
    const auto truncate = [&](int partition, std::int64_t position) {
        TopicRequest request = topic_request("a_b");
        request.add_positions()->set_partition(partition);
        request.mutable_positions(0)->set_position(position);
        return cluster_.call(&Service::truncate_topic, request).ok();
    };
    EXPECT_TRUE(truncate(1, 40) && truncate(2, 100) && truncate(1, 10));
    EXPECT_FALSE(truncate(0, 101) || truncate(3, 1) || truncate(-1, 1) || truncate(0, -1));
    EXPECT_THAT(cluster_.head(name_), testing::ElementsAre(testing::Pair(testing::_, 0), testing::Pair(testing::_, 40),
                                                           testing::Pair(testing::_, 100)));
}

TEST_F(Topics, ShowTheOffsetsOfTheStoresThatAnswer) {
    const std::string silent = segment_name(name_, SegmentId{make(2).partitions(1).first_segment()});
    cluster_.segments.answer = [&](const std::string& segment, const wire::Message& asked) -> Result<wire::Message> {
        if (segment == silent) return Error{ErrorCode::kUnavailable, "away"};
        const auto& [id, name, attribute, token] = std::get<wire::GetSegmentAttribute>(asked);
        return wire::Message{wire::SegmentAttribute{id, attribute == start_offset_attribute() ? 3 : 9}};
    };
    TopicRequest request = topic_request("a.b");
    request.set_by_stream(true);
    request.set_with_offsets(true);
    const records::Topic topic = cluster_.ask(&Service::describe_topic, request);
    EXPECT_EQ(topic.partitions(0).start_offset(), 3);
    EXPECT_EQ(topic.partitions(0).end_offset(), 9);
    EXPECT_EQ(topic.partitions(1).end_offset(), -1);
}

TEST_F(Topics, AreListedInPages) {
    std::multiset<std::string> wanted;
    for (int i = 0; i < 1050; ++i) {
        const std::string name = "t" + std::to_string(i);
        if (i % 10 == 0)
            wanted.insert(make(1, {}, name + "_").name());
        else
            cluster_.create({"s", name}, 1);
    }
    std::multiset<std::string> listed;
    records::TopicsRequest request;
    request.set_scope("s");
    int pages = 0;
    do {
        const records::Topics page = cluster_.ask(&Service::list_topics, request);
        for (const records::Topic& topic : page.topics()) listed.insert(topic.name());
        request.set_token(page.token());
    } while (++pages < 5 && !request.token().empty());
    EXPECT_EQ(pages, 2);
    EXPECT_EQ(listed, wanted);
}

TEST_F(Topics, TheVersionChangesOnlyWithWhatClientsSee) {
    std::uint64_t seen = version();
    const auto changed = [&] {
        const std::uint64_t before = std::exchange(seen, version());
        return before != seen;
    };
    const std::int64_t id = make(1).partitions(0).first_segment();
    EXPECT_TRUE(changed());
    write(name_, id, 100);
    cluster_.truncate(name_, {{id, 50}});
    cluster_.create({"s", "plain"}, 1);
    EXPECT_FALSE(changed());
    cluster_.update(config(name_, 1, pb::RetentionPolicy::TIME, 7000));
    EXPECT_TRUE(changed());
    cluster_.seal(name_);
    EXPECT_TRUE(changed());
    cluster_.remove(name_);
    EXPECT_TRUE(changed());
}

TEST_F(Topics, ProducerIdsNeverRepeatNorStartBelowTheClock) {
    const auto take = [this] { return cluster_.ask(&Service::take_producer_ids, {}); };
    const auto now_us = [this] { return cluster_.node().runtime().clock.wall_now().time_since_epoch().count() * 1000; };
    std::map<std::int64_t, std::int64_t> blocks;
    const std::int64_t began = now_us();
    for (int i = 0; i < 10; ++i) {
        cluster_.begin([&](Service& service) -> Task<void> {
            const records::ProducerIds ids = (co_await service.take_producer_ids({})).value();
            blocks[ids.first()] = ids.count();
        });
    }
    ASSERT_TRUE(cluster_.run_until([this] { return cluster_.ended(); }));
    ASSERT_EQ(blocks.size(), 10u);
    std::int64_t next = began;
    for (const auto& [first, count] : blocks) EXPECT_GE(first, std::exchange(next, first + count));
    cluster_.restart();
    EXPECT_GE(take().first(), next);
    cluster_.world().run_for(1h);
    const std::int64_t later = now_us();
    EXPECT_GE(take().first(), later);
}

TEST_F(Topics, OfANewerVersionAreRefused) {
    make(2);
    records::StreamRecord record = cluster_.record(name_).value();
    record.mutable_topic()->mutable_partitions()->RemoveLast();
    EXPECT_TRUE(store::check_sound(record).error().is(ErrorCode::kCorrupt));
    record.mutable_topic()->set_version(store::kTopicVersion + 1);
    EXPECT_TRUE(store::check_sound(record).error().is(ErrorCode::kUnsupported));
}

}  // namespace
}  // namespace millrace::controller
