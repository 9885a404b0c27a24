// SPDX-License-Identifier: Apache-2.0
//
// Every call of the port, in every version, from each kind of caller.
#include <algorithm>
#include <map>
#include <set>

#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

// Collects the codes and texts of any reply.
struct ReplyScan {
    Version version;
    std::set<Code> codes{};
    std::set<std::string> texts{};

    void fall_back_to_version_0() { version = 0; }
    template <class T>
    void field(const char* name, T& value, bool /*nullable*/ = true) {
        if constexpr (std::is_same_v<T, Code>) {
            codes.insert(value);
        } else if constexpr (std::is_same_v<T, std::string>) {
            texts.insert(value);
        } else if constexpr (requires { value.has_value(); }) {
            if (value) field(name, *value);
        } else if constexpr (requires { value.pop_back(); }) {
            for (auto& one : value) field(name, one);
        } else if constexpr (requires { T::walk(value, *this); }) {
            T::walk(value, *this);
        }
    }
    bool is_refusal() const {
        return codes.contains(Code::kTopicAuthorizationFailed) || codes.contains(Code::kGroupAuthorizationFailed) ||
               codes.contains(Code::kTransactionalIdAuthorizationFailed) || codes.contains(Code::kPolicyViolation) ||
               codes.contains(Code::kClusterAuthorizationFailed);
    }
};

class KafkaCallers : public PortTest {
protected:
    static constexpr const char* kEverybody = "appender neighbour reader stranger team transactor";

    void start_with_callers() {
        const auto rule = [](const std::string& rest) { return "prn::/scope:kafka/" + rest + ";"; };
        const auto prefix = [&](const std::string& start) {
            const std::string rest = start + "*,READ_UPDATE";
            return rule("stream:" + rest) + rule("reader-group:" + rest) + rule("transactional-id:" + rest);
        };
        const Values users{"appender:prn::*,APPEND",
                           "neighbour:" + prefix("app-"),
                           "reader:" + rule("*,READ"),
                           "stranger:prn::/scope:kafka2*,READ_UPDATE",
                           "team:" + prefix("app_"),
                           "transactor:" + rule("stream:app_t,APPEND") + rule("transactional-id:app_id,READ_UPDATE")};
        set_users(users);
        start();
        for (const std::string& line : users) {
            const std::string name = line.substr(0, line.find(':'));
            EXPECT_EQ(log_in(*(callers_[name] = &connect()), name), Code::kNone);
        }
    }

    // `wanted` lists the callers that are not refused or, with `shown`, those whose reply has that text.
    template <class Reply, class Message>
    void expect(const std::string& wanted, const Message& request, const std::string& shown = "", Version first = 0) {
        const CallInfo& info = *find_call(Message::kCall);
        untested_.erase(info.name);
        for (Version version = std::max(first, info.first_version); version <= info.last_version; ++version) {
            std::string passed;
            for (const auto& [name, client] : callers_) {
                Reply reply = call<Reply>(*client, request, version);
                ReplyScan scan{version};
                Reply::walk(reply, scan);
                if (shown.empty() ? !scan.is_refusal() : scan.texts.contains(shown))
                    passed += (passed.empty() ? "" : " ") + name;
            }
            EXPECT_EQ(passed, wanted) << info.name << " " << version;
        }
    }

    std::map<std::string, Client*> callers_;
    std::set<std::string_view> untested_;
};

TEST_P(KafkaCallers, GetExactlyWhatTheirRulesAllow) {
    for (const CallInfo& info : calls()) untested_.insert(info.name);
    start_with_callers();
    const std::string t = "app_t";
    const std::string g = "app_g";
    const std::string id = "app_id";
    const std::string readers = "reader team";
    const std::string describers = "appender reader team transactor";
    const std::string transactors = "team transactor";
    constexpr ResourceType kTopic = ResourceType::kTopic;

    for (const auto& [name, client] : callers_)
        EXPECT_EQ(look_up(*client, "app_of_" + name, true).error_code == Code::kNone, name == "team") << name;
    expect<CreateTopicsResponse>("team", CreateTopicsRequest{{{t, 1, 1}}});
    expect<ProduceResponse>("appender team transactor", produce_request(t, 0, batch_of({"v"})));
    expect<MetadataResponse>(describers, MetadataRequest{std::vector<MetadataRequest::Topic>{{{}, t}}});
    expect<MetadataResponse>(describers, MetadataRequest{}, t);
    expect<DescribeTopicPartitionsResponse>(describers, DescribeTopicPartitionsRequest{{{t}}});
    expect<DescribeTopicPartitionsResponse>(describers, DescribeTopicPartitionsRequest{}, t);
    expect<DescribeConfigsResponse>(describers, DescribeConfigsRequest{{{kTopic, t}}});
    expect<FetchResponse>(readers, fetch_request(t, 0, 0));
    expect<ListOffsetsResponse>(readers, ListOffsetsRequest{.topics = {{t, {{0, -1, kLatestOffset}}}}});
    expect<DescribeProducersResponse>(readers, DescribeProducersRequest{{{t, {0}}}});
    expect<DescribeLogDirsResponse>(readers, DescribeLogDirsRequest{}, t);
    expect<ElectLeadersResponse>(readers, ElectLeadersRequest{0, std::vector<TopicPartitions>{{t, {0}}}});
    expect<AlterReplicaLogDirsResponse>(readers, AlterReplicaLogDirsRequest{{{"/kafka", {{t, {0}}}}}});

    expect<FindCoordinatorResponse>(readers, FindCoordinatorRequest{g, KeyType::kGroup, {g}});
    // The reader comes first, and so owns the group.
    expect<OffsetCommitResponse>(readers, OffsetCommitRequest{.group_id = g, .topics = {{t, {{0, 1}}}}});
    const std::vector<OffsetFetchRequest::Topic> partitions{{t, {0}}};
    expect<OffsetFetchResponse>(readers,
                                OffsetFetchRequest{g, partitions, false, {{.group_id = g, .topics = partitions}}});
    expect<JoinGroupResponse>(readers, JoinGroupRequest{g, 10'000, 10'000, "unknown", {}, "consumer", {{"range"}}});
    expect<SyncGroupResponse>(readers, SyncGroupRequest{g, 1, "unknown"});
    expect<HeartbeatResponse>(readers, HeartbeatRequest{g, 1, "unknown"});
    expect<LeaveGroupResponse>(readers, LeaveGroupRequest{g, "unknown", {{"unknown"}}});
    expect<DescribeGroupsResponse>(readers, DescribeGroupsRequest{{g}});
    expect<ListGroupsResponse>(readers, ListGroupsRequest{}, g);
    expect<ConsumerGroupHeartbeatResponse>(readers, ConsumerGroupHeartbeatRequest{g, "unknown", 1});
    expect<ConsumerGroupDescribeResponse>(readers, ConsumerGroupDescribeRequest{{{g}}});

    const std::string q = "app_q";
    expect<DescribeConfigsResponse>(readers, DescribeConfigsRequest{{{ResourceType::kGroup, q}}});
    expect<AlterConfigsResponse>(readers, AlterConfigsRequest{{{ResourceType::kGroup, q}}});
    expect<AlterShareGroupOffsetsResponse>(readers, AlterShareGroupOffsetsRequest{q, {{t, {{0, 0}}}}});
    expect<DeleteShareGroupOffsetsResponse>(readers, DeleteShareGroupOffsetsRequest{q, {{t}}});
    expect<ShareGroupHeartbeatResponse>(readers, ShareGroupHeartbeatRequest{q, "m", 0, {}, Values{t}});
    expect<ShareGroupDescribeResponse>(readers, ShareGroupDescribeRequest{{{q}}}, t);
    expect<DescribeShareGroupOffsetsResponse>(readers, DescribeShareGroupOffsetsRequest{{{q}}}, t);

    expect<FindCoordinatorResponse>(transactors, FindCoordinatorRequest{id, KeyType::kTransaction, {id}}, "", 1);
    expect<InitProducerIdResponse>(transactors, InitProducerIdRequest{id, 60'000});
    expect<AddPartitionsToTxnResponse>(transactors, AddPartitionsToTxnRequest{id, 0, 0, {{t, {0}}}});
    expect<AddOffsetsToTxnResponse>("team", AddOffsetsToTxnRequest{id, 0, 0, g});
    expect<TxnOffsetCommitResponse>(
        "team", TxnOffsetCommitRequest{.transactional_id = id, .group_id = g, .topics = {{t, {{0, 1}}}}});
    expect<EndTxnResponse>(transactors, EndTxnRequest{id});
    expect<DescribeTransactionsResponse>(transactors, DescribeTransactionsRequest{{id}});
    expect<ListTransactionsResponse>(transactors, ListTransactionsRequest{}, id);

    expect<InitProducerIdResponse>(kEverybody, InitProducerIdRequest{});
    expect<DescribeClusterResponse>(kEverybody, DescribeClusterRequest{});
    expect<DescribeClientQuotasResponse>(kEverybody, DescribeClientQuotasRequest{});
    expect<ListPartitionReassignmentsResponse>("", ListPartitionReassignmentsRequest{}, t);
    expect<DescribeUserScramCredentialsResponse>(kEverybody, DescribeUserScramCredentialsRequest{});
    const DescribeAclsRequest all{AclResource::kAny,  {}, AclPattern::kAny, {}, {}, AclOperation::kAny,
                                  AclPermission::kAny};
    expect<DescribeAclsResponse>("transactor", all, "User:transactor");
    expect<CreateAclsResponse>("", CreateAclsRequest{{{AclResource::kTopic, t}}});
    expect<DeleteAclsResponse>("", DeleteAclsRequest{{all}});
    expect<AlterUserScramCredentialsResponse>("", AlterUserScramCredentialsRequest{{{"team", 1}}});

    const TopicId topic_id = look_up(*callers_["team"], t).topic_id;
    expect<ShareFetchResponse>(readers,
                               ShareFetchRequest{.group_id = q, .member_id = "m", .topics = {{topic_id, {{0}}}}});
    expect<ShareAcknowledgeResponse>(readers, ShareAcknowledgeRequest{q, "m", -1});
    for (const auto& [name, client] : callers_) {
        if (name != "team") call<DeleteTopicsResponse>(*client, DeleteTopicsRequest{.topics = {{{}, topic_id}}});
    }
    EXPECT_FALSE(read_all(*callers_["reader"], t).empty());
    expect<OffsetDeleteResponse>(readers, OffsetDeleteRequest{g, {{t, {{0}}}}});
    expect<DeleteGroupsResponse>(readers, DeleteGroupsRequest{{g}});
    expect<AlterConfigsResponse>("team", AlterConfigsRequest{{{kTopic, t}}});
    expect<IncrementalAlterConfigsResponse>("team", IncrementalAlterConfigsRequest{{{kTopic, t}}});
    expect<AlterPartitionReassignmentsResponse>("team", AlterPartitionReassignmentsRequest{0, {{t, {{0}}}}});
    expect<CreatePartitionsResponse>("team", CreatePartitionsRequest{{{t, 2}}});
    expect<DeleteRecordsResponse>("team", DeleteRecordsRequest{{{t, {{0, 1}}}}});
    expect<DeleteTopicsResponse>("team", DeleteTopicsRequest{{t}, 0, {{t}}});
    EXPECT_THAT(untested_, ::testing::ElementsAre("ApiVersions", "SaslAuthenticate", "SaslHandshake"));

    // Every call needs a connection.
    set_users({"other:prn::*,READ"});
    const MonotonicTime removed = world_.now();
    for (const auto& [name, client] : callers_) EXPECT_TRUE(ends(*client)) << name;
    EXPECT_LT(world_.now() - removed, 1s);
    EXPECT_EQ(log_in(connect(), "team"), Code::kSaslAuthenticationFailed);
}

TEST_P(KafkaCallers, LearnThatAServerWithoutSecurityHasNoRulesAndNoScram) {
    start();
    EXPECT_EQ(call<DescribeAclsResponse>(connect(), DescribeAclsRequest{}).error_code, Code::kSecurityDisabled);
    EXPECT_EQ(call<SaslHandshakeResponse>(connect(), SaslHandshakeRequest{"SCRAM-SHA-256"}).error_code,
              Code::kUnsupportedSaslMechanism);
}

TEST_P(KafkaCallers, GetNothingInTheMiddleOfScram) {
    start_with_callers();
    Client& client = connect();
    ASSERT_EQ(call<SaslHandshakeResponse>(client, SaslHandshakeRequest{"SCRAM-SHA-512"}, 0).error_code, Code::kNone);
    client.send_frame(as_bytes("n,,n=team,r=abc"));
    EXPECT_TRUE(as_text(world_.run([&] { return client.receive_frame(); }).value()).starts_with("r=abc"));
    client.send(MetadataRequest{});
    EXPECT_TRUE(ends(client));
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaCallers, ::testing::Values(3));

}  // namespace
}  // namespace millrace::kafka::testing
