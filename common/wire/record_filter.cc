// SPDX-License-Identifier: Apache-2.0
#include "common/wire/record_filter.h"

#include <bit>
#include <cmath>
#include <utility>

#include "common/base/binary.h"
#include "common/model/routing_hash.h"
#include "common/model/topic.h"
#include "common/wire/event.h"
#include "common/wire/records.h"

namespace millrace::wire {
namespace {

constexpr std::string_view kFilterMark = "MRKF\x01";
constexpr std::size_t kDividedPartitionsMax = 4;
// A larger record would cost each reader more than the knowledge of its time is worth.
constexpr std::size_t kLastRecordBytesMax = 16 * 1024;

bool has_border_in(const KeyRange& range, const KeyRange& partition) {
    const auto is_inside = [&](double border) { return partition.low < border && border < partition.high; };
    return is_inside(range.low) || is_inside(range.high);
}

void put_key_range(BigEndianWriter& out, const KeyRange& range) {
    out.u64(std::bit_cast<std::uint64_t>(range.low));
    out.u64(std::bit_cast<std::uint64_t>(range.high));
}

KeyRange take_key_range(BigEndianReader& in) {
    KeyRange range;
    range.low = std::bit_cast<double>(in.u64());
    range.high = std::bit_cast<double>(in.u64());
    const bool is_valid = range.low >= 0 && range.low < range.high && range.high <= 1;  // false for NaN
    if (!is_valid) in.fail();
    return range;
}

}  // namespace

RecordFilter RecordFilter::of_range(const KeyRouting& routing, KeyRange keys, KeyRange placed) {
    RecordFilter filter;
    filter.keys_ = keys;
    filter.placed_ = placed;
    filter.keeps_last_ = true;
    for (const KeyRange& partition : routing.partitions) {
        if (has_border_in(keys, partition) || has_border_in(placed, partition))
            filter.divided_.emplace(static_cast<std::uint16_t>(filter.dropped_.size()), partition);
        filter.dropped_.push_back(!filter.keeps_position(partition.low));
    }
    return filter;
}

RecordFilter RecordFilter::of_key(std::string_view key, bool keeps_last) {
    const double position = record_key_position(as_bytes(key));
    RecordFilter filter;
    filter.keys_ = {position, std::nextafter(position, 1.0)};
    filter.keeps_last_ = keeps_last;
    return filter;
}

bool RecordFilter::keeps(std::string_view key) const {
    if (dropped_.empty()) return keeps_position(record_key_position(as_bytes(key)));
    const std::size_t index = kafka_partition_of(as_bytes(key), dropped_.size());
    const auto divided = divided_.find(static_cast<std::uint16_t>(index));
    if (divided == divided_.end()) return !dropped_[index];
    return keeps_position(position_in_partition(as_bytes(key), divided->second));
}

// A reader that asks from inside a value makes this parse any bytes.
std::optional<RecordFilter::Reply> RecordFilter::apply(ByteView reply) const {
    Reply out;
    std::int64_t sent = 0;  // the positions that the frames cover so far
    const auto send = [&](ByteView frame, std::int64_t begin, std::int64_t end) {
        if (out.frames.empty() || begin > sent) put_gap(begin - sent, out.frames);
        out.frames.append(frame);
        sent = end;
    };
    struct {
        ByteView frame;
        std::int64_t begin = 0;
        std::int64_t end = 0;
    } last;
    while (!reply.empty()) {
        if (is_gap(reply)) {
            const std::int64_t gap = gap_positions(reply);
            if (gap < 0 || gap > INT64_MAX / 2 - out.positions) return std::nullopt;
            out.scanned = out.positions += gap;
            reply = reply.subspan(kGapFrameBytes);
            continue;
        }
        // Only an event of megabytes is no record, so it is incomplete.
        const Result<RecordHead> head = parse_record_head(reply);
        if (!head) {
            out.scanned += std::ssize(reply);
            break;
        }
        const std::size_t value_bytes = head->value_bytes.value_or(0);
        const ByteView frame = reply.first(std::min(reply.size(), head->size + value_bytes));
        const bool is_whole = frame.size() == head->size + value_bytes;
        const bool is_kept = keeps(head->key.value_or(""));
        out.scanned += static_cast<std::int64_t>(kEventHeaderBytes + frame.size() - head->size);
        if (is_kept && !is_whole) break;
        const std::int64_t begin = out.positions;
        out.positions += static_cast<std::int64_t>(kEventHeaderBytes + value_bytes);
        if (is_kept) send(frame, begin, out.positions);
        if (is_whole && frame.size() <= kLastRecordBytesMax) last = {frame, begin, out.positions};
        reply = reply.subspan(frame.size());
    }
    if (out.positions == 0) return std::nullopt;
    if (keeps_last_ && out.frames.empty() && !last.frame.empty()) send(last.frame, last.begin, last.end);
    if (sent < out.positions) put_gap(out.positions - sent, out.frames);
    return out;
}

void RecordFilter::encode(ByteBuffer& out) const {
    BigEndianWriter writer{out};
    writer.bytes(as_bytes(kFilterMark));
    writer.u8(keeps_last_ ? 1 : 0);
    put_key_range(writer, keys_);
    put_key_range(writer, placed_);
    writer.u16(static_cast<std::uint16_t>(dropped_.size()));
    for (std::size_t first = 0; first < dropped_.size(); first += 8) {
        unsigned bits = 0;
        for (std::size_t i = first; i < std::min(first + 8, dropped_.size()); ++i)
            bits |= (dropped_[i] ? 1u : 0u) << (i % 8);
        writer.u8(static_cast<std::uint8_t>(bits));
    }
    writer.u8(static_cast<std::uint8_t>(divided_.size()));
    for (const auto& [index, range] : divided_) {
        writer.u16(index);
        put_key_range(writer, range);
    }
}

std::optional<RecordFilter> RecordFilter::decode(ByteView bytes) {
    BigEndianReader in{bytes};
    if (as_text(in.bytes(kFilterMark.size())) != kFilterMark) return std::nullopt;
    RecordFilter filter;
    filter.keeps_last_ = in.u8() != 0;
    filter.keys_ = take_key_range(in);
    filter.placed_ = take_key_range(in);
    const std::size_t partitions = in.u16();
    const ByteView bits = in.bytes((partitions + 7) / 8);
    const std::size_t divided = in.u8();
    if (in.failed() || std::cmp_greater(partitions, kMaxPartitions) || divided > kDividedPartitionsMax)
        return std::nullopt;
    for (std::size_t i = 0; i < partitions; ++i)
        filter.dropped_.push_back((std::to_integer<unsigned>(bits[i / 8]) >> (i % 8) & 1) != 0);
    for (std::size_t i = 0; i < divided; ++i) {
        const std::uint16_t index = in.u16();
        filter.divided_[index] = take_key_range(in);
    }
    if (in.failed()) return std::nullopt;
    return filter;
}

}  // namespace millrace::wire
