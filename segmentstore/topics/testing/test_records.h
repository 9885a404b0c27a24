// SPDX-License-Identifier: Apache-2.0
//
// For tests: records as plain values, and their forms as batches, frames and events.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/base/binary.h"
#include "common/kafka/batch_builder.h"
#include "common/model/topic.h"
#include "segmentstore/container/topic_outcomes.h"

namespace millrace::topics {

struct TestRecord {
    std::optional<std::string> key{};
    std::optional<std::string> value{};
    std::int64_t timestamp = 0;
    std::optional<std::string> header{};  // the value of its only header
    std::int64_t offset = 0;
    bool operator==(const TestRecord&) const = default;
};
using TestRecords = std::vector<TestRecord>;

inline constexpr std::string_view kTestHeader = "trace";

inline std::optional<ByteView> view_of(const std::optional<std::string>& text) {
    return text ? std::optional{as_bytes(*text)} : std::nullopt;
}
inline std::optional<std::string> text_of(const std::optional<ByteView>& bytes) {
    return bytes ? std::optional{std::string{as_text(*bytes)}} : std::nullopt;
}

inline PartitionSpec test_partition(const PartitionSettings& settings = {}) {
    return {.topic = "t",
            .topic_id = 1,
            .first_segment = SegmentId{0},
            .keys = {0, 1},
            .segment_keys = {0, 1},
            .settings = settings};
}

// The bytes that stream clients see.
inline std::string as_events(std::span<const TestRecord> records) {
    ByteBuffer events;
    for (const TestRecord& record : records) {
        const ByteView value = view_of(record.value).value_or(ByteView{});
        BigEndianWriter{events}.u64(value.size());
        events.append(value);
    }
    return std::string{as_text(events.view())};
}

inline std::string as_record_frames(const TestRecords& records) {
    ByteBuffer frames;
    for (const TestRecord& record : records) {
        container::RecordFrame frame{record.timestamp, view_of(record.key), view_of(record.value)};
        if (record.header) frame.headers.push_back({as_bytes(kTestHeader), view_of(record.header)});
        container::encode_record_frame(frame, frames);
    }
    return std::string{as_text(frames.view())};
}

inline container::CheckedBatch as_batch(const TestRecords& records,
                                        kafka::Compression compression = kafka::Compression::kNone) {
    ByteBuffer batch;
    kafka::BatchBuilder builder{batch, {.compression = compression}};
    for (const TestRecord& record : records) {
        ByteBuffer header;
        if (record.header) kafka::append_header(header, kTestHeader, view_of(record.header));
        builder.append(record.timestamp, view_of(record.key), view_of(record.value),
                       {record.header ? 1 : 0, header.view()});
    }
    builder.finish();
    return {Bytes{std::move(batch)}, std::ssize(as_events(records))};
}

// A consumer decodes fetched bytes into this.
struct Consumed {
    TestRecords records;
    std::size_t batches = 0;
    std::int64_t next_offset = -1;
};

inline Result<Consumed> consume(const std::vector<Bytes>& pieces) {
    ByteBuffer all;
    for (const Bytes& piece : pieces) all.append(piece);
    Consumed consumed;
    kafka::Decompressor decompressor;
    for (ByteView rest = all.view(); !rest.empty(); ++consumed.batches) {
        MR_TRY(const kafka::BatchHeader header, kafka::read_batch_header(rest));
        if (header.size > rest.size()) return Error{ErrorCode::kCorrupt, "the last batch is cut short"};
        MR_TRY_VOID(kafka::check_batch(rest.first(header.size), decompressor, {.stored = true}));
        MR_TRY(kafka::RecordWalk walk, kafka::RecordWalk::open(rest, decompressor));
        if (header.count == 0) return Error{ErrorCode::kCorrupt, "some clients cannot pass a batch without records"};
        for (kafka::Record record; !kafka::is_gap_marker(header) && walk.next(record);) {
            const std::optional<kafka::RecordHeader> first = kafka::take_header(record.headers);
            consumed.records.push_back({text_of(record.key), text_of(record.value), record.timestamp,
                                        first ? text_of(first->value) : std::nullopt,
                                        header.base_offset + record.offset_delta});
        }
        consumed.next_offset = header.base_offset + header.last_offset_delta + 1;
        rest = rest.subspan(header.size);
    }
    return consumed;
}

}  // namespace millrace::topics
