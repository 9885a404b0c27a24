// SPDX-License-Identifier: Apache-2.0
//
// Models a bookie as a ledger client sees it, and the messages between the two. Most bookies behave like Apache's. A
// Millrace bookie is stricter: it keeps every fence, refuses entries of a ledger whose header it lacks, and never
// denies an entry that it may have lost.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "tests/model/ledger/zookeeper.h"

namespace millrace::model {

// An entry's content. The values that an owner appends are positive and never repeat.
struct Copy {
    std::int16_t value = 0;  // 0: no entry
    std::int16_t lac = -1;   // "last add confirmed", as the writer knew it when it first sent the entry
};
constexpr int kMark = 32000;    // value of entry 1
constexpr int kHeader = 32100;  // entry 0 names the member that it was sent to: kHeader + bookie

enum class Kind : std::uint8_t {
    kAdd,
    kRead,   // entry -1 asks for the bookie's last entry
    kAdded,  // this kind and the following ones are answers
    kFenced,
    kEntry,
    kNothing,  // no such entry, or no such ledger
    kFailed,   // the bookie does not know
};

struct Message {
    Kind kind = Kind::kAdd;
    bool fence = false;  // reads only: fence the ledger first
    bool last = false;   // answers only: the read asked for the last entry
    std::int8_t owner = 0;
    std::int8_t bookie = 0;
    std::int16_t connection = 0;
    std::int16_t ledger = 0;
    std::int16_t entry = 0;
    std::int16_t ticket = 0;  // distinguishes repeated adds of one entry
    Copy copy = {};

    bool is_request() const { return kind <= Kind::kRead; }
};

// A bookie's copy of one ledger.
struct Shelf {
    bool fenced = false;
    std::int8_t last = -1;
    std::array<Copy, kEntries> entries{};
};

class Bookie {
public:
    bool up = true;
    bool gone = false;  // permanently down
    bool own = false;   // a Millrace bookie, not Apache's

    void start_run(int number, int ledgers_used);
    // Handles a request; answers go to `out`, at once or when the journal is synced.
    void receive(const Message& request, Random& random, std::vector<Message>& out);
    void sync(std::vector<Message>& out);
    // Ends the process. A random prefix of the unsynced records survives.
    void crash(Random& random, int ledgers_used);
    // Ends the process, and empties the disk.
    void wipe(int ledgers_used);
    // keep_state() saves the disk's contents, and return_state() restores them after a crash.
    void keep_state(int ledgers_used);
    void return_state(int ledgers_used);
    // Rolls the bookie back to its state before any fence.
    void forget_fences(int ledgers_used);

    bool holds(int ledger) const { return accepted_[ledger].last >= 0; }
    int accepted(int ledger, int entry) const { return accepted_[ledger].entries[entry].value; }
    int durable(int ledger, int entry) const { return durable_[ledger].entries[entry].value; }

    // Handles a BookKeeper tool's request and answers it in one step. A tool's adds bypass the fence.
    Copy tool_reads(int ledger, int entry, bool fence, std::vector<Message>& out);
    void tool_adds(int ledger, int entry, Copy copy, Random& random, std::vector<Message>& out);

    // Garbage collection has two steps: it lists the ledgers without a znode in `doomed`, and later removes them.
    LedgerSet doomed;
    void remove(int ledger);

private:
    struct JournalRecord {
        bool fence = false;
        bool answers = false;
        Message answer;  // for an add, also holds the entry to store
    };
    static void store(Shelf& shelf, const Message& add, bool keep_first);
    // A Millrace bookie refuses an add to a ledger whose original header it lacks or may have lost.
    bool refuses(const Message& add) const;
    void make_durable(const JournalRecord& record);
    void suspect(int ledgers_used);

    std::array<Shelf, kLedgers> accepted_{};
    std::array<Shelf, kLedgers> durable_{};
    std::array<Shelf, kLedgers> kept_{};
    std::vector<JournalRecord> journal_;
    LedgerSet suspect_;  // ledgers that a Millrace bookie distrusts after a disk rollback
    int number_ = 0;
};

}  // namespace millrace::model
