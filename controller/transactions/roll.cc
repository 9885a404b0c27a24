// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/roll.h"

#include <algorithm>

#include "controller/store/records.h"

namespace millrace::controller::transactions {

namespace {

// A segment number always means the same keys, so the scale keeps the segments whose numbers are in both epochs,
// unless it `renews` them.
void begin_scale_to(records::StreamRecord& record, const stream::Epoch& shape, std::int64_t now_ms,
                    bool renews = false) {
    const stream::Epoch current = store::to_epoch(record.current());
    std::map<std::int32_t, SegmentId> leaving;
    for (const stream::Segment& segment : current.segments) leaving.emplace(segment.id.number(), segment.id);
    stream::ScalePlan plan;
    for (const stream::Segment& segment : shape.segments) {
        if (renews || leaving.erase(segment.id.number()) == 0)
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
                              std::int64_t now_ms, bool renews) {
    records::StreamRecord now = state.stream->record;
    records::RollRecord& roll = *state.record.mutable_roll();
    roll.set_from_epoch(now.current().epoch());
    roll.set_away(state.record.committing(0).epoch());
    roll.set_home(now.current().reference_epoch());
    roll.set_then_seal(now.has_seal());
    state.changed = true;
    MR_CO_TRY(const stream::Epoch away,
              co_await streams.epoch(name, state.stream, static_cast<std::int32_t>(roll.away())));
    begin_scale_to(now, away, now_ms, renews);
    store::TransactionStore store{streams};
    co_return co_await store.save_with_intent(name, std::move(state), std::move(now));
}

Task<Result<void>> replace_sealed(store::StreamStore& streams, StreamName name, std::uint32_t epoch,
                                  std::int64_t now_ms) {
    store::TransactionStore store{streams};
    MR_CO_TRY(store::StoredTransactions state, co_await store.load(name));
    records::StreamRecord now = state.stream->record;
    // Otherwise the seal may have been a controller's.
    if (now.current().epoch() != epoch || state.record.admitted() == 0) co_return ok();
    state.changed = true;
    if (now.scale().published()) {
        // The scale waits for the admitted commits, so they must wait for the next epoch instead.
        state.record.set_admitted(0);
        co_return co_await store.save(name, state, Purpose::kMakesRoom);
    }
    const bool is_free = now.state() == records::StreamRecord::ACTIVE || now.has_seal();
    if (!is_free || state.stream->current_epoch() >= state.stream->last_epoch) co_return ok();
    if (!state.split) co_return co_await store.save(name, state, Purpose::kMakesRoom);
    // The scale counts as the second of a roll, so it keeps the reference epoch and resumes a seal. In epoch 0, the
    // unsigned number wraps around and back.
    records::RollRecord& roll = *state.record.mutable_roll();
    roll.set_from_epoch(epoch - 1);
    roll.set_away(now.current().reference_epoch());
    roll.set_home(now.current().reference_epoch());
    roll.set_then_seal(now.has_seal());
    begin_scale_to(now, store::to_epoch(now.current()), now_ms, true);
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
