// SPDX-License-Identifier: Apache-2.0
//
// The classes of millrace/transaction.h as coroutines, on any runtime. A transaction is a WriterCore that appends to
// the transaction's own segments, and a coroutine that renews the lease.
// Thread rule: executor-confined, except id() and events(). Lifetime: the caller holds its shared_ptr during a call.
#pragma once

#include <memory>

#include "client/transaction/transaction_batches.h"
#include "client/writer/topic_check.h"
#include "client/writer/writer_core.h"

namespace millrace::client {

class TransactionCore;

class TransactionalWriterCore : public std::enable_shared_from_this<TransactionalWriterCore> {
public:
    // Errors: kInvalidArgument, kNotFound, kUnavailable. Accepts a sealed stream, whose transactions still have a
    // status.
    static Task<Result<std::shared_ptr<TransactionalWriterCore>>> open(ClientCore& client, StreamName stream,
                                                                       TransactionOptions options);
    TransactionalWriterCore(ClientCore& client, StreamName stream, TransactionOptions options)
        : client_{client}, stream_{std::move(stream)}, options_{std::move(options)} {}

    Task<Result<std::shared_ptr<TransactionCore>>> begin();
    Task<Result<std::shared_ptr<TransactionCore>>> resume(TransactionId id);
    Task<Result<TransactionStatus>> status(TransactionId id) { return calls_.status(id); }

private:
    friend class TransactionCore;

    Task<Result<std::shared_ptr<TransactionCore>>> start(TransactionId id, const std::vector<SegmentRange>& parents);

    ClientCore& client_;
    const StreamName stream_;
    const TransactionOptions options_;
    TransactionCalls calls_{client_.controller, stream_};
    TransactionBatches batches_{client_.runtime.clock, client_.controller, calls_, stream_, options_.lease};
    TopicCheck topic_;
    bool connected_before_ = false;  // an earlier transaction has reached a segment store
};

// close() must have completed before the client closes, also after commit() or abort().
class TransactionCore {
public:
    TransactionCore(std::shared_ptr<TransactionalWriterCore> writer, TransactionId id,
                    const std::vector<SegmentRange>& parents);

    TransactionId id() const { return id_; }
    const std::shared_ptr<WriterCore>& events() const { return events_; }
    const StreamName& stream() const { return writer_->stream_; }

    // The first steps of a commit: end_writes() refuses further events, and complete() then waits for the others.
    void end_writes();
    Task<Result<void>> complete();
    // Lets a restored server tell whether it has all events. -1 if another object may have written some.
    std::int64_t size() const {
        return is_resumed_ ? -1 : static_cast<std::int64_t>(events_->staging().totals().event_bytes);
    }

    Task<Result<void>> flush() { return events_->flush(events_->staging().begin_flush()); }
    Task<Result<void>> commit(std::optional<std::int64_t> time = std::nullopt);
    Task<Result<void>> wait_until_visible(MonotonicTime deadline);
    Task<Result<void>> abort();
    Task<Result<TransactionStatus>> status() { return writer_->status(id_); }
    // Stops writing and pinging. The server keeps an open transaction until its lease expires.
    Task<void> close();

private:
    friend class TransactionalWriterCore;

    Task<void> renew_lease();
    // Asks for the status to explain a failed commit. The outcome may turn out to be a success.
    Task<Result<void>> resolve_commit(Error failure);
    // Builds an error whose text is "transaction ID" followed by `fact`.
    Error refusal(std::string_view fact) const;
    Error refusal(TransactionStatus status) const;

    const std::shared_ptr<TransactionalWriterCore> writer_;
    const TransactionId id_;
    const std::shared_ptr<WriterCore> events_;
    bool complete_ = false;   // all accepted events are durable, and no more can come
    bool committed_ = false;  // the commit is known to have succeeded
    // The combined fate of all commit attempts, including those of an earlier process.
    Fate commit_fate_ = Fate::kNotApplied;
    bool closed_ = false;
    bool is_resumed_ = false;
    Signal closing_;
};

}  // namespace millrace::client
