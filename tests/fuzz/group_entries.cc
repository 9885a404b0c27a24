// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the decoder of a Kafka group's changes, the group, queue or transactional id that a coordinator builds
// from them, and the steps of transactions between nodes.
#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/wire/transaction_steps.h"
#include "segmentstore/groups/group.h"
#include "segmentstore/groups/transactional_id.h"
#include "segmentstore/groups/window.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {

void kafka_group_changes(ByteView input) {
    using namespace kafka::groups;
    ByteBuffer own = own_buffer(input);
    Group group;
    TransactionalId id;
    Queue queue;
    Change change;
    Time now{0};
    for (std::size_t at = 0; own.size() - at >= 12;) {
        const std::uint64_t length = BigEndianReader{own.view().subspan(at)}.u64();
        (void)decode_change(own.view().subspan(at), change);
        if (length >= 4 && length <= own.size() - at - 8)
            BigEndianWriter{own}.patch_u32(at + 8, crc32c(own.view().subspan(at + 12, length - 4)));
        const Result<std::size_t> size = decode_change(own.view().subspan(at), change);
        MR_CHECK(size || size.error().is(ErrorCode::kCorrupt) || size.error().is(ErrorCode::kUnsupported));
        if (!size || *size == 0) break;
        at += *size;
        ByteBuffer again;
        Change same;
        encode_change(change, again);
        MR_CHECK(decode_change(again, same).value() == again.size() && same == change);
        now = std::max(now, change.time);
        if (change.key.queue)
            queue.apply(change);
        else if (!change.deletes())
            change.key.is_transactional ? id.apply(change) : group.apply(change);
    }
    if (queue.exists()) {
        Window window{queue, {.retry = Time{1}, .is_ordered = true, .dead_letters = "d"}, now};
        Window::Read read;
        for (std::int64_t offset = 0; offset < 20; offset += 2) window.offer(read, offset, {.key = as_bytes("k")});
        window.expire(now + std::chrono::hours{1});
        window.make_room(now + std::chrono::hours{1});
        window.lock(window.choose(5, 1000), 1, now);
        for (const Change& next : {queue.take_change(), queue.whole()}) {
            ByteBuffer items;
            encode_queue_items(next.queue, items);
            MR_CHECK(decode_queue_items(items, change.queue) == Decoded::kWhole);
        }
    }
    const Rules rules;
    SeededRandom random{1};
    group.resume({rules, random, now});
    for (const auto& member : group.describe().members) {
        const kafka::JoinGroupRequest join{"g",        10'000,     10'000, member.member_id, member.group_instance_id,
                                           "consumer", {{"range"}}};
        StepInputs inputs;
        group.join(join, {1}, inputs, {rules, random, now});
    }
    for (int step = 0; step < 4; ++step) group.tick({rules, random, now += std::chrono::days{4}});
    ByteBuffer whole;
    encode_change(group.whole(), whole);

    id.resume({rules, random, now}, 0);
    for (int step = 0; step < 4; ++step) {
        Attempt attempt;
        if (step == 1) (void)id.init({}, Time{1}, 1, attempt, {rules, random, now});
        id.tick({rules, random, now += std::chrono::days{4}});
        for (const TransactionMarker& marker : id.take_markers())
            id.report(marker, std::vector(marker.parts.size(), kafka::Code::kNone), now);
    }
    // The same bytes also serve as a request between nodes.
    const auto frame = wire::decode_transaction_steps(input);
    if (const Result<TransactionMarker> marker = decode_marker(frame ? frame->marker.view() : input)) {
        MR_CHECK(decode_marker(encode_marker(*marker)).value() == *marker);
        (void)group.perform(*marker, {rules, random, now});
    }
}

}  // namespace millrace::fuzz
