// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/queue_change.h"

#include "common/base/binary.h"
#include "common/base/varint.h"

namespace millrace::kafka::groups {
namespace {

constexpr std::uint8_t kQueueItem = 14;
constexpr std::uint8_t kRangesItem = 15;

void write_queue_number(ByteBuffer& bytes, std::int64_t number) {
    append_varint(bytes, static_cast<std::uint64_t>(number));
}

std::int64_t read_queue_number(BigEndianReader& in, std::int64_t highest) {
    if (in.failed()) return 0;
    ByteView rest = in.rest();
    std::uint64_t number = 0;
    const bool is_valid = take_varint(rest, number) && number <= static_cast<std::uint64_t>(highest);
    in = BigEndianReader{rest};
    if (!is_valid) in.fail();
    return is_valid ? static_cast<std::int64_t>(number) : 0;
}

void read_queue_ranges(BigEndianReader& in, std::vector<QueueRange>& ranges) {
    Mark mark{static_cast<RecordState>(read_queue_number(in, 5)),
              static_cast<std::int16_t>(read_queue_number(in, INT16_MAX))};
    if (mark.state == RecordState::kLocked) {
        mark.holder = in.u64();
        const std::int64_t terms = read_queue_number(in, std::int64_t{UINT16_MAX} * kLockOrders);
        mark.length = LockLength{terms / kLockOrders};
        mark.order = static_cast<LockOrder>(terms % kLockOrders);
    }
    const bool is_finished = mark.state == RecordState::kFinished;
    if (is_finished != (mark.deliveries == 0)) in.fail();
    std::int64_t end = 0;
    for (std::int64_t left = read_queue_number(in, INT32_MAX); left > 0 && !in.failed(); --left) {
        const std::int64_t first = end + read_queue_number(in, INT64_MAX - end);
        end = first + read_queue_number(in, INT64_MAX - first);
        if (end == first || (!is_finished && end - first > kWindowRecordsMax)) in.fail();
        ranges.push_back({first, end, mark});
    }
}

}  // namespace

void encode_queue_items(const QueueChange& change, ByteBuffer& bytes) {
    BigEndianWriter out{bytes};
    if (const std::optional<QueueHead>& head = change.head) {
        out.u8(kQueueItem);
        out.u64(head->nonce);
        out.i64(head->reset);
        write_queue_number(bytes, head->dead);
        out.u32(head->recoveries);
        for (const std::string* const text : {&head->topic, &head->partition}) {
            out.u32(static_cast<std::uint32_t>(text->size()));
            out.bytes(as_bytes(*text));
        }
    }
    for (auto next = change.ranges.begin(); next != change.ranges.end();) {
        const Mark& mark = next->mark;
        auto beyond = next + 1;
        while (beyond != change.ranges.end() && beyond->mark == mark && beyond->first >= beyond[-1].end) ++beyond;
        out.u8(kRangesItem);
        out.u8(static_cast<std::uint8_t>(mark.state));
        write_queue_number(bytes, mark.deliveries);
        if (mark.state == RecordState::kLocked) {
            out.u64(mark.holder);
            write_queue_number(bytes, mark.length.count() * kLockOrders + static_cast<int>(mark.order));
        }
        write_queue_number(bytes, beyond - next);
        for (std::int64_t end = 0; next != beyond; end = (next++)->end) {
            write_queue_number(bytes, next->first - end);
            write_queue_number(bytes, next->end - next->first);
        }
    }
}

Decoded decode_queue_items(ByteView bytes, QueueChange& change) {
    BigEndianReader in{bytes};
    const auto text = [&in] { return std::string{as_text(in.bytes(in.u32()))}; };
    while (in.remaining() > 0) {
        if (const std::uint8_t type = in.u8(); type == kQueueItem)
            change.head = {in.u64(), in.i64(), read_queue_number(in, INT64_MAX / 2), in.u32(), text(), text()};
        else if (type == kRangesItem)
            read_queue_ranges(in, change.ranges);
        else
            return type < kQueueItem ? Decoded::kMalformed : Decoded::kNewer;
    }
    return in.failed() ? Decoded::kMalformed : Decoded::kWhole;
}

}  // namespace millrace::kafka::groups
