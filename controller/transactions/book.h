// SPDX-License-Identifier: Apache-2.0
//
// Applies the transaction rules to one stream's transactions record. A change takes effect only once the caller has
// saved the record. Pure.
#pragma once

#include <set>

#include "controller/transactions/id.h"
#include "controller/transactions/outcomes.h"

namespace millrace::controller::transactions {

// These limits keep the record within one node.
inline constexpr int kUnfinishedMax = 10'000;
inline constexpr int kTaggedMax = 2000;
inline constexpr std::size_t kWriterIdBytesMax = 1024;
inline constexpr std::size_t kPendingWriterBytesMax = 128 * 1024;
inline constexpr std::size_t kBindingBytesMax = 96 * 1024;

using Binding = records::BindingRecord;

class Book {
public:
    // Counts changes for the metrics.
    struct Tally {
        std::uint64_t committed = 0;
        std::uint64_t aborted = 0;
        std::uint64_t expired = 0;
    };

    explicit Book(store::StoredTransactions& state)
        : state_{state}, record_{state.record}, stream_{state.stream->record} {}

    const store::StoredTransactions& state() const { return state_; }
    const Tally& tally() const { return tally_; }
    Id id_of(const records::TransactionRecord& one) const {
        return Id::of(record_.stream(), one.epoch(), one.number());
    }
    Lookup find(Id id) const;

    // Errors: kSealed, kFailedPrecondition (too many transactions), kUnavailable (the stream is being created).
    Result<Id> create(std::chrono::milliseconds lease, std::uint64_t tag = 0);
    // The open transactions with this tag that began after `after`, or all of them if that id is of another stream.
    std::vector<Id> tagged(std::uint64_t tag, std::optional<Id> after) const;
    // The following methods affect only open transactions.
    // Whether a store may create a segment of the transaction now. `notes_it`: the caller began the transaction, and
    // will remember the segment.
    bool allow_segment(Id id, bool notes_it);
    // Removes a transaction whose id no client has got. It leaves no outcome.
    void withdraw(Id id);
    void ping(Id id, std::chrono::milliseconds lease);
    // The transaction stays open if the record has no room for the writer's id now.
    void commit(Id id, const std::string& writer, std::int64_t time);
    void abort(Id id);
    void expire(Id id);
    // A transaction from before a restore may lack some of its events. It can commit only after note_whole().
    bool is_doubted(Id id) const;
    void note_whole(Id id);

    // Binds all of the transactions, or returns false. A repeat succeeds. From then on commit(), abort(), expire() and
    // a seal only contest them, and settle() ends them. Errors: kUnavailable if the record has no room now.
    Result<bool> bind(const std::vector<Id>& ids, const Binding& binding);
    // Commits the listed transactions in their order, and aborts the others that have this binding.
    void settle(const std::vector<Id>& listed, const Binding& binding);
    // The bound transactions that a change has tried to end. Their bookmarks must decide now.
    const std::map<Id, Binding>& contested() const { return contested_; }

    // Records that these transactions' segments are merged or deleted. Another controller may have done so already.
    void finish_commits(const std::set<Id>& merged);
    void finish_aborts(const std::set<Id>& deleted, std::int64_t now_ms);

    // Aborts the transactions that the stream can no longer take, and admits commits to its current epoch.
    void follow_stream();
    // Whether the next commit needs other key ranges, and the stream is free to scale to them.
    bool needs_roll() const;
    // Whether the stream's scale, seal or deletion may take its next step.
    bool allows_step() const;
    // The number of open transactions that could share the present roll if it did not scale back yet. It is 0 as soon
    // as a commit waits for other key ranges.
    int awaited_by_roll() const;

private:
    using List = google::protobuf::RepeatedPtrField<records::TransactionRecord>;

    std::optional<int> open_index(Id id) const;
    // Returns false if the open transaction is not bound.
    bool contest(int index);
    void begin_commit(int index, const std::string& writer, std::int64_t time);
    void abort_open();
    bool may_roll_for(Id id, int others) const;
    void begin_aborts(List& list, int first, int count);
    std::uint64_t first_after_restore() const;
    bool is_rolling() const;
    bool is_closing() const;
    bool next_commit_fits() const;
    bool has_epochs_for(int rolls) const;

    store::StoredTransactions& state_;
    records::TransactionsRecord& record_;
    const records::StreamRecord& stream_;
    Tally tally_;
    std::map<Id, Binding> contested_;
};

}  // namespace millrace::controller::transactions
