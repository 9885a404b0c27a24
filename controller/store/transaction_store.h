// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes the record of a stream's transactions (docs/formats/transactions.md). Every write checks that both
// this record and the stream's record are as they were read.
// Thread rule: one executor. Lifetime: the stream store outlives it.
#pragma once

#include "controller/store/cuts.h"
#include "controller/store/stream_store.h"
#include "proto/records/transactions.pb.h"

namespace millrace::controller::store {

// A consistent copy of the stream's record and its transactions record, plus the changes not yet saved.
struct StoredTransactions {
    SharedStream stream;
    records::TransactionsRecord record;
    std::optional<metadata::Version> version;  // empty if the stream has never had a transaction
    metadata::Check same_stream;
    bool listed = false;  // whether the stream is in the list of streams with unfinished transactions

    bool changed = false;
    std::map<std::uint64_t, records::AbortedPageRecord> new_pages;
    std::vector<std::uint64_t> dropped_pages;
};

inline int unfinished_count(const records::TransactionsRecord& record) {
    return record.open_size() + record.committing_size() + record.aborting_size();
}

// Errors: kCorrupt, kUnsupported.
Result<records::TransactionsRecord> parse_transactions(const std::string& path, const std::string& value);

class TransactionStore {
public:
    explicit TransactionStore(StreamStore& streams) : streams_{streams} {}

    // Returns nothing if the stream has never had a transaction.
    Task<Result<std::optional<records::TransactionsRecord>>> peek(StreamName name);
    // Errors: kNotFound (no such stream), kVersionMismatch (the stream changed during the call).
    Task<Result<StoredTransactions>> load(StreamName name);
    // Saves the changes in `state`; if there are none, only confirms that `state` is current. Fails with
    // kVersionMismatch if it is stale. Load again after any error.
    Task<Result<void>> save(StreamName name, StoredTransactions& state, Purpose purpose);
    // Like save(), but also replaces the stream's record by one with an intent. Load again afterwards.
    Task<Result<void>> save_with_intent(StreamName name, StoredTransactions state, records::StreamRecord stream);
    Task<Result<void>> remove(StreamName name, StoredTransactions state);

    // Errors: kNotFound if the page was dropped.
    Task<Result<records::AbortedPageRecord>> page(StreamName name, std::uint64_t page);
    Task<Result<std::vector<StreamName>>> streams_with_unfinished();

private:
    StreamStore& streams_;
};

}  // namespace millrace::controller::store
