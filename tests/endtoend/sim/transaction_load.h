// SPDX-License-Identifier: Apache-2.0
//
// Transactional writers for StreamWorkload. Each keeps a few transactions open, and fills and ends them in random
// order. So commit order differs from creation order, and transactions outlive scales.
// Thread rule: the world's thread. Lifetime: client and history outlive it.
#pragma once

#include "client/transaction/transaction_core.h"
#include "tests/history/history.h"

namespace millrace::testing {

// The transactions that listCompletedTransactions returns, and whether each has committed.
Task<Result<std::map<TransactionId, bool>>> completed_transactions(client::ClientCore& client, StreamName stream);
// The names of the transaction's segments.
Task<Result<std::vector<std::string>>> transaction_segments(client::ClientCore& client, StreamName stream,
                                                            TransactionId id);

class TransactionLoad {
public:
    TransactionLoad(client::ClientCore& client, StreamName stream, history::History& history, Clock& world_clock,
                    std::uint64_t seed)
        : client_{client}, stream_{std::move(stream)}, history_{history}, clock_{world_clock}, random_{seed} {}

    // Leaves some transactions open.
    Task<Result<void>> write(std::string writer, std::chrono::milliseconds pause_max, const bool& stop);
    // Records the controller's verdicts, and returns the names of all transaction segments. REQUIRES: the stream is
    // sealed.
    Task<Result<std::vector<std::string>>> audit();

private:
    using Open = std::shared_ptr<client::TransactionCore>;

    void fill(client::TransactionCore& transaction, const std::string& writer);
    Task<Result<void>> end(Open transaction);
    history::Time time() const { return clock_.now().time_since_epoch().count(); }

    client::ClientCore& client_;
    const StreamName stream_;
    history::History& history_;
    Clock& clock_;
    SeededRandom random_;
    std::uint64_t sequence_ = 0;
    std::map<TransactionId, history::Transaction> ends_;  // each transaction's outcome, as its writer saw it
};

}  // namespace millrace::testing
