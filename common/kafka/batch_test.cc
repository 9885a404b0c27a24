// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/batch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>
#include <string>

#include "common/kafka/batch_builder.h"

namespace millrace::kafka {
namespace {

using ::testing::HasSubstr;

ByteBuffer three_records(const BatchHeader& header = {}) {
    ByteBuffer headers;
    append_header(headers, "trace", as_bytes("7"));
    append_header(headers, "", std::nullopt);
    ByteBuffer out;
    BatchBuilder builder{out, header};
    builder.append(1000, as_bytes("k"), as_bytes("first"), {2, headers.view()});
    builder.append(3000, std::nullopt, as_bytes(""));
    builder.append(500, as_bytes(""), std::nullopt);
    builder.finish();
    return out;
}

std::string shown(std::optional<ByteView> bytes) { return bytes ? "'" + std::string{as_text(*bytes)} + "'" : "null"; }

std::string listed(ByteView batch) {
    Decompressor decompressor;
    RecordWalk walk = RecordWalk::open(batch, decompressor).value();
    std::string text;
    for (Record record; walk.next(record);) {
        text += std::to_string(record.offset_delta) + "@" + std::to_string(record.timestamp) + " " + shown(record.key) +
                " " + shown(record.value);
        while (const auto header = take_header(record.headers))
            text += " " + std::string{header->key} + "=" + shown(header->value);
        text += ";";
    }
    EXPECT_TRUE(walk.status().ok());
    return text;
}

std::string verdict(ByteView batch, const BatchRules& rules = {}) {
    Decompressor decompressor;
    const Result<BatchSummary> summary = check_batch(batch, decompressor, rules);
    return summary ? "accepted" : summary.error().to_string();
}

// The checksum is right, so only the records can be at fault.
ByteBuffer batch_around(std::string_view records_hex, std::int32_t count) {
    ByteBuffer batch(kBatchHeaderBytes);
    const ByteBuffer records = from_hex(records_hex);
    write_batch_header({.last_offset_delta = count - 1, .count = count}, records.view(), batch.mutable_view());
    batch.append(records.view());
    return batch;
}

TEST(KafkaBatch, KeepsNullsHeadersAndTimesInEveryCompression) {
    Decompressor decompressor;
    for (const Compression compression :
         {Compression::kNone, Compression::kGzip, Compression::kSnappy, Compression::kLz4, Compression::kZstd}) {
        const ByteBuffer batch = three_records({.compression = compression});
        EXPECT_EQ(listed(batch.view()), "0@1000 'k' 'first' trace='7' =null;1@3000 null '';2@500 '' null;");
        const BatchSummary summary = check_batch(batch.view(), decompressor).value();
        EXPECT_EQ(summary.header.compression, compression);
        EXPECT_EQ(summary.header.size, batch.size());
        EXPECT_EQ(summary.value_bytes, 5U);
        EXPECT_EQ(summary.record_bytes_max, 23U);
        EXPECT_EQ(summary.expanded_bytes, 39U);
        EXPECT_EQ(summary.max_timestamp, 3000);
        EXPECT_TRUE(summary.lacks_key);
    }
}

TEST(KafkaBatch, FindsTheGreatestTimestampThatTheHeaderOmits) {
    ByteBuffer batch = three_records();
    set_max_timestamp(batch.mutable_view(), kNoTimestamp);
    Decompressor decompressor;
    const BatchSummary summary = check_batch(batch.view(), decompressor).value();
    EXPECT_EQ(summary.header.max_timestamp, kNoTimestamp);
    EXPECT_EQ(summary.max_timestamp, 3000);
}

TEST(KafkaBatch, StaysIntactWithTheServersOffsetAndTime) {
    ByteBuffer batch = three_records({.leader_epoch = 0, .compression = Compression::kLz4});
    set_log_append_time(batch.mutable_view(), 77);
    set_base_offset(batch.mutable_view().first(16), std::int64_t{1} << 40);
    EXPECT_EQ(verdict(batch.view(), {.stored = true}), "accepted");
    const BatchHeader header = read_batch_header(batch.view().first(kBatchHeaderBytes)).value();
    EXPECT_EQ(header.base_offset, std::int64_t{1} << 40);
    EXPECT_EQ(header.leader_epoch, -1);
    EXPECT_EQ(listed(batch.view()), "0@77 'k' 'first' trace='7' =null;1@77 null '';2@77 '' null;");
}

TEST(KafkaBatch, KeepsTheGapsAndTheRangeOfACleanedBatch) {
    ByteBuffer batch;
    BatchBuilder builder{batch, {.last_offset_delta = 9}};
    builder.add({.offset_delta = 2, .timestamp = std::numeric_limits<std::int64_t>::max()});
    builder.add({.offset_delta = 7, .timestamp = -2});
    builder.finish();
    EXPECT_EQ(listed(batch.view()), "2@9223372036854775807 null null;7@-2 null null;");
    EXPECT_EQ(read_batch_header(batch.view())->last_offset_delta, 9);
    EXPECT_EQ(verdict(batch.view(), {.stored = true}), "accepted");
    EXPECT_THAT(verdict(batch.view()), HasSubstr("its count is 2, but its last offset delta is 9"));

    ByteBuffer empty;
    BatchBuilder{empty, {.compression = Compression::kZstd, .last_offset_delta = 4}}.finish();
    EXPECT_EQ(empty.size(), kBatchHeaderBytes);
    EXPECT_EQ(verdict(empty.view(), {.stored = true}), "accepted");
    EXPECT_THAT(verdict(empty.view()), HasSubstr("its count is 0"));
}

TEST(KafkaBatch, SequenceNumbersWrap) {
    EXPECT_EQ((BatchHeader{.last_offset_delta = 2, .base_sequence = 0x7ffffffe}.last_sequence()), 0);
}

TEST(KafkaBatch, RefusesHeadersThatNoProducerMaySend) {
    EXPECT_THAT(verdict(three_records({.control = true}).view()), HasSubstr("control batch"));
    EXPECT_THAT(verdict(three_records({.log_append_time = true}).view()), HasSubstr("append time"));
    EXPECT_THAT(verdict(three_records({.base_offset = 5}).view()), HasSubstr("base offset is 5"));
    EXPECT_THAT(verdict(three_records({.transactional = true}).view()), HasSubstr("no producer id"));
    EXPECT_THAT(verdict(three_records({.producer_id = 1, .producer_epoch = 0}).view()), HasSubstr("sequence number"));
    EXPECT_EQ(verdict(three_records({.producer_id = 1, .producer_epoch = 0, .base_sequence = 0}).view()), "accepted");
    ByteBuffer batch = three_records();
    batch.append(three_records().view());
    EXPECT_THAT(verdict(batch.view()), HasSubstr("Send one batch"));
    batch[16] = std::byte{1};
    EXPECT_THAT(verdict(batch.view().first(30)), HasSubstr("format 1"));
}

TEST(KafkaBatch, RefusesEveryCutAndEveryChangedBit) {
    ByteBuffer batch = three_records();
    Decompressor decompressor;
    for (std::size_t at = 0; at < batch.size(); ++at) {
        EXPECT_EQ(check_batch(batch.view().first(at), decompressor).error().code(), ErrorCode::kCorrupt) << at;
        const bool is_leader_epoch = at >= 12 && at < 16;
        for (int bit = 0; bit < 8; ++bit) {
            batch[at] ^= std::byte{1} << bit;
            EXPECT_EQ(check_batch(batch.view(), decompressor).ok(), is_leader_epoch) << at;
            batch[at] ^= std::byte{1} << bit;
        }
    }
}

TEST(KafkaBatch, NamesTheMalformedRecord) {
    const auto of = [](std::string_view hex, std::int32_t count = 1) {
        return verdict(batch_around(hex, count).view());
    };
    EXPECT_EQ(of("0c 00 00 00 01 01 00"), "accepted");
    EXPECT_THAT(of("0c 00 00 00 01 01 00", 2), HasSubstr("record 2 of 2 is missing"));
    EXPECT_THAT(of("0c 00 00 00 01 01 00", 0x7fffffff), HasSubstr("is missing"));
    EXPECT_THAT(of("0c 00 00 00 01 01 00  0c 00 00 02 01 01 00"), HasSubstr("beyond the count"));
    EXPECT_THAT(of("0c 00 00 00 01 01 00  0c 00 00 00 01 01 00", 2), HasSubstr("out of order"));
    EXPECT_THAT(of("0c 00 00 00 01 01 00  0c 00 00 04 01 01 00", 2), HasSubstr("out of order"));
    EXPECT_THAT(of("0e 00 00 00 01 01 00"), HasSubstr("has a wrong length"));
    EXPECT_THAT(of("01"), HasSubstr("has a wrong length"));
    EXPECT_THAT(of("14 00 00 8080808010 01 01 00"), HasSubstr("malformed delta"));
    EXPECT_THAT(of("0c 00 00 00 03 01 00"), HasSubstr("a key with"));
    EXPECT_THAT(of("0c 00 00 00 01 04 00"), HasSubstr("a value with"));
    EXPECT_THAT(of("0c 00 00 00 01 01 01"), HasSubstr("count of headers"));
    EXPECT_THAT(of("10 00 00 00 01 01 02 01 01"), HasSubstr("malformed header"));
    EXPECT_THAT(of("0e 00 00 00 01 01 00 00"), HasSubstr("behind its headers"));
}

}  // namespace
}  // namespace millrace::kafka
