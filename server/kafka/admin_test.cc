// SPDX-License-Identifier: Apache-2.0
//
// The calls that show, create, change and delete topics.
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

class KafkaAdmin : public PortTest {
protected:
    Values topic_names(Client& client) {
        Values names;
        for (const auto& topic : call<MetadataResponse>(client, MetadataRequest{}).topics) names.push_back(*topic.name);
        return names;
    }
    DescribeConfigsResponse::Config setting(Client& client, const std::string& name) {
        const DescribeConfigsRequest request{{{ResourceType::kTopic, "t", Values{name}}}};
        return call<DescribeConfigsResponse>(client, request).results.at(0).configs.at(0);
    }
    Code change(Client& client, IncrementalAlterConfigsRequest::Config config, const std::string& topic = "t") {
        const IncrementalAlterConfigsRequest request{{{ResourceType::kTopic, topic, {std::move(config)}}}};
        return call<IncrementalAlterConfigsResponse>(client, request).responses.at(0).error_code;
    }
    DeleteRecordsResponse::Partition delete_before(Client& client, std::int64_t offset) {
        return call<DeleteRecordsResponse>(client, DeleteRecordsRequest{{{"t", {{0, offset}}}}})
            .topics.at(0)
            .partitions.at(0);
    }
};

TEST_P(KafkaAdmin, DescribesPartitionsInPagesOfAnySize) {
    options_.partitions = 2;
    start();
    Client& client = connect();
    for (const char* name : {"b", "a"}) look_up(client, name, true);
    for (std::int32_t limit = 1; limit <= 5; ++limit) {
        DescribeTopicPartitionsRequest request{{}, limit};
        std::string seen;
        int pages = 0;
        for (; pages < 9 && (pages == 0 || request.cursor); ++pages) {
            const auto page = call<DescribeTopicPartitionsResponse>(client, request);
            for (const auto& topic : page.topics) {
                for (const auto& one : topic.partitions) seen += *topic.name + std::to_string(one.partition_index);
            }
            request.cursor = page.next_cursor;
        }
        EXPECT_EQ(seen, "a0a1b0b1");
        EXPECT_EQ(pages, (3 + limit) / limit);
    }
    const auto missing = call<DescribeTopicPartitionsResponse>(client, DescribeTopicPartitionsRequest{{{"c"}}});
    EXPECT_EQ(missing.topics.at(0).error_code, Code::kUnknownTopicOrPartition);
}

TEST_P(KafkaAdmin, ListsOffsetsInTheFirstVersion) {
    start();
    Client& client = connect();
    look_up(client, "t", true);
    call<ProduceResponse>(client, produce_request("t", 0, batch_of({"a", "b"})));
    const auto offsets = [&](std::int64_t timestamp) {
        const ListOffsetsRequest request{.topics = {{"t", {{.timestamp = timestamp}}}}};
        return call<ListOffsetsResponse>(client, request, 0).topics.at(0).partitions.at(0).old_style_offsets;
    };
    EXPECT_EQ(offsets(kEarliestOffset), std::vector<std::int64_t>{0});
    EXPECT_EQ(offsets(kLatestOffset), std::vector<std::int64_t>{2});
    EXPECT_EQ(offsets(INT64_MAX), std::vector<std::int64_t>{2});
}

TEST_P(KafkaAdmin, CreatesATopicOnFirstUseOnlyIfAsked) {
    options_.partitions = 3;
    start();
    Client& client = connect();
    EXPECT_EQ(topic_names(client), Values{});
    EXPECT_EQ(look_up(client, "a_b").error_code, Code::kUnknownTopicOrPartition);
    const MetadataResponse::Topic made = look_up(client, "a_b", true);
    ASSERT_EQ(made.partitions.size(), 3u);
    EXPECT_EQ(made.partitions[2].leader_id, 7);
    EXPECT_EQ(made.partitions[2].isr_nodes, std::vector{7});
    EXPECT_EQ(topic_names(client), Values{"a_b"});
    for (const char* name : {"a.b", "", "..", "a/b", "\xff"})
        EXPECT_EQ(look_up(client, name, true).error_code, Code::kInvalidTopicException) << name;

    const MetadataRequest by_id{
        std::vector<MetadataRequest::Topic>{{made.topic_id}, {made.topic_id, ""}, {{std::byte{1}}}}};
    const auto found = call<MetadataResponse>(client, by_id);
    ASSERT_EQ(found.topics.size(), 2u);
    EXPECT_EQ(found.topics[0].error_code, Code::kUnknownTopicId);
    EXPECT_EQ(found.topics[1].name, "a_b");
    EXPECT_EQ(found.brokers.at(0).rack, "east");
    EXPECT_EQ(call<DescribeClusterResponse>(client, DescribeClusterRequest{}).cluster_id, "test");

    stop();
    options_.creates_topics = false;
    options_.cluster = [] {
        return topic_service::ClusterMap{"test", 7, {{7, {"server", 9092}}}, std::vector(kContainers, 8)};
    };
    start();
    EXPECT_EQ(look_up(connect(), "c", true).error_code, Code::kUnknownTopicOrPartition);
    EXPECT_EQ(look_up(connect(), "a_b").partitions.at(0).error_code, Code::kLeaderNotAvailable);
}

TEST_P(KafkaAdmin, NamesNoLeaderOnceToAClientThatStaysAtTheFormerOne) {
    const auto leader = std::make_shared<std::int32_t>(7);
    options_.cluster = [leader] {
        return topic_service::ClusterMap{
            "test", 7, {{7, {"server", 9092}}, {8, {"other", 9092}}}, std::vector(kContainers, *leader)};
    };
    start();
    Client& client = connect();
    create(client, "t", 2);
    serve_containers(false);
    const auto told = [this](Client& asker, std::size_t index = 0) {
        return look_up(asker, "t").partitions.at(index).leader_id;
    };
    for (const bool writes : {false, true}) {
        const auto insist = [&](std::chrono::seconds pause) {
            for (const auto wait : {60s, pause}) {
                world_.run_for(wait);
                EXPECT_EQ(writes ? produce(client, "t", batch_of({"a"})).error_code
                                 : fetch(client, fetch_request("t", 0, 0)).error_code,
                          Code::kNotLeaderOrFollower);
            }
        };
        *leader = 7;
        insist(4s);
        EXPECT_EQ(told(client), 7);
        *leader = 8;
        insist(1s);
        EXPECT_EQ(told(client), 8);
        insist(4s);
        EXPECT_EQ(told(connect()), 8);
        EXPECT_EQ(told(client), -1);
        EXPECT_EQ(told(client), 8);
        insist(4s);
        EXPECT_EQ(told(client, 1), 8);
    }
}

TEST_P(KafkaAdmin, RefusesABadTopicAndCreatesNothing) {
    start();
    Client& client = connect();
    const std::vector<std::pair<CreateTopicsRequest::Topic, Code>> cases{
        {{"a b"}, Code::kInvalidTopicException},
        {{"t", 0}, Code::kInvalidPartitions},
        {{"t", 1'000'000}, Code::kInvalidPartitions},
        {{"t", 1, 0}, Code::kInvalidReplicationFactor},
        {{"t", 1, 1, {{0, {7}}}}, Code::kInvalidRequest},
        {{"t", -1, -1, {{1, {7}}}}, Code::kInvalidReplicaAssignment},
        {{"t", 1, 1, {}, {{"retension.ms", "1"}}}, Code::kInvalidConfig},
        {{"t", 1, 1, {}, {{"retention.ms", "soon\xff"}}}, Code::kInvalidConfig},
        {{"t", 1, 1, {}, {{"retention.ms"}}}, Code::kInvalidConfig},
    };
    for (const auto& [topic, code] : cases) {
        const auto refusal = call<CreateTopicsResponse>(client, CreateTopicsRequest{{topic}}).topics.at(0);
        EXPECT_EQ(refusal.error_code, code);
        EXPECT_NE(refusal.error_message.value_or(""), "");
    }
    EXPECT_EQ(call<CreateTopicsResponse>(client, CreateTopicsRequest{{{"t"}, {"t"}}}).topics.at(0).error_code,
              Code::kInvalidRequest);
    const CreateTopicsRequest trial{{{"t", -1, -1, {{1, {7}}, {0, {7}}}}}, 0, true};
    EXPECT_EQ(call<CreateTopicsResponse>(client, trial).topics.at(0).num_partitions, 2);
    EXPECT_EQ(topic_names(client), Values{});
    EXPECT_EQ(create(client, "t").error_code, Code::kNone);
    EXPECT_EQ(create(client, "t").error_code, Code::kTopicAlreadyExists);
}

TEST_P(KafkaAdmin, StartsATopicThatIsMadeAgainFromNothing) {
    start();
    Client& client = connect();
    const TopicId first = look_up(client, "t", true).topic_id;
    ASSERT_EQ(produce(client, "t", batch_of({"old"})).error_code, Code::kNone);
    Client& consumer = connect();
    consumer.send(fetch_request("t", 0, 1, 50'000));
    world_.run_for(1s);
    for (const Code code : {Code::kNone, Code::kUnknownTopicOrPartition})
        EXPECT_EQ(call<DeleteTopicsResponse>(client, DeleteTopicsRequest{{"t"}}).responses.at(0).error_code, code);
    EXPECT_EQ(receive<FetchResponse>(consumer).responses.at(0).partitions.at(0).error_code,
              Code::kUnknownTopicOrPartition);
    EXPECT_EQ(produce(client, "t", batch_of({"lost"})).error_code, Code::kUnknownTopicOrPartition);
    ASSERT_EQ(create(client, "t").error_code, Code::kNone);
    EXPECT_EQ(produce(client, "t", batch_of({"new"})).base_offset, 0);
    EXPECT_EQ(read_all(client, "t"), Values{"new"});
    EXPECT_NE(look_up(client, "t").topic_id, first);
}

TEST_P(KafkaAdmin, AppliesAChangedSettingToTheNextBatch) {
    start();
    Client& client = connect();
    ASSERT_EQ(create(client, "t", 1, {{"retention.ms", "5000000"}}).error_code, Code::kNone);
    EXPECT_EQ(setting(client, "retention.ms").value, "5000000");
    EXPECT_EQ(setting(client, "max.message.bytes").config_source, ConfigSource::kDefault);
    const Bytes batch = batch_of({std::string(500, 'v')});
    EXPECT_EQ(produce(client, "t", batch).error_code, Code::kNone);
    EXPECT_EQ(change(client, {"max.message.bytes", ConfigOperation::kSet, "100"}), Code::kNone);
    EXPECT_EQ(produce(client, "t", batch).error_code, Code::kMessageTooLarge);
    EXPECT_EQ(change(client, {"max.message.bytes", ConfigOperation::kDelete}), Code::kNone);
    EXPECT_EQ(produce(client, "t", batch).error_code, Code::kNone);
    EXPECT_EQ(change(client, {"colour", ConfigOperation::kDelete}), Code::kNone);
    EXPECT_EQ(change(client, {"cleanup.policy", ConfigOperation::kAppend, "compact"}), Code::kNone);
    EXPECT_EQ(setting(client, "cleanup.policy").value, "delete,compact");
    EXPECT_EQ(change(client, {"retention.ms", ConfigOperation::kAppend, "1"}), Code::kInvalidConfig);
    EXPECT_EQ(change(client, {"retention.ms", ConfigOperation{9}, "1"}), Code::kInvalidRequest);
    EXPECT_EQ(change(client, {"retention.ms", ConfigOperation::kSet, "1"}, "u"), Code::kUnknownTopicOrPartition);

    const AlterConfigsRequest replace{
        {{ResourceType::kTopic, "t", {{"segment.ms", "9"}}}, {ResourceType::kBroker, "7"}}};
    const auto outcomes = call<AlterConfigsResponse>(client, replace).responses;
    EXPECT_EQ(outcomes.at(0).error_code, Code::kNone);
    EXPECT_EQ(outcomes.at(1).error_code, Code::kInvalidRequest);
    EXPECT_EQ(setting(client, "segment.ms").config_source, ConfigSource::kTopic);
    EXPECT_EQ(setting(client, "retention.ms").value, "-1");
    const DescribeConfigsRequest of_node{{{ResourceType::kBroker, "7", Values{"num.partitions"}}}};
    EXPECT_EQ(call<DescribeConfigsResponse>(client, of_node).results.at(0).configs.at(0).value, "1");
}

TEST_P(KafkaAdmin, DeletesRecordsUpToAnOffsetInsideABatch) {
    start();
    Client& client = connect();
    ASSERT_EQ(create(client, "t", 2).error_code, Code::kNone);
    ASSERT_EQ(produce(client, "t", batch_of({"a", "b", "c", "d"})).error_code, Code::kNone);
    const auto sizes =
        call<DescribeLogDirsResponse>(client, DescribeLogDirsRequest{}).results.at(0).topics.at(0).partitions;
    EXPECT_GT(sizes.at(0).partition_size, sizes.at(1).partition_size);
    for (const std::int64_t offset : {5, -2})
        EXPECT_EQ(delete_before(client, offset).error_code, Code::kOffsetOutOfRange);
    EXPECT_EQ(delete_before(client, 2).low_watermark, 2);
    EXPECT_EQ(delete_before(client, 1).low_watermark, 2);
    EXPECT_EQ(list_offset(client, "t", kEarliestOffset).offset, 2);
    EXPECT_EQ(fetch(client, fetch_request("t", 0, 1)).error_code, Code::kOffsetOutOfRange);
    EXPECT_EQ(records_of(fetch(client, fetch_request("t", 0, 2)))->at(0).value, "c");
    EXPECT_EQ(delete_before(client, kLatestOffset).low_watermark, 4);
    ASSERT_EQ(change(client, {"cleanup.policy", ConfigOperation::kSet, "compact"}), Code::kNone);
    EXPECT_EQ(delete_before(client, 4).error_code, Code::kPolicyViolation);
}

TEST_P(KafkaAdmin, ShowsTheFactorThatAToolHasSetAndTheNodesThatAreUp) {
    using Ids = std::vector<std::int32_t>;
    const auto cluster = std::make_shared<topic_service::ClusterMap>(topic_service::ClusterMap{
        "test", 7, {{7, {"server", 9092}}, {5, {"b", 9092}}, {9, {"c", 9092}}}, Ids(kContainers, 7), {}, 3});
    options_.cluster = [cluster] { return *cluster; };
    start();
    Client& client = connect();
    const auto made =
        call<CreateTopicsResponse>(client, CreateTopicsRequest{{{"t", 2, 2}, {"usual"}, {"many", 1, 9}}}).topics;
    EXPECT_EQ((Ids{made.at(0).replication_factor, made.at(1).replication_factor, made.at(2).replication_factor}),
              (Ids{2, 3, 3}));
    EXPECT_EQ(look_up(client, "t").partitions.at(1).isr_nodes, (Ids{7, 9}));
    EXPECT_EQ(call<MetadataResponse>(client, MetadataRequest{}).controller_id, 5);

    const auto reassign = [&](std::vector<AlterPartitionReassignmentsRequest::Partition> partitions) {
        const AlterPartitionReassignmentsRequest request{0, {{"t", std::move(partitions)}}};
        return call<AlterPartitionReassignmentsResponse>(client, request).responses.at(0).partitions.at(0).error_code;
    };
    EXPECT_EQ(reassign({{0}}), Code::kNoReassignmentInProgress);
    EXPECT_EQ(reassign({{2, Ids{7}}}), Code::kUnknownTopicOrPartition);
    EXPECT_EQ(reassign({{0, Ids{7, 9}}}), Code::kNone);
    EXPECT_EQ(reassign({{0, Ids{7}}}), Code::kInvalidReplicaAssignment);
    for (const Ids& ids : {Ids{}, Ids{8}, Ids{7, 7, 7}, Ids{5, 9}})
        EXPECT_EQ(reassign({{0, ids}, {1, ids}}), Code::kInvalidReplicaAssignment);
    EXPECT_EQ(reassign({{0, Ids{5, 7, 9}}, {1, Ids{9, 5, 7}}}), Code::kNone);
    EXPECT_TRUE(call<ListPartitionReassignmentsResponse>(client, ListPartitionReassignmentsRequest{}).topics.empty());
    const ElectLeadersRequest election{0, std::vector<TopicPartitions>{{"t", {0}}}};
    EXPECT_EQ(
        call<ElectLeadersResponse>(client, election).replica_election_results.at(0).partition_result.at(0).error_code,
        Code::kElectionNotNeeded);
    const auto grow = [&](const Ids& ids) {
        const CreatePartitionsRequest request{{{"t", 3, std::vector{CreatePartitionsRequest::Assignment{ids}}}}};
        return call<CreatePartitionsResponse>(client, request).results.at(0).error_code;
    };
    EXPECT_EQ(grow({5, 7, 8}), Code::kInvalidReplicaAssignment);
    EXPECT_EQ(grow({5, 7, 9}), Code::kNone);

    cluster->nodes.pop_back();
    cluster->absent = {9};
    const MetadataResponse::Partition partition = look_up(client, "t").partitions.at(2);
    EXPECT_EQ(partition.replica_nodes, (Ids{7, 9, 5}));
    EXPECT_EQ(partition.isr_nodes, (Ids{7, 5}));
    EXPECT_EQ(partition.offline_replicas, Ids{9});
}

TEST_P(KafkaAdmin, KeepsTheDefaultsOfATopicsCreationApartFromItsOwnSettings) {
    options_.topic_defaults = {{"max.message.bytes", "3000000"}};
    start();
    look_up(connect(), "t", true);
    stop();
    options_.topic_defaults = {{"retention.ms", "1"}};
    start();
    Client& client = connect();
    const auto expect_limit = [&](const char* value, ConfigSource source) {
        EXPECT_EQ(setting(client, "max.message.bytes").value, value);
        EXPECT_EQ(setting(client, "max.message.bytes").config_source, source);
    };
    expect_limit("3000000", ConfigSource::kStaticBroker);
    EXPECT_EQ(produce(client, "t", batch_of({std::string(2'000'000, 'v')})).error_code, Code::kNone);
    change(client, {"max.message.bytes", ConfigOperation::kSet, "3000000"});
    expect_limit("3000000", ConfigSource::kTopic);
    change(client, {"max.message.bytes", ConfigOperation::kDelete});
    expect_limit("3000000", ConfigSource::kStaticBroker);
    change(client, {"max.message.bytes", ConfigOperation::kSet, "5"});
    expect_limit("5", ConfigSource::kTopic);
    call<AlterConfigsResponse>(client, AlterConfigsRequest{{{ResourceType::kTopic, "t"}}});
    expect_limit("3000000", ConfigSource::kStaticBroker);
    EXPECT_EQ(setting(client, "retention.ms").value, "-1");
}

TEST_P(KafkaAdmin, DeletesByAnIdOnlyTheTopicThatHadIt) {
    start();
    Client& client = connect();
    const TopicId id = create(client, "t").topic_id;
    EXPECT_EQ(look_up(client, "t").topic_id, id);
    const auto remove = [&](DeleteTopicsRequest::Topic topic) {
        return call<DeleteTopicsResponse>(client, DeleteTopicsRequest{.topics = {std::move(topic)}}).responses.at(0);
    };
    EXPECT_EQ(remove({"t", id}).error_code, Code::kInvalidRequest);
    EXPECT_EQ(remove({}).error_code, Code::kInvalidRequest);
    EXPECT_EQ(remove({.topic_id = id}).name, "t");
    ASSERT_EQ(create(client, "t").error_code, Code::kNone);
    EXPECT_EQ(remove({.topic_id = id}).error_code, Code::kUnknownTopicId);
    EXPECT_EQ(remove({"t"}).error_code, Code::kNone);
}

TEST_P(KafkaAdmin, CreatesNoneOfKafkasOwnTopicsByUse) {
    start();
    EXPECT_EQ(look_up(connect(), "__consumer_offsets", true).error_code, Code::kUnknownTopicOrPartition);
    EXPECT_EQ(topic_names(connect()), Values{});
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaAdmin, ::testing::Values(3));

}  // namespace
}  // namespace millrace::kafka::testing
