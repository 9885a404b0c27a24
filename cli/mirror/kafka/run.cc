// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/run.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/model/topic.h"
#include "common/wire/event.h"

namespace millrace::mirror {
namespace {

constexpr std::uint8_t kNoteVersion = 2;
// A consumer gets whole batches, and so does a cleaner. Larger ones would compress no better.
constexpr std::size_t kBatchBytesMax = 256 * 1024;

std::size_t size_of(const std::optional<ByteView>& bytes) { return bytes ? bytes->size() : 0; }

// A Millrace gives Kafka's consumers an empty value in the place of a larger event, and its size in this header.
bool stands_for_large_event(const kafka::Record& record) {
    if (size_of(record.value) > 0) return false;
    kafka::RecordHeaders rest = record.headers;
    while (const std::optional<kafka::RecordHeader> header = kafka::take_header(rest)) {
        if (header->key == "millrace.omitted") return true;
    }
    return false;
}

}  // namespace

Anchor Anchor::of(std::int64_t offset, const kafka::Record& record) {
    // The events that a stream had before it became a topic have coarse timestamps, which depend on the read.
    const bool is_in_prelude = offset < kOffsetAfterPrelude && offset >= kOffsetAfterPrelude / 10;
    ByteBuffer parts;
    BigEndianWriter out{parts};
    out.i64(is_in_prelude ? 0 : record.timestamp);
    for (const std::optional<ByteView>& part : {record.key, record.value, std::optional{record.headers.bytes}})
        out.u32(part ? crc32c(*part) : UINT32_MAX);
    return {offset, crc32c(parts.view())};
}

std::string Note::encode() const {
    ByteBuffer bytes;
    BigEndianWriter out{bytes};
    out.u8(kNoteVersion);
    out.i64(last ? last->offset : -1);
    out.u32(last ? last->digest : 0);
    out.i64(complete_ms);
    out.i64(tombstone_life_ms);
    return std::string{as_text(bytes.view())};
}

Result<Note> Note::decode(std::string_view bytes) {
    BigEndianReader in{as_bytes(bytes)};
    const std::uint8_t version = in.u8();
    if (version > kNoteVersion)
        return Error{ErrorCode::kUnsupported, "a newer Millrace has written the mirror topic. Use that version"};
    const Anchor last{in.i64(), in.u32()};
    const std::int64_t complete_ms = in.i64();
    const std::int64_t life_ms = version >= 2 ? in.i64() : kForever;
    if (in.failed() || in.remaining() > 0 || version == 0 || complete_ms < 0 || life_ms < 0)
        return Error{ErrorCode::kCorrupt,
                     "the mirror's note in the mirror topic is malformed. Delete that topic, and mirror again"};
    return Note{last.offset >= 0 ? std::optional{last} : std::nullopt, complete_ms, life_ms};
}

void Run::append(const Run& next) {
    batches.append(next.batches.view());
    end = std::max(end, next.end);
    start = std::max(start, next.start);
    if (next.last) last = next.last;
    bytes += next.bytes;
    has_gap = has_gap || next.has_gap;
}

Result<void> RunPacker::add(std::int64_t offset, kafka::Record record, bool has_log_time) {
    if (offset < position()) return ok();
    const std::size_t bytes = size_of(record.key) + size_of(record.value) + record.headers.bytes.size();
    // The limit covers the record's lengths and deltas too.
    constexpr std::size_t kFramingBytes = 16;
    if (bytes + kFramingBytes > wire::kMaxEventPayload) {
        return Error{ErrorCode::kTooLarge, "the record at offset " + std::to_string(offset) + " has " +
                                               with_commas(bytes) +
                                               " bytes, but Millrace takes only records below 8 MiB. Leave the topic "
                                               "out, or copy it anew after the source has dropped that record"};
    }
    if (stands_for_large_event(record)) {
        return Error{ErrorCode::kTooLarge, "the event at offset " + std::to_string(offset) +
                                               " has more than 8 MiB, and the source's Kafka port omits its value. "
                                               "Leave the topic out, or copy it anew after the source has dropped "
                                               "that event"};
    }
    if (batch_ &&
        (batch_->size() + bytes > kBatchBytesMax || offset - header_.base_offset >= INT32_MAX ||
         has_log_time != header_.log_append_time || (has_log_time && record.timestamp != header_.max_timestamp)))
        finish_batch();
    if (!batch_) {
        header_ = {.base_offset = offset, .log_append_time = has_log_time, .max_timestamp = record.timestamp};
        batch_.emplace(plain_, header_);
    }
    record.offset_delta = static_cast<std::int32_t>(offset - header_.base_offset);
    batch_->add(record);
    skip_to(offset);
    run_.end = offset + 1;
    run_.bytes += bytes;
    return ok();
}

void RunPacker::skip_to(std::int64_t end) {
    run_.has_gap = run_.has_gap || end > run_.end;
    run_.end = std::max(run_.end, end);
}

void RunPacker::finish_batch() {
    if (!batch_) return;
    batch_->finish();
    batch_.reset();
    kafka::BatchHeader header = kafka::read_batch_header(plain_.view()).value();
    const ByteView records = plain_.view().subspan(kafka::kBatchHeaderBytes);
    // Only the last record needs a digest, and it is cheaper to find it here than to digest each one.
    kafka::Record last;
    kafka::RecordWalk walk{header, records};
    for (kafka::Record record; walk.next(record);) last = record;
    run_.last = Anchor::of(header.base_offset + last.offset_delta, last);

    const std::size_t begin = run_.batches.size();
    run_.batches.resize(begin + kafka::kBatchHeaderBytes);
    kafka::compress(kafka::Compression::kLz4, records, run_.batches);
    // Only gzip is part of every client. The quick lz4 spares it the records that do not shrink.
    if (run_.batches.size() - begin < plain_.size()) {
        run_.batches.resize(begin + kafka::kBatchHeaderBytes);
        kafka::compress(kafka::Compression::kGzip, records, run_.batches);
    }
    if (run_.batches.size() - begin < plain_.size()) {
        header.compression = kafka::Compression::kGzip;
        kafka::write_batch_header(header, run_.batches.view().subspan(begin + kafka::kBatchHeaderBytes),
                                  run_.batches.mutable_view().subspan(begin));
    } else {
        run_.batches.resize(begin);
        run_.batches.append(plain_.view());
    }
    plain_.clear();
}

Run RunPacker::take() {
    finish_batch();
    // A thousand idle partitions must not keep a buffer each.
    plain_ = ByteBuffer{};
    Run run = std::exchange(run_, {});
    run_.end = run.end;
    return run;
}

}  // namespace millrace::mirror
