// SPDX-License-Identifier: Apache-2.0
//
// One run of the model: the log's owners, bookies and ZooKeeper, with the faults and the invariants.
#pragma once

#include <array>
#include <vector>

#include "tests/model/ledger/owner.h"
#include "tests/model/ledger/tools.h"

namespace millrace::model {

struct World {
    explicit World() { owners.reserve(kOwners + 2); }

    // Runs one seed. Afterwards `violation` is null if every rule held.
    void run(std::uint64_t seed);

    // Called by owners.
    int new_ledger(Members members);
    Members choose_members(Members unreachable);
    void apply(Owner& owner);
    // Records that an entry was committed or exposed by a takeover. From now on it must never be lost.
    void show(const Owner& owner, int index, int value, int sent_at);
    void proved(const Owner& owner, int called_at);
    // The value that readers find at an index; 0: none.
    int read(int index) const;
    void violate(const char* what) {
        if (violation == nullptr) violation = what;
    }

    // Prints an event when the run is traced.
    [[gnu::format(printf, 2, 3)]] void note(const char* format, ...) const;

    static constexpr int kOwners = 20;
    struct Ledger {
        Members members = 0;
        Members damaged = 0;  // members whose disk was lost while it held some of the ledger
    };
    // The fault rates of this run, in percent unless noted.
    struct Faults {
        int lost_messages = 0;
        int lost_answers = 0;  // ZooKeeper answers that are lost
        int crashes = 0;
        int cuts = 0;
        int deaths = 0;
        int sleeps = 0;
        int retreats = 0;  // how often a takeover gives up after losing a race
        int takeovers = 0;
        int rolls = 0;
        int outages = 0;  // ZooKeeper outages
        int losses = 0;   // total number of disks to lose
    };

    Random random;
    Faults faults;
    bool tools = false;  // BookKeeper's tools recover and copy ledgers without the owner's knowledge
    // While the outcome of a switch is unknown, owners count entries that both ledgers have.
    bool counts_in_switch = false;
    ZooKeeper zookeeper;
    std::array<Bookie, kBookies> bookies;
    std::vector<Message> network;
    std::vector<Owner> owners;
    std::array<Recoverer, 2> recoverers;
    std::array<Ledger, kLedgers> ledgers{};
    int ledgers_used = 0;
    int next_value = 1;
    int next_nonce = 1;
    int next_ticket = 1;
    int now = 1;
    std::array<std::int16_t, kIndexes> shown{};  // the value that an owner has exposed at each index
    int shown_until = -1;
    const char* violation = nullptr;
    bool traced = false;
    int rolled_back = -1;  // the bookie whose rollback a living owner must detect
    int rolled_back_ledger = -1;

    // Totals over all runs.
    long steps = 0;
    long entries = 0;
    long takeovers = 0;

private:
    void start(std::uint64_t seed);
    void step();
    void deliver();
    void take_over();
    void trouble();
    void use_tools();
    void crash(int bookie);
    bool tolerates_loss(int bookie) const;
    void lose_disk(int bookie);
    void roll_back(int bookie);
    void damage(int bookie);
    void watch_repair();
    void collect_garbage(int bookie);
    bool is_garbage(const LogRecord& record, int ledger) const;
    void heal();
    bool settle(int owner, int entries_wanted);
    int copies(const NamedLedger& place, int index, int value) const;
    void check_record();
    void check_end();
};

}  // namespace millrace::model
