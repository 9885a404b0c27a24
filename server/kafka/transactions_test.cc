// SPDX-License-Identifier: Apache-2.0
//
// Kafka's transactions through the port. With three loops, the cluster's map says that another node serves all
// containers and has this server's address, so every begin and end passes through the data port.
#include <numeric>

#include "common/base/base64.h"
#include "common/telemetry/metrics.h"
#include "common/wire/transaction_steps.h"
#include "proto/controller/methods.h"
#include "proto/controller/ticket.h"
#include "proto/records/kafka_groups.pb.h"
#include "segmentstore/groups/change.h"
#include "segmentstore/groups/group_log.h"
#include "server/kafka/testing/rig/port_fixture.h"
#include "server/kafka/testing/transactor.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class KafkaTransactions : public PortTest {
protected:
    using Action = records::KafkaGroupsRequest;
    static constexpr std::int32_t kOutputs = 3;

    KafkaTransactions() {
        options_.cluster = [this] {
            const topic_service::ClusterMap::Node self{7, {"server", 9092}};
            const topic_service::ClusterMap::Node other{8, {"server", 9092}, "", {}, {"server", data_port_}};
            const bool is_far = GetParam() > 1 && !asks_as_operator_;
            return topic_service::ClusterMap{"test", 7, is_far ? std::vector{self, other} : std::vector{self},
                                             std::vector(kContainers, is_far ? 8 : 7)};
        };
    }

    Client& begin_with_topics(const std::string& user = "") {
        start();
        Client& client = connect_as(user);
        EXPECT_EQ(create(client, "in").error_code, Code::kNone);
        EXPECT_EQ(create(client, "out", kOutputs).error_code, Code::kNone);
        return client;
    }
    Client& connect_as(const std::string& user) {
        Client& client = connect();
        if (!user.empty()) EXPECT_EQ(log_in(client, user), Code::kNone);
        return client;
    }
    Code init(Client& client, Transactor& one) { return one.accept(call<InitProducerIdResponse>(client, one.init())); }
    Transactor started(Client& client, const std::string& id = "id", std::int32_t timeout_ms = 60'000) {
        Transactor one{id, timeout_ms};
        EXPECT_EQ(init(client, one), Code::kNone);
        return one;
    }
    Code add(Client& client, const Transactor& one, const std::string& topic, std::vector<std::int32_t> partitions) {
        return code_of(call<AddPartitionsToTxnResponse>(client, one.add(topic, std::move(partitions))));
    }
    Code write(Client& client, Transactor& one, const std::string& topic, std::int32_t partition,
               const std::string& value) {
        client.send(one.produce(topic, partition, {value}));
        return acknowledgement(client).error_code;
    }
    Code add_group(Client& client, const Transactor& one, const std::string& group = "g") {
        return call<AddOffsetsToTxnResponse>(client, one.add_group(group)).error_code;
    }
    Code send_offset(Client& client, const Transactor& one, std::int64_t next) {
        return code_of(call<TxnOffsetCommitResponse>(client, one.offset("g", "in", 0, next)));
    }
    Code end(Client& client, const Transactor& one, bool commits, Version version = kNewest) {
        return call<EndTxnResponse>(client, one.end(commits), version).error_code;
    }
    // Writes the number to each output, and makes it the group's offset.
    void work(Client& client, Transactor& one, std::int64_t number) {
        EXPECT_EQ(add(client, one, "out", {0, 1, 2}), Code::kNone);
        for (std::int32_t index = 0; index < kOutputs; ++index)
            EXPECT_EQ(write(client, one, "out", index, std::to_string(number)), Code::kNone);
        EXPECT_EQ(add_group(client, one), Code::kNone);
        EXPECT_EQ(send_offset(client, one, number), Code::kNone);
    }
    Values committed(Client& client, const std::string& topic = "out", std::int32_t partition = 0) {
        Values values;
        for (std::int64_t offset = 0, before = -1; offset != before;) {
            const auto fetched = fetch(client, committed_fetch_request(topic, partition, before = offset));
            EXPECT_EQ(fetched.error_code, Code::kNone);
            const std::vector<FetchedRecord> records = committed_records_of(fetched, offset).value();
            for (const FetchedRecord& record : records) values.push_back(record.value);
        }
        return values;
    }
    bool is_held(Client& client, std::int32_t partition) {
        const auto fetched = fetch(client, committed_fetch_request("out", partition, 0));
        return fetched.last_stable_offset < fetched.high_watermark;
    }
    OffsetFetchResponse::Partition position(Client& client, bool require_stable = true) {
        const OffsetFetchRequest request{"g", {{{"in", {0}}}}, require_stable};
        return call<OffsetFetchResponse>(client, request).topics.at(0).partitions.at(0);
    }
    // Checks that no transaction is open, and that all outputs and the position agree.
    void expect_done(Client& client, const Values& values) {
        for (std::int32_t index = 0; index < kOutputs; ++index) {
            EXPECT_EQ(committed(client, "out", index), values) << index;
            EXPECT_FALSE(is_held(client, index));
        }
        EXPECT_EQ(position(client).error_code, Code::kNone);
        EXPECT_EQ(std::to_string(position(client).committed_offset), values.empty() ? "-1" : values.back());
    }
    DescribeTransactionsResponse::State described(Client& client, const std::string& id = "id") {
        return call<DescribeTransactionsResponse>(client, DescribeTransactionsRequest{{id}}).transaction_states.at(0);
    }
    // Speaks as another node does, but has no token.
    wire::Message send_steps(const Bytes& marker) {
        const auto send = [&]() -> Task<Result<wire::Message>> {
            const Runtime runtime = client_node_.runtime();
            MR_CO_TRY(auto stream,
                      co_await runtime.network.connect({"server", 12345}, Deadline::after(runtime.clock, 1s)));
            transport::Connection connection{runtime, std::move(stream), {}};
            ByteBuffer frame;
            wire::encode(wire::TransactionSteps{1, "", marker}, frame);
            connection.send(std::move(frame));
            const auto frames = co_await connection.receive();
            co_await connection.close();
            co_return wire::decode(frames.value().at(0));
        };
        return world_.run(send).value();
    }
    Values listed(Client& client, const ListTransactionsRequest& request = {}) {
        Values ids;
        for (const auto& one : call<ListTransactionsResponse>(client, request).transaction_states)
            ids.push_back(one.transactional_id + " " + one.transaction_state);
        std::ranges::sort(ids);
        return ids;
    }
    Result<records::KafkaGroups> operate(Action::Action action, const std::string& id = "",
                                         const std::string& user = "", proto::Ticket ticket = 0) {
        Action request;
        if (ticket != 0) request.set_ticket(ticket);
        request.set_action(action);
        request.set_scope("kafka");
        request.set_group(id);
        rpc::Request sent{std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), {}, "10.0.0.1:1"};
        if (!user.empty()) sent.metadata["authorization"] = "Basic " + to_base64(user + ":secret");
        asks_as_operator_ = true;
        const Result<std::string> bytes = call_controller(std::move(sent));
        asks_as_operator_ = false;
        if (!bytes) return bytes.error();
        records::KafkaGroups reply;
        EXPECT_TRUE(reply.ParseFromString(*bytes));
        return reply;
    }

    std::uint16_t data_port_ = 12345;
    bool asks_as_operator_ = false;  // the rig has no channel to another controller
};

TEST_P(KafkaTransactions, ACommitShowsRecordsAndOffsetsAndAnAbortDoesNot) {
    Client& client = begin_with_topics();
    const FindCoordinatorRequest find{"id", KeyType::kTransaction};
    EXPECT_EQ(call<FindCoordinatorResponse>(client, find).error_code, Code::kNone);
    Transactor one = started(client);
    EXPECT_EQ(one.epoch, 0);
    EXPECT_EQ(send_offset(client, one, 1), Code::kInvalidTxnState);
    Values values;
    for (std::int64_t number = 1; number <= 4; ++number) {
        work(client, one, number);
        EXPECT_EQ(committed(client), values);
        EXPECT_EQ(position(client).error_code, Code::kUnstableOffsetCommit);
        EXPECT_EQ(position(client, false).error_code, Code::kNone);
        const auto all = call<OffsetFetchResponse>(client, OffsetFetchRequest{"g", {}, true}).topics;
        if (number > 1) EXPECT_EQ(all.at(0).partitions.at(0).error_code, Code::kUnstableOffsetCommit);
        const bool commits = number != 2;
        EXPECT_EQ(end(client, one, commits), Code::kNone);
        if (commits) values.push_back(std::to_string(number));
        expect_done(client, values);
    }
    EXPECT_EQ(write(client, one, "out", 0, "late"), Code::kInvalidTxnState);
    EXPECT_THAT(telemetry::render(), HasSubstr(R"(millrace_kafka_transactions_total{outcome="committed"})"));
}

TEST_P(KafkaTransactions, ANewInstanceFencesTheOld) {
    Client& client = begin_with_topics();
    Transactor old = started(client);
    work(client, old, 1);
    Client& second = connect();
    Transactor next = started(second);
    expect_done(second, {});
    work(second, next, 2);
    EXPECT_EQ(write(client, old, "out", 0, "zombie"), Code::kInvalidProducerEpoch);
    EXPECT_EQ(send_offset(client, old, 9), Code::kInvalidProducerEpoch);
    EXPECT_EQ(add(client, old, "out", {0}), Code::kProducerFenced);
    EXPECT_EQ(end(client, old, true), Code::kProducerFenced);
    EXPECT_EQ(end(client, old, true, 1), Code::kInvalidProducerEpoch);
    EXPECT_EQ(call<InitProducerIdResponse>(client, old.init(true), 3).error_code, Code::kInvalidProducerEpoch);
    EXPECT_EQ(end(second, next, true), Code::kNone);
    expect_done(second, {"2"});
}

TEST_P(KafkaTransactions, ADelayedEndClosesItsConnectionAndARepeatedCommitSucceeds) {
    Client& old = begin_with_topics();
    Transactor one = started(old);
    work(old, one, 1);
    Client& client = connect();
    EXPECT_EQ(end(client, one, true), Code::kNone);
    EXPECT_EQ(end(connect(), one, true), Code::kNone);
    Client& newest = connect();
    work(newest, one, 2);
    old.send(one.end(true));
    EXPECT_TRUE(ends(old));
    EXPECT_EQ(end(newest, one, false), Code::kNone);
    expect_done(newest, {"1"});
}

TEST_P(KafkaTransactions, ACrashAtAnyMomentOfACommitLeavesAllOrNothingWithoutAClient) {
    Client& first = begin_with_topics();
    Transactor one = started(first, "id", 3000);
    work(first, one, 0);
    const MonotonicTime began = world_.now();
    ASSERT_EQ(end(first, one, true), Code::kNone);
    const auto commit_time = world_.now() - began;
    Values values{"0"};
    constexpr int kMoments = 12;
    for (int moment = 1; moment <= kMoments; ++moment) {
        Client& client = connect();
        ASSERT_EQ(init(client, one), Code::kNone);
        work(client, one, moment);
        client.send(one.end(true));
        world_.run_for(commit_time * (moment - 1) / (kMoments - 4));
        node_.crash();
        stop();
        start();
        world_.run_for(5s);
        Client& reader = connect();
        // Only the partition is asked, so no request has loaded the coordinator.
        EXPECT_FALSE(is_held(reader, 0));
        const bool has_committed = committed(reader).size() > values.size();
        if (has_committed) values.push_back(std::to_string(moment));
        expect_done(reader, values);
        EXPECT_EQ(end(reader, one, true), has_committed ? Code::kNone : Code::kProducerFenced);
    }
    EXPECT_GT(values.size(), 1u);
    EXPECT_LE(std::ssize(values), kMoments);
}

TEST_P(KafkaTransactions, TheTimeoutCountsOnlyWhileACoordinatorRuns) {
    Client& client = begin_with_topics();
    Transactor one = started(client);
    work(client, one, 1);
    for (int round = 0; round < 3; ++round) {
        EXPECT_TRUE(is_held(connect(), 0));
        world_.run_for(25s);
        stop();
        world_.run_for(1h);
        start();
    }
    world_.run_for(25s);
    expect_done(connect(), {});
    EXPECT_EQ(end(connect(), one, true), Code::kProducerFenced);
}

TEST_P(KafkaTransactions, ATopicThatIsMadeAgainGetsNothingOfAnOpenTransaction) {
    Client& client = begin_with_topics();
    EXPECT_EQ(create(client, "brief").error_code, Code::kNone);
    Transactor one = started(client);
    work(client, one, 1);
    EXPECT_EQ(add(client, one, "brief", {0}), Code::kNone);
    EXPECT_EQ(write(client, one, "brief", 0, "old"), Code::kNone);
    for (const std::string topic : {"brief", "in"}) {
        EXPECT_EQ(call<DeleteTopicsResponse>(client, DeleteTopicsRequest{{topic}}).responses.at(0).error_code,
                  Code::kNone);
        EXPECT_EQ(add(client, one, topic, {0}), Code::kUnknownTopicOrPartition);
        EXPECT_EQ(create(client, topic).error_code, Code::kNone);
    }
    EXPECT_EQ(write(client, one, "brief", 0, "not added"), Code::kInvalidTxnState);
    EXPECT_EQ(end(client, one, true), Code::kNone);
    EXPECT_THAT(committed(client), ElementsAre("1"));
    EXPECT_THAT(committed(client, "brief"), IsEmpty());
    EXPECT_EQ(position(client).committed_offset, -1);
    one.sequences.erase({"brief", 0});
    EXPECT_EQ(add(client, one, "brief", {0}), Code::kNone);
    EXPECT_EQ(write(client, one, "brief", 0, "new"), Code::kNone);
    EXPECT_EQ(end(client, one, true), Code::kNone);
    EXPECT_THAT(committed(client, "brief"), ElementsAre("new"));
}

// librdkafka keeps its epoch and its sequence numbers after this refusal.
TEST_P(KafkaTransactions, ABatchOutsideItsTransactionDelaysNoLaterOne) {
    Client& client = begin_with_topics();
    Transactor one = started(client);
    EXPECT_EQ(write(client, one, "out", 0, "not added"), Code::kInvalidTxnState);
    EXPECT_EQ(add(client, one, "out", {0}), Code::kNone);
    Transactor repeating = one;
    EXPECT_EQ(write(client, one, "out", 0, "next"), Code::kNotLeaderOrFollower);
    EXPECT_EQ(write(client, repeating, "out", 0, "next"), Code::kNone);
    EXPECT_EQ(end(client, one, true), Code::kNone);
    EXPECT_THAT(committed(client), ElementsAre("next"));
}

TEST_P(KafkaTransactions, ManyPartitionsCommitTogether) {
    Client& client = begin_with_topics();
    const std::string topic(200, 'w');
    std::vector<std::int32_t> all(100);
    std::iota(all.begin(), all.end(), 0);
    EXPECT_EQ(create(client, topic, 100).error_code, Code::kNone);
    Transactor one = started(client);
    const auto refused =
        call<AddPartitionsToTxnResponse>(client, one.add(topic, {0, 100})).results_by_topic_v3_and_below;
    EXPECT_EQ(refused.at(0).results_by_partition.at(0).partition_error_code, Code::kOperationNotAttempted);
    EXPECT_EQ(refused.at(0).results_by_partition.at(1).partition_error_code, Code::kUnknownTopicOrPartition);
    EXPECT_EQ(described(client).transaction_state, "Empty");
    EXPECT_EQ(add(client, one, topic, all), Code::kNone);
    for (const std::int32_t index : {0, 50, 99}) EXPECT_EQ(write(client, one, topic, index, "v"), Code::kNone);
    EXPECT_EQ(end(client, one, true), Code::kNone);
    for (const std::int32_t index : {0, 50, 99}) EXPECT_THAT(committed(client, topic, index), ElementsAre("v"));
}

TEST_P(KafkaTransactions, ADecisionWaitsForANodeThatIsAway) {
    if (GetParam() == 1) return;
    Client& client = begin_with_topics();
    Transactor one = started(client);
    work(client, one, 1);
    data_port_ = 1;
    stop();
    start();
    // The first connection may be older than the coordinator.
    EXPECT_EQ(described(connect()).transaction_state, "Ongoing");
    Client& again = connect();
    EXPECT_EQ(end(again, one, true), Code::kConcurrentTransactions);
    world_.run_for(2min);
    EXPECT_EQ(described(again).transaction_state, "PrepareCommit");
    data_port_ = 12345;
    world_.run_for(3s);
    expect_done(again, {"1"});
    EXPECT_EQ(end(again, one, true), Code::kNone);
}

TEST_P(KafkaTransactions, ToolsAndOperatorsSeeAndAbortThem) {
    Client& client = begin_with_topics();
    Transactor one = started(client);
    const Transactor idle = started(client, "idle");
    work(client, one, 1);
    EXPECT_THAT(listed(client), ElementsAre("id Ongoing", "idle Empty"));
    EXPECT_THAT(listed(client, {{"Ongoing", "Odd"}}), ElementsAre("id Ongoing"));
    EXPECT_THAT(listed(client, {{}, {idle.producer}}), ElementsAre("idle Empty"));
    EXPECT_THAT(described(client).topics.at(0).partitions, ElementsAre(0, 1, 2));
    EXPECT_EQ(described(client, "missing").error_code, Code::kTransactionalIdNotFound);
    const auto producers = call<DescribeProducersResponse>(client, DescribeProducersRequest{{{"out", {1, 3}}}}).topics;
    const auto& active = producers.at(0).partitions.at(0).active_producers.at(0);
    EXPECT_EQ(std::tuple(active.producer_id, active.last_sequence, active.current_txn_start_offset),
              std::tuple(one.producer, 0, 0));
    EXPECT_EQ(producers.at(0).partitions.at(1).error_code, Code::kUnknownTopicOrPartition);
    EXPECT_THAT(call<ListGroupsResponse>(client, ListGroupsRequest{}).groups, ::testing::SizeIs(1));

    world_.run_for(11s);
    EXPECT_THAT(telemetry::render(), HasSubstr("millrace_kafka_open_transactions_count 1\n"));
    const records::KafkaGroups open = operate(Action::LIST_TRANSACTIONS).value();
    ASSERT_EQ(open.transactions_size(), 1);
    EXPECT_THAT(open.transactions(0).partitions(), ElementsAre("out-0", "out-1", "out-2"));
    EXPECT_THAT(open.transactions(0).groups(), ElementsAre("g"));
    EXPECT_GE(open.transactions(0).age_ms(), 11'000);
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "missing").error().is(ErrorCode::kNotFound));
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "idle").error().is(ErrorCode::kFailedPrecondition));
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "id").ok());
    expect_done(client, {});
    EXPECT_EQ(end(client, one, true), Code::kProducerFenced);
    EXPECT_EQ(operate(Action::LIST_TRANSACTIONS).value().transactions_size(), 0);
}

TEST_P(KafkaTransactions, ALateAbortSparesTheNextTransaction) {
    Client& client = begin_with_topics();
    Transactor one = started(client);
    work(client, one, 1);
    const proto::Ticket ticket = operate(Action::TRANSACTION_TICKET, "id").value().ticket();
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "id", "", ticket).ok());
    one = started(client);
    work(client, one, 1);
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "id", "", ticket).error().is(ErrorCode::kFailedPrecondition));
    EXPECT_EQ(end(client, one, true), Code::kNone);
}

TEST_P(KafkaTransactions, AnIdItsTopicsAndItsGroupsNeedPermission) {
    set_users({"root:prn::*,READ_UPDATE",
               "ann:prn::/scope:kafka/stream:out,READ_UPDATE;prn::/scope:kafka/stream:in,READ;prn::/scope:kafka/"
               "reader-group:g,READ",
               "bob:prn::/scope:kafka/stream:out,READ_UPDATE", "eve:prn::/scope:kafka/*,READ"});
    Client& root = begin_with_topics("root");
    Client& ann = connect_as("ann");
    Transactor one = started(ann);
    work(ann, one, 1);
    EXPECT_EQ(add(ann, one, "in", {0}), Code::kTopicAuthorizationFailed);
    EXPECT_EQ(add_group(ann, one, "other"), Code::kGroupAuthorizationFailed);

    Client& bob = connect_as("bob");
    Transactor thief = one;
    EXPECT_EQ(init(bob, thief), Code::kTransactionalIdAuthorizationFailed);
    EXPECT_EQ(add(bob, thief, "out", {0}), Code::kTransactionalIdAuthorizationFailed);
    EXPECT_EQ(end(bob, thief, false), Code::kTransactionalIdAuthorizationFailed);
    EXPECT_EQ(send_offset(bob, thief, 9), Code::kGroupAuthorizationFailed);
    EXPECT_EQ(described(bob).error_code, Code::kTransactionalIdAuthorizationFailed);
    EXPECT_THAT(listed(bob), IsEmpty());
    EXPECT_THAT(listed(root), ElementsAre("id Ongoing"));
    Transactor fresh{"fresh"};
    for (const char* user : {"eve", "shop:bob"})
        EXPECT_EQ(init(connect_as(user), fresh), Code::kTransactionalIdAuthorizationFailed);
    EXPECT_EQ(operate(Action::LIST_TRANSACTIONS, "", "bob").value().transactions_size(), 0);
    EXPECT_EQ(operate(Action::LIST_TRANSACTIONS, "", "ann").value().transactions(0).user(), "ann");
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "id", "bob").error().is(ErrorCode::kPermissionDenied));

    // The data port takes a step only with a node's token.
    EXPECT_TRUE(std::holds_alternative<wire::AuthTokenCheckFailed>(send_steps({})));
    EXPECT_EQ(end(ann, one, true), Code::kNone);
    expect_done(root, {"1"});
}

TEST_P(KafkaTransactions, ARuleLetsAUserTakeAnIdOverAndKeepsItFromOthers) {
    const std::string writes = "prn::/scope:kafka/stream:out,READ_UPDATE;";
    const std::string ids = "prn::/scope:kafka/transactional-id:";
    std::vector<std::string> users{"root:prn::*,READ_UPDATE",
                                   "old:" + writes,
                                   "red:" + writes + ids + "red:*,READ_UPDATE",
                                   "barred:" + ids + "id,NONE;prn::*,READ_UPDATE",
                                   "eve:" + ids + "*,READ",
                                   "any:" + ids + "*,READ_UPDATE"};
    set_users(users);
    Client& root = begin_with_topics("root");
    constexpr Code kRefused = Code::kTransactionalIdAuthorizationFailed;
    Transactor claim{"id"};
    for (const char* user : {"red", "barred", "eve"}) EXPECT_EQ(init(connect_as(user), claim), kRefused) << user;
    started(connect_as("red"), "red:1");

    Client& before = connect_as("old");
    Transactor unused{"red:2"};
    EXPECT_EQ(init(before, unused), kRefused);
    started(before);
    users.push_back("new:prn::/scope:kafka/stream:out,APPEND;" + ids + "i*,READ_UPDATE");
    set_users(users);
    Transactor first = started(before);
    ASSERT_EQ(add(before, first, "out", {0}), Code::kNone);
    EXPECT_TRUE(operate(Action::ABORT_TRANSACTION, "id", "barred").error().is(ErrorCode::kPermissionDenied));
    EXPECT_EQ(described(connect_as("eve")).transaction_state, "Ongoing");
    Client& renamed = connect_as("new");
    Transactor second = started(renamed);
    EXPECT_EQ(end(before, first, true), kRefused);
    EXPECT_EQ(init(before, claim), kRefused);
    ASSERT_EQ(add(renamed, second, "out", {0}), Code::kNone);
    ASSERT_EQ(write(renamed, second, "out", 0, "v"), Code::kNone);
    EXPECT_THAT(listed(renamed), ElementsAre("id Ongoing"));
    EXPECT_EQ(end(renamed, second, true), Code::kNone);
    started(root);
}

TEST_P(KafkaTransactions, APartAbortsOnlyWhatEveryCoordinatorDenies) {
    asks_as_operator_ = true;
    Client& client = begin_with_topics();
    Transactor slow = started(client, "slow", 3'600'000);
    work(client, slow, 1);
    // No coordinator has sent this begin.
    Transactor lost = started(client, "lost");
    const groups::TransactionMarker begin{groups::MarkerType::kBegin,
                                          {described(client, "lost").producer_id, 0},
                                          1,
                                          1min,
                                          "kafka",
                                          {{"out", 0, "kafka/out/0.#epoch.0"}, {.name = "g"}}};
    ASSERT_TRUE(std::holds_alternative<wire::SegmentRead>(send_steps(groups::encode_marker(begin))));
    ASSERT_EQ(write(client, lost, "out", 0, "lost"), Code::kNone);
    ASSERT_EQ(send_offset(client, lost, 9), Code::kNone);

    const ContainerId coordinator = groups::container_of_group({"kafka", "slow", true}, kContainers);
    for (const bool serves : {false, true}) {
        store().serve(coordinator, serves);
        world_.run_for(11min);
    }
    Client& later = connect();
    EXPECT_EQ(end(later, slow, true), Code::kNone);
    expect_done(later, {"1"});
}

// A transactional producer would never find its coordinator again.
TEST_P(KafkaTransactions, AServerThatStillStartsGivesNoMetadata) {
    options_.cluster = [] {
        return topic_service::ClusterMap{"test", 7, {}, std::vector(kContainers, topic_service::kNoBroker)};
    };
    start();
    Client& client = connect();
    client.send(MetadataRequest{});
    EXPECT_TRUE(ends(client));
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaTransactions, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::kafka::testing
