// SPDX-License-Identifier: Apache-2.0
#include "client/transaction/transaction_batches.h"

#include <utility>

#include "client/control/call_into.h"
#include "proto/records/transaction_calls.pb.h"

namespace millrace::client {

namespace {

// The server's limit.
constexpr std::size_t kTransactionsPerCall = 64;

Error malformed_batch_reply() {
    return {ErrorCode::kBadRequest, "the controller's reply about transactions is malformed", Fate::kUnknown};
}

}  // namespace

TransactionBatches::TransactionBatches(Clock& clock, ControllerClient& controller, TransactionCalls& calls,
                                       StreamName stream, std::chrono::milliseconds lease)
    : controller_{controller},
      calls_{calls},
      stream_{std::move(stream)},
      lease_{lease},
      begins_{clock, kTransactionsPerCall, [this](const auto& items) { return begin_all(items.size()); }},
      commits_{clock, kTransactionsPerCall, [this](auto ids) { return commit_all(std::move(ids)); }} {}

Task<Result<TransactionBatches::Begun>> TransactionBatches::begin() {
    if (is_offered_) {
        Result<Begun> begun = co_await begins_.add({});
        if (begun || !notes_absence(begun.error())) co_return begun;
    }
    MR_CO_TRY(TransactionCalls::Created created, co_await calls_.create(lease_, once()));
    co_return Begun{created.id, std::make_shared<const std::vector<SegmentRange>>(std::move(created.parents))};
}

Task<Result<void>> TransactionBatches::commit(TransactionId id, std::int64_t size) {
    Fate earlier = Fate::kNotApplied;
    if (is_offered_) {
        const Result<Verdict> verdict = co_await commits_.add(Commit{id, size});
        if (verdict && verdict->accepted) co_return ok();
        if (verdict)
            co_return Error{ErrorCode::kFailedPrecondition, "the controller refused the commit", verdict->earlier};
        if (!notes_absence(verdict.error())) co_return verdict.error();
        earlier = verdict.error().fate();
    }
    Result<void> committed = co_await calls_.commit(id, "", std::nullopt);
    if (!committed && earlier == Fate::kUnknown) co_return std::move(committed).error().with_unknown_fate();
    co_return committed;
}

CallTimeouts TransactionBatches::once() const {
    CallTimeouts timeouts = controller_.normally();
    timeouts.reply = std::exchange(timeouts.tries, {});
    return timeouts;
}

Task<Result<std::vector<TransactionBatches::Begun>>> TransactionBatches::begin_all(std::size_t count) {
    Begun known = last_;
    records::BeginTransactionsRequest request;
    request.set_scope(stream_.scope);
    request.set_stream(stream_.stream);
    request.set_lease_ms(lease_.count());
    request.set_count(static_cast<std::uint32_t>(count));
    if (known.parents) request.set_known(static_cast<std::uint64_t>(known.id.high));
    MR_CO_TRY(const auto reply, co_await ask(controller_, proto::kBeginTransactionsMethod, request, once()));
    if (!request.has_known() || reply.high() != request.known()) {
        std::vector<SegmentRange> parents;
        for (const auto& one : reply.parents()) parents.push_back({SegmentId{one.segment()}, {one.low(), one.high()}});
        if (parents.empty()) co_return malformed_batch_reply();
        known.id.high = static_cast<std::int64_t>(reply.high());
        known.parents = std::make_shared<const std::vector<SegmentRange>>(std::move(parents));
        last_ = known;
    }
    std::vector<Begun> begun;
    for (const std::uint64_t low : reply.low())
        begun.push_back({{known.id.high, static_cast<std::int64_t>(low)}, known.parents});
    co_return begun;
}

Task<Result<std::vector<TransactionBatches::Verdict>>> TransactionBatches::commit_all(std::vector<Commit> commits) {
    records::CommitTransactionsRequest request;
    request.set_scope(stream_.scope);
    request.set_stream(stream_.stream);
    for (const auto& [id, size] : commits) {
        request.add_sizes(size);
        request.add_high(static_cast<std::uint64_t>(id.high));
        request.add_low(static_cast<std::uint64_t>(id.low));
    }
    records::Verdicts reply;
    MR_CO_TRY(const Fate before, co_await call_into(controller_, proto::kCommitTransactionsMethod,
                                                    controller_.normally(), request, reply));
    std::vector<Verdict> verdicts;
    for (const bool accepted : reply.accepted()) verdicts.push_back({accepted, before});
    co_return verdicts;
}

bool TransactionBatches::notes_absence(const Error& error) {
    if (!error.is(ErrorCode::kUnsupported)) return false;
    is_offered_ = false;
    return true;
}

}  // namespace millrace::client
