// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/roll.h"

#include <algorithm>

#include "controller/store/records.h"

namespace millrace::controller::transactions {

namespace {

// A segment number always means the same keys, so the scale keeps the segments whose numbers are in both epochs.
void begin_scale_to(records::StreamRecord& record, const stream::Epoch& shape, std::int64_t now_ms) {
    const stream::Epoch current = store::to_epoch(record.current());
    std::map<std::int32_t, SegmentId> leaving;
    for (const stream::Segment& segment : current.segments) leaving.emplace(segment.id.number(), segment.id);
    stream::ScalePlan plan;
    for (const stream::Segment& segment : shape.segments) {
        if (leaving.erase(segment.id.number()) == 0)
            plan.created.push_back({SegmentId::of(segment.id.number(), next(current.epoch)), segment.range});
    }
    for (const auto& [number, id] : leaving) plan.sealed.push_back(id);
    std::ranges::sort(plan.sealed);
    plan.next = stream::epoch_after(current, plan.sealed, plan.created, std::max(now_ms, current.created_ms + 1));
    record.clear_intent();
    record.set_state(records::StreamRecord::ACTIVE);
    store::begin_scale(record, plan);
}

}  // namespace

Task<Result<void>> begin_roll(store::StreamStore& streams, StreamName name, store::StoredTransactions state,
                              std::int64_t now_ms) {
    records::StreamRecord now = state.stream->record;
    records::RollRecord& roll = *state.record.mutable_roll();
    roll.set_from_epoch(now.current().epoch());
    roll.set_away(state.record.committing(0).epoch());
    roll.set_home(now.current().reference_epoch());
    roll.set_then_seal(now.has_seal());
    state.changed = true;
    MR_CO_TRY(const stream::Epoch away,
              co_await streams.epoch(name, state.stream, static_cast<std::int32_t>(roll.away())));
    begin_scale_to(now, away, now_ms);
    store::TransactionStore store{streams};
    co_return co_await store.save_with_intent(name, std::move(state), std::move(now));
}

Task<Result<records::StreamRecord>> continue_roll(store::StreamStore& streams, StreamName name, store::StoredStream was,
                                                  records::StreamRecord now) {
    store::TransactionStore store{streams};
    MR_CO_TRY(const auto record, co_await store.peek(name));
    if (!record || !record->has_roll() || record->stream() != now.nonce()) co_return now;
    const records::RollRecord& roll = record->roll();
    if (now.current().epoch() == roll.from_epoch() + 1) {
        now.mutable_current()->set_reference_epoch(roll.away());
        begin_scale_to(now, store::to_epoch(was.record.current()), now.current().created_ms());
    } else if (now.current().epoch() == roll.from_epoch() + 2) {
        now.mutable_current()->set_reference_epoch(roll.home());
        if (roll.then_seal()) {
            now.set_state(records::StreamRecord::SEALING);
            now.mutable_seal();
        }
    }
    co_return now;
}

}  // namespace millrace::controller::transactions
