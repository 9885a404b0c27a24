// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/transactions.h"

#include "common/metadata/tree_rules.h"
#include "common/runtime/backoff.h"
#include "controller/store/paths.h"
#include "controller/transactions/roll.h"
#include "proto/controller/methods.h"

namespace millrace::controller::transactions {

namespace {

constexpr std::chrono::seconds kAdoptTransactionsEvery{5};
// After this pause a workflow gives its turn to other streams, and tries again later.
// A step gives up when its next pause would be this long.
constexpr std::chrono::milliseconds kStepPauseLimit{1024};
// A roll waits this long for the next transaction of its epoch, and for kGatherAtMost in all.
constexpr std::chrono::seconds kGatherGap{3};
constexpr std::chrono::seconds kGatherAtMost{30};
constexpr std::chrono::milliseconds kGatherLookEvery{50};

}  // namespace

Transactions::Transactions(Runtime runtime, store::StreamStore& streams, workflow::Engine& engine, SegmentWork work,
                           Router router)
    : router_{std::move(router)}, context_{runtime,
                                           streams,
                                           engine,
                                           std::move(work),
                                           [this](const StreamName& name) { return router_.holds(name); },
                                           router_.is_alone()} {
    engine.set_participant(*this);
}

void Transactions::start(store::ChangeFeed& changes) {
    gate_.spawn(context_.runtime.executor, [this, &changes] { return adopt(changes); });
}

Task<void> Transactions::adopt(store::ChangeFeed& changes) {
    for (bool has_listed = false; !gate_.closed(); co_await pause(kAdoptTransactionsEvery)) {
        const store::ChangedPaths changed = co_await changes.poll();
        std::vector<StreamName> names;
        if (changed && has_listed) {
            // Another controller may have stood in for this one.
            for (const auto& [name, coordinator] : coordinators_) {
                if (coordinator->is_listed()) names.push_back(name);
            }
            for (const std::string& path : *changed) {
                const std::optional<StreamName> name = store::listed_stream(metadata::name_of(path));
                if (name && path.starts_with(store::kTransacting)) names.push_back(*name);
            }
        } else {
            Result<std::vector<StreamName>> listed = co_await context_.store.streams_with_unfinished();
            has_listed = listed.ok();
            if (listed) names = std::move(*listed);
        }
        for (const StreamName& name : names) {
            if (router_.holds(name)) of(name)->refresh();
        }
        if (has_listed && router_.is_alone()) co_return;
    }
}

std::shared_ptr<Coordinator> Transactions::of(const StreamName& name) {
    std::shared_ptr<Coordinator>& slot = coordinators_[name];
    if (slot && !slot->is_stopped()) return slot;
    const auto coordinator = slot = std::make_shared<Coordinator>(context_, name);
    if (gate_.closed()) coordinator->stop();
    gate_.spawn(context_.runtime.executor, [this, name, coordinator]() -> Task<void> {
        co_await coordinator->run();
        const auto found = coordinators_.find(name);
        if (found != coordinators_.end() && found->second == coordinator) coordinators_.erase(found);
    });
    return coordinator;
}

// This session has seen the stream's intent, so it also sees every write of transactions that came before the intent.
// Later writes check the stream's record, and so respect the intent.
Task<Result<bool>> Transactions::prepare_step(StreamName name, store::StoredStream stream) {
    MR_CO_TRY(const auto record, co_await context_.store.peek(name));
    if (!record) co_return true;
    for (Backoff backoff{std::chrono::milliseconds{1}, kStepPauseLimit}; !backoff.at_longest() && !gate_.closed();) {
        MR_CO_TRY(store::StoredTransactions state, co_await context_.store.load(name));
        if (state.stream->created != stream.created || state.stream->version != stream.version) co_return false;
        if (Book{state}.allows_step()) {
            if (stream.record.has_remove()) {
                MR_CO_TRY_VOID(co_await context_.store.remove(name, std::move(state)));
            } else if (gathering_ < workflow::kRunsAtOnce / 2) {
                // A waiting roll keeps its turn, so half of the turns stay free for other workflows.
                ++gathering_;
                const Result<void> gathered = co_await gather_commits(name, std::move(state));
                --gathering_;
                MR_CO_TRY_VOID(gathered);
            }
            co_return true;
        }
        const rpc::Request refresh{std::string{proto::kRefreshTransactionsMethod}, name.to_string(), {}, {}};
        if (!co_await router_.forward(name, refresh)) of(name)->refresh();
        co_await pause(backoff.next());
    }
    co_return Error{ErrorCode::kUnavailable, "the stream's transactions have not finished yet"};
}

Task<Result<Transactions::Drain>> Transactions::drain(StreamName name, store::StoredStream stream) {
    MR_CO_TRY(const auto record, co_await context_.store.peek(name));
    if (!record || record->stream() != stream.record.nonce() || record->open_size() + record->committing_size() == 0)
        co_return Drain::kDone;
    // The coordinator then withdraws its spare transactions.
    const rpc::Request refresh{std::string{proto::kRefreshTransactionsMethod}, name.to_string(), {}, {}};
    if (!co_await router_.forward(name, refresh)) of(name)->refresh();
    const auto rolls = [&](const auto& one) { return one.epoch() != stream.record.current().reference_epoch(); };
    co_return std::ranges::any_of(record->committing(), rolls) ? Drain::kBlocked : Drain::kWaits;
}

// Keeps a rolled stream at the earlier key ranges while the other transactions of that epoch commit. They merge at
// once, and need no roll of their own. The wait has no bearing on safety.
Task<Result<void>> Transactions::gather_commits(StreamName name, store::StoredTransactions state) {
    Clock& clock = context_.runtime.clock;
    const MonotonicTime latest = clock.now() + kGatherAtMost;
    MonotonicTime until = clock.now() + kGatherGap;
    int awaited = Book{state}.awaited_by_roll();
    // The coordinator may not have admitted the last commit yet.
    while ((awaited > 0 || !Book{state}.allows_step()) && clock.now() < std::min(until, latest) && !gate_.closed()) {
        co_await pause(kGatherLookEvery);
        MR_CO_TRY(std::optional<records::TransactionsRecord> record, co_await context_.store.peek(name));
        if (!record) break;
        state.record = std::move(*record);
        const int before = std::exchange(awaited, Book{state}.awaited_by_roll());
        if (awaited < before) until = clock.now() + kGatherGap;
    }
    co_return ok();
}

Task<Result<records::StreamRecord>> Transactions::end_scale(StreamName name, store::StoredStream was,
                                                            records::StreamRecord now) {
    return continue_roll(context_.streams, std::move(name), std::move(was), std::move(now));
}

Task<Result<bool>> Transactions::rolls_from(StreamName name, std::uint32_t epoch) {
    MR_CO_TRY(const auto record, co_await context_.store.peek(name));
    const bool has_rolled = record && record->has_roll();
    co_return has_rolled&& epoch <= record->roll().from_epoch() + 1;
}

Task<void> Transactions::pause(std::chrono::nanoseconds time) {
    Clock& clock = context_.runtime.clock;
    if (!gate_.closed()) co_await stopping_.wait_until(clock, clock.now() + time);
}

void Transactions::stop() {
    gate_.shut();
    stopping_.notify_all();
    for (const auto& [name, coordinator] : coordinators_) coordinator->stop();
}

Task<void> Transactions::close() {
    stop();
    co_await router_.close();
    co_await gate_.close();
}

}  // namespace millrace::controller::transactions
