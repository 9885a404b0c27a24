// SPDX-License-Identifier: Apache-2.0
//
// For tests: makes the frames of topics, each with a number of its own, and lists the frames in a segment's bytes.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/base/binary.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/state/frame_walks.h"

namespace millrace::container {

// Partition `number` of the topic s/t, whose first segment has that number.
inline PartitionSpec test_spec(std::int32_t number = 0) {
    return {"t", 7, number, SegmentId::of(number, StreamEpoch{0}), {}, {}, {}};
}
inline std::string test_segment(std::int32_t number = 0, std::int32_t epoch = 0) {
    return segment_name({"s", "t"}, SegmentId::of(number, StreamEpoch{epoch}));
}
inline std::string test_transaction(const std::string& parent) {
    return parent + "#transaction." + std::string(32, 'a');
}

// The last four bytes of each of these frames hold its id.
inline ByteBuffer tagged_bytes(std::uint32_t id, std::size_t padding) {
    ByteBuffer bytes(padding, std::byte{'x'});
    BigEndianWriter{bytes}.u32(id);
    return bytes;
}
inline ByteBuffer test_event(std::uint32_t id, std::size_t padding = 0) {
    ByteBuffer frame;
    BigEndianWriter{frame}.u64(padding + 4);
    frame.append(tagged_bytes(id, padding).view());
    return frame;
}
inline ByteBuffer test_record(std::uint32_t id, std::int64_t time_ms, std::size_t padding = 0) {
    ByteBuffer frame;
    const ByteBuffer value = tagged_bytes(id, padding);
    encode_record_frame({time_ms, as_bytes("key"), value.view(), {{as_bytes("name"), std::nullopt}}}, frame);
    return frame;
}

struct TestBatch {
    std::uint32_t id = 0;
    std::int32_t records = 1;
    std::int64_t time_ms = 0;
    BatchProducer producer{};
    std::size_t padding = 0;
    std::uint16_t attributes = 4;

    // Each record takes this many bytes as an event, as if the batch were well compressed.
    static constexpr std::int64_t kEventBytes = 1000;

    // A container never looks behind the header, so the records are made up.
    CheckedBatch make(std::int64_t first_offset = 0) const {
        ByteBuffer bytes;
        BigEndianWriter out{bytes};
        out.i64(first_offset);
        out.u32(static_cast<std::uint32_t>(49 + padding + 4));
        out.i32(0);
        out.u8(2);
        out.u32(0);
        out.u16(attributes);
        out.i32(records - 1);
        out.i64(time_ms);
        out.i64(time_ms);
        out.i64(producer.id);
        out.u16(static_cast<std::uint16_t>(producer.epoch));
        out.i32(producer.sequence);
        out.i32(records);
        out.bytes(tagged_bytes(id, padding).view());
        return {Bytes{std::move(bytes)}, records * kEventBytes};
    }
    ByteBuffer frame(std::int64_t first_offset) const {
        const CheckedBatch batch = make(first_offset);
        ByteBuffer bytes;
        encode_batch_prefix(batch.bytes.size(), batch.event_bytes, bytes);
        bytes.append(batch.bytes.view());
        return bytes;
    }
};

// A frame that has records.
struct Listed {
    std::uint32_t id = 0;
    std::int64_t offset = 0;
    std::int64_t records = 0;
    std::int64_t event = 0;
    std::int64_t event_bytes = 0;
    std::int64_t time_ms = 0;
    bool operator==(const Listed&) const = default;
};
inline void PrintTo(const Listed& one, std::ostream* out) {
    *out << "id " << one.id << " at offset " << one.offset << "+" << one.records << ", event " << one.event << "+"
         << one.event_bytes << ", time " << one.time_ms;
}

struct FrameList {
    std::vector<Listed> frames;
    std::vector<TopicPlace> places;  // of these frames
    TopicPlace end;
};
// `bytes` begin at `place`. The listing ends before the first frame that is damaged.
inline FrameList list_frames(ByteView bytes, TopicPlace place) {
    FrameList listing;
    while (!bytes.empty()) {
        const Result<FrameHead> head = parse_frame(bytes);
        if (!head || head->stored_bytes > std::ssize(bytes) || !check_frame_at(place, *head)) break;
        const auto size = static_cast<std::size_t>(head->stored_bytes);
        if (head->records > 0) {
            listing.frames.push_back({BigEndianReader{bytes.subspan(size - 4)}.u32(),
                                      first_offset(place, *head).number(), head->records, place.event.number(),
                                      head->event_bytes, greatest_timestamp(place, *head)});
            listing.places.push_back(place);
        }
        place = place_after(place, *head);
        bytes = bytes.subspan(size);
    }
    listing.end = place;
    return listing;
}

// Reads `bytes`, which begin at stored position `begin`, in small steps. They must outlive the function.
inline ReadStored reader_of_bytes(ByteView bytes, StoredPosition begin = {}) {
    return [bytes, begin](StoredPosition position) -> Task<Result<Bytes>> {
        if (position < begin || position - begin >= std::ssize(bytes)) co_return Bytes{};
        const ByteView rest = bytes.subspan(static_cast<std::size_t>(position - begin));
        co_return Bytes{nullptr, rest.first(std::min<std::size_t>(rest.size(), 1000))};
    };
}

}  // namespace millrace::container
