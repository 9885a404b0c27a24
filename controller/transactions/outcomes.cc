// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/outcomes.h"

#include <algorithm>
#include <limits>

namespace millrace::controller::transactions {

namespace {

void close_page(store::StoredTransactions& state, std::int64_t now_ms) {
    records::TransactionsRecord& record = state.record;
    auto& page = state.new_pages[record.first_page() + static_cast<std::uint64_t>(record.pages_size())];
    page.set_stream(record.stream());
    page.mutable_steps()->Swap(record.mutable_aborted_steps());
    records::AbortedPageSummary& summary = *record.add_pages();
    summary.set_written_ms(now_ms);
    summary.set_lowest(std::numeric_limits<std::uint64_t>::max());
    std::uint64_t number = 0;
    for (const std::int64_t step : page.steps()) {
        number += static_cast<std::uint64_t>(step);
        summary.set_lowest(std::min(summary.lowest(), number));
        summary.set_highest(std::max(summary.highest(), number));
    }
}

// Drops at most two pages per call. That is enough to shrink the list after a burst, yet a wrong clock cannot drop all
// pages at once.
void drop_old_pages(store::StoredTransactions& state, std::int64_t now_ms) {
    records::TransactionsRecord& record = state.record;
    for (int dropped = 0; dropped < 2 && record.pages_size() > kPagesMin; ++dropped) {
        if (record.pages_size() <= kPagesMax && record.pages(0).written_ms() > now_ms - kKeepPagesFor.count()) return;
        record.set_forgotten_below(std::max(record.forgotten_below(), record.pages(0).highest() + 1));
        record.mutable_pages()->DeleteSubrange(0, 1);
        state.dropped_pages.push_back(record.first_page());
        record.set_first_page(record.first_page() + 1);
    }
}

}  // namespace

void remember_commit(store::StoredTransactions& state, const records::TransactionRecord& transaction) {
    store::add_outcome(state, 2 * transaction.number(), transaction.epoch());
}

void remember_abort(store::StoredTransactions& state, const records::TransactionRecord& transaction,
                    std::int64_t now_ms) {
    store::add_outcome(state, 2 * transaction.number() + 1, transaction.epoch());
    if (state.record.aborted_steps_size() < kAbortsPerPage) return;
    close_page(state, now_ms);
    drop_old_pages(state, now_ms);
}

Lookup outcome_of(const records::TransactionsRecord& record, std::uint64_t number) {
    for (const std::uint64_t entry : record.recent()) {
        if (entry / 2 == number) return {entry % 2 == 0 ? State::kCommitted : State::kAborted};
    }
    if (lists(record.aborted_steps(), number)) return {State::kAborted};
    Lookup found{number < record.forgotten_below() ? State::kUnknown : State::kCommitted};
    std::uint64_t page = record.first_page();
    for (const records::AbortedPageSummary& summary : record.pages()) {
        if (summary.lowest() <= number && number <= summary.highest()) found.unless_in_pages.push_back(page);
        ++page;
    }
    return found;
}

bool lists(const google::protobuf::RepeatedField<std::int64_t>& steps, std::uint64_t number) {
    std::uint64_t listed = 0;
    for (const std::int64_t step : steps) {
        listed += static_cast<std::uint64_t>(step);
        if (listed == number) return true;
    }
    return false;
}

}  // namespace millrace::controller::transactions
