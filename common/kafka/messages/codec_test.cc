// SPDX-License-Identifier: Apache-2.0
//
// The codec's refusals and quirks. tests/system/kafka/codec_test.py compares every message with Kafka's own client.
#include "common/kafka/messages/codec.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/binary.h"
#include "common/kafka/messages/messages.h"

namespace millrace::kafka {
namespace {

using ::testing::HasSubstr;

Bytes bytes_of(std::string_view hex) { return Bytes{from_hex(hex)}; }

Bytes body_of(const Frame& request) { return split_request(request.joined().slice(4)).value().body; }

template <class Message>
std::string refusal(const Bytes& body, Version version) {
    const Result<Message> message = decode<Message>(body, version);
    return message ? "accepted" : message.error().detail();
}

TEST(KafkaCodec, SharesRecordsInBothDirections) {
    const Bytes large = Bytes::copy_of(std::string(4000, 'r'));
    const Frame produce = encode_request(ProduceRequest{.topic_data = {{"t", {{0, {large}}}}}}, 9, 1);
    EXPECT_EQ(produce.parts.at(1).data(), large.data());
    const Bytes body = body_of(produce);
    const Bytes decoded = decode<ProduceRequest>(body, 9)->topic_data.at(0).partition_data.at(0).records.bytes;
    EXPECT_EQ(decoded, large);
    EXPECT_TRUE(decoded.data() > body.data() && decoded.data() < body.data() + body.size());

    const RecordSlices slices{{Bytes::copy_of("head"), large, large.slice(1000), Bytes::copy_of("tail")}};
    const Frame fetch = encode_response(FetchResponse{.responses = {{"t", {{.records = slices}}}}}, 12, 7);
    ASSERT_EQ(fetch.parts.size(), 4U);
    EXPECT_EQ(fetch.parts[1].data(), large.data());
    EXPECT_EQ(fetch.parts[2].data(), large.data() + 1000);
    EXPECT_EQ(BigEndianReader{fetch.parts[0]}.u32() + 4, fetch.joined().size());
    const Response response = split_response(fetch.joined().slice(4), Call::kFetch, 12).value();
    EXPECT_EQ(response.correlation_id, 7);
    EXPECT_EQ(as_text(decode<FetchResponse>(response.body, 12)->responses.at(0).partitions.at(0).records.parts.at(0)),
              "head" + std::string(7000, 'r') + "tail");
}

TEST(KafkaCodec, CopiesOtherBytesSoThatAGroupKeepsNoFrame) {
    const Bytes body = bytes_of("00000002 6162");
    const Bytes kept = decode<SaslAuthenticateRequest>(body, 0)->auth_bytes;
    EXPECT_EQ(as_text(kept), "ab");
    EXPECT_NE(kept.data(), body.data() + 4);
}

TEST(KafkaCodec, AnswersANewerApiVersionsInTheFirstLayout) {
    const Request request = split_request(bytes_of("0012 0063 0000002a ff")).value();
    EXPECT_FALSE(request.header.is_known());
    const ApiVersionsResponse refused{.error_code = Code::kUnsupportedVersion,
                                      .api_keys = {{Call::kApiVersions, 0, 3}}};
    const Bytes frame = encode_response(refused, request.header.version, request.header.correlation_id).joined();
    EXPECT_EQ(frame, bytes_of("00000010 0000002a 0023 00000001 0012 0000 0003"));
    EXPECT_EQ(decode<ApiVersionsResponse>(frame.slice(8), 3)->api_keys.at(0).max_version, 3);
}

TEST(KafkaCodec, AdvertisesButRefusesOldProduce) {
    EXPECT_EQ(find_call(Call::kProduce)->first_advertised(), 0);
    EXPECT_FALSE(split_request(bytes_of("0000 0002 00000001"))->header.is_known());
    EXPECT_EQ(decode<ProduceRequest>({}, 2).error().code(), ErrorCode::kUnsupported);
    EXPECT_FALSE(split_request(bytes_of("7000 0000 00000001"))->header.is_known());
    EXPECT_EQ(split_request(bytes_of("7000 0000 000000")).error().code(), ErrorCode::kBadRequest);
}

TEST(KafkaCodec, KnowsEachWayToAskForAllTopics) {
    EXPECT_TRUE(decode<MetadataRequest>(bytes_of("00000000"), 0)->asks_for_all(0));
    EXPECT_FALSE(decode<MetadataRequest>(bytes_of("00000000"), 1)->asks_for_all(1));
    EXPECT_TRUE(decode<MetadataRequest>(bytes_of("ffffffff"), 1)->asks_for_all(1));
    EXPECT_TRUE(decode<MetadataRequest>(bytes_of("00 00 00 00 010000"), 12)->asks_for_all(12))
        << "bytes behind a message";
}

TEST(KafkaCodec, NamesTheMalformedField) {
    EXPECT_EQ(refusal<MetadataRequest>(bytes_of("ffffffff"), 0),
              "cannot read Metadata in version 0: topics must not be null");
    EXPECT_THAT(refusal<MetadataRequest>(bytes_of("00000001 ffff"), 1), HasSubstr("name must not be null"));
    EXPECT_THAT(refusal<MetadataRequest>(bytes_of("7fffffff 0000"), 1), HasSubstr("topics is longer than the rest"));
    EXPECT_THAT(refusal<MetadataRequest>(bytes_of("ffffffff7f"), 9), HasSubstr("topics has a malformed length"));
    EXPECT_THAT(refusal<HeartbeatRequest>(bytes_of("0001 67 0000"), 0), HasSubstr("generation_id is cut off"));
    EXPECT_THAT(refusal<ListGroupsRequest>(bytes_of("ffffffff0f 0000"), 3), HasSubstr("a tagged field"));
}

TEST(KafkaCodec, BoundsTheMemoryOfLists) {
    // An empty name is the smallest element, and takes one byte.
    const auto empty_names = [](std::size_t count) {
        return body_of(encode_request(DeleteGroupsRequest{std::vector<std::string>(count)}, 2, 0));
    };
    const std::size_t most = list_bytes_max(1 << 30) / sizeof(std::string);
    EXPECT_EQ(decode<DeleteGroupsRequest>(empty_names(most), 2)->groups_names.size(), most);
    EXPECT_EQ(decode<DeleteGroupsRequest>(empty_names(most + 1), 2).error().code(), ErrorCode::kTooLarge);
    // The count fits the bytes, but its elements cannot.
    EXPECT_EQ(decode<CreateTopicsRequest>(bytes_of("09 0000000000000000"), 5).error().code(), ErrorCode::kTooLarge);
}

TEST(KafkaCodec, CutsAStringThatNoClientReads) {
    const FindCoordinatorResponse wordy{.error_message = std::string(40'000, 'x'), .port = 9};
    for (const Version version : {1, 3}) {
        const Bytes frame = encode_response(wordy, version, 0).joined().slice(4);
        const auto read = decode<FindCoordinatorResponse>(split_response(frame, wordy.kCall, version)->body, version);
        EXPECT_EQ(read->error_message.value_or("").size(), kStringBytesMax);
        EXPECT_EQ(read->port, 9);
    }
    EXPECT_THAT(refusal<FindCoordinatorRequest>(bytes_of("818002" + std::string(2 * 32'770, '0')), 3),
                HasSubstr("32,767"));
}

TEST(KafkaCodec, ReadsANewerSubscription) {
    const Bytes newer = bytes_of("0009 00000001 0001 74 ffffffff 00000000 00000005 ffff abcdef");
    const Subscription subscription = decode_consumer_data<Subscription>(newer).value();
    EXPECT_EQ(subscription.topics, std::vector<std::string>{"t"});
    EXPECT_EQ(subscription.generation_id, 5);
    EXPECT_FALSE(decode_consumer_data<Subscription>(bytes_of("ffff 00000000 ffffffff")).ok());
    EXPECT_FALSE(decode_consumer_data<ConsumerAssignment>({}).ok());
}

TEST(KafkaCodec, NamesCodes) {
    EXPECT_EQ(to_string(Code::kNotLeaderOrFollower), "NOT_LEADER_OR_FOLLOWER");
    EXPECT_EQ(to_string(static_cast<Code>(999)), "999");
    EXPECT_EQ(code_of_batch_error({ErrorCode::kCorrupt, ""}), Code::kCorruptMessage);
    EXPECT_EQ(code_of_batch_error({ErrorCode::kTooLarge, ""}), Code::kMessageTooLarge);
    EXPECT_EQ(code_of_batch_error({ErrorCode::kInvalidArgument, ""}), Code::kInvalidRecord);
}

}  // namespace
}  // namespace millrace::kafka
