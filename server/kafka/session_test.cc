// SPDX-License-Identifier: Apache-2.0
//
// The connection's rules: versions, bad frames, the order of requests, and its end.
#include "common/telemetry/metrics.h"
#include "server/kafka/testing/rig/port_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::testing {
namespace {

class KafkaSession : public PortTest {
protected:
    KafkaSession() { start(); }

    // The first batch expands on the blocking pool, while the small ones behind it could be admitted at once.
    bool keeps_order_behind_a_large_batch(const std::string& topic) {
        Client& client = connect();
        EXPECT_EQ(create(client, topic).error_code, Code::kNone);
        Values sent{"first"};
        EXPECT_EQ(produce(client, topic, batch_of(sent)).error_code, Code::kNone);
        for (int i = 0; i < 6; ++i) {
            sent.push_back(std::string(i == 0 ? 2 << 20 : 1, 'v') + std::to_string(i));
            client.send(produce_request(topic, 0, batch_of({sent.back()}, {.compression = Compression::kZstd})));
        }
        bool in_order = true;
        for (int i = 1; i <= 6; ++i) in_order = acknowledgement(client).base_offset == i && in_order;
        return in_order && read_all(client, topic) == sent;
    }

    // Cuts the power the moment that each acknowledgement arrives.
    bool survives_power_cuts(const std::string& topic) {
        EXPECT_EQ(create(connect(), topic).error_code, Code::kNone);
        Values acknowledged;
        for (int round = 0; round < 3; ++round) {
            Client& client = connect();
            EXPECT_EQ(look_up(client, topic).error_code, Code::kNone);
            node_.disk().stall(2s);
            acknowledged.push_back(std::to_string(round));
            EXPECT_EQ(produce(client, topic, batch_of({acknowledged.back()})).error_code, Code::kNone);
            node_.crash();
            stop();
            start();
        }
        return read_all(connect(), topic) == acknowledged;
    }
};

TEST_P(KafkaSession, AdvertisesWhatItServes) {
    Client& client = connect();
    const auto ranges = call<ApiVersionsResponse>(client, ApiVersionsRequest{"test", "1"}).api_keys;
    for (const CallInfo& info : calls()) {
        const auto range = std::ranges::find(ranges, info.call, &ApiVersionsResponse::Range::api_key);
        if (range != ranges.end()) {
            EXPECT_EQ(range->min_version, info.first_advertised()) << info.name;
            EXPECT_EQ(range->max_version, info.last_version) << info.name;
        }
        // A body of zeros is a request with empty lists in every version that is not flexible.
        if (info.first_version >= info.first_flexible || info.call == Call::kProduce) continue;
        ByteBuffer frame;
        BigEndianWriter header{frame};
        header.i32(static_cast<int>(info.call) << 16 | info.first_version);
        frame.append(ByteBuffer(64, std::byte{0}));
        Client& other = connect();
        other.send_frame(frame);
        EXPECT_EQ(ends(other), range == ranges.end()) << info.name;
    }
}

TEST_P(KafkaSession, TellsANewerClientWhichVersionToUse) {
    Client& client = connect();
    client.send_frame(from_hex("0012 0063 00000005 ffff 00 ffffff"));
    const Bytes reply = world_.run([&] { return client.receive_frame(); }).value();
    EXPECT_EQ(to_hex(reply), "00000005002300000001001200000004");
    EXPECT_EQ(call<ApiVersionsResponse>(client, ApiVersionsRequest{}, 0).error_code, Code::kNone);
}

TEST_P(KafkaSession, AnswersEarlierRequestsBeforeABadFrameEndsTheConnection) {
    ASSERT_EQ(create(connect(), "t").error_code, Code::kNone);
    std::int64_t offset = 0;
    // Too short; an unknown call; Produce 2; a Produce and a Metadata that end early.
    for (const char* bad : {"", "0003", "7000 0000 00000001 ffff", "0000 0002 00000001 ffff",
                            "0000 0003 00000001 ffff ffff 0001", "0003 0001 00000001 ffff 7fffffff"}) {
        Client& client = connect();
        client.send(produce_request("t", 0, batch_of({"before"})));
        client.send_frame(from_hex(bad));
        client.send(produce_request("t", 0, batch_of({"after"})));
        EXPECT_EQ(acknowledgement(client).base_offset, offset++) << bad;
        EXPECT_TRUE(ends(client)) << bad;
    }
    EXPECT_EQ(read_all(connect(), "t"), Values(6, "before"));
    Client& client = connect();
    client.connection().send(from_hex("7fffffff"));
    EXPECT_TRUE(ends(client));
}

TEST_P(KafkaSession, KeepsAProducersOrderWhileABatchExpands) {
    EXPECT_TRUE(keeps_order_behind_a_large_batch("t"));
    const sim::ScopedMutant mutant{"kafka.produce_out_of_turn"};
    EXPECT_FALSE(keeps_order_behind_a_large_batch("u"));
}

TEST_P(KafkaSession, AcknowledgesOnlyWhatSurvivesAPowerCut) {
    EXPECT_TRUE(survives_power_cuts("t"));
    const sim::ScopedMutant mutant{"kafka.acknowledge_before_sync"};
    EXPECT_FALSE(survives_power_cuts("u"));
}

TEST_P(KafkaSession, AdmitsRequestsInFlightWithoutWaitingForASync) {
    Client& client = connect();
    ASSERT_EQ(create(client, "t", 8).error_code, Code::kNone);
    const auto admitted = [] { return telemetry::counter("millrace_kafka_produced_records_total", "").value(); };
    const std::uint64_t before = admitted();
    node_.disk().stall(3s);
    for (int i = 0; i < 24; ++i) client.send(produce_request("t", i % 8, batch_of({std::to_string(i)})));
    client.send(fetch_request("t", 7, 0));
    world_.run_for(2s);
    EXPECT_EQ(admitted() - before, 24u);
    for (int i = 0; i < 24; ++i) EXPECT_EQ(acknowledgement(client).base_offset, i / 8);
    EXPECT_EQ(receive<FetchResponse>(client).responses.at(0).partitions.at(0).high_watermark, 3);
}

TEST_P(KafkaSession, StoresAllThatAProducerWithoutAcknowledgementsSentBeforeItLeft) {
    ASSERT_EQ(create(connect(), "t").error_code, Code::kNone);
    pause_containers(true);
    Client& client = connect();
    Values sent;
    for (int i = 0; i < 100; ++i) {
        ProduceRequest request = produce_request("t", 0, batch_of({sent.emplace_back(std::to_string(i))}));
        request.acks = 0;
        client.send(request);
    }
    world_.run([&] { return client.connection().close_after_drain(Deadline::never()); });
    pause_containers(false);
    world_.run_for(5s);
    EXPECT_EQ(read_all(connect(), "t"), sent);

    Client& other = connect();
    ProduceRequest refused = produce_request("missing", 0, batch_of({"v"}));
    refused.acks = 0;
    other.send(refused);
    EXPECT_TRUE(ends(other));
}

TEST_P(KafkaSession, ForgetsAWaitingFetchWhenItsConnectionEnds) {
    ASSERT_EQ(create(connect(), "t", 8).error_code, Code::kNone);
    const telemetry::Gauge& open = telemetry::gauge("millrace_kafka_connections_count", "");
    const double before = open.value();
    Client& client = connect();
    client.send(fetch_request("t", 3, 0, 60'000));
    world_.run_for(1s);
    EXPECT_EQ(open.value(), before + 1);
    world_.run([&] { return client.close(); });
    world_.run_for(1s);
    EXPECT_EQ(open.value(), before);
}

TEST_P(KafkaSession, AcknowledgesWhatItCommitsWhileItStops) {
    Client& client = connect();
    ASSERT_EQ(create(client, "t").error_code, Code::kNone);
    connect().send(fetch_request("t", 0, 0, 60'000));
    node_.disk().stall(3s);
    client.send(produce_request("t", 0, batch_of({"last"})));
    std::optional<Result<ProduceResponse>> reply;
    world_.spawn([&]() -> Task<void> { reply = co_await client.receive<ProduceResponse>(); });
    world_.run_for(1s);
    const MonotonicTime began = world_.now();
    stop();
    EXPECT_LT(world_.now() - began, 10s);
    ASSERT_TRUE(reply && *reply);
    EXPECT_EQ(reply->value().responses.at(0).partition_responses.at(0).base_offset, 0);
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaSession, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::kafka::testing
