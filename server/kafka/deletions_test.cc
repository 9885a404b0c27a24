// SPDX-License-Identifier: Apache-2.0
//
// A topic loses only the first offsets of each partition, and its readers learn of exactly that.
#include <gmock/gmock.h>

#include <algorithm>

#include "client/batch/batch.h"
#include "client/writer/writer_core.h"
#include "server/kafka/testing/rig/sharer.h"
#include "server/kafka/testing/rig/stream_client.h"
#include "server/kafka/testing/transactor.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::IsEmpty;

class Deletions : public ::testing::Test, protected PortRig {
protected:
    Deletions() : PortRig{1, 1} {
        start();
        client_ = &connect();
    }

    static Values numbers(int first, int end) {
        Values values;
        while (first < end) values.push_back(std::to_string(first++));
        return values;
    }
    void write(int first, int end, std::size_t bytes = 0) {
        for (std::string value : numbers(first, end)) {
            const std::string key = value;
            value.resize(std::max(value.size(), bytes), '.');
            ASSERT_EQ(produce(*client_, "t", batch_of({value}, {}, key)).error_code, Code::kNone);
        }
    }
    void begin_transaction(const Values& values) {
        ASSERT_EQ(sender_.accept(call<InitProducerIdResponse>(*client_, sender_.init())), Code::kNone);
        ASSERT_EQ(code_of(call<AddPartitionsToTxnResponse>(*client_, sender_.add("t", {0}))), Code::kNone);
        BatchHeader header{.transactional = true, .producer_id = sender_.producer, .producer_epoch = sender_.epoch};
        header.base_sequence = 0;
        ProduceRequest request = produce_request("t", 0, batch_of(values, header));
        request.transactional_id = sender_.id;
        client_->send(request);
        ASSERT_EQ(acknowledgement(*client_).error_code, Code::kNone);
    }
    void commit() {
        ASSERT_EQ(call<EndTxnResponse>(*client_, sender_.end(true)).error_code, Code::kNone);
        world_.run_for(1s);
    }
    std::int64_t first_offset() { return list_offset(*client_, "t", kEarliestOffset).offset; }
    // Checks that the consumer meets no error.
    Values consumed() {
        Values values;
        for (std::int64_t offset = first_offset(), before = -1; std::exchange(before, offset) < offset;) {
            const auto fetched = fetch(*client_, committed_fetch_request("t", 0, offset));
            EXPECT_EQ(fetched.error_code, Code::kNone);
            const std::vector<FetchedRecord> records = committed_records_of(fetched, offset).value();
            for (const FetchedRecord& record : records) values.push_back(record.value);
        }
        return values;
    }
    StreamClient streams() { return {world_, client_node_}; }
    // Makes a stream of two segments with these events, and converts it.
    void convert(const Values& events) {
        ASSERT_EQ(create(*client_, "other").error_code, Code::kNone);
        const Result<void> made = streams().run([&](client::ClientCore& core) -> Task<Result<void>> {
            client::StreamAdmin admin{core};
            MR_CO_TRY_VOID(co_await admin.create_stream(StreamClient::kName, {.min_segments = 2}));
            MR_CO_TRY(const auto writer, co_await client::WriterCore::open(core, StreamClient::kName, {}));
            for (double key = 0.25; const std::string& event : events)
                MR_CO_TRY_VOID(writer->write(key = 1 - key, event, {}));
            MR_CO_TRY_VOID(co_await writer->flush(writer->staging().begin_flush()));
            co_await writer->stop();
            MR_CO_TRY_VOID(co_await client::set_partitions(core, StreamClient::kName, 1, true, false));
            co_return ok();
        });
        ASSERT_TRUE(made.ok()) << made.error().to_string();
        world_.run_for(2s);
    }
    void set(const std::string& name, const std::string& value) {
        const IncrementalAlterConfigsRequest request{
            {{ResourceType::kTopic, "t", {{name, ConfigOperation::kSet, value}}}}};
        ASSERT_EQ(call<IncrementalAlterConfigsResponse>(*client_, request).responses.at(0).error_code, Code::kNone);
    }
    void clean() {
        const cluster::ChoreStep step = store().begin_chore(cluster::Chore::kErase);
        cluster::ChoreReport report;
        const auto is_done = [&] { return on(node_.runtime().executor, [&] { return step(report); }); };
        for (int turn = 0; turn < 20 && !world_.run(is_done); ++turn) world_.run_for(100ms);
    }
    void pass_rounds() {
        world_.run_for(130s);
        look_up(*client_, "t");
    }

    Client* client_ = nullptr;
    Transactor sender_{"id", 900'000};
};

TEST_F(Deletions, APositionTakesNoLaterRecordFromAnyReader) {
    create(*client_, "t");
    const Result<void> scaled = streams().run([](client::ClientCore& core) -> Task<Result<void>> {
        client::StreamAdmin admin{core};
        MR_CO_TRY(const Position head, co_await admin.head(StreamClient::kName));
        co_return co_await admin.scale(StreamClient::kName, {head.offsets.begin()->first}, {{0, 0.5}, {0.5, 1}});
    });
    ASSERT_TRUE(scaled.ok());
    write(0, 100);
    const Position half = streams().read({}, 75).position;
    const Values unread = streams().read(half).payloads;
    ASSERT_EQ(unread.size(), 25u);
    ASSERT_TRUE(streams().truncate(half).ok());

    int oldest = 100;
    for (const std::string& value : unread) oldest = std::min(oldest, std::stoi(value));
    EXPECT_GT(oldest, 0);
    EXPECT_EQ(consumed(), numbers(oldest, 100));
    EXPECT_THAT(streams().read().payloads, ::testing::UnorderedElementsAreArray(numbers(oldest, 100)));
    const StreamClient::Read rest = streams().read(half);
    EXPECT_THAT(rest.errors, IsEmpty());
    EXPECT_THAT(rest.payloads, ::testing::UnorderedElementsAreArray(unread));
}

TEST_F(Deletions, OnlyAReaderThatPassesThemInsideACommitGetsAnError) {
    create(*client_, "t");
    const Position earlier = streams().read().position;
    begin_transaction(numbers(0, 10));
    write(10, 11);
    commit();
    const DeleteRecordsRequest request{{{"t", {{0, 5}}}}, 30'000};
    ASSERT_EQ(call<DeleteRecordsResponse>(*client_, request).topics.at(0).partitions.at(0).low_watermark, 5);
    const Values kept{"10", "5", "6", "7", "8", "9"};
    const StreamClient::Read resumed = streams().read(earlier);
    EXPECT_EQ(resumed.payloads, kept);
    ASSERT_EQ(resumed.errors.size(), 1u);
    EXPECT_TRUE(resumed.errors[0].is(ErrorCode::kTruncated));
    const StreamClient::Read fresh = streams().read();
    EXPECT_EQ(fresh.payloads, kept);
    EXPECT_THAT(fresh.errors, IsEmpty());
}

TEST_F(Deletions, OnlyABatchRangeFromBeforeThemGetsAnError) {
    create(*client_, "t");
    begin_transaction(numbers(0, 10));
    write(10, 11);
    commit();
    const auto range_text = [this] {
        const auto find = [](client::ClientCore& core) {
            return client::find_batch_ranges(core, StreamClient::kName, {});
        };
        return streams().run(find).value().at(0).to_string();
    };
    const std::string earlier = range_text();
    const DeleteRecordsRequest request{{{"t", {{0, 5}}}}, 30'000};
    ASSERT_EQ(call<DeleteRecordsResponse>(*client_, request).topics.at(0).partitions.at(0).low_watermark, 5);
    for (const auto& [text, errors] : {std::pair{earlier, 1u}, {range_text(), 0u}}) {
        const ReaderOptions options = client::batch_reader_options(BatchRange::parse(text).value());
        const StreamClient::Read got = streams().read_with(options, client::ReadKeys::kNamed, 6);
        EXPECT_EQ(got.payloads, (Values{"10", "5", "6", "7", "8", "9"})) << text;
        EXPECT_EQ(got.errors.size(), errors) << text;
    }
}

TEST_F(Deletions, ACleaningKeepsThePlaceOfDeletedRecordsBehindKeptOnes) {
    create(*client_, "t");
    const Position earlier = streams().read().position;
    begin_transaction(numbers(0, 10));
    write(10, 11);
    commit();
    const DeleteRecordsRequest request{{{"t", {{0, 5}}}}, 30'000};
    ASSERT_EQ(call<DeleteRecordsResponse>(*client_, request).topics.at(0).partitions.at(0).low_watermark, 5);
    const Position head = streams().read({}, 0).position;
    set("cleanup.policy", "compact");
    for (int cleaning = 0; cleaning < 2; ++cleaning) {
        write(11 + cleaning, 12 + cleaning);
        clean();
        const StreamClient::Read fresh = streams().read(head);
        EXPECT_THAT(fresh.errors, IsEmpty());
        const StreamClient::Read resumed = streams().read(earlier);
        EXPECT_EQ(resumed.payloads, fresh.payloads);
        EXPECT_EQ(resumed.errors.size(), 1u);
    }
}

TEST_F(Deletions, AfterAGrowthOnlyAReaderFromBeforeThemGetsAnError) {
    create(*client_, "t");
    write(0, 2);
    const CreatePartitionsRequest growth{{{"t", 2}}, 60'000};
    ASSERT_EQ(call<CreatePartitionsResponse>(*client_, growth).results.at(0).error_code, Code::kNone);
    ASSERT_EQ(produce(*client_, "t", batch_of(numbers(2, 5)), 1).error_code, Code::kNone);
    const auto head_after_deletion = [this](std::int64_t offset) {
        const DeleteRecordsRequest request{{{"t", {{1, offset}}}}, 30'000};
        EXPECT_EQ(call<DeleteRecordsResponse>(*client_, request).topics.at(0).partitions.at(0).low_watermark, offset);
        return streams().read({}, 1).position;
    };
    const Position first = head_after_deletion(1);
    EXPECT_THAT(streams().read(first).errors, IsEmpty());
    const Position second = head_after_deletion(2);
    ASSERT_EQ(first, second);
    EXPECT_EQ(streams().read(first).errors.size(), 1u);
    const StreamClient::Read rest = streams().read(Position::parse(second.to_string()).value());
    EXPECT_THAT(rest.errors, IsEmpty());
    EXPECT_EQ(rest.payloads, (Values{"1", "4"}));
}

TEST_F(Deletions, TheTailSparesAnOpenTransactionAndSaysSo) {
    create(*client_, "t");
    write(0, 3);
    begin_transaction(numbers(3, 5));
    EXPECT_TRUE(streams().truncate_to_tail().ok());
    write(5, 6);
    EXPECT_THAT(streams().truncate_to_tail().error().detail(), ::testing::HasSubstr("open transaction"));
    commit();
    EXPECT_EQ(consumed(), numbers(3, 6));
    EXPECT_TRUE(streams().truncate_to_tail().ok());
    EXPECT_THAT(consumed(), IsEmpty());
    EXPECT_THAT(streams().read().payloads, IsEmpty());
}

TEST_F(Deletions, APreludeLosesOnlyItsFirstOffsets) {
    convert(numbers(100, 200));
    const Values all = consumed();
    ASSERT_EQ(all.size(), 100u);
    const auto expect_last = [&](std::size_t count) {
        const Values kept{all.end() - static_cast<std::ptrdiff_t>(count), all.end()};
        world_.run_for(2s);
        EXPECT_EQ(consumed(), kept);
        EXPECT_THAT(streams().read().payloads, ::testing::UnorderedElementsAreArray(kept));
    };
    // Each event takes 11 bytes.
    const std::int64_t old_first = first_offset();
    Position position = streams().read({}, 0).position;
    for (auto& [segment, offset] : position.offsets) offset = 20 * 11;
    ASSERT_TRUE(streams().truncate(position).ok());
    expect_last(80);
    EXPECT_EQ(fetch(*client_, committed_fetch_request("t", 0, old_first)).error_code, Code::kOffsetOutOfRange);
    set("millrace.retention.topic.bytes", std::to_string(30 * 11 - 4));
    pass_rounds();
    expect_last(30);
}

TEST_F(Deletions, AQueueThatSubscribesKeepsItsUnfinishedRecordsUpToAtMost) {
    create(*client_, "t", 1, {{"retention.ms", "1"}});
    ASSERT_TRUE(call_controller(group_call(GroupCall::CREATE_SHARE, {{"millrace.share.subscriber", "true"}})).ok());
    write(0, 20, 1000);
    pass_rounds();
    EXPECT_EQ(first_offset(), 0);

    Sharer worker{"ann", look_up(*client_, "t").topic_id};
    worker.reconnect(connect());
    ASSERT_GE(deliveries_of(call<ShareFetchResponse>(*worker.client, worker.fetch(1, 1000))).size(), 5u);
    for (const std::int64_t offset : {0, 1, 2, 4}) worker.judge(0, offset, kAccept);
    call<ShareAcknowledgeResponse>(*worker.client, worker.acknowledge());
    pass_rounds();
    EXPECT_EQ(first_offset(), 3);
    set("millrace.retention.max.bytes", "10000");
    pass_rounds();
    EXPECT_EQ(first_offset(), 10);
    ASSERT_TRUE(call_controller(group_call(GroupCall::CONFIGURE, {{"millrace.share.subscriber", "false"}})).ok());
    pass_rounds();
    EXPECT_EQ(first_offset(), 20);
}

}  // namespace
}  // namespace millrace::kafka::testing
