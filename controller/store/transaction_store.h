// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes the record of a stream's transactions (docs/formats/transactions.md). ZooKeeper logs every value
// that it stores. So the record is split: each step writes a small active node, and only some steps
// write the main node with the outcomes. Callers always see the whole record. A stored record that has only the
// main node is split by its next write.
// Thread rule: one executor. Lifetime: the
// stream store outlives it.
#pragma once

#include <set>

#include "controller/store/cuts.h"
#include "controller/store/stream_store.h"
#include "proto/records/transactions.pb.h"

namespace millrace::controller::store {

// The parent of the active nodes. Every write repeats this path, so it is short.
inline constexpr std::string_view kActiveTransactions = "/controller/tx";
// A record lists this many of the latest outcomes.
inline constexpr int kRecentMax = 500;

// In hex digits, this number names the stream's active node. It differs for each stream of a name.
std::uint64_t active_node_of(const StreamName& name, std::uint64_t nonce);

// A consistent copy of the stream's record and its transactions record, plus the changes not yet saved.
struct StoredTransactions {
    SharedStream stream;
    records::TransactionsRecord record;
    std::optional<metadata::Version> version;  // empty if the stream has never had a transaction
    metadata::Check same_stream;
    // Whether the stream is in the list of streams with unfinished transactions. It stays there until
    // a caller sets `unlist`, because each change of the list would add to every transaction's cost.
    bool listed = false;
    bool split = false;      // `version` is that of the active node
    int newer_outcomes = 0;  // the number of outcomes that the main node lacks

    bool changed = false;
    bool unlist = false;
    std::map<std::uint64_t, records::AbortedPageRecord> new_pages;
    std::vector<std::uint64_t> dropped_pages;
};

inline int unfinished_count(const records::TransactionsRecord& record) {
    return record.open_size() + record.committing_size() + record.aborting_size();
}

// Adds to the record's recent outcomes, and to its aborts. `outcome` is twice the number, plus 1 for an abort.
void add_outcome(StoredTransactions& state, std::uint64_t outcome, std::uint32_t epoch);

// Errors: kCorrupt, kUnsupported.
Result<records::TransactionsRecord> parse_transactions(const std::string& path, const std::string& value);

class TransactionStore {
public:
    explicit TransactionStore(StreamStore& streams) : streams_{streams} {}

    // Returns nothing if the stream has never had a transaction.
    Task<Result<std::optional<records::TransactionsRecord>>> peek(StreamName name);
    // The numbers of the transactions whose commit is decided, or may be, and whose events may not be visible yet.
    Task<Result<std::set<std::uint64_t>>> pending_commits(StreamName name);
    // Errors: kNotFound (no such stream), kVersionMismatch (the stream changed during the call).
    Task<Result<StoredTransactions>> load(StreamName name);
    // Whether the stream's record is still this one. The answer may lag, as with Basis::kRecentRecord.
    Task<Result<bool>> is_current(StreamName name, SharedStream stream);
    // The records on which a decision depends.
    enum class Basis : std::uint8_t {
        kRecentRecord,  // an answer that may lag for a moment after ZooKeeper has changed its leader
        kRecord,
        kRecordAndStream,
    };
    // Saves the changes in `state`; if there are none, only confirms that `state` is current. Fails with
    // kVersionMismatch if it is stale. Load again after any error.
    Task<Result<void>> save(StreamName name, StoredTransactions& state, Purpose purpose,
                            Basis basis = Basis::kRecordAndStream);
    // Like save(), but also replaces the stream's record by one with an intent. Load again afterwards.
    // REQUIRES: `state` has been saved since it was loaded.
    Task<Result<void>> save_with_intent(StreamName name, StoredTransactions state, records::StreamRecord stream);
    Task<Result<void>> remove(StreamName name, StoredTransactions state);

    // Errors: kNotFound if the page was dropped.
    Task<Result<records::AbortedPageRecord>> page(StreamName name, std::uint64_t page);
    Task<Result<std::vector<StreamName>>> streams_with_unfinished();

private:
    // Fills in the members that the transactions record determines.
    Task<Result<void>> read(StreamName name, StoredTransactions& into);

    StreamStore& streams_;
};

}  // namespace millrace::controller::store
