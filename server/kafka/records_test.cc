// SPDX-License-Identifier: Apache-2.0
//
// Produce, Fetch and ListOffsets, with the answers to bad input and to containers that are not there.
#include "common/kafka/batch_builder.h"
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::HasSubstr;

class KafkaRecords : public PortTest {
protected:
    static constexpr std::int32_t kPartitions = 8;

    KafkaRecords() {
        options_.memory_bytes = 32 << 20;
        start();
        client_ = &connect();
        EXPECT_EQ(create(*client_, "t", kPartitions).error_code, Code::kNone);
    }

    static FetchRequest fetch_of_all(std::int32_t max_wait_ms) {
        FetchRequest request = fetch_request("t", 0, 0, max_wait_ms);
        auto& partitions = request.topics[0].partitions;
        for (std::int32_t i = 1; i < kPartitions; ++i)
            partitions.push_back({.partition = i, .partition_max_bytes = 1 << 20});
        return request;
    }
    // Returns the number of records for each partition.
    static std::vector<std::size_t> counts_in(const FetchResponse& response) {
        std::vector<std::size_t> counts;
        for (const auto& partition : response.responses.at(0).partitions)
            counts.push_back(records_of(partition)->size());
        return counts;
    }
    void expect_refusal(const ProduceRequest& request, Code code, const std::string& words) {
        client_->send(request);
        const auto refusal = acknowledgement(*client_);
        EXPECT_EQ(refusal.error_code, code) << words;
        EXPECT_EQ(refusal.base_offset, -1);
        EXPECT_THAT(refusal.error_message.value_or(""), HasSubstr(words));
    }

    Client* client_ = nullptr;
};

Bytes rewritten(const Bytes& batch, const std::function<void(BatchHeader&)>& change) {
    BatchHeader header = read_batch_header(batch).value();
    change(header);
    ByteBuffer copy;
    copy.append(batch);
    write_batch_header(header, batch.view().subspan(kBatchHeaderBytes), copy.mutable_view());
    return Bytes{std::move(copy)};
}

TEST_P(KafkaRecords, ReturnsEachBatchAsItCame) {
    std::int64_t offset = 0;
    for (int compression = 0; compression <= 4; ++compression) {
        const Bytes batch = batch_of({"a", "", "c"}, {.compression = static_cast<Compression>(compression)}, "key");
        EXPECT_EQ(produce(*client_, "t", batch).base_offset, offset);
        ByteBuffer expected;
        expected.append(batch);
        set_base_offset(expected.mutable_view(), offset);
        const auto fetched = fetch(*client_, fetch_request("t", 0, offset + 1));
        EXPECT_EQ(fetched.records.parts, std::vector{Bytes{expected}});
        EXPECT_EQ(fetched.high_watermark, offset += 3);
    }
}

TEST_P(KafkaRecords, NamesTheFaultOfABadBatchAndStoresNothing) {
    const auto request = [](Bytes batch) { return produce_request("t", 0, std::move(batch)); };
    const Bytes good = batch_of({"a", "b"});
    ByteBuffer flipped;
    flipped.append(good);
    flipped.back() ^= std::byte{1};
    const BatchHeader zstd{.compression = Compression::kZstd};
    expect_refusal(request(Bytes{flipped}), Code::kCorruptMessage, "checksum");
    expect_refusal(request({}), Code::kInvalidRecord, "no batch");
    expect_refusal(request(rewritten(good, [](BatchHeader& h) { h.control = true; })), Code::kInvalidRecord, "control");
    expect_refusal(
        request(batch_of({"a"}, {.transactional = true, .producer_id = 1, .producer_epoch = 0, .base_sequence = 0})),
        Code::kInvalidTxnState, "transaction");
    expect_refusal(request(batch_of({std::string(1 << 20, 'v') + std::string(99, 'w')})), Code::kMessageTooLarge,
                   "max.message.bytes");
    expect_refusal(request(batch_of({std::string(9 << 20, 'v')}, zstd)), Code::kMessageTooLarge, "8 MiB");
    // Kafka needs two bytes for an empty header, and a stream client eight.
    constexpr std::int32_t kHeaders = 1'100'000;
    const ByteBuffer headers(2 * kHeaders, std::byte{0});
    ByteBuffer with_headers;
    BatchBuilder builder{with_headers, zstd};
    builder.append(1000, std::nullopt, std::nullopt, {kHeaders, headers.view()});
    builder.finish();
    expect_refusal(request(Bytes{with_headers}), Code::kMessageTooLarge, "key and headers");
    expect_refusal(request(batch_of(Values(3, std::string(6 << 20, 'v')), zstd)), Code::kMessageTooLarge, "expand");
    expect_refusal(produce_request("t", kPartitions, good), Code::kUnknownTopicOrPartition, "no partition 8");
    expect_refusal(produce_request("t", -1, good), Code::kUnknownTopicOrPartition, "no partition -1");
    expect_refusal(produce_request("other", 0, good), Code::kUnknownTopicOrPartition, "other");
    expect_refusal(produce_request("", 0, good), Code::kUnknownTopicOrPartition, "name");
    ProduceRequest odd = request(good);
    odd.acks = 2;
    expect_refusal(odd, Code::kInvalidRequiredAcks, "acks");
    client_->send(request(batch_of({"a"}, zstd)), 6);
    EXPECT_EQ(acknowledgement(*client_).error_code, Code::kUnsupportedCompressionType);
    ASSERT_EQ(create(*client_, "keyed", 1, {{"cleanup.policy", "compact"}}).error_code, Code::kNone);
    expect_refusal(produce_request("keyed", 0, good), Code::kInvalidRecord, "key");
    EXPECT_EQ(read_all(*client_, "t"), Values{});

    ProduceRequest mixed = request(Bytes{flipped});
    mixed.topic_data[0].partition_data.push_back({1, {good}});
    const auto answers = call<ProduceResponse>(*client_, mixed).responses.at(0).partition_responses;
    EXPECT_EQ(answers.at(0).error_code, Code::kCorruptMessage);
    EXPECT_EQ(answers.at(1).base_offset, 0);
}

TEST_P(KafkaRecords, StoresAnIdempotentProducersBatchOnceAcrossARestart) {
    const auto id = call<InitProducerIdResponse>(*client_, InitProducerIdRequest{}).producer_id;
    const auto batch = [id](std::int32_t sequence, std::int16_t epoch = 1) {
        return batch_of({std::to_string(sequence)},
                        {.producer_id = id, .producer_epoch = epoch, .base_sequence = sequence});
    };
    EXPECT_EQ(produce(*client_, "t", batch(1)).error_code, Code::kNotLeaderOrFollower);
    EXPECT_EQ(produce(*client_, "t", batch(0)).base_offset, 0);
    EXPECT_EQ(produce(*client_, "t", batch(1)).base_offset, 1);
    node_.crash();
    stop();
    start();
    Client& client = connect();
    EXPECT_EQ(produce(client, "t", batch(0)).base_offset, 0);
    EXPECT_EQ(produce(client, "t", batch(3)).error_code, Code::kOutOfOrderSequenceNumber);
    EXPECT_EQ(produce(client, "t", batch(2, 0)).error_code, Code::kInvalidProducerEpoch);
    EXPECT_EQ(read_all(client, "t"), (Values{"0", "1"}));
    EXPECT_GT(call<InitProducerIdResponse>(client, InitProducerIdRequest{}).producer_id, id);
    EXPECT_EQ(call<InitProducerIdResponse>(client, InitProducerIdRequest{"name"}).producer_id, -1);
}

TEST_P(KafkaRecords, LetsAnUnknownProducerGoOnOnlyFromItsOldestOpenBatch) {
    const auto send = [this](std::int32_t sequence) {
        const BatchHeader header{.producer_id = 9, .producer_epoch = 0, .base_sequence = sequence};
        return produce(*client_, "t", batch_of({std::to_string(sequence)}, header)).error_code;
    };
    // The first batch is refused each time, so no number of tries may store the second.
    for (int round = 0; round < 3; ++round) {
        serve_containers(false);
        EXPECT_EQ(send(0), Code::kNotLeaderOrFollower);
        serve_containers(true);
        EXPECT_EQ(send(1), Code::kNotLeaderOrFollower);
    }
    for (const std::int32_t sequence : {0, 1}) EXPECT_EQ(send(sequence), Code::kNone);

    ASSERT_EQ(call<DeleteTopicsResponse>(*client_, DeleteTopicsRequest{{"t"}}).responses.at(0).error_code, Code::kNone);
    ASSERT_EQ(create(*client_, "t").error_code, Code::kNone);
    for (const std::int32_t sequence : {2, 3, 3}) EXPECT_EQ(send(sequence), Code::kNotLeaderOrFollower);
    for (const std::int32_t sequence : {2, 3, 2}) EXPECT_EQ(send(sequence), Code::kNone);
    stop();
    start();
    client_ = &connect();
    EXPECT_EQ(send(3), Code::kNone);
    EXPECT_EQ(read_all(*client_, "t"), (Values{"2", "3"}));
}

TEST_P(KafkaRecords, FindsOffsetsByTheRecordsOwnTimestamps) {
    // The header understates the greatest timestamp, as that of sarama does.
    const Bytes batch = rewritten(batch_of({"a", "b", "c"}), [](BatchHeader& h) { h.max_timestamp = -1; });
    ASSERT_EQ(produce(*client_, "t", batch).error_code, Code::kNone);
    EXPECT_EQ(list_offset(*client_, "t", kEarliestOffset).offset, 0);
    EXPECT_EQ(list_offset(*client_, "t", kLatestOffset).offset, 3);
    EXPECT_EQ(list_offset(*client_, "t", 1001).offset, 1);
    EXPECT_EQ(list_offset(*client_, "t", kOffsetOfMaxTimestamp).timestamp, 1002);
    EXPECT_EQ(list_offset(*client_, "t", 1003).offset, -1);
    EXPECT_EQ(list_offset(*client_, "t", kEarliestLocalOffset).offset, 0);
    EXPECT_EQ(list_offset(*client_, "t", kLatestTieredOffset).offset, -1);
    EXPECT_EQ(list_offset(*client_, "t", -6).error_code, Code::kUnsupportedVersion);
    for (const std::int64_t offset : {-1, 4})
        EXPECT_EQ(fetch(*client_, fetch_request("t", 0, offset)).error_code, Code::kOffsetOutOfRange);

    ASSERT_EQ(create(*client_, "stamped", 1, {{"message.timestamp.type", "LogAppendTime"}}).error_code, Code::kNone);
    const std::int64_t time = produce(*client_, "stamped", batch).log_append_time_ms;
    EXPECT_GT(time, 1'000'000);
    EXPECT_EQ(records_of(fetch(*client_, fetch_request("stamped", 0, 0)))->at(1).timestamp, time);
}

TEST_P(KafkaRecords, EndsAFetchsWaitWhenAnyPartitionGrows) {
    MonotonicTime began = world_.now();
    EXPECT_EQ(counts_in(call<FetchResponse>(*client_, fetch_of_all(5000))), std::vector<std::size_t>(kPartitions));
    EXPECT_GE(world_.now() - began, 5s);
    Client& producer = connect();
    FetchRequest request = fetch_of_all(50'000);
    for (std::size_t grown = 0; grown < kPartitions; ++grown) {
        began = world_.now();
        client_->send(request);
        world_.run_for(1s);
        ASSERT_EQ(produce(producer, "t", batch_of({"v"}), static_cast<std::int32_t>(grown)).error_code, Code::kNone);
        EXPECT_EQ(counts_in(receive<FetchResponse>(*client_)).at(grown), 1u);
        EXPECT_LT(world_.now() - began, 3s);
        request.topics[0].partitions[grown].fetch_offset = 1;
    }
}

TEST_P(KafkaRecords, WaitsForTheLeastBytesOfAllPartitionsTogether) {
    FetchRequest request = fetch_of_all(50'000);
    request.min_bytes = 7500;
    const MonotonicTime began = world_.now();
    client_->send(request);
    Client& producer = connect();
    for (std::int32_t partition = 0; partition < kPartitions; ++partition) {
        world_.run_for(1s);
        ASSERT_EQ(produce(producer, "t", batch_of({std::string(930, 'v')}), partition).error_code, Code::kNone);
    }
    EXPECT_EQ(counts_in(receive<FetchResponse>(*client_)), std::vector<std::size_t>(kPartitions, 1));
    EXPECT_LT(world_.now() - began, 15s);
}

TEST_P(KafkaRecords, SendsOnlyTheFirstBatchBeyondTheLimit) {
    for (std::int32_t partition = 0; partition < 2 * kPartitions; ++partition)
        ASSERT_EQ(produce(*client_, "t", batch_of({std::string(5000, 'v')}), partition / 2).error_code, Code::kNone);
    FetchRequest request = fetch_of_all(0);
    request.max_bytes = 100;
    std::vector<std::size_t> only_first(kPartitions);
    only_first[0] = 1;
    // Clients rotate their partitions, and each must then get its turn.
    for (std::int32_t turn = 0; turn < kPartitions; ++turn) {
        EXPECT_EQ(counts_in(call<FetchResponse>(*client_, request)), only_first);
        std::ranges::rotate(request.topics[0].partitions, request.topics[0].partitions.begin() + 1);
    }
    request.session_epoch = 1;
    EXPECT_EQ(call<FetchResponse>(*client_, request).error_code, Code::kFetchSessionIdNotFound);
}

TEST_P(KafkaRecords, ServesMoreConsumersThanItsMemoryHoldsAndReadsBackAfterARestart) {
    const Values sent(3, std::string(900'000, 'v'));
    for (const std::string& value : sent) ASSERT_EQ(produce(*client_, "t", batch_of({value})).error_code, Code::kNone);
    for (std::uint32_t number = 0; number < kContainers; ++number) store().shorten_log(ContainerId{number});
    world_.run_for(10s);
    stop();
    start();
    std::vector<Client*> consumers;
    for (int i = 0; i < 12; ++i) consumers.push_back(&connect());
    for (Client* consumer : consumers) consumer->send(fetch_request("t", 0, 1, 30'000));
    for (Client* consumer : consumers) EXPECT_EQ(counts_in(receive<FetchResponse>(*consumer)).at(0), 1u);
    EXPECT_TRUE(read_all(connect(), "t") == sent);
}

TEST_P(KafkaRecords, SendsClientsAwayFromAContainerThatIsElsewhere) {
    Client& consumer = connect();
    consumer.send(fetch_request("t", 0, 0, 50'000));
    world_.run_for(1s);
    const MonotonicTime began = world_.now();
    serve_containers(false);
    EXPECT_EQ(receive<FetchResponse>(consumer).responses.at(0).partitions.at(0).error_code, Code::kNotLeaderOrFollower);
    EXPECT_LT(world_.now() - began, 5s);
    expect_refusal(produce_request("t", 0, batch_of({"v"})), Code::kNotLeaderOrFollower, "another node");
    const auto latest = list_offset(*client_, "t", kLatestOffset);
    EXPECT_EQ(latest.error_code, Code::kNotLeaderOrFollower);
    EXPECT_EQ(latest.offset, -1);
    serve_containers(true);
    EXPECT_EQ(read_all(*client_, "t"), Values{});
}

TEST_P(KafkaRecords, HoldsBatchesInOrderDuringAMove) {
    pause_containers(true);
    for (int i = 0; i < 5; ++i) client_->send(produce_request("t", 0, batch_of({std::to_string(i)})));
    world_.run_for(5s);
    EXPECT_EQ(read_all(connect(), "t"), Values{});
    pause_containers(false);
    for (int i = 0; i < 5; ++i) EXPECT_EQ(acknowledgement(*client_).base_offset, i);

    // A batch that was refused at its timeout must not be stored afterwards.
    pause_containers(true);
    ProduceRequest request = produce_request("t", 0, batch_of({"late"}));
    request.timeout_ms = 3000;
    expect_refusal(request, Code::kNotLeaderOrFollower, "another node");
    pause_containers(false);
    EXPECT_EQ(list_offset(*client_, "t", kLatestOffset).offset, 5);
}

TEST_P(KafkaRecords, SaysThatTheOutcomeIsUnknownIfTheLogHangs) {
    node_.disk().stall(40s);
    expect_refusal(produce_request("t", 0, batch_of({"v"})), Code::kRequestTimedOut, "unknown");
    world_.run_for(15s);
    EXPECT_EQ(read_all(*client_, "t"), Values{"v"});
}

TEST_P(KafkaRecords, RefusesBatchesWhileTheDiskIsFull) {
    node_.disk().fill_up();
    // Compression would make room for anything but random bytes.
    std::string value(1'000'000, 0);
    world_.random().fill(std::as_writable_bytes(std::span{value}));
    const Bytes batch = batch_of({value});
    Code code = Code::kNone;
    for (int i = 0; i < 60 && code != Code::kKafkaStorageError; ++i) {
        code = produce(*client_, "t", batch).error_code;
        ASSERT_THAT(code, ::testing::AnyOf(Code::kNone, Code::kRequestTimedOut, Code::kKafkaStorageError));
    }
    EXPECT_EQ(code, Code::kKafkaStorageError);
    node_.disk().make_room();
    world_.run_for(30s);
    EXPECT_EQ(produce(*client_, "t", batch).error_code, Code::kNone);
}

TEST_P(KafkaRecords, ServesKnownTopicsWithoutTheMetadataStore) {
    ASSERT_EQ(look_up(*client_, "t").error_code, Code::kNone);
    metadata_.cut_off(true);
    world_.run_for(1min);
    EXPECT_EQ(look_up(*client_, "t").error_code, Code::kNone);
    EXPECT_EQ(produce(*client_, "t", batch_of({"v"})).base_offset, 0);
    EXPECT_EQ(read_all(*client_, "t"), Values{"v"});
    EXPECT_EQ(look_up(*client_, "other", true).error_code, Code::kLeaderNotAvailable);
    metadata_.cut_off(false);
    world_.run_for(5s);
    EXPECT_EQ(look_up(*client_, "other").error_code, Code::kUnknownTopicOrPartition);
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaRecords, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::kafka::testing
