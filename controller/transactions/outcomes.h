// SPDX-License-Identifier: Apache-2.0
//
// Remembers how transactions ended. Only aborts take space: any other finished transaction has committed. Pure.
#pragma once

#include <chrono>

#include "controller/store/transaction_store.h"

namespace millrace::controller::transactions {

inline constexpr int kAbortsPerPage = 2048;
// A stream always keeps at least this many pages, regardless of their age. It keeps further pages for kKeepPagesFor.
inline constexpr int kPagesMin = 16;
inline constexpr int kPagesMax = 500;
inline constexpr std::chrono::milliseconds kKeepPagesFor = std::chrono::hours{24};

// Numbered as in the protocol.
enum class State : std::uint8_t { kUnknown, kOpen, kCommitting, kCommitted, kAborting, kAborted };

struct Lookup {
    State state = State::kUnknown;
    std::vector<std::uint64_t> unless_in_pages{};  // the transaction has aborted if one of these pages lists it
};

void remember_commit(store::StoredTransactions& state, const records::TransactionRecord& transaction);
void remember_abort(store::StoredTransactions& state, const records::TransactionRecord& transaction,
                    std::int64_t now_ms);
// REQUIRES: the transaction has finished.
Lookup outcome_of(const records::TransactionsRecord& record, std::uint64_t number);
bool lists(const google::protobuf::RepeatedField<std::int64_t>& steps, std::uint64_t number);

}  // namespace millrace::controller::transactions
