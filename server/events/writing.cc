// SPDX-License-Identifier: Apache-2.0
#include "server/events/writing.h"

#include "client/transaction/transaction_core.h"
#include "common/base/error_reasons.h"

namespace millrace::server::events {

Task<Result<void>> write_batch(Clock& clock, client::WriterCore& writer, const Batch& batch, MonotonicTime ends_at) {
    struct {
        std::size_t waiting = 0;
        std::optional<Error> failed;
        Signal settled;
    } state;
    const auto acknowledged = [&state](const Result<void>& stored) {
        if (!stored && !state.failed) state.failed = stored.error();
        if (--state.waiting == 0) state.settled.notify_all();
    };
    std::size_t written = 0;
    const bool as_records = writer.is_topic() || batch.needs_topic();
    for (; written < batch.events.size() && !state.failed; ++written) {
        const Batch::Event& event = batch.events[written];
        // The events of a key are stored in order, so the last of a run speaks for the others.
        const bool reports = written + 1 == batch.events.size() || batch.events[written + 1].key != event.key;
        EventWriter::Acknowledged callback = reports ? acknowledged : EventWriter::Acknowledged{};
        const Result<bool> taken =
            as_records ? writer.write_record(batch.record(event), std::move(callback), false, event.key)
                       : writer.try_write(event.key, batch.payload(event), std::move(callback), batch.key_of(event));
        if (!taken || !*taken) {
            state.failed =
                taken ? Error{ErrorCode::kUnavailable, "too many events wait for the stream"} : taken.error();
            break;
        }
        if (reports) ++state.waiting;
    }
    while (state.waiting > 0) {
        if (co_await state.settled.wait_until(clock, ends_at)) continue;
        writer.fail({ErrorCode::kTimedOut, "the segment stores did not take the events in time"});
    }
    if (!state.failed) co_return ok();
    // The writer cannot tell which of its events a store has refused, but a compacted topic takes none of these.
    const auto has_key = [&](const Batch::Event& event) { return batch.key_of(event).has_value(); };
    if (state.failed->is(ErrorReason::kNeedsKey) && std::ranges::none_of(batch.events, has_key))
        co_return Error{ErrorCode::kInvalidArgument, "the topic is compacted, so each event needs a key"};
    co_return written > 1 ? std::move(*state.failed).with_unknown_fate() : *state.failed;
}

Task<Result<TransactionId>> prepare_batch(client::ClientCore& client, const StreamName& stream, const Batch& batch,
                                          MonotonicTime ends_at) {
    TransactionOptions options;
    options.lease = std::chrono::seconds{10};
    options.memory_bytes = kWriterMemoryBytes;
    const auto writer = std::make_shared<client::TransactionalWriterCore>(client, stream, options);
    MR_CO_TRY(const auto transaction, co_await writer->begin());
    const Result<void> written = co_await write_batch(client.runtime.clock, *transaction->events(), batch, ends_at);
    if (!written) {
        (void)co_await transaction->abort();
        if (written.error().is(ErrorCode::kFailedPrecondition)) {  // the controller has aborted it
            co_return Error{ErrorCode::kUnavailable, written.error().detail()};
        }
        co_return Error{written.error()}.not_applied();
    }
    co_await transaction->close();
    co_return transaction->id();
}

Task<Result<bool>> commit_batch(client::ClientCore& client, const StreamName& stream, TransactionId id,
                                MonotonicTime ends_at) {
    using enum TransactionStatus;
    client::TransactionCalls calls{client.controller, stream};
    TransactionStatus status = kOpen;
    for (Backoff backoff{std::chrono::milliseconds{1}, std::chrono::milliseconds{50}};;) {
        if (status == kOpen) {
            // The status explains a refusal.
            const Result<void> committed = co_await calls.commit(id, "", std::nullopt);
            if (!committed && committed.error().is(ErrorCode::kClosed)) co_return committed.error();
        }
        MR_CO_TRY(status, co_await calls.status(id));
        if (status != kOpen && status != kCommitting) co_return status == kCommitted;
        if (client.runtime.clock.now() >= ends_at) {
            co_return Error{ErrorCode::kTimedOut, "transaction " + id.to_string() + " is not visible yet"};
        }
        co_await sleep_for(client.runtime.clock, backoff.next());
    }
}

}  // namespace millrace::server::events
