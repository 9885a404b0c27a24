// SPDX-License-Identifier: Apache-2.0
//
// Kafka's groups through the port, and the call that the command line uses for them.
#include "common/base/base64.h"
#include "common/telemetry/metrics.h"
#include "proto/controller/methods.h"
#include "proto/records/kafka_groups.pb.h"
#include "segmentstore/groups/group.h"
#include "segmentstore/groups/group_log.h"
#include "server/frontend/kafka_pages.h"
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Admin = records::KafkaGroupsRequest;

class KafkaGroups : public PortTest {
protected:
    struct WorkerSession {
        std::string member{};
        std::int32_t generation = -1;
    };

    KafkaGroups() { options_.group_delay = 0s; }

    static JoinGroupRequest join_request(const std::string& group, const std::string& member = "") {
        return {
            group, 30'000, 60'000, member, {}, "consumer", {{"range", encode_consumer_data(Subscription{{"t"}}, 0)}}};
    }
    // Sends the join that follows MEMBER_ID_REQUIRED.
    void begin_join(Client& client, const std::string& group) {
        const auto invited = call<JoinGroupResponse>(client, join_request(group));
        EXPECT_EQ(invited.error_code, Code::kMemberIdRequired);
        client.send(join_request(group, invited.member_id));
    }
    WorkerSession lead(Client& client, const std::string& group) {
        begin_join(client, group);
        const auto joined = receive<JoinGroupResponse>(client);
        const Bytes share = encode_consumer_data(ConsumerAssignment{{{"t", {0, 1}}}}, 0);
        const SyncGroupRequest sync{group, joined.generation_id,       joined.member_id, {}, {},
                                    {},    {{joined.member_id, share}}};
        EXPECT_EQ(call<SyncGroupResponse>(client, sync).assignment, share);
        return {joined.member_id, joined.generation_id};
    }
    Code beat(Client& client, const WorkerSession& worker) {
        return call<HeartbeatResponse>(client, HeartbeatRequest{"g", worker.generation, worker.member}).error_code;
    }
    static OffsetCommitRequest commit_request(const std::string& group, const WorkerSession& worker,
                                              std::int64_t offset, const std::string& topic = "t",
                                              std::int32_t partition = 0) {
        return {group, worker.generation, worker.member, {}, -1, {{topic, {{partition, offset, -1, "note"}}}}};
    }
    Code commit(Client& client, const OffsetCommitRequest& request) {
        return call<OffsetCommitResponse>(client, request).topics.at(0).partitions.at(0).error_code;
    }
    Code commit(Client& client, const std::string& group, std::int64_t offset, const std::string& topic = "t") {
        return commit(client, commit_request(group, {"", -1}, offset, topic));
    }
    OffsetFetchResponse fetch_offset(Client& client, const std::string& group, Version version = kNewest) {
        return call<OffsetFetchResponse>(client, OffsetFetchRequest{group, {{{"t", {0}}}}}, version);
    }
    std::int64_t offset_of(Client& client, const std::string& group) {
        return fetch_offset(client, group).topics.at(0).partitions.at(0).committed_offset;
    }
    Values listed(Client& client, Values states = {}) {
        Values ids;
        for (const auto& one : call<ListGroupsResponse>(client, ListGroupsRequest{std::move(states)}).groups)
            ids.push_back(one.group_id);
        std::ranges::sort(ids);
        return ids;
    }
    DescribeGroupsResponse::Group described(Client& client, const std::string& group) {
        return call<DescribeGroupsResponse>(client, DescribeGroupsRequest{{group}}).groups.at(0);
    }
    Code remove(Client& client, const std::string& group) {
        return call<DeleteGroupsResponse>(client, DeleteGroupsRequest{{group}}).results.at(0).error_code;
    }
    Client& connect_as(const std::string& user) {
        Client& client = connect();
        EXPECT_EQ(log_in(client, user), Code::kNone);
        return client;
    }
    Result<records::KafkaGroups> admin(Admin::Action action, const std::string& group, Admin request = {},
                                       const std::string& user = "") {
        request.set_action(action);
        request.set_scope("kafka");
        request.set_group(group);
        rpc::Request sent{std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), {}, "10.0.0.1:1"};
        if (!user.empty()) sent.metadata["authorization"] = "Basic " + to_base64(user + ":secret");
        MR_TRY(const std::string bytes, call_controller(std::move(sent)));
        records::KafkaGroups reply;
        EXPECT_TRUE(reply.ParseFromString(bytes));
        return reply;
    }
};

TEST_P(KafkaGroups, TwoMembersRebalanceAndCommit) {
    start();
    Client& first = connect();
    Client& second = connect();
    create(first, "t", 2);
    EXPECT_EQ(call<FindCoordinatorResponse>(first, FindCoordinatorRequest{"g"}).node_id, 7);
    const WorkerSession old = lead(first, "g");
    begin_join(second, "g");
    world_.run_for(1s);
    EXPECT_EQ(beat(first, old), Code::kRebalanceInProgress);
    EXPECT_EQ(commit(first, commit_request("g", old, 5)), Code::kNone);
    const auto led = call<JoinGroupResponse>(first, join_request("g", old.member));
    const auto followed = receive<JoinGroupResponse>(second);
    EXPECT_EQ(led.members.size(), 2u);
    second.send(SyncGroupRequest{"g", followed.generation_id, followed.member_id});
    world_.run_for(1s);
    first.send(SyncGroupRequest{
        "g", led.generation_id, old.member, {}, {}, {}, {{followed.member_id, Bytes::copy_of("share")}}});
    EXPECT_EQ(as_text(receive<SyncGroupResponse>(second).assignment), "share");
    EXPECT_EQ(receive<SyncGroupResponse>(first).error_code, Code::kNone);
    EXPECT_EQ(commit(first, commit_request("g", old, 6)), Code::kIllegalGeneration);
    EXPECT_EQ(offset_of(second, "g"), 5);
    EXPECT_EQ(described(first, "g").members.at(0).client_id, "test");
    EXPECT_EQ(remove(first, "g"), Code::kNonEmptyGroup);
    EXPECT_EQ(call<LeaveGroupResponse>(first, LeaveGroupRequest{"g", old.member}, 1).error_code, Code::kNone);
    EXPECT_EQ(call<LeaveGroupResponse>(first, LeaveGroupRequest{"g", old.member}, 1).error_code,
              Code::kUnknownMemberId);
    world_.run_for(31s);
    EXPECT_THAT(listed(first, {"empty"}), ElementsAre("g"));
    EXPECT_THAT(listed(first, {"Stable"}), IsEmpty());
    EXPECT_EQ(remove(first, "g"), Code::kNone);
    EXPECT_EQ(described(first, "g").error_code, Code::kGroupIdNotFound);
    const auto as_before = call<DescribeGroupsResponse>(first, DescribeGroupsRequest{{"g"}}, 5).groups.at(0);
    EXPECT_EQ(as_before.error_code, Code::kNone);
    EXPECT_EQ(as_before.group_state, "Dead");
    EXPECT_EQ(remove(first, "g"), Code::kGroupIdNotFound);
}

TEST_P(KafkaGroups, APowerCutCausesNoRebalanceAndLosesNoCommit) {
    start();
    create(connect(), "t", 2);
    const WorkerSession worker = lead(connect(), "g");
    for (std::int64_t round = 1; round <= 4; ++round) {
        Client& client = connect();
        ASSERT_EQ(beat(client, worker), Code::kNone);
        ASSERT_EQ(commit(client, commit_request("g", worker, round)), Code::kNone);
        if (round % 2 == 0) node_.crash();
        stop();
        world_.run_for(5min);
        start();
        EXPECT_EQ(offset_of(connect(), "g"), round);
    }
    EXPECT_FALSE(described(connect(), "g").members.at(0).member_assignment.empty());
}

TEST_P(KafkaGroups, ARebalanceGoesOnAfterAMove) {
    start();
    Client& first = connect();
    Client& second = connect();
    create(first, "t");
    const WorkerSession worker = lead(first, "g");
    begin_join(second, "g");
    world_.run_for(1s);
    serve_containers(false);
    const auto refused = receive<JoinGroupResponse>(second);
    EXPECT_EQ(refused.error_code, Code::kNotCoordinator);
    EXPECT_EQ(beat(first, worker), Code::kNotCoordinator);
    EXPECT_EQ(commit(first, commit_request("g", worker, 1)), Code::kNotCoordinator);
    EXPECT_EQ(fetch_offset(first, "g").error_code, Code::kNotCoordinator);
    EXPECT_EQ(fetch_offset(first, "g", 1).topics.at(0).partitions.at(0).error_code, Code::kNotCoordinator);
    serve_containers(true);
    second.send(join_request("g", refused.member_id));
    EXPECT_EQ(beat(first, worker), Code::kRebalanceInProgress);
    EXPECT_EQ(call<JoinGroupResponse>(first, join_request("g", worker.member)).members.size(), 2u);
    EXPECT_EQ(receive<JoinGroupResponse>(second).generation_id, worker.generation + 1);
}

TEST_P(KafkaGroups, ANewOwnerAnswersNothingUntilItHasLoaded) {
    start();
    create(connect(), "t");
    const WorkerSession worker = lead(connect(), "g");
    ASSERT_EQ(commit(connect(), commit_request("g", worker, 9)), Code::kNone);
    stop();
    // The load begins as soon as the container serves.
    const ContainerId place = groups::container_of_group({"kafka", "g"}, kContainers);
    start();
    serve_containers(false);
    store().serve(place, true);
    ASSERT_TRUE(world_.run_until([&] { return store().status(place).serving; }, 10s));
    node_.disk().stall(8s);
    Client& client = connect();
    EXPECT_EQ(fetch_offset(client, "g").error_code, Code::kCoordinatorLoadInProgress);
    EXPECT_EQ(call<ListGroupsResponse>(client, ListGroupsRequest{}).error_code, Code::kCoordinatorLoadInProgress);
    EXPECT_EQ(beat(client, worker), Code::kCoordinatorNotAvailable);
    world_.run_for(3s);
    EXPECT_EQ(beat(client, worker), Code::kNone);
    EXPECT_EQ(offset_of(client, "g"), 9);
}

TEST_P(KafkaGroups, AServerStopsWhileAJoinWaits) {
    start();
    lead(connect(), "g");
    begin_join(connect(), "g");
    world_.run_for(1s);
    const MonotonicTime began = world_.now();
    stop();
    EXPECT_LT(world_.now() - began, 5s);
}

TEST_P(KafkaGroups, OffsetsBelongToOneTopic) {
    start();
    Client& client = connect();
    EXPECT_EQ(commit(client, "g", 1), Code::kUnknownTopicOrPartition);
    EXPECT_EQ(offset_of(client, "g"), -1);
    create(client, "t");
    create(client, "u");
    EXPECT_EQ(commit(client, commit_request("g", {"", -1}, 1, "t", 1)), Code::kUnknownTopicOrPartition);
    EXPECT_EQ(commit(client, std::string(1025, 'g'), 1), Code::kInvalidGroupId);
    EXPECT_THAT(listed(client), IsEmpty());
    for (const char* group : {"g", "h"}) ASSERT_EQ(commit(client, group, 3), Code::kNone);
    ASSERT_EQ(commit(client, "g", 4, "u"), Code::kNone);
    call<DeleteTopicsResponse>(client, DeleteTopicsRequest{{"t"}});
    create(client, "t");
    EXPECT_EQ(offset_of(client, "g"), -1);
    const auto all = call<OffsetFetchResponse>(client, OffsetFetchRequest{"g"});
    ASSERT_EQ(all.topics.size(), 1u);
    EXPECT_EQ(all.topics[0].partitions.at(0).metadata, "note");
    world_.run_for(30s);
    EXPECT_THAT(listed(client), ElementsAre("g"));
    const auto deleted = call<OffsetDeleteResponse>(client, OffsetDeleteRequest{"g", {{"u", {{0}, {1}}}}});
    EXPECT_EQ(deleted.topics.at(0).partitions.at(1).error_code, Code::kUnknownTopicOrPartition);
    EXPECT_THAT(call<OffsetFetchResponse>(client, OffsetFetchRequest{"g"}).topics, IsEmpty());
}

TEST_P(KafkaGroups, ObeyOnlyTheirOwner) {
    set_users({"root:prn::*,READ_UPDATE", "ann:prn::/scope:kafka/*,READ", "intern:prn::/scope:kafka/*,READ"});
    start();
    Client& ann = connect_as("ann");
    Client& intern = connect_as("intern");
    create(connect_as("root"), "t");

    constexpr Code kDenied = Code::kGroupAuthorizationFailed;
    Admin with_topic;
    with_topic.add_topics()->set_name("t");
    with_topic.set_owner("intern");
    Admin with_setting;
    (*with_setting.mutable_settings())["share.delivery.count.limit"] = "3";
    const auto is_denied = [&](Admin::Action action, const char* group, const Admin& request) {
        const auto reply = admin(action, group, request, "intern");
        return !reply && reply.error().is(ErrorCode::kPermissionDenied);
    };
    // A reset by an administrator makes a group without an owner.
    admin(Admin::RESET, "old", with_topic, "root").value();
    EXPECT_EQ(remove(intern, "old"), kDenied);
    for (const char* group : {"old", "g"}) ASSERT_EQ(commit(ann, group, 1), Code::kNone);
    admin(Admin::CREATE_SHARE, "queue", with_topic, "ann").value();
    admin(Admin::CREATE_SHARE, "roots", with_topic, "root").value();
    for (const char* group : {"old", "g", "queue", "roots"}) {
        EXPECT_EQ(commit(intern, group, 0), kDenied) << group;
        EXPECT_EQ(call<JoinGroupResponse>(intern, join_request(group)).error_code, kDenied) << group;
        const ShareGroupHeartbeatRequest joins{group, "m", 0, {}, Values{"t"}};
        EXPECT_EQ(call<ShareGroupHeartbeatResponse>(intern, joins).error_code, kDenied) << group;
        EXPECT_EQ(call<LeaveGroupResponse>(intern, LeaveGroupRequest{group, "m", {{"m"}}}).error_code, kDenied);
        EXPECT_EQ(remove(intern, group), kDenied) << group;
        EXPECT_EQ(call<OffsetDeleteResponse>(intern, OffsetDeleteRequest{group, {{"t", {{0}}}}}).error_code, kDenied);
        const AlterShareGroupOffsetsRequest moved{group, {{"t", {{0, 0}}}}};
        EXPECT_EQ(call<AlterShareGroupOffsetsResponse>(intern, moved).error_code, kDenied) << group;
        EXPECT_TRUE(is_denied(Admin::RESET, group, with_topic)) << group;
        EXPECT_TRUE(is_denied(Admin::CONFIGURE, group, with_setting)) << group;
        EXPECT_TRUE(is_denied(Admin::DELETE, group, {})) << group;
    }
    EXPECT_EQ(offset_of(intern, "g"), 1);
    EXPECT_TRUE(admin(Admin::CREATE_SHARE, "queue", with_topic, "intern").error().is(ErrorCode::kAlreadyExists));
    // A fetch needs no membership.
    produce(connect_as("root"), "t", batch_of({"v"}));
    const auto share_fetch = [&](Client& client) {
        ShareFetchRequest request{
            .group_id = "queue", .member_id = "m", .topics = {{look_up(client, "t").topic_id, {{0}}}}};
        request.max_wait_ms = 500;
        request.max_bytes = 1 << 20;
        request.max_records = 10;
        return call<ShareFetchResponse>(client, request).responses.at(0).partitions.at(0);
    };
    for (const char* state : {"opening", "open"}) {
        const auto refused = share_fetch(intern);
        EXPECT_TRUE(refused.acquired_records.empty()) << state;
        EXPECT_EQ(refused.error_code, kDenied) << state;
    }
    EXPECT_TRUE(admin(Admin::CONFIGURE, "later", with_setting, "root").ok());
    const ShareGroupHeartbeatRequest joins{"later", "m", 0, {}, Values{"t"}};
    EXPECT_EQ(call<ShareGroupHeartbeatResponse>(ann, joins).error_code, Code::kNone);
    EXPECT_EQ(call<ShareGroupHeartbeatResponse>(intern, joins).error_code, kDenied);
    for (const char* group : {"old", "queue"}) {
        EXPECT_TRUE(admin(Admin::RESET, group, {}, "ann").ok()) << group;
        EXPECT_EQ(remove(ann, group), Code::kNone) << group;
    }
}

TEST_P(KafkaGroups, NeedPermissionOnTheGroupAndItsTopics) {
    set_users({"root:prn::*,READ_UPDATE", "ann:prn::/scope:kafka/reader-group:a*,READ;prn::/scope:kafka/stream:t,READ",
               "bob:prn::/scope:*/stream:t,READ_UPDATE"});
    start();
    Client& root = connect_as("root");
    Client& ann = connect_as("ann");
    create(root, "t");
    create(root, "secret");
    EXPECT_EQ(commit(ann, "a1", 1), Code::kNone);
    EXPECT_EQ(commit(ann, "a1", 1, "secret"), Code::kTopicAuthorizationFailed);
    EXPECT_EQ(commit(ann, "b", 1), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(commit(connect_as("bob"), "x/stream:t", 1), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(call<FindCoordinatorResponse>(ann, FindCoordinatorRequest{"b"}).error_code,
              Code::kGroupAuthorizationFailed);
    EXPECT_EQ(fetch_offset(ann, "b").error_code, Code::kGroupAuthorizationFailed);
    for (const char* group : {"a2", "b"}) ASSERT_EQ(commit(root, group, 1, "secret"), Code::kNone);
    EXPECT_THAT(listed(ann), ElementsAre("a1"));
    EXPECT_THAT(listed(connect_as("other:root")), IsEmpty());
    EXPECT_THAT(call<OffsetFetchResponse>(ann, OffsetFetchRequest{"a2"}).topics, IsEmpty());
    EXPECT_EQ(call<JoinGroupResponse>(ann, join_request("a2")).error_code, Code::kGroupAuthorizationFailed);
    EXPECT_EQ(described(ann, "a2").error_code, Code::kGroupAuthorizationFailed);
    EXPECT_EQ(remove(ann, "a2"), Code::kGroupAuthorizationFailed);

    EXPECT_TRUE(admin(Admin::LIST, "").error().is(ErrorCode::kUnauthenticated));
    EXPECT_EQ(admin(Admin::LIST, "", {}, "ann").value().groups_size(), 1);
    Admin forwarded;
    forwarded.set_forwarded(true);
    EXPECT_TRUE(admin(Admin::DELETE, "a1", forwarded, "ann").error().is(ErrorCode::kPermissionDenied));
    Admin widened;
    widened.add_topics()->set_name("secret");
    EXPECT_TRUE(admin(Admin::RESET, "a1", widened, "ann").error().is(ErrorCode::kPermissionDenied));
    for (const char* group : {"a2", "b"}) {
        for (const Admin::Action action : {Admin::DESCRIBE, Admin::RESET, Admin::DELETE})
            EXPECT_TRUE(admin(action, group, {}, "ann").error().is(ErrorCode::kPermissionDenied));
    }
    EXPECT_TRUE(admin(Admin::DELETE, "a1", {}, "ann").ok());
    EXPECT_THAT(listed(root), ElementsAre("a2", "b"));
}

TEST_P(KafkaGroups, AnOperatorSeesTheLagAndResetsAnEmptyGroup) {
    start();
    Client& client = connect();
    create(client, "t", 2);
    produce(client, "t", batch_of({"a", "b", "c", "d"}));
    const WorkerSession worker = lead(client, "g");
    ASSERT_EQ(commit(client, commit_request("g", worker, 1)), Code::kNone);
    const records::KafkaGroup group = admin(Admin::DESCRIBE, "g").value().groups(0);
    EXPECT_EQ(group.lag(), 3);
    ASSERT_EQ(group.topics(0).partitions_size(), 2);
    EXPECT_EQ(group.topics(0).partitions(1).member(), worker.member);
    EXPECT_EQ(group.topics(0).partitions(1).lag(), 0);
    world_.run_for(11s);
    EXPECT_THAT(telemetry::render(), HasSubstr(R"(millrace_groups_lag_records{group="kafka/g",kind="kafka"} 3)"));
    // The records have times in the first seconds of 1970.
    const auto age_in_metrics = [] {
        const std::string text = telemetry::render();
        const std::string series = R"(millrace_groups_lag_seconds{group="kafka/g",kind="kafka"} )";
        return text.contains(series) ? std::stod(text.substr(text.find(series) + series.size(), 30)) : -1;
    };
    const std::chrono::duration<double> since_1970 = world_.clock().wall_now().time_since_epoch();
    EXPECT_NEAR(age_in_metrics(), since_1970.count() - 6, 6);
    ASSERT_EQ(commit(client, commit_request("g", worker, 4)), Code::kNone);
    world_.run_for(11s);
    EXPECT_EQ(age_in_metrics(), 0);
    EXPECT_TRUE(admin(Admin::RESET, "g").error().is(ErrorCode::kFailedPrecondition));
    EXPECT_TRUE(admin(Admin::RESET, "typo").error().is(ErrorCode::kNotFound));
    world_.run_for(30s);
    Admin reset;
    for (const auto& [to, time_ms, offset] :
         {std::tuple{Admin::TAIL, 0, 4}, {Admin::HEAD, 0, 0}, {Admin::TIME, 1002, 2}, {Admin::TIME, 5000, 4}}) {
        reset.set_to(to);
        reset.set_time_ms(time_ms);
        EXPECT_EQ(admin(Admin::RESET, "g", reset).value().groups(0).lag(), 4 - offset);
        EXPECT_EQ(offset_of(client, "g"), offset);
    }
    reset.add_topics()->set_name("t");
    EXPECT_TRUE(admin(Admin::RESET, "new", reset).ok());
    EXPECT_EQ(offset_of(client, "new"), 4);
}

TEST_P(KafkaGroups, TheLagCountsPartitionsWithoutACommit) {
    start();
    Client& client = connect();
    create(client, "t", 2);
    produce(client, "t", batch_of({"a", "b", "c", "d"}));
    lead(client, "live");
    ASSERT_EQ(commit(client, commit_request("partial", {"", -1}, 0, "t", 1)), Code::kNone);
    const records::KafkaGroups all = admin(Admin::LIST, "").value();
    ASSERT_EQ(all.groups_size(), 2);
    world_.run_for(11s);
    for (const records::KafkaGroup& group : all.groups()) {
        EXPECT_TRUE(group.lag() == 4 && !group.lag_unknown()) << group.id();
        ASSERT_EQ(group.topics_size(), 1) << group.id();
        const records::KafkaGroup shown = admin(Admin::DESCRIBE, group.id()).value().groups(0);
        EXPECT_TRUE(shown.lag() == 4 && !shown.lag_unknown()) << group.id();
        EXPECT_EQ(shown.topics(0).partitions(0).offset(), -1);
        EXPECT_EQ(shown.topics(0).partitions(0).lag(), 4);
        EXPECT_THAT(telemetry::render(),
                    HasSubstr("millrace_groups_lag_records{group=\"kafka/" + group.id() + "\",kind=\"kafka\"} 4"));
    }
}

TEST_P(KafkaGroups, ASubscriptionDoesNotRevealTheSizeOfAForbiddenTopic) {
    set_users({"root:prn::*,READ_UPDATE", "ann:prn::/scope:kafka/reader-group:a*,READ"});
    start();
    Client& root = connect_as("root");
    create(root, "t", 2);
    produce(root, "t", batch_of({"a"}));
    lead(connect_as("ann"), "a");
    for (const Admin::Action action : {Admin::LIST, Admin::DESCRIBE}) {
        const std::string id = action == Admin::LIST ? "" : "a";
        EXPECT_EQ(admin(action, id, {}, "root").value().groups(0).lag(), 1);
        const records::KafkaGroup shown = admin(action, id, {}, "ann").value().groups(0);
        EXPECT_TRUE(shown.lag() == 0 && shown.lag_unknown() && shown.topics().empty());
    }
}

TEST_P(KafkaGroups, AnUnusedOffsetStaysAsLongAsItsRecord) {
    options_.offset_retention = 1min;
    start();
    Client& client = connect();
    create(client, "t");
    produce(client, "t", batch_of({"a", "b"}));
    for (const std::int64_t offset : {1, 2}) ASSERT_EQ(commit(client, std::to_string(offset), offset), Code::kNone);
    const auto cut = call<DeleteRecordsResponse>(client, DeleteRecordsRequest{{{"t", {{0, 2}}}}, 30'000});
    ASSERT_EQ(cut.topics.at(0).partitions.at(0).error_code, Code::kNone);
    world_.run_for(groups::kExpiryCheckEvery + 30s);
    Client& later = connect();
    EXPECT_THAT(listed(later), ElementsAre("2"));
    EXPECT_EQ(offset_of(later, "2"), 2);
}

TEST_P(KafkaGroups, TheLongestUnusedOffsetsMakeRoomForNewGroups) {
    options_.offset_retention = 1min;
    options_.memory_bytes = 24 << 20;
    start();
    Client& client = connect();
    create(client, "t", 16);
    // Each run weighs a little over 64 KiB, so the scope has room for about 85.
    const auto run = [&](int number) {
        OffsetCommitRequest request{.group_id = std::to_string(number), .topics = {{"t"}}};
        for (std::int32_t index = 0; index < 16; ++index)
            request.topics[0].partitions.push_back({index, 7, -1, std::string(4096, 'm')});
        return call<OffsetCommitResponse>(client, request).topics.at(0).partitions.back().error_code;
    };
    constexpr int kRuns = 100;
    for (int number = 0; number < kRuns; ++number) {
        ASSERT_EQ(run(number), Code::kNone) << number;
        world_.run_for(number < 70 ? 1s : 5s);
    }
    const int kept = static_cast<int>(listed(client).size());
    EXPECT_GT(kept, 70);
    EXPECT_LT(kept, kRuns);
    for (int number = 0; number < kRuns; ++number)
        EXPECT_EQ(offset_of(client, std::to_string(number)), number < kRuns - kept ? -1 : 7) << number;
}

TEST_P(KafkaGroups, AnswersForSeveralGroupsInOneRequest) {
    start();
    Client& client = connect();
    create(client, "t");
    call<OffsetCommitResponse>(client, OffsetCommitRequest{.group_id = "a", .topics = {{"t", {{0, 5}}}}}, 1);
    const std::string too_long(2000, 'g');
    const auto found =
        call<FindCoordinatorResponse>(client, FindCoordinatorRequest{.coordinator_keys = {too_long, "a"}}).coordinators;
    EXPECT_EQ(found.at(0).error_code, Code::kInvalidGroupId);
    EXPECT_EQ(found.at(1).node_id, 7);
    const auto fetched =
        call<OffsetFetchResponse>(client, OffsetFetchRequest{.groups = {{too_long}, {"b"}, {"a"}}}).groups;
    EXPECT_EQ(fetched.at(0).error_code, Code::kInvalidGroupId);
    EXPECT_THAT(fetched.at(1).topics, IsEmpty());
    EXPECT_EQ(fetched.at(2).topics.at(0).partitions.at(0).committed_offset, 5);
    EXPECT_EQ(call<ListGroupsResponse>(client, ListGroupsRequest{{}, {"Classic"}}).groups.at(0).group_type, "classic");
    EXPECT_THAT(call<ListGroupsResponse>(client, ListGroupsRequest{{}, {"share"}}).groups, IsEmpty());
}

TEST_P(KafkaGroups, TellsAStaticLeaderThatRestartsThatItStillLeads) {
    options_.session_max = 1h;
    start();
    Client& client = connect();
    JoinGroupRequest request{"g", 3'600'000, 10'000, "", "pod", "connect", {{"range"}}};
    const auto first = call<JoinGroupResponse>(client, request);
    ASSERT_EQ(first.error_code, Code::kNone);
    EXPECT_FALSE(first.skip_assignment);
    call<SyncGroupResponse>(client, SyncGroupRequest{"g", first.generation_id, first.member_id, "pod"});
    const auto second = call<JoinGroupResponse>(client, request);
    EXPECT_EQ(second.generation_id, first.generation_id);
    EXPECT_EQ(second.leader, second.member_id);
    EXPECT_EQ(second.members.size(), 1u);
    EXPECT_TRUE(second.skip_assignment);
    EXPECT_EQ(call<JoinGroupResponse>(client, request, 8).leader, second.member_id);
    ++request.session_timeout_ms;
    EXPECT_EQ(call<JoinGroupResponse>(client, request).error_code, Code::kInvalidSessionTimeout);
}

TEST_P(KafkaGroups, AListThatExceedsAMessageComesInPages) {
    start();
    Client& client = connect();
    create(client, "t");
    Values ids;
    for (int number = 10'000; number < 14'200; ++number) {
        ids.push_back(std::to_string(number).append(groups::kGroupIdBytesMax - 5, '/'));
        ASSERT_EQ(commit(client, ids.back(), 0), Code::kNone);
    }
    const auto ask = [this](Admin request) -> Task<Result<records::KafkaGroups>> {
        MR_CO_TRY(
            const std::string bytes,
            co_await controller_call({std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), {}, {}}));
        records::KafkaGroups page;
        EXPECT_LE(bytes.size(), rpc::kMaxMessageBytes);
        EXPECT_TRUE(page.ParseFromString(bytes));
        co_return page;
    };
    for (const bool is_node : {false, true}) {
        Admin request;
        request.set_forwarded(is_node);
        const auto all = world_.run([&] { return server::ask_all_pages(request, ask); }, 20min).value();
        EXPECT_THAT(all.troubles(), IsEmpty());
        EXPECT_TRUE(std::ranges::equal(all.groups(), ids, {}, [](const auto& one) { return one.id(); }));
    }
    // An older client asks only once.
    EXPECT_THAT(admin(Admin::LIST, "").value().troubles(), ElementsAre(HasSubstr("too long")));
}

TEST_P(KafkaGroups, PagesCrossScopesAndEndAtAServerThatRepeatsTheFirst) {
    records::KafkaGroups whole;
    for (int number = 9000; number > 0; --number) {
        records::KafkaTransaction& one = *whole.add_transactions();
        one.set_scope(number % 2 == 0 ? "a" : "a-b");
        one.set_id(std::to_string(number).append(1000, 'x'));
    }
    for (const bool repeats : {false, true}) {
        const auto ask = [&](Admin request) -> Task<Result<records::KafkaGroups>> {
            records::KafkaGroups page = whole;
            server::keep_page(page, repeats ? Admin{} : request);
            co_return page;
        };
        const auto all = world_.run([&] { return server::ask_all_pages({}, ask); }, 20min).value();
        EXPECT_EQ(all.troubles_size(), repeats ? 1 : 0);
        EXPECT_THAT(all.transactions_size(), repeats ? ::testing::Matcher<int>{::testing::Lt(4200)} : 9000);
    }
}

TEST_P(KafkaGroups, TheStatusesOfAShareGroupDoNotRepeatItsId) {
    start();
    create(connect(), "t", 20);
    Admin request;
    request.add_topics()->set_name("t");
    const std::string id(groups::kGroupIdBytesMax, 'g');
    ASSERT_TRUE(admin(Admin::CREATE_SHARE, id, request).ok());
    const records::KafkaGroups described = admin(Admin::DESCRIBE, id).value();
    EXPECT_FALSE(described.groups(0).lag_unknown());
    EXPECT_LT(described.ByteSizeLong(), 4 * id.size());
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaGroups, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::kafka::testing
