// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/records.h"

namespace millrace::topics {

bool RecordReader::single(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, bool with_value,
                          kafka::Record& record) {
    record = {.timestamp = container::greatest_timestamp(place, head), .value = ByteView{}};
    if (head.type == TopicFrame::kEvent && !with_value) return true;
    ByteView frame;
    if (!frames.view(place.stored, static_cast<std::size_t>(head.stored_bytes), frame)) return false;
    if (head.type == TopicFrame::kEvent) {
        record.value = frame.subspan(container::kFramePrefixBytes);
        return true;
    }
    if (const Result<void> decoded = container::decode_record_frame(frame, frame_); !decoded)
        return frames.fail(place, decoded.error());
    headers_.clear();
    for (const container::RecordHeader& header : frame_.headers)
        kafka::append_header(headers_, as_text(header.name), header.value);
    record.key = frame_.key;
    record.value = frame_.value;
    record.headers = {static_cast<std::int32_t>(frame_.headers.size()), headers_.view()};
    return true;
}

bool RecordReader::each(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, const Filter& visit) {
    const RecordOffset first = container::first_offset(place, head);
    kafka::Record record;
    if (head.type == TopicFrame::kEvent || head.type == TopicFrame::kRecord) {
        if (!single(frames, place, head, false, record)) return false;
        batch_ = {};
        visit(first, record);
    } else if (head.type == TopicFrame::kBatch) {
        std::optional<kafka::RecordWalk> walk;
        if (!frames.records(place, head, decompressor_, walk)) return false;
        batch_ = walk->header();
        while (walk->next(record)) {
            if (!visit(first + record.offset_delta, record)) return true;
        }
        if (const Result<void> status = walk->status(); !status) return frames.fail(place, status.error());
    }
    return true;
}

bool RecordReader::keep(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, const Filter& keeps,
                        ByteBuffer& out, Kept& kept) {
    const std::size_t before = out.size();
    std::optional<kafka::BatchBuilder> builder;
    std::int32_t first_delta = 0;
    kept = {};
    const bool read = each(frames, place, head, [&](RecordOffset offset, const kafka::Record& record) {
        if (!keeps(offset, record)) return true;
        if (!builder) {
            first_delta = record.offset_delta;
            kafka::BatchHeader header = batch_;
            header.base_offset = offset.number();
            header.last_offset_delta = first_delta;
            if (header.base_sequence >= 0) header.base_sequence = header.last_sequence();
            header.last_offset_delta = -1;
            // The server has chosen a piece's compression, and only gzip is part of every consumer.
            if (head.piece != container::Piece::kWhole && header.compression != kafka::Compression::kNone)
                header.compression = kafka::Compression::kGzip;
            builder.emplace(out, header);
        }
        kafka::Record moved = record;
        moved.offset_delta -= first_delta;
        builder->add(moved);
        ++kept.records;
        kept.event_bytes +=
            static_cast<std::int64_t>(container::kFramePrefixBytes + record.value.value_or(ByteView{}).size());
        return true;
    });
    if (!read)
        out.resize(before);
    else if (builder)
        builder->finish();
    return read;
}

}  // namespace millrace::topics
