// SPDX-License-Identifier: Apache-2.0
//
// Writes a set of events to one stream atomically: the stream gets all of them or none. Readers see none of them before
// the commit.
#pragma once

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "millrace/event_writer.h"

namespace millrace {

struct TransactionId {
    std::int64_t high = 0;
    std::int64_t low = 0;

    auto operator<=>(const TransactionId&) const = default;
    // The UUID form, as Java prints it: "00000000-0000-0000-0000-00000000002a".
    std::string to_string() const;
    // Errors: kInvalidArgument.
    static Result<TransactionId> parse(std::string_view text);
};

enum class TransactionStatus : std::uint8_t {
    kOpen,
    kCommitting,  // the commit is final; the events are becoming visible
    kCommitted,   // readers can see all events
    kAborting,    // the abort is final
    kAborted,
};

struct TransactionOptions {
    // The server aborts an open transaction this long after its last ping. The client pings while the Transaction
    // object exists. From 10 s up to the server's limit, which is a day by default.
    std::chrono::milliseconds lease{60'000};
    // Like WriterOptions::memory_bytes, but per transaction. It does not limit the size of a transaction.
    std::size_t memory_bytes = 64 * 1024 * 1024;
    // Identifies this writer in watermarks (see Transaction::commit()). At most 255 printable ASCII characters. Empty
    // means a random name.
    std::string writer_name{};
};

// Besides the listed errors, a call to the controller fails with kUnavailable after ClientOptions::connect_timeout, and
// with kNotFound if the server does not know the transaction. The server remembers a finished one for a day.
class Transaction {
public:
    // Flushes for a limited time, like ~EventWriter(), and stops the pings. It never commits: an open transaction stays
    // open until its lease expires, so another process can resume it.
    virtual ~Transaction() = default;

    virtual TransactionId id() const = 0;

    // The writer of this transaction's events; it lives as long as this object. An acknowledged event is durable in the
    // transaction. Writes fail with kFailedPrecondition once the transaction is no longer open, and note_time() always
    // does.
    virtual EventWriter& events() = 0;
    Result<void> write(std::string_view routing_key, std::string_view payload) {
        return events().write(routing_key, payload);
    }
    Result<void> flush() { return events().flush(); }

    // Flushes, then commits. Success is final and durable; the events become visible shortly afterwards. The call never
    // commits if an event that write() accepted was lost. `time` acts like EventWriter::note_time().
    // After an error with fate kUnknown the transaction may be committed: repeat the call, which is always safe.
    // Errors: those of flush(), and kFailedPrecondition (the transaction was aborted).
    Result<void> commit(std::optional<std::int64_t> time = std::nullopt) { return commit_at(time); }
    // Waits until readers can see all events. Errors: kTimedOut, kFailedPrecondition (it is open or aborted).
    virtual Result<void> wait_until_visible(std::chrono::milliseconds timeout) = 0;
    // Discards the events. Repeating the call is safe. Errors: kFailedPrecondition (the transaction was committed).
    virtual Result<void> abort() = 0;
    virtual Result<TransactionStatus> status() = 0;

    // The forms that do not wait. Keep the transaction until they have ended.
    virtual void commit_async(Completion<void> done) = 0;
    virtual void abort_async(Completion<void> done) = 0;

private:
    virtual Result<void> commit_at(std::optional<std::int64_t> time) = 0;
};

// Any number of transactions may be open at once; they share the client's connections. A transaction may outlive its
// writer.
class TransactionalWriter {
public:
    virtual ~TransactionalWriter() = default;

    // Errors: kNotFound, kSealed (the stream), kUnavailable, or the server's refusal of the lease.
    virtual Result<std::unique_ptr<Transaction>> begin() = 0;
    // Continues a transaction of this stream in any status, whichever process began it. An open transaction holds all
    // events that were flushed, and perhaps some later ones. Errors: kNotFound, kUnavailable.
    virtual Result<std::unique_ptr<Transaction>> resume(TransactionId id) = 0;
    // Unlike resume(), does not renew the lease.
    virtual Result<TransactionStatus> status(TransactionId id) = 0;

    // Like begin(), but does not wait.
    virtual void begin_async(Completion<std::unique_ptr<Transaction>> done) = 0;
};

}  // namespace millrace
