// SPDX-License-Identifier: Apache-2.0
//
// The controller's transaction calls for one stream.
// Thread rule: executor-confined. Lifetime: outlives its calls; the controller client outlives it.
#pragma once

#include <vector>

#include "client/control/controller_client.h"
#include "millrace/transaction.h"

namespace millrace::client {

class TransactionCalls {
public:
    TransactionCalls(ControllerClient& controller, StreamName stream)
        : controller_{controller}, stream_{std::move(stream)} {}

    struct Created {
        TransactionId id;
        std::vector<SegmentRange> parents;
    };
    // If a reply is lost, an empty transaction remains on the server until it expires.
    Task<Result<Created>> create(std::chrono::milliseconds lease, CallTimeouts call_timeouts);
    // The segments that create() returned.
    Task<Result<std::vector<SegmentRange>>> parents(TransactionId id);

    // A refusal is kFailedPrecondition; status() gives the reason. An error's fate covers all attempts.
    // For `size`, see TransactionCore::size().
    Task<Result<void>> commit(TransactionId id, std::string writer, std::optional<std::int64_t> time,
                              std::int64_t size = -1);
    Task<Result<void>> abort(TransactionId id);

    // Retries only briefly. Returns kOpen, kCommitting or kAborting, or kNotFound like status().
    Task<Result<TransactionStatus>> ping(TransactionId id, std::chrono::milliseconds lease);
    // kNotFound: the controller does not know the transaction.
    Task<Result<TransactionStatus>> status(TransactionId id);

private:
    Error unknown(TransactionId id) const;

    ControllerClient& controller_;
    const StreamName stream_;
};

}  // namespace millrace::client
