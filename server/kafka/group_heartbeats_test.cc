// SPDX-License-Identifier: Apache-2.0
//
// Consumer groups, share groups and the settings of groups, through the port.
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

class KafkaGroupHeartbeats : public PortTest {
protected:
    static constexpr const char* kTarget = "errors.deadletterqueue.topic.name";
    static constexpr const char* kOrder = "millrace.share.order";

    Client& connect_as(const std::string& user) {
        Client& client = connect();
        EXPECT_EQ(log_in(client, user), Code::kNone);
        return client;
    }
    BeatReply join(Client& client, const std::string& group, const Values& topics, const NullableString& pattern = {}) {
        return call<ConsumerGroupHeartbeatResponse>(
            client, ConsumerGroupHeartbeatRequest{
                        group, "m", 0, {}, {}, 60'000, topics, pattern, {}, std::vector<PartitionsById>{}});
    }
    BeatReply share(Client& client, const std::string& group, const Values& topics, std::int32_t epoch = 0) {
        return call<ShareGroupHeartbeatResponse>(client, ShareGroupHeartbeatRequest{group, "m", epoch, {}, topics});
    }
    // Sends the heartbeats of the member of "g" for a while, and returns how many partitions it then has.
    std::size_t follow(Client& client, BeatReply& last, int seconds = 5) {
        for (; seconds > 0; --seconds) {
            world_.run_for(1s);
            const BeatReply reply = call<ConsumerGroupHeartbeatResponse>(
                client, ConsumerGroupHeartbeatRequest{.group_id = "g",
                                                      .member_id = "m",
                                                      .member_epoch = last.member_epoch,
                                                      .topic_partitions = last.assignment.value().topic_partitions});
            EXPECT_EQ(reply.error_code, Code::kNone);
            if (reply.assignment) last = reply;
        }
        std::size_t count = 0;
        for (const auto& topic : last.assignment.value().topic_partitions) count += topic.partitions.size();
        return count;
    }
    Code set(Client& client, const std::string& group, const std::string& name, const NullableString& value,
             bool only_checks = false) {
        const IncrementalAlterConfigsRequest request{
            {{ResourceType::kGroup, group, {{name, value ? ConfigOperation::kSet : ConfigOperation::kDelete, value}}}},
            only_checks};
        return call<IncrementalAlterConfigsResponse>(client, request).responses.at(0).error_code;
    }
    auto get(Client& client, const std::string& group, const std::string& name) {
        return call<DescribeConfigsResponse>(client,
                                             DescribeConfigsRequest{{{ResourceType::kGroup, group, Values{name}}}})
            .results.at(0);
    }
    auto described(Client& client, const std::string& group) {
        return call<DescribeShareGroupOffsetsResponse>(client, DescribeShareGroupOffsetsRequest{{{group}}})
            .groups.at(0);
    }
    // Each partition's start and lag.
    std::string starts(Client& client, const std::string& group) {
        const auto answer = described(client, group);
        EXPECT_EQ(answer.error_code, Code::kNone);
        std::string text;
        for (const auto& topic : answer.topics) {
            for (const auto& one : topic.partitions)
                text += std::to_string(one.start_offset) + "+" + std::to_string(one.lag) + " ";
        }
        return text;
    }
    Code move_to(Client& client, const std::string& group, std::int64_t offset, const std::string& topic = "t") {
        const auto reply = call<AlterShareGroupOffsetsResponse>(
            client, AlterShareGroupOffsetsRequest{group, {{topic, {{0, offset}}}}});
        return reply.responses.empty() ? reply.error_code : reply.responses[0].partitions.at(0).error_code;
    }
    Code forget(Client& client, const std::string& group) {
        return call<DeleteShareGroupOffsetsResponse>(client, DeleteShareGroupOffsetsRequest{group, {{"t"}}}).error_code;
    }
    Code remove(Client& client, const std::string& group) {
        return call<DeleteGroupsResponse>(client, DeleteGroupsRequest{{group}}).results.at(0).error_code;
    }
    Client& crash() {
        node_.crash();
        stop();

        start();
        return connect();
    }
};

TEST_P(KafkaGroupHeartbeats, AMemberFollowsItsTopicsAlsoThroughACrash) {
    start();
    Client& client = connect();
    EXPECT_EQ(join(client, "g", {}, "(").error_code, Code::kInvalidRegularExpression);
    BeatReply last = join(client, "g", {"t"}, "log-.");
    EXPECT_EQ(follow(client, last), 0u);
    for (const char* topic : {"t", "log-a", "log-ab"}) create(client, topic, 2);
    EXPECT_EQ(follow(client, last), 4u);
    call<CreatePartitionsResponse>(client, CreatePartitionsRequest{{{"t", 3}}});
    call<DeleteTopicsResponse>(client, DeleteTopicsRequest{{"log-a"}});
    EXPECT_EQ(follow(client, last), 3u);
    const std::int32_t epoch = last.member_epoch;
    Client& again = crash();
    EXPECT_EQ(follow(again, last), 3u);
    EXPECT_EQ(last.member_epoch, epoch);
    EXPECT_EQ(call<ListGroupsResponse>(again, ListGroupsRequest{{"stable"}, {"Consumer"}}).groups.size(), 1u);
    EXPECT_EQ(call<DescribeGroupsResponse>(again, DescribeGroupsRequest{{"g"}}).groups.at(0).members.size(), 1u);
    EXPECT_EQ(remove(again, "g"), Code::kNonEmptyGroup);
}

TEST_P(KafkaGroupHeartbeats, AShareGroupStartsWhereItFirstMetEachTopic) {
    start();
    Client& client = connect();
    create(client, "t");
    produce(client, "t", batch_of({"a", "b"}));
    ASSERT_EQ(set(client, "early", "share.auto.offset.reset", "earliest"), Code::kNone);
    for (const char* group : {"g", "early"}) ASSERT_EQ(share(client, group, {"t"}).error_code, Code::kNone);
    ASSERT_EQ(share(client, "waits", {"u"}).error_code, Code::kNone);
    call<CreatePartitionsResponse>(client, CreatePartitionsRequest{{{"t", 2}}});
    for (const std::int32_t index : {0, 1}) produce(client, "t", batch_of({"c"}), index);
    create(client, "u");
    produce(client, "u", batch_of({"d"}));
    Client& again = crash();
    share(again, "waits", {"u"}, 1);
    EXPECT_EQ(starts(again, "waits"), "0+1 ");
    EXPECT_EQ(starts(again, "early"), "0+3 0+1 ");
    EXPECT_EQ(starts(again, "g"), "2+1 0+1 ");

    EXPECT_EQ(move_to(again, "g", 1), Code::kNonEmptyGroup);
    EXPECT_EQ(forget(again, "g"), Code::kNonEmptyGroup);
    share(again, "g", {}, kLeaveEpoch);
    EXPECT_EQ(move_to(again, "g", 4), Code::kOffsetOutOfRange);
    for (const char* group : {"g", "new"}) EXPECT_EQ(move_to(again, group, 1), Code::kNone);
    EXPECT_EQ(starts(again, "g"), "1+2 0+1 ");
    EXPECT_EQ(starts(again, "new"), "1+2 1+0 ");
    EXPECT_EQ(forget(again, "g"), Code::kNone);
    EXPECT_EQ(remove(again, "new"), Code::kNone);
    Client& last = crash();
    EXPECT_EQ(starts(last, "g") + starts(last, "new"), "");
    share(last, "g", {"t"});
    EXPECT_EQ(starts(last, "g"), "3+0 1+0 ");
}

TEST_P(KafkaGroupHeartbeats, SettingsAreCheckedAndMayPrecedeTheGroup) {
    start();
    Client& client = connect();
    EXPECT_EQ(set(client, "g", kOrder, "key"), Code::kNone);
    EXPECT_EQ(set(client, "g", kOrder, "none", true), Code::kNone);
    world_.run_for(11min);
    Client& again = crash();
    EXPECT_EQ(get(again, "g", kOrder).configs.at(0).value, "key");
    create(again, "plain");
    for (const char* topic : {"t", "dead"}) create(again, topic, 1, {{"errors.deadletterqueue.group.enable", "true"}});
    ASSERT_EQ(share(again, "g", {"t"}).error_code, Code::kNone);
    for (const auto& [name, value] :
         std::vector<std::pair<std::string, std::string>>{{kOrder, "none"},
                                                          {kOrder, "\xff"},
                                                          {"odd", "1"},
                                                          {"share.record.lock.duration.ms", "999"},
                                                          {kTarget, "t"},
                                                          {kTarget, "plain"},
                                                          {kTarget, "other/dead"}})
        EXPECT_EQ(set(again, "g", name, value), Code::kInvalidConfig) << name << value;
    EXPECT_EQ(set(again, "g", kTarget, "dead"), Code::kNone);
    EXPECT_EQ(share(again, "g", {"dead"}).error_code, Code::kInvalidRequest);
    EXPECT_EQ(set(again, "g", kTarget, {}), Code::kNone);
    EXPECT_EQ(get(again, "g", kTarget).configs.at(0).config_source, ConfigSource::kDefault);
}

TEST_P(KafkaGroupHeartbeats, ANodeWithoutContainersLetsMembersRetry) {
    start();
    serve_containers(false);
    EXPECT_EQ(join(connect(), "g", {"t"}).error_code, Code::kNotCoordinator);
    EXPECT_EQ(share(connect(), "g", {"t"}, 1).error_code, Code::kNotCoordinator);
}

TEST_P(KafkaGroupHeartbeats, EachCallNeedsPermissionOnTheGroupAndItsTopics) {
    const std::string root_rules = "root:prn::*,READ_UPDATE";
    const std::string rules = "ann:prn::/scope:kafka/reader-group:g*,READ;prn::/scope:kafka/stream:t,READ";
    set_users({root_rules, "team:prn::/scope:kafka/reader-group:g*,READ_UPDATE;prn::/scope:kafka/stream:dead,APPEND",
               rules + ";prn::/scope:kafka/stream:dead,READ_UPDATE"});
    start();
    Client& root = connect_as("root");
    Client& ann = connect_as("ann");
    for (const char* topic : {"t", "secret", "dead"})
        create(root, topic, 1, {{"errors.deadletterqueue.group.enable", "true"}});
    ASSERT_EQ(share(root, "g-secret", {"secret"}).error_code, Code::kNone);
    for (const std::string id : {"other", "g-secret"}) {
        const GroupDescribeRequest question{{id}};
        const std::vector codes{
            join(ann, id, {"t"}).error_code,
            share(ann, id, {"t"}).error_code,
            share(ann, id, {}, kLeaveEpoch).error_code,
            call<ConsumerGroupDescribeResponse>(ann, ConsumerGroupDescribeRequest{question}).groups.at(0).error_code,
            call<ShareGroupDescribeResponse>(ann, ShareGroupDescribeRequest{question}).groups.at(0).error_code,
            described(ann, id).error_code,
            move_to(ann, id, 0),
            forget(ann, id),
            remove(ann, id),
            set(ann, id, kOrder, "key"),
            get(ann, id, kOrder).error_code};
        EXPECT_THAT(codes, ::testing::Each(Code::kGroupAuthorizationFailed)) << id;
    }
    EXPECT_TRUE(call<ListGroupsResponse>(ann, ListGroupsRequest{}).groups.empty());
    for (const Code code : {join(ann, "g", {"secret"}).error_code, share(ann, "g", {"missing"}).error_code,
                            move_to(ann, "g", 0, "secret")})
        EXPECT_EQ(code, Code::kTopicAuthorizationFailed);
    EXPECT_EQ(set(ann, "g2", kOrder, "key"), Code::kNone);
    EXPECT_EQ(set(ann, "g2", kTarget, "dead"), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(set(root, "g2", kTarget, "dead"), Code::kNone);
    EXPECT_EQ(set(ann, "g2", kTarget, {}), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(set(ann, "g2", "errors.deadletterqueue.copy.record.enable", "true"), Code::kGroupAuthorizationFailed);
    Client& team = connect_as("team");
    EXPECT_EQ(set(team, "g3", kTarget, "dead"), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(set(team, "g3", kTarget, "t"), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(set(team, "g-secret", kTarget, "dead"), Code::kGroupAuthorizationFailed);

    BeatReply last = join(ann, "g", {}, ".*");
    EXPECT_EQ(follow(ann, last), 2u);
    set_users({root_rules, rules});
    world_.run_for(5s);
    EXPECT_EQ(follow(connect_as("ann"), last, 15), 1u);
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaGroupHeartbeats, ::testing::Values(3));

}  // namespace
}  // namespace millrace::kafka::testing
