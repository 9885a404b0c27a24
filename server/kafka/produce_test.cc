// SPDX-License-Identifier: Apache-2.0
//
// Tests how a topic's settings and a scope's rate affect a producer's batches, and requests that arrive together.
#include "common/kafka/batch_builder.h"
#include "common/telemetry/metrics.h"
#include "server/kafka/testing/rig/port_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::testing {
namespace {

class KafkaProduce : public PortTest {
protected:
    // Sends the values as a producer without idempotence does, and repeats the unanswered ones on a new connection.
    // Returns the number of connections.
    int send_all(const Values& values, std::size_t in_flight_max) {
        int connections = 0;
        for (std::size_t acknowledged = 0; acknowledged < values.size() && connections < 100; ++connections) {
            Client& client = connect();
            for (std::deque<MonotonicTime> sent; acknowledged < values.size(); ++acknowledged, sent.pop_front()) {
                while (sent.size() < std::min(in_flight_max, values.size() - acknowledged)) {
                    client.send(produce_request("t", 0, batch_of({values[acknowledged + sent.size()]})));
                    sent.push_back(world_.now());
                }
                const auto reply = world_.run([&client] { return client.receive<ProduceResponse>(); }, 20min);
                EXPECT_LT(world_.now() - sent.front(), 30s) << "the producer has given up";
                if (!reply) break;
                EXPECT_EQ(reply->responses.at(0).partition_responses.at(0).error_code, Code::kNone);
            }
        }
        return connections;
    }
    void expect_each_once(std::size_t in_flight_max, const ::testing::Matcher<int>& connections) {
        limits_ = "kafka write=50KB/s\n";
        start();
        ASSERT_EQ(create(connect(), "t").error_code, Code::kNone);
        Values values;
        for (char letter = 'a'; letter <= 'z'; ++letter) values.emplace_back(150'000, letter);
        const MonotonicTime began = world_.now();
        EXPECT_THAT(send_all(values, in_flight_max), connections);
        EXPECT_THAT(world_.now() - began, ::testing::AllOf(::testing::Gt(70s), ::testing::Lt(80s)));
        world_.run_for(1min);
        EXPECT_TRUE(read_all(connect(), "t") == values);
    }

    // The network then delivers most requests that are sent together in one piece.
    void start_unscattered() {
        world_.network().options().scatter_one_in = 0;
        start();
    }
    Values stored_behind_a_refusal(const std::string& topic) {
        Client& client = connect();
        create(client, topic);
        const auto numbered = [](std::int32_t sequence) {
            return batch_of({std::to_string(sequence)},
                            {.producer_id = 9, .producer_epoch = 0, .base_sequence = sequence});
        };
        EXPECT_EQ(produce(client, topic, numbered(5)).error_code, Code::kNotLeaderOrFollower);
        for (int round = 0; round < 2; ++round) {
            for (const std::int32_t sequence : {4, 5}) client.send(produce_request(topic, 0, numbered(sequence)));
            for (int i = 0; i < 2; ++i) acknowledgement(client);
        }
        return read_all(client, topic);
    }
};

TEST_P(KafkaProduce, RequestsThatArriveTogetherGetTheirOwnAnswers) {
    start_unscattered();
    Client& client = connect();
    for (const char* topic : {"t", "u"}) create(client, topic, 4, {{"max.message.bytes", "200"}});
    std::vector<std::pair<Code, std::int64_t>> expected;
    std::map<std::pair<std::string, std::int32_t>, Values> stored;
    Random& random = world_.random();
    for (int i = 0; i < 300; ++i) {
        const std::string topic = random.one_in(20) ? "missing" : random.one_in(2) ? "t" : "u";
        const std::string value = random.one_in(10) ? std::string(200, 'v') : std::to_string(i);
        ProduceRequest request = produce_request(topic, i % 4, batch_of({value}));
        if (topic == "missing" || value.size() == 200) {
            expected.emplace_back(topic == "missing" ? Code::kUnknownTopicOrPartition : Code::kMessageTooLarge, -1);
        } else {
            Values& values = stored[{topic, i % 4}];
            if (random.one_in(20)) request.acks = 0;
            if (request.acks != 0) expected.emplace_back(Code::kNone, std::ssize(values));
            values.push_back(value);
        }
        client.send(request, random.one_in(20) ? 7 : kNewest);
    }
    for (const auto& one : expected) {
        const auto answer = acknowledgement(client);
        EXPECT_EQ(std::pair(answer.error_code, answer.base_offset), one);
    }
    for (const auto& [where, values] : stored) EXPECT_EQ(read_all(client, where.first, where.second), values);
}

TEST_P(KafkaProduce, ABatchDoesNotOvertakeARefusedOneThatArrivedWithIt) {
    start_unscattered();
    for (const char* topic : {"a", "b", "c", "d"}) EXPECT_EQ(stored_behind_a_refusal(topic), (Values{"4", "5"}));
    const sim::ScopedMutant mutant{"kafka.follower_is_oldest"};
    int losses = 0;
    for (int i = 0; i < 10; ++i) losses += stored_behind_a_refusal("t" + std::to_string(i)) == Values{"5"} ? 1 : 0;
    EXPECT_GT(losses, 0);
}

TEST_P(KafkaProduce, HundredsOfSmallRequestsShareASyncButNoMore) {
    limits_ = "kafka write=10MB/s\n";
    start_unscattered();
    Client& client = connect();
    create(client, "t", 8);
    const telemetry::Counter& admitted = telemetry::counter("millrace_kafka_produced_records_total", "");
    const std::uint64_t before = admitted.value();
    node_.disk().stall(3s);
    for (int i = 0; i < 1000; ++i) client.send(produce_request("t", i % 8, batch_of({"v"})));
    world_.run_for(2s);
    EXPECT_THAT(admitted.value() - before, ::testing::AllOf(::testing::Ge(512u), ::testing::Lt(768u)));
    for (int i = 0; i < 1000; ++i) EXPECT_EQ(acknowledgement(client).base_offset, i / 8);
}

TEST_P(KafkaProduce, ARateCountsEachOfTheRequestsThatArriveTogether) {
    limits_ = "kafka write=1KB/s\n";
    start_unscattered();
    Client& client = connect();
    create(client, "t");
    for (int i = 0; i < 40; ++i) client.send(produce_request("t", 0, batch_of({std::string(180, 'v')})));
    const MonotonicTime began = world_.now();
    for (int i = 0; i < 40; ++i) EXPECT_EQ(acknowledgement(client).base_offset, i);
    EXPECT_THAT(world_.now() - began, ::testing::AllOf(::testing::Gt(8s), ::testing::Lt(10s)));
}

TEST_P(KafkaProduce, ARateOnlySlowsAProducerWithFewRequestsInFlight) { expect_each_once(5, 1); }

TEST_P(KafkaProduce, ARateStoresNoBatchAfterItsProducersTimeout) { expect_each_once(1000, ::testing::Le(5)); }

TEST_P(KafkaProduce, ARateStoresNoBatchOfAProducerThatHasLeft) {
    limits_ = "kafka write=10KB/s\n";
    start();
    Client& client = connect();
    ASSERT_EQ(create(client, "t").error_code, Code::kNone);
    const ProduceRequest request = produce_request("t", 0, batch_of({std::string(100'000, 'v')}));
    EXPECT_NEAR(call<ProduceResponse>(client, request).throttle_time_ms, 9000, 100);
    for (int i = 0; i < 2; ++i) client.send(request);
    world_.run_for(2s);
    world_.run([&client] { return client.close(); });
    world_.run_for(1min);
    EXPECT_EQ(read_all(connect(), "t").size(), 1u);
}

TEST_P(KafkaProduce, NamesTheRecordsThatMakeItRefuseABatch) {
    start();
    Client& client = connect();
    create(client, "t", 1, {{"cleanup.policy", "compact"}, {"message.timestamp.after.max.ms", "1000"}});
    // The larger batch is walked on the pool.
    for (const std::size_t value_bytes : {1, 300'000}) {
        ByteBuffer batch;
        BatchBuilder builder{batch, {.compression = Compression::kLz4}};
        for (int i = 0; i < 5; ++i)
            builder.append(i == 3 ? INT64_MAX / 2 : 0, i == 1 ? std::nullopt : std::optional{as_bytes("key")},
                           as_bytes(std::string(value_bytes, 'v')));
        builder.finish();
        const auto errors = produce(client, "t", Bytes{std::move(batch)}).record_errors;
        ASSERT_EQ(errors.size(), 2u);
        EXPECT_EQ(errors[0].batch_index, 1);
        EXPECT_EQ(errors[1].batch_index, 3);
        EXPECT_THAT(errors[1].batch_index_error_message.value_or(""), ::testing::HasSubstr("timestamp"));
    }
    EXPECT_EQ(produce(client, "t", batch_of(Values(2000))).record_errors.size(), 1024u);
    EXPECT_EQ(list_offset(client, "t", kLatestOffset).offset, 0);
}

TEST_P(KafkaProduce, CompressesPlainBatchesAsTheTopicSays) {
    start();
    Client& client = connect();
    const Values values{"tiny", std::string(50'000, 'a'), std::string(200'000, 'b')};
    for (const char* type : {"gzip", "snappy", "lz4", "zstd"}) {
        create(client, type, 1, {{"compression.type", type}});
        for (const std::string& value : values) produce(client, type, batch_of({value}));
        EXPECT_TRUE(read_all(client, type) == values);
        EXPECT_LT(fetch(client, fetch_request(type, 0, 0)).records.parts.at(0).size(), 25'000u);
    }
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaProduce, ::testing::Values(3));

}  // namespace
}  // namespace millrace::kafka::testing
