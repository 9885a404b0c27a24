// SPDX-License-Identifier: Apache-2.0
//
// The log's state in ZooKeeper: one record, and one znode for each ledger. Both change together, in one multi.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>

#include "tests/model/ledger/rules.h"

namespace millrace::model {

using LedgerSet = std::bitset<kLedgers>;

// A ledger that the record names. Its entry kFirstEntry has the index `first`.
struct NamedLedger {
    std::int16_t ledger = -1;
    std::int16_t first = 0;
    std::int16_t end = kCurrent;  // last entry that belongs to the log

    static constexpr int kCurrent = -1;
    int last_index() const { return first + end - kFirstEntry; }
};

struct LogRecord {
    int version = 0;
    int epoch = 0;
    int nonce = 0;         // identifies the multi that wrote the record
    int first_needed = 0;  // smaller indexes are truncated
    int highest = -1;      // highest ledger id so far
    int prepared = -1;     // ledger that exists and is not in use yet
    int ledgers = 0;
    std::array<NamedLedger, 40> ledger{};

    bool has_current() const { return ledgers > 0 && ledger[ledgers - 1].end == NamedLedger::kCurrent; }
    bool nearly_full() const { return ledgers + 4 > static_cast<int>(ledger.size()); }
    const NamedLedger& newest() const { return ledger[ledgers - 1]; }
    const NamedLedger* find(int index) const;
};

// The node of a ledger. BookKeeper's own tools change it too.
struct Znode {
    enum class State : std::uint8_t { kOpen, kRecovering, kClosed };

    bool exists = false;
    State state = State::kOpen;
    int version = 0;
    int last = -1;        // the last entry, once the ledger is closed
    Members members = 0;  // tools may replace those that the log's record names

    bool closed() const { return state == State::kClosed; }
};

enum class Purpose : std::uint8_t { kNone, kClaim, kPrepare, kSwitch, kTruncate };

// One transaction of an owner: the record's next value, and what happens to znodes.
struct Multi {
    enum class Outcome : std::uint8_t { kOnItsWay, kApplied, kRefused };

    Purpose purpose = Purpose::kNone;
    Outcome outcome = Outcome::kOnItsWay;  // the server's result, which the owner learns later or never
    bool lost = false;                     // the connection broke before the answer came
    int expected = 0;                      // version of the record that it replaces
    LogRecord record;
    int creates = -1;
    int closes = -1;
    int closes_at = 0;
    int closes_version = 0;  // the expected version of the node that it closes
    LedgerSet deletes;
};

struct ZooKeeper {
    bool up = true;
    LogRecord record;
    std::array<Znode, kLedgers> znodes{};
    std::array<LogRecord, 8> history{};  // indexed by version; a lagging server answers from here

    void write(const LogRecord& next) {
        history[static_cast<std::size_t>(record.version) % history.size()] = record;
        record = next;
    }
    // Reads from a server that may lag, but never returns a version older than the client has already seen.
    const LogRecord& stale(Random& random, int seen_version) const;
};

}  // namespace millrace::model
