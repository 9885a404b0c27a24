// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/queue_change.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/varint.h"

namespace millrace::kafka::groups {
namespace {

constexpr std::uint8_t kQueueItem = 14;
constexpr std::uint8_t kRangesItem = 15;
constexpr std::uint8_t kAccountItem = 24;
constexpr std::uint8_t kBacklogItem = 25;
constexpr std::uint8_t kDeadItem = 26;
constexpr std::uint8_t kParkedItem = 27;
// Sums of such numbers cannot overflow.
constexpr std::int64_t kQueueCountMax = INT64_MAX / 2;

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

bool is_possible(const Mark& mark) {
    if (mark.deliveries > 0) return mark.state != RecordState::kFinished;
    return mark.state != RecordState::kLocked && !is_dying(mark.state);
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
    if (!is_possible(mark)) in.fail();
    std::int64_t end = 0;
    for (std::int64_t left = read_queue_number(in, INT32_MAX); left > 0 && !in.failed(); --left) {
        const std::int64_t first = end + read_queue_number(in, INT64_MAX - end);
        end = first + read_queue_number(in, INT64_MAX - first);
        if (end == first || (!is_finished && end - first > kWindowRecordsMax)) in.fail();
        ranges.push_back({first, end, mark});
    }
}

void write_record_span(ByteBuffer& bytes, const RecordSpan& span) {
    for (const std::int64_t number : {span.first, span.end - span.first, span.records})
        write_queue_number(bytes, number);
}

RecordSpan read_record_span(BigEndianReader& in) {
    const std::int64_t first = read_queue_number(in, INT64_MAX);
    return {first, first + read_queue_number(in, INT64_MAX - first), read_queue_number(in, kQueueCountMax)};
}

void write_queue_accounts(const QueueChange& change, ByteBuffer& bytes) {
    BigEndianWriter out{bytes};
    if (const std::optional<QueueAccount>& account = change.account) {
        out.u8(kAccountItem);
        for (const std::int64_t number : {account->dropped, account->deleted, account->unreported})
            write_queue_number(bytes, number);
        write_record_span(bytes, account->lost);
        for (const std::int64_t offset : {account->ordered_from, account->watched_from})
            write_queue_number(bytes, offset + 1);
    }
    for (const auto& [key, backlog] : change.backlogs) {
        out.u8(kBacklogItem);
        out.u64(key);
        write_record_span(bytes, backlog);
        write_queue_number(bytes, backlog.is_closed ? 1 : 0);
    }
    if (change.dead_from == 0 && change.dead.empty()) return;
    out.u8(kDeadItem);
    write_queue_number(bytes, change.dead_from);
    write_queue_number(bytes, std::ssize(change.dead));
    for (const DeadRange& range : change.dead) {
        write_queue_number(bytes, range.first);
        write_queue_number(bytes, range.end - range.first);
    }
}

QueueAccount read_queue_account(BigEndianReader& in) {
    const auto count = [&in] { return read_queue_number(in, kQueueCountMax); };
    const auto offset = [&in] { return read_queue_number(in, INT64_MAX) - 1; };
    return {count(), count(), count(), read_record_span(in), offset(), offset()};
}

void read_queue_backlog(BigEndianReader& in, QueueChange& change) {
    const std::uint64_t key = in.u64();
    change.backlogs[key] = {read_record_span(in), read_queue_number(in, 1) == 1};
}

void read_dead_ranges(BigEndianReader& in, QueueChange& change) {
    change.dead_from = read_queue_number(in, INT64_MAX);
    for (std::int64_t left = read_queue_number(in, INT32_MAX); left > 0 && !in.failed(); --left) {
        const std::int64_t first = read_queue_number(in, INT64_MAX);
        change.dead.push_back({first, first + read_queue_number(in, INT64_MAX - first)});
        if (change.dead.back().end == first) in.fail();
    }
}

void write_parked_records(const QueueChange& change, ByteBuffer& bytes) {
    if (change.parked_from == 0 && change.parked.empty()) return;
    BigEndianWriter out{bytes};
    out.u8(kParkedItem);
    write_queue_number(bytes, change.parked_from);
    write_queue_number(bytes, std::ssize(change.parked));
    for (const ParkedRecord& one : change.parked) {
        out.u64(one.key);
        for (const std::int64_t number :
             {one.offset, std::int64_t{one.deliveries}, static_cast<std::int64_t>(one.state)})
            write_queue_number(bytes, number);
    }
}

void read_parked_records(BigEndianReader& in, QueueChange& change) {
    change.parked_from = read_queue_number(in, INT64_MAX);
    for (std::int64_t left = read_queue_number(in, INT32_MAX); left > 0 && !in.failed(); --left) {
        const ParkedRecord one{in.u64(), read_queue_number(in, INT64_MAX - 1),
                               static_cast<std::int16_t>(read_queue_number(in, INT16_MAX)),
                               static_cast<RecordState>(read_queue_number(in, 5))};
        if (one.state == RecordState::kLocked || !is_possible({one.state, one.deliveries})) in.fail();
        change.parked.push_back(one);
    }
}

}  // namespace

bool QueueChange::drops_keys() const {
    return std::ranges::any_of(backlogs, [](const auto& one) { return one.second.end == 0; }) || parked_from > 0 ||
           std::ranges::count(parked, RecordState::kFinished, &ParkedRecord::state) > 0;
}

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
    write_queue_accounts(change, bytes);
    write_parked_records(change, bytes);
}

Decoded decode_queue_items(ByteView bytes, QueueChange& change) {
    BigEndianReader in{bytes};
    const auto text = [&in] { return std::string{as_text(in.bytes(in.u32()))}; };
    while (in.remaining() > 0) {
        if (const std::uint8_t type = in.u8(); type == kQueueItem)
            change.head = {in.u64(), in.i64(), read_queue_number(in, kQueueCountMax), in.u32(), text(), text()};
        else if (type == kRangesItem)
            read_queue_ranges(in, change.ranges);
        else if (type == kAccountItem)
            change.account = read_queue_account(in);
        else if (type == kBacklogItem)
            read_queue_backlog(in, change);
        else if (type == kDeadItem)
            read_dead_ranges(in, change);
        else if (type == kParkedItem)
            read_parked_records(in, change);
        else
            return type < kQueueItem ? Decoded::kMalformed : Decoded::kNewer;
    }
    return in.failed() ? Decoded::kMalformed : Decoded::kWhole;
}

}  // namespace millrace::kafka::groups
