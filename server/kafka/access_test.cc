// SPDX-License-Identifier: Apache-2.0
//
// Logins, permissions and the limits of scopes.
#include "common/auth/crypto.h"
#include "proto/controller/methods.h"
#include "server/kafka/login.h"
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

using namespace std::string_literals;

class KafkaAccess : public PortTest {
protected:
    static constexpr const char* kAdmin = "admin:prn::*,READ_UPDATE";
    static constexpr const char* kReader = "ann:prn::/scope:kafka/stream:a.b,READ";

    void start_secure() {
        set_users({kAdmin, kReader});
        start();
    }
    Client& connect_as(const std::string& user) {
        Client& client = connect();
        EXPECT_EQ(log_in(client, user), Code::kNone);
        return client;
    }
};

TEST(KafkaSasl, ParsesTokens) {
    EXPECT_EQ(port::parse_sasl_token("PLAIN", "\0ann\0a:b"s)->authorization, "Basic YW5uOmE6Yg==");
    EXPECT_EQ(port::parse_sasl_token("PLAIN", "shop:ann\0shop:ann\0pw"s)->scope, "shop");
    const auto bearer = port::parse_sasl_token("OAUTHBEARER", "n,a=ann,\1auth=Bearer x.y\1scope=shop\1\1");
    EXPECT_EQ(bearer->authorization, "Bearer x.y");
    EXPECT_EQ(bearer->scope, "shop");
    for (const std::string& bad :
         {""s, "ann\0pw"s, "bob\0ann\0pw"s, "\0a:b:c\0pw"s, "\0:ann\0pw"s, "\0_system:ann\0pw"s, "\0a/b:ann\0pw"s})
        EXPECT_FALSE(port::parse_sasl_token("PLAIN", bad)) << bad;
    for (const char* bad : {"", "n,,\1\1", "n,,\1auth=Node x\1\1", "n,,\1auth=Bearer x\1scope=*\1\1"})
        EXPECT_FALSE(port::parse_sasl_token("OAUTHBEARER", bad)) << bad;
}

TEST(KafkaSasl, TakesOnlyAUsersCredentialsFromAnyToken) {
    SeededRandom random{1};
    const Values words{"\0"s, "\1", ":", "n,", "auth=", "scope=", "Bearer ", "Node ", "ann", "_", "/", "\xff"};
    std::size_t accepted = 0;
    for (int round = 0; round < 20'000; ++round) {
        std::string token = random.one_in(2) ? "n,\1auth=" : "";
        while (!random.one_in(6)) token += words[random.next() % words.size()];
        for (const std::string_view mechanism : port::kMechanisms) {
            const auto parsed = port::parse_sasl_token(mechanism, token);
            if (!parsed) continue;
            ++accepted;
            EXPECT_TRUE(parsed->authorization.starts_with(mechanism == "PLAIN" ? "Basic " : "Bearer "));
            EXPECT_EQ(parsed->scope.find_first_of("/:_"), std::string::npos);
        }
    }
    EXPECT_GT(accepted, 100u);
}

TEST_P(KafkaAccess, ServesNothingBeforeALogin) {
    start_secure();
    Client& stranger = connect();
    EXPECT_EQ(call<ApiVersionsResponse>(stranger, ApiVersionsRequest{}).error_code, Code::kNone);
    stranger.send(MetadataRequest{});
    EXPECT_TRUE(ends(stranger));

    Client& wrong = connect();
    EXPECT_EQ(log_in(wrong, "ann", "guess"), Code::kSaslAuthenticationFailed);
    EXPECT_TRUE(ends(wrong));
    const auto other = call<SaslHandshakeResponse>(connect(), SaslHandshakeRequest{"GSSAPI"});
    EXPECT_EQ(other.error_code, Code::kUnsupportedSaslMechanism);
    EXPECT_EQ(other.mechanisms, (Values{"PLAIN", "OAUTHBEARER", "SCRAM-SHA-256", "SCRAM-SHA-512"}));
    EXPECT_EQ(call<SaslAuthenticateResponse>(connect(), SaslAuthenticateRequest{}).error_code, Code::kIllegalSaslState);

    const MonotonicTime began = world_.now();
    Client& large = connect();
    large.send(ApiVersionsRequest{std::string(20'000, 'x'), "1"});
    EXPECT_TRUE(ends(large));
    EXPECT_LT(world_.now() - began, 5s);
    EXPECT_TRUE(ends(connect()));
    EXPECT_LT(world_.now() - began, 30s);
}

TEST_P(KafkaAccess, TakesABareTokenAfterTheOldestHandshake) {
    start_secure();
    for (const std::string password : {"secret", "guess"}) {
        Client& client = connect();
        ASSERT_EQ(call<SaslHandshakeResponse>(client, SaslHandshakeRequest{"PLAIN"}, 0).error_code, Code::kNone);
        client.send_frame(as_bytes("\0admin\0"s + password));
        ASSERT_EQ(ends(client), password == "guess");
        if (password == "secret") EXPECT_EQ(create(client, "t").error_code, Code::kNone);
    }
}

TEST_P(KafkaAccess, GivesAStrangersPlaceToANewConnection) {
    store_options_.connections_max = 2;
    start_secure();
    Client& user = connect_as("admin");
    Client& stranger = connect();
    world_.run_for(1s);
    const MonotonicTime began = world_.now();
    connect_as("ann");
    EXPECT_TRUE(ends(stranger));
    EXPECT_LT(world_.now() - began, 5s);
    EXPECT_EQ(look_up(user, "t").error_code, Code::kUnknownTopicOrPartition);
}

TEST_P(KafkaAccess, FollowsTheRulesOfTheStream) {
    start_secure();
    Client& admin = connect_as("admin");
    for (const char* topic : {"a_b", "hidden"}) ASSERT_EQ(create(admin, topic).error_code, Code::kNone);
    ASSERT_EQ(produce(admin, "a_b", batch_of({std::string(50'000, 'v')})).error_code, Code::kNone);
    Client& ann = connect_as("ann");
    constexpr Code kDenied = Code::kTopicAuthorizationFailed;
    EXPECT_EQ(call<MetadataResponse>(ann, MetadataRequest{}).topics.size(), 1u);
    EXPECT_EQ(call<DescribeLogDirsResponse>(ann, DescribeLogDirsRequest{}).results.at(0).topics.size(), 1u);
    for (const char* topic : {"hidden", "missing"}) {
        EXPECT_EQ(look_up(ann, topic, true).error_code, kDenied);
        EXPECT_EQ(fetch(ann, fetch_request(topic, 0, 0)).error_code, kDenied);
        EXPECT_EQ(list_offset(ann, topic, kLatestOffset).error_code, kDenied);
        EXPECT_EQ(create(ann, topic).error_code, kDenied);
        const DescribeConfigsRequest describe{{{ResourceType::kTopic, topic}}};
        EXPECT_EQ(call<DescribeConfigsResponse>(ann, describe).results.at(0).error_code, kDenied);
    }
    EXPECT_EQ(produce(ann, "a_b", batch_of({"v"})).error_code, kDenied);
    EXPECT_EQ(call<DeleteTopicsResponse>(ann, DeleteTopicsRequest{{"a_b"}}).responses.at(0).error_code, kDenied);
    const DeleteRecordsRequest cut{{{"a_b", {{0, 1}}}}};
    EXPECT_EQ(call<DeleteRecordsResponse>(ann, cut).topics.at(0).partitions.at(0).error_code, kDenied);
    const AlterConfigsRequest alter{{{ResourceType::kTopic, "a_b"}}};
    EXPECT_EQ(call<AlterConfigsResponse>(ann, alter).responses.at(0).error_code, kDenied);
    EXPECT_EQ(read_all(ann, "a_b").size(), 1u);

    EXPECT_EQ(look_up(connect_as("shop:ann"), "a_b").error_code, kDenied);
    Client& elsewhere = connect_as("shop:admin");
    EXPECT_EQ(look_up(elsewhere, "a_b").error_code, Code::kUnknownTopicOrPartition);
    EXPECT_THAT(*create(elsewhere, "t").error_message, ::testing::HasSubstr("millrace scope create shop"));
    EXPECT_EQ(log_in(ann, "ann"), Code::kNone);
    EXPECT_EQ(log_in(ann, "admin"), Code::kSaslAuthenticationFailed);
}

TEST_P(KafkaAccess, APrefixReachesOnlyItsOwnSpelling) {
    set_users(
        {"bar:prn::/scope:kafka/stream:pay_*,READ_UPDATE", "dot:prn::/scope:kafka/stream:pay.*,READ_UPDATE", kAdmin});
    start();
    ASSERT_EQ(create(connect_as("admin"), "first").error_code, Code::kNone);
    const std::map<std::string, std::string> topics{{"bar", "pay_a"}, {"dot", "pay.b"}};
    for (const auto& [user, topic] : topics) ASSERT_EQ(create(connect_as(user), topic).error_code, Code::kNone);
    for (const auto& [user, names] :
         std::map<std::string, Values>{{"bar", {"pay.b", "pay_b"}}, {"dot", {"pay_a", "pay.a"}}}) {
        Client& client = connect_as(user);
        EXPECT_EQ(produce(client, topics.at(user), batch_of({"v"})).error_code, Code::kNone);
        EXPECT_EQ(call<MetadataResponse>(client, MetadataRequest{}).topics.size(), 1u);
        for (const std::string& name : names) {
            EXPECT_NE(fetch(client, fetch_request(name, 0, 0)).error_code, Code::kNone) << name;
            EXPECT_NE(produce(client, name, batch_of({"v"})).error_code, Code::kNone) << name;
            const auto deleted = call<DeleteTopicsResponse>(client, DeleteTopicsRequest{{name}});
            EXPECT_NE(deleted.responses.at(0).error_code, Code::kNone) << name;
        }
        EXPECT_EQ(create(client, names[0] + "2").error_code, Code::kTopicAuthorizationFailed);
    }
}

TEST_P(KafkaAccess, AFetchSessionBelongsToItsUserAndEndsWithItsFirstConnection) {
    start_secure();
    Client& first = connect_as("admin");
    ASSERT_EQ(create(first, "a_b").error_code, Code::kNone);
    FetchRequest request = fetch_request("a_b", 0, 0);
    request.session_epoch = 0;
    request.session_id = call<FetchResponse>(first, request).session_id;
    request.session_epoch = 1;
    EXPECT_EQ(call<FetchResponse>(connect_as("ann"), request).error_code, Code::kFetchSessionIdNotFound);
    Client& second = connect_as("admin");
    EXPECT_EQ(call<FetchResponse>(second, request).error_code, Code::kNone);
    world_.run([&] { return first.close(); });
    world_.run_for(1s);
    request.session_epoch = 2;
    EXPECT_EQ(call<FetchResponse>(second, request).error_code, Code::kFetchSessionIdNotFound);
}

TEST_P(KafkaAccess, ChecksALoginAgain) {
    start_secure();
    ASSERT_EQ(create(connect_as("admin"), "a_b").error_code, Code::kNone);
    Client& ann = connect_as("ann");
    set_users({kAdmin, "ann:prn::/scope:kafka/*,READ_UPDATE"});
    world_.run_for(3s);
    EXPECT_EQ(produce(ann, "a_b", batch_of({"v"})).error_code, Code::kNone);
    set_users({kAdmin});
    const MonotonicTime removed = world_.now();
    ann.send(fetch_request("a_b", 0, 1, 60'000));
    EXPECT_TRUE(ends(ann) || ends(ann));  // the waiting Fetch may get an empty reply first
    EXPECT_LT(world_.now() - removed, 900ms) << "a changed file takes the rest of two seconds";
}

TEST_P(KafkaAccess, AWithdrawnPermissionEndsOnlyItsUsersConnections) {
    start_secure();
    Client& admin = connect_as("admin");
    ASSERT_EQ(create(admin, "a_b").error_code, Code::kNone);
    Client& ann = connect_as("ann");
    ann.send(fetch_request("a_b", 0, 0, 60'000));
    world_.run_for(1s);
    set_users({kAdmin, "ann:prn::/scope:kafka/stream:a_b,APPEND"});
    const MonotonicTime changed = world_.now();
    EXPECT_TRUE(ends(ann) || ends(ann));
    EXPECT_LT(world_.now() - changed, 3s);
    world_.run_for(5s);
    EXPECT_EQ(produce(admin, "a_b", batch_of({"v"})).error_code, Code::kNone);
    EXPECT_EQ(fetch(connect_as("ann"), fetch_request("a_b", 0, 0)).error_code, Code::kTopicAuthorizationFailed);
}

// tests/system/kafka/acls_test.py compares the effects of ACLs with Kafka's.
TEST_P(KafkaAccess, AclsAndScramCredentialsMakeAStoredUser) {
    start_secure();
    Client& admin = connect_as("admin");
    ASSERT_EQ(create(admin, "a_b").error_code, Code::kNone);
    const auto add = [&](Client& client, const char* principal, AclOperation operation, const char* name = "a_b") {
        const CreateAclsRequest request{
            {{AclResource::kTopic, name, AclPattern::kLiteral, principal, "*", operation, AclPermission::kAllow}}};
        return call<CreateAclsResponse>(client, request).results.at(0).error_code;
    };
    const auto set_password = [&](const std::string& password) {
        AlterUserScramCredentialsRequest request;
        const std::string salted = auth::pbkdf2_sha256(password, "salt", 4096, 32);
        if (password.empty()) request.deletions = {{"bob", 1}};
        if (!password.empty())
            request.upsertions = {{"bob", 1, 4096, Bytes::copy_of(as_bytes("salt")), Bytes::copy_of(as_bytes(salted))}};
        return call<AlterUserScramCredentialsResponse>(admin, request).results.at(0).error_code;
    };
    EXPECT_EQ(add(connect_as("ann"), "User:bob", AclOperation::kAll), Code::kClusterAuthorizationFailed);
    EXPECT_EQ(add(admin, "User:ann", AclOperation::kAll), Code::kPolicyViolation);
    EXPECT_EQ(add(admin, "User:*", AclOperation::kAll), Code::kInvalidRequest);
    EXPECT_EQ(add(admin, "User:bob", AclOperation::kDelete), Code::kInvalidRequest);
    EXPECT_EQ(add(admin, "User:bob", AclOperation::kDescribe), Code::kNone);
    EXPECT_EQ(add(admin, "Group:bob", AclOperation::kRead), Code::kPolicyViolation);
    EXPECT_EQ(set_password("secret"), Code::kNone);
    EXPECT_EQ(list_offset(connect_as("bob"), "a_b", kLatestOffset).error_code, Code::kNone);
    EXPECT_EQ(fetch(connect_as("bob"), fetch_request("a_b", 0, 0)).error_code, Code::kTopicAuthorizationFailed);

    // A delegation token has no word for DESCRIBE.
    proto::pravega::StreamInfo stream;
    stream.set_scope("kafka");
    stream.set_stream("a.b");
    const auto reply = call_controller({proto::kGetDelegationTokenMethod.path(),
                                        stream.SerializeAsString(),
                                        {{"authorization", "Basic " + to_base64("bob:secret")}},
                                        "",
                                        ""});
    std::string_view token = reply.value();
    take_until(token, '.');
    EXPECT_THAT(auth::decode_base64url(take_until(token, '.')).value_or(""), Not(::testing::HasSubstr("READ")));

    EXPECT_EQ(add(admin, "User:bob", AclOperation::kWrite), Code::kNone);
    EXPECT_EQ(add(admin, "User:bob", AclOperation::kCreate, "new"), Code::kNone);
    EXPECT_EQ(produce(connect_as("bob"), "a_b", batch_of({"v"})).error_code, Code::kNone);
    EXPECT_EQ(create(connect_as("bob"), "new").error_code, Code::kNone);
    EXPECT_EQ(create(connect_as("bob"), "other").error_code, Code::kTopicAuthorizationFailed);

    DescribeAclsRequest filter{AclResource::kAny,  {}, AclPattern::kAny, {}, {}, AclOperation::kAny,
                               AclPermission::kAny};
    EXPECT_EQ(call<DeleteAclsResponse>(admin, DeleteAclsRequest{{filter}}).filter_results.at(0).error_code,
              Code::kPolicyViolation);
    filter.principal_filter = "User:bob";
    EXPECT_EQ(call<DescribeAclsResponse>(admin, filter).resources.at(0).acls.size(), 2u);
    EXPECT_EQ(call<DeleteAclsResponse>(admin, DeleteAclsRequest{{filter}}).filter_results.at(0).matching_acls.size(),
              3u);
    EXPECT_EQ(look_up(connect_as("bob"), "a_b").error_code, Code::kTopicAuthorizationFailed);

    EXPECT_EQ(set_password("another"), Code::kNone);
    EXPECT_EQ(log_in(connect(), "bob"), Code::kSaslAuthenticationFailed);
    EXPECT_EQ(log_in(connect(), "bob", "another"), Code::kNone);
    EXPECT_EQ(set_password(""), Code::kNone);
    EXPECT_EQ(set_password(""), Code::kResourceNotFound);
    EXPECT_EQ(log_in(connect(), "bob", "another"), Code::kSaslAuthenticationFailed);
}

TEST_P(KafkaAccess, DelaysAScopeThatExceedsItsRatesAndReportsTheDelay) {
    limits_ = "kafka write=100KB/s read=100KB/s\n";
    start();
    Client& client = connect();
    ASSERT_EQ(create(client, "t").error_code, Code::kNone);
    MonotonicTime began = world_.now();
    for (int i = 0; i < 12; ++i) client.send(produce_request("t", 0, batch_of({std::string(50'000, 'v')})));
    std::int32_t throttled_ms = 0;
    for (int i = 0; i < 12; ++i) {
        const auto response = receive<ProduceResponse>(client);
        EXPECT_EQ(response.responses.at(0).partition_responses.at(0).base_offset, i);
        throttled_ms += response.throttle_time_ms;
    }
    EXPECT_THAT(world_.now() - began, ::testing::AllOf(::testing::Gt(4s), ::testing::Lt(7s)));
    EXPECT_GT(throttled_ms, 3000);
    began = world_.now();
    EXPECT_EQ(read_all(client, "t").size(), 12u);
    EXPECT_THAT(world_.now() - began, ::testing::AllOf(::testing::Gt(4s), ::testing::Lt(7s)));

    // The debt of the first batch outlasts the timeout of the second.
    ProduceRequest request = produce_request("t", 0, batch_of({std::string(1'000'000, 'v')}));
    request.timeout_ms = 3000;
    for (const Code code : {Code::kNone, Code::kRequestTimedOut}) {
        client.send(request);
        EXPECT_EQ(acknowledgement(client).error_code, code);
    }
    world_.run_for(20s);
    EXPECT_EQ(list_offset(client, "t", kLatestOffset).offset, 13);
}

TEST_P(KafkaAccess, RefusesAScopeThatIsFullOrHasTooManyConnections) {
    limits_ = "kafka stored=100KB connections=1\n";
    start();
    Client& client = connect();
    ASSERT_EQ(create(client, "t").error_code, Code::kNone);
    EXPECT_EQ(produce(client, "t", batch_of({std::string(200'000, 'v')})).error_code, Code::kNone);
    const auto refusal = produce(client, "t", batch_of({"v"}));
    EXPECT_EQ(refusal.error_code, Code::kPolicyViolation);
    EXPECT_THAT(refusal.error_message.value_or(""), ::testing::HasSubstr("may store"));
    EXPECT_EQ(read_all(client, "t").size(), 1u);
    Client& second = connect();
    second.send(fetch_request("t", 0, 0));
    EXPECT_TRUE(ends(second));
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaAccess, ::testing::Values(3));

}  // namespace
}  // namespace millrace::kafka::testing
