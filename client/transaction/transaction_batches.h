// SPDX-License-Identifier: Apache-2.0
//
// Begins and commits the transactions of one writer. Those that are due together share a call, and a call names a
// stream's segments only if they have changed. A server without these calls gets those of Pravega's protocol.
// Thread rule: executor-confined. Lifetime: outlives its calls; the controller client and `calls` outlive it.
#pragma once

#include <memory>
#include <variant>

#include "client/transaction/transaction_calls.h"
#include "common/runtime/batcher.h"

namespace millrace::client {

class TransactionBatches {
public:
    TransactionBatches(Clock& clock, ControllerClient& controller, TransactionCalls& calls, StreamName stream,
                       std::chrono::milliseconds lease);

    struct Begun {
        TransactionId id;
        std::shared_ptr<const std::vector<SegmentRange>> parents;
    };
    // Makes one attempt. If its reply is lost, an empty transaction remains on the server until it expires.
    Task<Result<Begun>> begin();
    // Like TransactionCalls::commit() without a time.
    Task<Result<void>> commit(TransactionId id, std::int64_t size);

private:
    using Commit = std::pair<TransactionId, std::int64_t>;
    struct Verdict {
        bool accepted = false;
        Fate earlier = Fate::kNotApplied;  // of the attempts before the one that was answered
    };

    CallTimeouts once() const;
    Task<Result<std::vector<Begun>>> begin_all(std::size_t count);
    Task<Result<std::vector<Verdict>>> commit_all(std::vector<Commit> commits);
    // Whether the error says that the server lacks the calls.
    bool notes_absence(const Error& error);

    ControllerClient& controller_;
    TransactionCalls& calls_;
    const StreamName stream_;
    const std::chrono::milliseconds lease_;
    Batcher<std::monostate, Begun> begins_;
    Batcher<Commit, Verdict> commits_;
    Begun last_;
    bool is_offered_ = true;  // Pravega lacks the calls
};

}  // namespace millrace::client
