// SPDX-License-Identifier: Apache-2.0
#include "common/wire/partitions.h"

#include <gtest/gtest.h>

#include "common/wire/partition_query.h"

namespace millrace::wire {
namespace {

const CreatePartitionSegment kSamplePartition{
    7, "s", "t", 8, {"a_b", 9, 1, SegmentId{3}, {0.5, 1.0}, {0.5, 0.75}, {1, true, false, true, 2, -1, 4, 5, 6}, 10},
    2, 11};

Bytes partition_frame(const auto& message) {
    ByteBuffer frame;
    encode(message, frame);
    return Bytes{std::move(frame)};
}

TEST(PartitionRequests, HaveTheDocumentedBytes) {
    const std::string head =
        "01"
        "0000000000000007"
        "000173"
        "000174"
        "0000000000000001"
        "05"
        "00000002"
        "ffffffffffffffff"
        "0000000000000004"
        "0000000000000005"
        "0000000000000006";
    const UpdatePartition update{7, "s", "t", kSamplePartition.partition.settings};
    EXPECT_EQ(to_hex(partition_frame(update)), "000000c90000003c" + head);
    EXPECT_EQ(to_hex(partition_frame(kSamplePartition)), "000000c80000008a" + head +
                                                             "0000000000000008"
                                                             "0003615f62"
                                                             "0000000000000009"
                                                             "00000001"
                                                             "0000000000000003"
                                                             "3fe0000000000000"
                                                             "3ff0000000000000"
                                                             "3fe0000000000000"
                                                             "3fe8000000000000"
                                                             "000000000000000a"
                                                             "02"
                                                             "0000000b");
    EXPECT_EQ(decode_update_partition(partition_frame(update).slice(8)).value(), update);
    EXPECT_EQ(decode_create_partition_segment(partition_frame(kSamplePartition).slice(8)).value(), kSamplePartition);
}

TEST(PartitionRequests, AQueryHasItsDocumentedBytesAndNoOthers) {
    using Kind = PartitionQuery::Kind;
    const QueryPartition message{7, "s", "t", {Kind::kPositionOf, 5, 6}};
    const Bytes frame = partition_frame(message);
    EXPECT_EQ(to_hex(frame), "000000ce000000200100000000000000070001730001740900000000000000050000000000000006");
    EXPECT_EQ(decode_query_partition(frame.slice(8)).value(), message);
    for (std::size_t size = 0; size < frame.size() - 8; ++size)
        EXPECT_FALSE(decode_query_partition(frame.slice(8, size)).ok()) << size;
    for (const PartitionQuery bad :
         {PartitionQuery{Kind{0}}, {Kind{11}}, {Kind{17}}, {Kind::kCut, -1}, {Kind::kCut, 0, -1}})
        EXPECT_FALSE(decode_query_partition(partition_frame(QueryPartition{7, "s", "t", bad}).slice(8)).ok());
    EXPECT_TRUE(decode_query_partition(from_hex("02")).error().is(ErrorCode::kUnsupported));
}

TEST(PartitionRequests, AreRefusedIfCutShortOrOutOfRange) {
    const Bytes payload = partition_frame(kSamplePartition).slice(8);
    for (std::size_t size = 0; size < payload.size(); ++size)
        EXPECT_FALSE(decode_create_partition_segment(payload.slice(0, size)).ok()) << size;
    const auto accepts = [](const auto& change) {
        CreatePartitionSegment message = kSamplePartition;
        change(message.partition);
        return decode_create_partition_segment(partition_frame(message).slice(8)).ok();
    };
    EXPECT_FALSE(accepts([](PartitionSpec& spec) { spec.segment_keys.low = 0.25; }));
    EXPECT_FALSE(accepts([](PartitionSpec& spec) { spec.keys.high = 2; }));
    EXPECT_FALSE(accepts([](PartitionSpec& spec) { spec.topic = "a/b"; }));
    EXPECT_FALSE(accepts([](PartitionSpec& spec) { spec.index = kMaxPartitions; }));
    EXPECT_FALSE(accepts([](PartitionSpec& spec) { spec.settings.min_compaction_lag_ms = 7; }));
    EXPECT_TRUE(decode_update_partition(from_hex("02")).error().is(ErrorCode::kUnsupported));
}

}  // namespace
}  // namespace millrace::wire
