// SPDX-License-Identifier: Apache-2.0
//
// A topic's limits: how calls change them, how they come from the old form, and what a round of retention does then.
#include "controller/store/topic_limits.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/model/store_attributes.h"
#include "controller/testing/audit.h"
#include "controller/testing/partitions.h"
#include "controller/testing/retention_rounds.h"

namespace millrace::controller {
namespace {

class Limits : public RetentionRounds {
protected:
    using Policy = stream::RetentionPolicy;
    using Sizes = std::vector<std::int64_t>;
    static constexpr auto kTime = pb::RetentionPolicy::TIME;
    static constexpr auto kSize = pb::RetentionPolicy::SIZE;

    void TearDown() override { EXPECT_THAT(audit(cluster_), testing::IsEmpty()); }

    void make(int partitions, const TopicSettings& settings = {}) {
        cluster_.ask(&service::Service::create_topic, topic_request("t", settings, partitions));
    }
    Result<records::Topic> change(const TopicSettings& settings, bool replaces = false) {
        records::TopicRequest request = topic_request("t", settings);
        request.set_replace_settings(replaces);
        return cluster_.call(&service::Service::change_topic, request);
    }
    void set_policy(pb::RetentionPolicy::RetentionPolicyType type, std::int64_t least, std::int64_t most = 0) {
        const int segments = cluster_.record(name_)->config().min_segments();
        EXPECT_EQ(cluster_.update(config(name_, segments, type, least, most)), pb::UpdateStreamStatus::SUCCESS);
    }
    // Makes a topic with sizes for all partitions together, as version 0.6 stored it.
    void make_old(int partitions, std::int64_t least, std::int64_t most) {
        make(partitions);
        set_policy(kSize, least, most);
        const store::StoredStream stream =
            cluster_.world().run([this] { return cluster_.store().load(name_); }).value();
        records::StreamRecord old = stream.record;
        records::TopicRecord& topic = *old.mutable_topic();
        topic.clear_limits();
        topic.clear_settings();
        topic.set_is_policy_new(true);
        topic.add_settings()->set_name(kPartitionSizeSetting);
        topic.mutable_settings(0)->set_value(std::to_string((least - 1) / partitions + 1));
        cluster_.world()
            .run([&] { return cluster_.store().update(name_, stream, old, store::StreamStore::Intent::kAsItIs); })
            .value();
    }
    TopicSettings settings() {
        return settings_in(cluster_.ask(&service::Service::describe_topic, topic_request("t")));
    }
    std::optional<Policy> policy() { return store::retention_policy(cluster_.record(name_)->config()); }
    void write_each(const Sizes& bytes) {
        const std::vector<stream::Segment> segments = current_segments(cluster_, name_);
        for (std::size_t index = 0; index < bytes.size(); ++index) write(name_, segments[index].id.value, bytes[index]);
    }
    Sizes kept_after_rounds() {
        for (int count = 0; count < 3; ++count) round();
        Sizes kept;
        for (const stream::Segment& one : current_segments(cluster_, name_))
            kept.push_back(segment(name_, one.id.value).length - segment(name_, one.id.value).start);
        return kept;
    }

    const StreamName name_{"s", "t"};
};

TEST_F(Limits, ARaisedSizeDeletesNothing) {
    make(4);
    set_policy(kSize, 4000);
    EXPECT_EQ(settings(), (TopicSettings{{kWholeSizeSetting, "4000"}}));
    write_each({3000});
    EXPECT_EQ(kept_after_rounds(), (Sizes{3000, 0, 0, 0}));
    set_policy(kSize, 8000);
    write_each({6000, 1000, 100});
    EXPECT_EQ(kept_after_rounds(), (Sizes{6900, 1000, 100, 0}));
    change({{kWholeSizeSetting, "16000"}}).value();
    EXPECT_EQ(kept_after_rounds(), (Sizes{6900, 1000, 100, 0}));
}

TEST_F(Limits, EachChangesOnlyItself) {
    make(2, {{kAgeSetting, "7000"}, {kPartitionSizeSetting, "500"}});
    set_policy(kTime, 7000, 30'000);
    change({{kPartitionSizeSetting, "600"}, {kMaxSizeSetting, "9000"}, {kWholeSizeSetting, "1000"}}).value();
    TopicSettings wanted{{kAgeSetting, "7000"},
                         {kPartitionSizeSetting, "600"},
                         {kWholeSizeSetting, "1000"},
                         {kMaxAgeSetting, "30000"},
                         {kMaxSizeSetting, "9000"}};
    EXPECT_EQ(settings(), wanted);
    EXPECT_EQ(policy(), (Policy{Policy::By::kTime, 7000, 30'000}));
    change({{"cleanup.policy", "compact"}}).value();
    EXPECT_EQ(policy(), std::nullopt);
    change({{kAgeSetting, "7000"}, {kPartitionSizeSetting, "600"}}, true).value();
    cluster_.ask(&service::Service::partition_topic, partition_request("t", 3));
    EXPECT_EQ(settings(), wanted);

    change({{kPartitionSizeSetting, "-1"}}).value();
    wanted.erase(kWholeSizeSetting);
    wanted[kPartitionSizeSetting] = "-1";
    EXPECT_EQ(settings(), wanted);
    EXPECT_EQ(cluster_.update(Cluster::config(name_, 3)), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_EQ(settings(), TopicSettings{});
}

TEST_F(Limits, ANewMaximumAgeKeepsTheMaximumSizeThatThePolicyCannotShow) {
    make(2, {{kAgeSetting, "7000"}, {kMaxSizeSetting, "9000"}});
    set_policy(kTime, 7000, 30'000);
    EXPECT_EQ(limits_in(settings()), (TopicLimits{.age_ms = 7000, .max_age_ms = 30'000, .max_bytes = 9000}));
}

TEST_F(Limits, ALiftedOneDoesNotReturnToItsDefault) {
    records::TopicRequest request = topic_request("t", {{kPartitionSizeSetting, "50"}}, 2);
    request.mutable_defaults()->Swap(request.mutable_settings());
    cluster_.ask(&service::Service::create_topic, request);
    set_policy(kSize, 4000);
    change({{kPartitionSizeSetting, "-1"}, {"segment.ms", "5"}}, true).value();
    EXPECT_EQ(limits_in(settings()), TopicLimits{.topic_bytes = 4000});
}

TEST_F(Limits, AnOldSizeKeepsItsValueWhenTheTopicGrows) {
    make_old(2, 801, 5000);
    cluster_.ask(&service::Service::partition_topic, partition_request("t", 3));
    EXPECT_EQ(limits_in(settings()), (TopicLimits{.topic_bytes = 801, .max_bytes = 5000}));
    EXPECT_EQ(cluster_.record(name_)->topic().limits().carried_over_size(), 2);
}

TEST_F(Limits, AnOldSizeKeepsItsValueAndDeletesOnlyWhatAStreamWould) {
    make_old(2, 1000, 5000);
    std::map<std::string, std::map<std::int64_t, std::int64_t>> lengths;  // by segment, at the end of each second
    cluster_.segments.answer = [&](const std::string& segment, const wire::Message& request) -> wire::Message {
        const std::int64_t time_ms =
            time_of_attribute(std::get<wire::GetSegmentAttribute>(request).attribute_id).value();
        const auto later = lengths[segment].lower_bound(time_ms / 1000);
        return wire::SegmentAttribute{0, later == lengths[segment].begin() ? 0 : std::prev(later)->second};
    };
    const auto write_later = [&](const Sizes& bytes) {
        cluster_.world().run_for(std::chrono::seconds{5});
        write_each(bytes);
        const std::int64_t now_s = cluster_.node().runtime().clock.wall_now().time_since_epoch().count() / 1000;
        for (const auto& [name, one] : cluster_.segments.segments) lengths[name][now_s] = one.length;
    };
    write_later({0, 2000});
    write_later({0, 1000});
    EXPECT_EQ(kept_after_rounds(), (Sizes{0, 1000}));
    for (const bool is_converted : {false, true}) {
        if (is_converted) change({{"segment.ms", "5"}}).value();
        EXPECT_EQ(cluster_.record(name_)->topic().has_limits(), is_converted);
        // The new rule alone would leave 500 in each.
        write_later({900});
        EXPECT_EQ(kept_after_rounds(), (Sizes{900, 1000})) << is_converted;
        write_later({0, 1000});
        EXPECT_EQ(kept_after_rounds(), (Sizes{500, 1000})) << is_converted;
        EXPECT_EQ(limits_in(settings()), (TopicLimits{.topic_bytes = 1000, .max_bytes = 5000}));
    }
}

TEST_F(Limits, AnOldSizeAppliesAtOnceOnlyIfItIsLowered) {
    make_old(1, 1000, 2500);
    write_each({3000});
    const auto carried_over = [this] { return cluster_.record(name_)->topic().limits().carried_over(); };
    change({{kWholeSizeSetting, "2000"}}).value();
    EXPECT_EQ(carried_over().size(), 2);
    change({{kWholeSizeSetting, "900"}}).value();
    EXPECT_THAT(carried_over(), testing::ElementsAre(kMaxSizeSetting));
    EXPECT_EQ(kept_after_rounds(), Sizes{900});
}

TEST(OldLimits, BecomeIndependentOnes) {
    using Carried = std::vector<std::string>;
    struct Old {
        std::uint32_t type = 0;  // 1 by time, 2 by size
        std::int64_t least = 0;
        std::int64_t most = 0;
        TopicSettings settings;
    };
    const auto check = [](const Old& old, bool has_flags, const TopicLimits& wanted, const Carried& carried) {
        records::StreamRecord record;
        record.mutable_config()->set_min_segments(2);
        record.mutable_config()->set_retention_type(old.type);
        record.mutable_config()->set_retention_param(old.least);
        record.mutable_config()->set_retention_max(old.most);
        records::TopicRecord& topic = *record.mutable_topic();
        topic.set_ages_by_offset(has_flags);
        topic.set_sizes_by_offset(has_flags);
        for (const auto& [name, value] : old.settings) {
            topic.add_settings()->set_name(name);
            topic.mutable_settings()->rbegin()->set_value(value);
        }
        store::convert_limits(record);
        EXPECT_EQ(limits_in(store::present_settings(record)), wanted);
        EXPECT_THAT(topic.limits().carried_over(), testing::UnorderedElementsAreArray(carried));
    };
    const TopicSettings both{{kAgeSetting, "7"}, {kPartitionSizeSetting, "50"}};
    const TopicSettings share{{kPartitionSizeSetting, "50"}};
    check({1, 7, 0, both}, true, {.age_ms = 7, .partition_bytes = 50}, {});
    check({1, 7, 0, both}, false, {.age_ms = 7, .topic_bytes = 100}, {kAgeSetting, kWholeSizeSetting});
    check({1, 7, 9, both}, true, {.age_ms = 7, .partition_bytes = 50, .max_age_ms = 9}, {kMaxAgeSetting});
    check({1, 0, 7, both}, true, {.partition_bytes = 50, .max_age_ms = 7}, {});
    check({2, 100, 300, share}, true, {.partition_bytes = 50, .max_bytes = 300}, {kMaxSizeSetting});
    check({2, 99, 0, share}, false, {.topic_bytes = 99}, {kWholeSizeSetting});
    check({2, 0, 99, share}, false, {.max_bytes = 99}, {kMaxSizeSetting});
    check({2, 99, 10, share}, false, {.topic_bytes = 99, .max_bytes = 99}, {kWholeSizeSetting, kMaxSizeSetting});
    check({0, 0, 0, share}, false, {.topic_bytes = 100}, {kWholeSizeSetting});
}

TEST_F(Limits, OfACopyAreThoseOfItsSource) {
    records::TopicRequest mirrored = topic_request("t", {{kPartitionSizeSetting, "50"}}, 4);
    mirrored.set_copy_of("t");
    mirrored.set_size_rule(records::SIZE_OF_TOPIC);
    EXPECT_THAT(cluster_.call(&service::Service::create_topic, mirrored).error().detail(), testing::HasSubstr("older"));
    mirrored.set_size_rule(records::SIZE_OF_PARTITION);
    cluster_.ask(&service::Service::create_topic, mirrored);
    EXPECT_EQ(settings(), (TopicSettings{{kPartitionSizeSetting, "50"}}));
    EXPECT_THAT(change({{kPartitionSizeSetting, "-1"}}).error().detail(), testing::HasSubstr("is a mirror topic"));
    EXPECT_THAT(change({{kAgeSetting, "5"}}, true).error().detail(), testing::HasSubstr("is a mirror topic"));
    mirrored.mutable_settings(0)->set_value("40");
    mirrored.set_replace_settings(true);
    cluster_.ask(&service::Service::change_topic, mirrored);
    EXPECT_EQ(settings(), (TopicSettings{{kPartitionSizeSetting, "40"}}));
}

class GivenQueues final : public retention::TopicFacts {
public:
    using TopicFacts::TopicFacts;
    Task<Result<records::KafkaGroups>> find_queues(std::string, std::uint64_t) override { co_return queues; }

    Result<records::KafkaGroups> queues = Error{ErrorCode::kUnavailable, "a container is away"};
};

TEST_F(Limits, OnlyAtMostDeletesWhileTheQueuesAreUnknown) {
    GivenQueues facts{cluster_.segments, cluster_.node().runtime().clock};
    cluster_.retention().ask_through(facts);
    make(1, {{kPartitionSizeSetting, "100"}, {kMaxSizeSetting, "700"}});
    write_each({1000});
    EXPECT_EQ(kept_after_rounds(), Sizes{700});
    facts.queues = records::KafkaGroups{};
    facts.queues->add_groups()->add_topics()->add_partitions()->set_offset(600);
    EXPECT_EQ(kept_after_rounds(), Sizes{400});
    facts.queues = records::KafkaGroups{};
    EXPECT_EQ(kept_after_rounds(), Sizes{100});
}

TEST_F(Limits, TheTailTravelsAsOffsets) {
    make(1);
    write_each({100});
    records::TopicRequest request = topic_request("t");
    request.mutable_cut()->set_is_tail(true);
    request.mutable_cut()->add_segments(current_segments(cluster_, name_)[0].id.value);
    request.mutable_cut()->add_positions(100);
    request.add_starts()->set_offset(
        cluster_.ask(&service::Service::describe_topic, request).partitions(0).stable_offset());
    write_each({40});
    cluster_.ask(&service::Service::truncate_topic, request);
    EXPECT_EQ(kept_after_rounds(), Sizes{40});
}

}  // namespace
}  // namespace millrace::controller
