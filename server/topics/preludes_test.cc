// SPDX-License-Identifier: Apache-2.0
//
// Goal: once a stream is a topic, Kafka's calls show its history like a plain list of its events.
// Method: the tests write to the segments of a stream that scales, and keep such a list, sorted by segment.
#include <map>

#include "common/wire/event.h"
#include "controller/segments/requests.h"
#include "controller/segments/wire_segments.h"
#include "controller/service/protocol.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"
#include "server/kafka/testing/rig/sharer.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::testing {
namespace {

namespace pb = controller::service::pb;
using ::testing::HasSubstr;

class PreludeTest : public PortTest {
protected:
    struct Event {
        std::int64_t position = 0;
        std::string value;
        std::int64_t stored_ms = 0;
        std::int64_t offset = 0;  // set by convert()
    };

    void SetUp() override {
        start();
        pb::ScopeInfo scope;
        scope.set_scope("kafka");
        ask<pb::CreateScopeStatus>("createScope", scope);
        pb::StreamConfig config;
        *config.mutable_streaminfo() = info_;
        config.mutable_scalingpolicy()->set_minnumsegments(1);
        ask<pb::CreateStreamStatus>("createStream", config);
    }
    void TearDown() override {
        world_.run([this] { return stores_.close(); });
    }

    template <class Reply>
    Reply ask(const std::string& method, const google::protobuf::Message& request) {
        Reply reply;
        EXPECT_TRUE(reply.ParseFromString(
            call_controller({proto::controller_method(method), request.SerializeAsString(), {}, {}}).value()));
        return reply;
    }
    std::vector<pb::SegmentRange> segments() {
        const auto all = ask<pb::SegmentRanges>("getCurrentSegments", info_).segmentranges();
        return {all.begin(), all.end()};
    }
    // Replaces `count` neighbours by `parts` even segments.
    void scale(std::size_t place, std::size_t count, std::size_t parts) {
        const std::vector<pb::SegmentRange> old = segments();
        pb::ScaleRequest request;
        *request.mutable_streaminfo() = info_;
        for (std::size_t i = place; i < place + count; ++i)
            request.add_sealedsegments(old.at(i).segmentid().segmentid());
        const KeyRange keys{old[place].minkey(), old[place + count - 1].maxkey()};
        const std::vector<KeyRange> ranges = divide_partitions({keys}, parts).value();
        for (const KeyRange& range : ranges) {
            auto& one = *request.add_newkeyranges();
            one.set_start(range.low);
            one.set_end(range.high);
        }
        EXPECT_EQ(ask<pb::ScaleResponse>("scale", request).status(), pb::ScaleResponse::STARTED);
        world_.run_for(1s);
    }
    void append(std::size_t place, const std::string& value) {
        const SegmentId id{segments().at(place).segmentid().segmentid()};
        const std::string segment = segment_name({"kafka", "t"}, id);
        ByteBuffer bytes;
        wire::encode_event(as_bytes(value), bytes);
        const std::int64_t at = std::exchange(lengths_[id], lengths_[id] + std::ssize(bytes));
        const wire::ConditionalAppend request{{}, at + 1, at, Bytes{std::move(bytes)}, 0};
        world_.run([&] { return stores_.ask(segment, wire::SetupAppend{0, {}, segment, ""}, Deadline::never()); })
            .value();
        const wire::Message reply =
            world_.run([&] { return stores_.ask(segment, request, Deadline::never()); }).value();
        EXPECT_TRUE(std::holds_alternative<wire::DataAppended>(reply));
        written_[id].push_back({at, value, node_.runtime().clock.wall_now().time_since_epoch().count()});
    }
    // Three epochs with a few events in each segment. Some share a second, and some are far apart.
    void write_history() {
        for (const auto [count, parts] : {std::pair{1u, 3u}, {2u, 1u}, {0u, 0u}}) {
            for (std::size_t step = 0; step < 5; ++step) {
                append(step % segments().size(),
                       std::string(next_value_ % 4 * 3, static_cast<char>('a' + next_value_)));
                world_.run_for(++next_value_ % 3 == 0 ? 100s : 1ms);
            }
            if (count > 0) scale(0, count, parts);
        }
    }
    Result<std::string> partition(int count = 1) {
        records::TopicRequest request;
        request.set_scope("kafka");
        request.set_topic("t");
        request.set_partitions(count);
        request.set_converts(true);
        return call_controller({std::string{proto::kPartitionTopicMethod}, request.SerializeAsString(), {}, {}});
    }
    // Returns the first offset of the prelude.
    std::int64_t convert() {
        EXPECT_TRUE(partition().ok());
        std::int64_t offset = kOffsetAfterPrelude;
        for (const auto& [id, length] : lengths_) offset -= length;
        const std::int64_t start = offset;
        for (auto& [id, events] : written_) {
            for (Event& event : events) {
                offset += 8 + std::ssize(event.value);
                event.offset = offset - 1;
                history_.push_back(event);
            }
        }
        world_.run_for(2s);
        client_ = &connect();
        return start;
    }

    using Records = std::vector<std::pair<std::int64_t, std::string>>;
    // Reads as a consumer does. Stops at an error, or if it gets nowhere.
    Records read_from(std::int64_t offset, std::int32_t bytes_max = 1 << 20) {
        Records all;
        for (;;) {
            FetchRequest request = fetch_request("t", 0, offset);
            request.topics[0].partitions[0].partition_max_bytes = bytes_max;
            const auto fetched = fetch(*client_, request);
            code_ = fetched.error_code;
            const std::vector<FetchedRecord> records = records_of(fetched).value();
            const std::int64_t asked = offset;
            for (const FetchedRecord& record : records) {
                if (record.offset < asked) continue;
                all.emplace_back(record.offset, record.value);
                times_[record.offset] = record.timestamp;
                offset = record.offset + 1;
            }
            if (records.empty() && !fetched.records.parts.empty() && !fetched.records.parts.front().empty())
                offset = read_batch_header(fetched.records.parts.front()).value().base_offset + 1;
            if (offset == asked) break;
        }
        reached_ = offset;
        return all;
    }
    Records expected_from(std::int64_t offset) const {
        Records all;
        for (const Event& event : history_) {
            if (event.offset >= offset) all.emplace_back(event.offset, event.value);
        }
        return all;
    }
    DeleteRecordsResponse::Partition delete_before(std::int64_t offset) {
        return call<DeleteRecordsResponse>(*client_, DeleteRecordsRequest{{{"t", {{0, offset}}}}})
            .topics.at(0)
            .partitions.at(0);
    }
    void truncate_stream(const std::map<SegmentId, std::int64_t>& positions) {
        pb::StreamCut cut;
        *cut.mutable_streaminfo() = info_;
        for (const auto& [id, position] : positions) (*cut.mutable_cut())[id.value] = position;
        EXPECT_EQ(ask<pb::UpdateStreamStatus>("truncateStream", cut).status(), pb::UpdateStreamStatus::SUCCESS);
        world_.run_for(2s);
    }
    // A truncation of version 0.6 could take bytes behind kept ones.
    void make_hole(SegmentId id, std::int64_t position) {
        const std::string segment = segment_name({"kafka", "t"}, id);
        EXPECT_TRUE(world_.run([&] { return stores_.truncate(segment, position, Deadline::never()); }).ok());
    }
    void call_later(std::chrono::seconds pause, const char* method, const google::protobuf::Message& body) {
        const rpc::Request request{proto::controller_method(method), body.SerializeAsString(), {}, {}};
        world_.spawn([this, pause, request]() -> Task<void> {
            co_await sleep_for(world_.clock(), pause);
            const bool succeeded = (co_await controller_call(request)).ok();
            later_successes_.push_back(succeeded);
        });
    }
    pb::CreateTxnRequest beginning() const {
        pb::CreateTxnRequest request;
        *request.mutable_streaminfo() = info_;
        request.set_lease(100'000);
        return request;
    }
    pb::TxnRequest begin_transaction() {
        pb::TxnRequest begun;
        *begun.mutable_streaminfo() = info_;
        *begun.mutable_txnid() = ask<pb::CreateTxnResponse>("createTransaction", beginning()).txnid();
        return begun;
    }

    const pb::StreamInfo info_ = controller::service::to_info({"kafka", "t"});
    controller::segments::WireSegments stores_{client_node_.runtime(), {"server", 12345}};
    Client* client_ = nullptr;
    std::map<SegmentId, std::int64_t> lengths_;
    std::map<SegmentId, std::vector<Event>> written_;
    std::vector<Event> history_;
    unsigned next_value_ = 0;
    std::vector<bool> later_successes_;
    // From the last read_from().
    Code code_ = Code::kNone;
    std::int64_t reached_ = 0;
    std::map<std::int64_t, std::int64_t> times_;
};

TEST_P(PreludeTest, IsReadFromEveryOffsetAndLeadsToTheNewRecords) {
    write_history();
    const std::int64_t start = convert();
    EXPECT_EQ(produce(*client_, "t", batch_of({"new"})).base_offset, kOffsetAfterPrelude);
    history_.push_back({.value = "new", .stored_ms = 1000, .offset = kOffsetAfterPrelude});
    EXPECT_EQ(list_offset(*client_, "t", kEarliestOffset).offset, start);
    EXPECT_EQ(list_offset(*client_, "t", kLatestOffset).offset, kOffsetAfterPrelude + 1);
    for (std::int64_t offset = kOffsetAfterPrelude + 1; offset >= start; --offset)
        ASSERT_EQ(read_from(offset, offset % 7 == 0 ? 1 : 1 << 20), expected_from(offset)) << offset - start;
    for (const Event& event : history_) EXPECT_EQ(times_.at(event.offset), event.stored_ms / 1000 * 1000);
    read_from(start - 1);
    EXPECT_EQ(code_, Code::kOffsetOutOfRange);

    for (const Event& asked : history_) {
        const auto is_late = [&](const Event& one) { return one.stored_ms / 1000 >= asked.stored_ms / 1000; };
        EXPECT_EQ(list_offset(*client_, "t", asked.stored_ms).offset, std::ranges::find_if(history_, is_late)->offset);
    }
    stop();
    PortRig::start();
    client_ = &connect();
    EXPECT_EQ(read_from(start), expected_from(start));
}

TEST_P(PreludeTest, NeitherDelaysAFreshPartitionNorStarves) {
    append(0, "old");
    FetchRequest request = fetch_request("t", 0, convert());
    for (std::uint32_t number = 0; number < kContainers; ++number) store().shorten_log(ContainerId{number});
    world_.run_for(10s);
    stop();
    start();
    client_ = &connect();
    create(*client_, "fresh");
    produce(*client_, "fresh", batch_of({"new"}));
    request.topics.push_back(fetch_request("fresh", 0, 0).topics[0]);
    world_.run_for(2s);  // the port's first check of its topics reloads them, and a read belongs to one load
    node_.disk().stall(1s);
    // The port keeps the records over the short pause, and reads them again after the long one.
    for (const auto& [pause, old] : {std::pair{0s, 0u}, {4s, 1u}, {0s, 0u}, {60s, 1u}}) {
        world_.run_for(pause);
        const MonotonicTime began = world_.now();
        const auto reply = call<FetchResponse>(*client_, request);
        EXPECT_LT(world_.now() - began, 200ms);
        EXPECT_EQ(records_of(reply.responses.at(0).partitions.at(0))->size(), old) << pause.count();
        EXPECT_EQ(records_of(reply.responses.at(1).partitions.at(0))->size(), 1u);
    }
}

TEST_P(PreludeTest, ReachesAQueueInOrder) {
    write_history();
    const std::int64_t start = convert();
    history_.push_back({.value = "new", .offset = produce(*client_, "t", batch_of({"new"})).base_offset});
    ASSERT_TRUE(call_controller(group_call(GroupCall::CREATE_SHARE, {{"millrace.share.order", "key"}})).ok());
    Sharer worker{"ann", look_up(*client_, "t").topic_id};
    Records taken;
    for (std::size_t turn = 0; turn < history_.size() + 10; ++turn) {
        const std::vector<Delivery> poll = deliveries_of(call<ShareFetchResponse>(*client_, worker.fetch()));
        EXPECT_LE(poll.size(), 1u);
        for (const Delivery& one : poll) {
            taken.emplace_back(one.offset, one.value);
            worker.judge(0, one.offset, kAccept);
        }
    }
    EXPECT_EQ(taken, expected_from(start));
}

TEST_P(PreludeTest, ShowsEachPlantedMistake) {
    append(0, "one");
    append(0, "two");
    const std::int64_t start = convert();
    std::int64_t offset = start;
    for (const char* const mistake : {"kafka.prelude_trusts_offset", "kafka.prelude_offset_of_next"}) {
        const sim::ScopedMutant mutant{mistake};
        offset += 2;  // the port remembers the last one
        EXPECT_NE(read_from(offset), expected_from(offset)) << mistake;
    }
}

TEST_P(PreludeTest, HasEventsLargerThanAFetch) {
    for (const std::size_t size : {10u, 70'000u, 10u, 900'000u, 900'000u, 10u}) append(0, std::string(size, 'x'));
    const std::int64_t start = convert();
    for (const std::int32_t bytes_max : {1000, 1 << 20}) {
        for (const std::int64_t offset : {start, start + 500'000, start + 1'500'000})
            EXPECT_TRUE(read_from(offset + bytes_max % 7, bytes_max) == expected_from(offset)) << offset - start;
    }
}

TEST_P(PreludeTest, SkipsTruncatedBytesAndStillReachesTheEnd) {
    scale(0, 1, 2);
    for (std::size_t step = 0; step < 4; ++step) append(step % 2, "event");
    const std::int64_t start = convert();
    truncate_stream({{lengths_.begin()->first, 13}, {lengths_.rbegin()->first, 26}});
    make_hole(lengths_.rbegin()->first, 26);
    EXPECT_EQ(list_offset(*client_, "t", kEarliestOffset).offset, start + 13);
    EXPECT_EQ(read_from(start + 13), (Records{{start + 25, "event"}}));
    EXPECT_EQ(reached_, kOffsetAfterPrelude);
    const sim::ScopedMutant mutant{"kafka.prelude_stalls_in_gap"};
    read_from(start + 13);
    EXPECT_LT(reached_, kOffsetAfterPrelude);
}

TEST_P(PreludeTest, LosesExactlyTheRecordsThatDeleteRecordsNames) {
    write_history();
    convert();
    for (const char* const value : {"x", "y", "z"}) {
        history_.push_back(
            {.value = value, .offset = produce(*client_, "t", batch_of({value}, {}, value)).base_offset});
        scale(0, segments().size(), 3);
    }
    for (const Event& kept : history_) {
        const auto deleted = delete_before(kept.offset);
        ASSERT_EQ(deleted.error_code, Code::kNone);
        EXPECT_EQ(deleted.low_watermark, list_offset(*client_, "t", kEarliestOffset).offset);
        ASSERT_EQ(read_from(deleted.low_watermark), expected_from(kept.offset));
        read_from(deleted.low_watermark - 1);
        EXPECT_EQ(code_, Code::kOffsetOutOfRange);
    }
    for (const auto& [id, length] : lengths_) {
        const std::string segment = segment_name({"kafka", "t"}, id);
        EXPECT_FALSE(world_.run([&] { return stores_.length(segment, Deadline::never()); }).ok()) << segment;
    }
}

TEST_P(PreludeTest, NamesTheBytesThatAreNoEvents) {
    scale(0, 1, 2);
    append(0, "good");
    append(1, "a truncation cuts this event");
    const std::int64_t start = convert();
    make_hole(lengths_.rbegin()->first, 9);
    EXPECT_EQ(read_from(start), (Records{{start + 11, "good"}}));
    EXPECT_EQ(code_, Code::kCorruptMessage);
}

TEST_P(PreludeTest, OfASealedStreamIsReadable) {
    write_history();
    ask<pb::UpdateStreamStatus>("sealStream", info_);
    const std::int64_t start = convert();
    EXPECT_EQ(read_from(start), expected_from(start));
    EXPECT_EQ(list_offset(*client_, "t", kLatestOffset).offset, kOffsetAfterPrelude);
    EXPECT_EQ(produce(*client_, "t", batch_of({"new"})).error_code, Code::kPolicyViolation);
}

TEST_P(PreludeTest, WaitsForOpenTransactionsAndHoldsNewOnes) {
    const pb::TxnRequest old = begin_transaction();
    scale(0, 1, 2);
    EXPECT_THAT(partition().error().detail(), HasSubstr("open transactions"));
    EXPECT_EQ(look_up(connect(), "t").error_code, Code::kInvalidTopicException);

    // This commit needs a roll, for which the conversion must make way.
    call_later(2s, "createTransaction", beginning());
    call_later(4s, "commitTransaction", old);
    EXPECT_TRUE(partition().ok());
    EXPECT_EQ(later_successes_, (std::vector{false, true}));
    EXPECT_EQ(ask<pb::TxnState>("checkTransactionState", old).state(), pb::TxnState::COMMITTED);

    // A later roll keeps the segments in their partition.
    const pb::TxnRequest later = begin_transaction();
    scale(0, 2, 3);
    ask<pb::TxnStatus>("commitTransaction", later);
    world_.run_for(5s);
    EXPECT_EQ(ask<pb::TxnState>("checkTransactionState", later).state(), pb::TxnState::COMMITTED);
    EXPECT_EQ(produce(connect(), "t", batch_of({"new"})).base_offset, kOffsetAfterPrelude);
}

TEST_P(PreludeTest, KeepsTheKeysOfRecordsThatArriveWhileAGrowthWaits) {
    ASSERT_TRUE(partition().ok());
    records::TopicRequest request;
    request.set_scope("kafka");
    request.set_topic("t");
    request.add_settings()->set_name("cleanup.policy");
    request.mutable_settings(0)->set_value("compact");
    ASSERT_TRUE(call_controller({std::string{proto::kChangeTopicMethod}, request.SerializeAsString(), {}, {}}).ok());
    request.clear_settings();
    request.set_keeps_keys(true);
    const auto grow = [&](int count) {
        request.set_partitions(count);
        return rpc::Request{std::string{proto::kPartitionTopicMethod}, request.SerializeAsString(), {}, {}};
    };
    call_later(20s, "abortTransaction", begin_transaction());
    EXPECT_TRUE(call_controller(grow(2)).ok()) << "the topic is still empty";

    call_later(5s, "commitTransaction", begin_transaction());
    std::string refusal;
    world_.spawn([&]() -> Task<void> {
        const Result<std::string> grown = co_await controller_call(grow(4));
        if (!grown) refusal = grown.error().detail();
    });
    world_.run_for(2s);
    EXPECT_EQ(produce(connect(), "t", batch_of({"value"}, {}, "key")).error_code, Code::kNone);
    world_.run_for(40s);
    EXPECT_THAT(refusal, HasSubstr("would keep its old value"));
    EXPECT_EQ(segments().size(), 2u);
}

TEST_P(PreludeTest, WouldMeetATransactionWithoutTheRules) {
    begin_transaction();
    {
        const sim::ScopedMutant mutant{"topic.partitions_ignore_transactions"};
        EXPECT_TRUE(partition().ok());
    }
    const sim::ScopedMutant mutant{"topic.partitions_admit_transactions"};
    call_later(2s, "createTransaction", beginning());
    EXPECT_FALSE(partition(2).ok());
    EXPECT_EQ(later_successes_, std::vector{true});
}

TEST_P(PreludeTest, StaysWithItsPartitionWhenTheTopicGainsMore) {
    write_history();
    const std::int64_t start = convert();
    const Bytes first = batch_of({"before"}, {.producer_id = 5, .producer_epoch = 0, .base_sequence = 0});
    history_.push_back({.value = "before", .offset = produce(*client_, "t", first).base_offset});
    const auto grow = [this](CreatePartitionsRequest request) {
        return call<CreatePartitionsResponse>(*client_, request).results.at(0).error_code;
    };
    EXPECT_EQ(grow({{{"t", 1}}}), Code::kInvalidPartitions);
    EXPECT_EQ(grow({{{"t", 5000}}}), Code::kInvalidPartitions);
    EXPECT_EQ(grow({{{"none", 2}}}), Code::kUnknownTopicOrPartition);
    EXPECT_EQ(grow({{{"t", 3, std::vector<CreatePartitionsRequest::Assignment>(1)}}}), Code::kInvalidReplicaAssignment);
    EXPECT_EQ(grow({{{"t", 3}}, 0, true}), Code::kNone);
    EXPECT_EQ(look_up(*client_, "t").partitions.size(), 1u);
    EXPECT_EQ(grow({{{"t", 3}}}), Code::kNone);
    EXPECT_EQ(look_up(*client_, "t").partitions.size(), 3u);
    EXPECT_EQ(produce(*client_, "t", first).base_offset, kOffsetAfterPrelude) << "the producer's repeat is a duplicate";
    EXPECT_EQ(produce(*client_, "t", batch_of({"a", "b"}, {}, "key"), 2).base_offset, 0);
    EXPECT_EQ(read_all(*client_, "t", 2), (Values{"a", "b"}));
    const DeleteRecordsRequest all_of_it{{{"t", {{2, kLatestOffset}}}}};
    EXPECT_EQ(call<DeleteRecordsResponse>(*client_, all_of_it).topics.at(0).partitions.at(0).low_watermark, 2);
    EXPECT_EQ(read_from(start), expected_from(start));
}

INSTANTIATE_TEST_SUITE_P(Loops, PreludeTest, ::testing::Values(3));

}  // namespace
}  // namespace millrace::kafka::testing
