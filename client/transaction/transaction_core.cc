// SPDX-License-Identifier: Apache-2.0
#include "client/transaction/transaction_core.h"

#include <algorithm>
#include <utility>

#include "common/runtime/backoff.h"

namespace millrace::client {

namespace {

constexpr std::chrono::seconds kTransactionLeaseMin{10};
constexpr std::chrono::hours kTransactionLeaseMax{24};
constexpr std::size_t kWriterNameBytesMax = 255;
constexpr int kPingsPerLease = 4;
constexpr std::chrono::milliseconds kPingRetryPause{500};
constexpr std::chrono::milliseconds kVisiblePollMax{200};

bool ends_committed(TransactionStatus status) {
    return status == TransactionStatus::kCommitting || status == TransactionStatus::kCommitted;
}

Result<void> check_transaction_options(const TransactionOptions& options) {
    if (options.lease < kTransactionLeaseMin || options.lease > kTransactionLeaseMax) {
        return Error{ErrorCode::kInvalidArgument, "the lease is " + std::to_string(options.lease.count()) +
                                                      " ms; it can be 10 s to 1 day, and at most the server's "
                                                      "transaction-lease-max-seconds (a day by default)"};
    }
    const auto printable = [](char c) { return c >= ' ' && c <= '~'; };
    if (options.writer_name.size() > kWriterNameBytesMax || !std::ranges::all_of(options.writer_name, printable)) {
        return Error{ErrorCode::kInvalidArgument,
                     "TransactionOptions::writer_name can have up to 255 printable ASCII characters"};
    }
    return check_writer_memory("TransactionOptions::memory_bytes", options.memory_bytes);
}

}  // namespace

Task<Result<std::shared_ptr<TransactionalWriterCore>>> TransactionalWriterCore::open(ClientCore& client,
                                                                                     StreamName stream,
                                                                                     TransactionOptions options) {
    MR_CO_TRY_VOID(check_transaction_options(options));
    MR_CO_TRY_VOID(check_internal_name("scope", stream.scope));
    MR_CO_TRY_VOID(check_internal_name("stream", stream.stream));
    MR_CO_TRY_VOID(co_await client.controller.configuration(stream));
    if (options.writer_name.empty()) {
        WriterId name;
        client.runtime.random.fill(name.bytes);
        options.writer_name = name.to_string();
    }
    co_return std::make_shared<TransactionalWriterCore>(client, std::move(stream), std::move(options));
}

Task<Result<std::shared_ptr<TransactionCore>>> TransactionalWriterCore::begin() {
    ControllerClient& controller = client_.controller;
    // The protocol has no status for a sealed stream, so its refusal looks like an error that is worth retrying.
    const auto begun = co_await batches_.begin();
    if (begun) co_return co_await start(begun->id, *begun->parents);
    MR_CO_TRY(const auto current, co_await controller.current_segments(stream_, controller.normally()));
    if (current.empty()) co_return sealed_stream_error(stream_);
    if (begun.error().is(ErrorCode::kFailedPrecondition)) co_return begun.error();
    const auto created = co_await calls_.create(options_.lease, controller.normally());
    if (!created) co_return created.error();
    co_return co_await start(created->id, created->parents);
}

Task<Result<std::shared_ptr<TransactionCore>>> TransactionalWriterCore::resume(TransactionId id) {
    MR_CO_TRY(const TransactionStatus status, co_await calls_.status(id));
    // A finished transaction routes no events, and the controller may have forgotten its epoch.
    std::vector<SegmentRange> parents{{SegmentId{}, KeyRange{0.0, 1.0}}};
    if (status == TransactionStatus::kOpen) {
        // The lease may be about to expire.
        Retry retry{client_.runtime.clock, client_.timeouts.connect, client_.timeouts.connect};
        while (true) {
            const auto renewed = co_await calls_.ping(id, options_.lease);
            if (renewed) break;
            MR_CO_TRY(const auto wait, retry.failed(renewed.error(), "renewing the lease"));
            co_await sleep_for(client_.runtime.clock, wait);
        }
        MR_CO_TRY(parents, co_await calls_.parents(id));
    }
    MR_CO_TRY(auto transaction, co_await start(id, parents));
    transaction->commit_fate_ = Fate::kUnknown;
    transaction->is_resumed_ = true;
    if (status != TransactionStatus::kOpen) transaction->events_->staging().refuse(transaction->refusal(status));
    co_return transaction;
}

Task<Result<std::shared_ptr<TransactionCore>>> TransactionalWriterCore::start(
    TransactionId id, const std::vector<SegmentRange>& parents) {
    if (parents.empty()) {
        co_return Error{ErrorCode::kInternal, "the controller names no segments for transaction " + id.to_string()};
    }
    MR_CO_TRY(TopicKeys keys, co_await topic_.keys(client_, stream_, parents.front().id));
    // Nothing would end its pings, for which the client's destructor waits.
    if (client_.drains.is_finishing()) co_return Error{ErrorCode::kClosed, "the client is closed"};
    auto transaction = std::make_shared<TransactionCore>(shared_from_this(), id, parents);
    transaction->events_->set_topic(keys);
    // Run the pings in the client's gate, so that a commit does not wait for a ping in flight.
    client_.gate.spawn(client_.runtime.executor,
                       [transaction]() -> Task<void> { co_await transaction->renew_lease(); });
    co_return transaction;
}

TransactionCore::TransactionCore(std::shared_ptr<TransactionalWriterCore> writer, TransactionId id,
                                 const std::vector<SegmentRange>& parents)
    : writer_{std::move(writer)},
      id_{id},
      events_{std::make_shared<WriterCore>(writer_->client_, writer_->stream_, writer_->options_.memory_bytes, parents,
                                           id.to_string(), writer_->connected_before_)} {}

Error TransactionCore::refusal(std::string_view fact) const {
    return {ErrorCode::kFailedPrecondition, "transaction " + id_.to_string() + " " + std::string{fact}};
}

Error TransactionCore::refusal(TransactionStatus status) const {
    if (status == TransactionStatus::kOpen) return refusal("is still open");
    if (ends_committed(status)) return refusal("is already committed");
    return refusal("was aborted: on request, because its lease expired, or by a seal or a restore");
}

Task<void> TransactionCore::renew_lease() {
    Clock& clock = writer_->client_.runtime.clock;
    const std::chrono::milliseconds lease = writer_->options_.lease;
    MonotonicTime next = clock.now() + lease / kPingsPerLease;
    while (!closed_) {
        if (co_await closing_.wait_until(clock, next)) continue;
        const auto status = co_await writer_->calls_.ping(id_, lease);
        next = clock.now() + (status ? lease / kPingsPerLease : kPingRetryPause);
        if (closed_ || (status ? *status == TransactionStatus::kOpen : is_worth_retry(status.error()))) continue;
        if (status && ends_committed(*status)) {
            events_->staging().refuse(refusal(*status));
        } else {
            events_->fail(status ? refusal(*status) : status.error());
        }
        co_return;
    }
}

void TransactionCore::end_writes() { events_->staging().refuse(refusal("takes no events after commit()")); }

Task<Result<void>> TransactionCore::complete() {
    if (!complete_) MR_CO_TRY_VOID(co_await flush());
    complete_ = true;
    co_return ok();
}

Task<Result<void>> TransactionCore::commit(std::optional<std::int64_t> time) {
    if (committed_) co_return ok();
    end_writes();
    Result<void> outcome = co_await complete();
    if (outcome) {
        if (time)
            outcome = co_await writer_->calls_.commit(id_, writer_->options_.writer_name, time, size());
        else
            outcome = co_await writer_->batches_.commit(id_, size());
        if (!outcome && outcome.error().fate() == Fate::kUnknown) commit_fate_ = Fate::kUnknown;
    }
    if (!outcome) MR_CO_TRY_VOID(co_await resolve_commit(std::move(outcome).error()));
    committed_ = true;
    co_await close();
    co_return ok();
}

Task<Result<void>> TransactionCore::resolve_commit(Error failure) {
    // Asking an unreachable controller would only double the caller's wait.
    if (!failure.is(ErrorCode::kUnavailable)) {
        const auto now = co_await status();
        if (!now) {
            failure = now.error();
        } else if (ends_committed(*now)) {
            if (complete_) co_return ok();
            co_return refusal("was committed elsewhere before these events were flushed").with_unknown_fate();
        } else if (*now != TransactionStatus::kOpen) {
            co_return refusal(*now);
        }
    }
    const std::string verdict = commit_fate_ == Fate::kUnknown ? "may or may not be committed: " : "is not committed: ";
    co_return Error{failure.code(), refusal(verdict).detail() + failure.detail(), commit_fate_}.because(
        failure.reason());
}

Task<Result<void>> TransactionCore::wait_until_visible(MonotonicTime deadline) {
    Clock& clock = writer_->client_.runtime.clock;
    for (Backoff backoff{std::chrono::milliseconds{1}, kVisiblePollMax};;) {
        MR_CO_TRY(const TransactionStatus now, co_await status());
        if (now == TransactionStatus::kCommitted) co_return ok();
        if (now != TransactionStatus::kCommitting) co_return refusal(now);
        if (clock.now() >= deadline) {
            co_return Error{ErrorCode::kTimedOut,
                            refusal("is committed, but not all its events are visible yet").detail(), Fate::kUnknown};
        }
        co_await sleep_for(clock, backoff.next());
    }
}

Task<Result<void>> TransactionCore::abort() {
    events_->staging().refuse(refusal("takes no events after abort()"));
    // If the call below fails, the lease expires.
    co_await close();
    const auto aborted = co_await writer_->calls_.abort(id_);
    if (aborted || !aborted.error().is(ErrorCode::kFailedPrecondition)) co_return aborted;
    MR_CO_TRY(const TransactionStatus now, co_await status());
    if (ends_committed(now)) co_return refusal(now);
    if (now != TransactionStatus::kOpen) co_return ok();
    co_return Error{ErrorCode::kUnavailable, aborted.error().detail(), aborted.error().fate()};
}

Task<void> TransactionCore::close() {
    closed_ = true;
    closing_.notify_all();
    if (events_->connected_before()) writer_->connected_before_ = true;
    co_await events_->stop();
}

}  // namespace millrace::client
