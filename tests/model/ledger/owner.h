// SPDX-License-Identifier: Apache-2.0
//
// A process that took the log over: it recovers the newest ledger, then writes, and may not know that it was replaced.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "tests/model/ledger/bookie.h"
#include "tests/model/ledger/zookeeper.h"

namespace millrace::model {

struct World;

// A ledger as its writer sees it.
struct WrittenLedger {
    int id = -1;
    int first = 0;  // the log index of entry kFirstEntry
    int next = 0;   // id of the entry after the newest
    Members members = 0;
    Members trusted = 0;  // members whose acknowledgements count
    Members lost = 0;     // members that no longer have what they once confirmed
    bool fenced = false;  // whether a BookKeeper tool has fenced the ledger
    // Reconnected members that have shown their header, and those that have shown their newest entry.
    Members header_seen = 0;
    Members newest_seen = 0;
    std::array<std::int8_t, kBookies> newest{};  // newest entry that each member confirmed
    std::array<Copy, kEntries> entries{};
    std::array<Members, kEntries> acks{};
    std::array<int, kEntries> sent_at{};

    WrittenLedger() = default;
    WrittenLedger(int ledger, Members ensemble, int now);
    void add(int value, int counted, int now);
    int entry_of(int index) const { return index - first + kFirstEntry; }
    int index_of(int entry) const { return first + entry - kFirstEntry; }
    int quorum() const { return std::min(rules.ack_quorum, count(members)); }
    bool confirmed(int entry) const { return count(acks[entry]) >= quorum(); }
    bool has_header() const;
    bool full() const { return next >= kEntries; }
};

// A takeover's knowledge of the ledger that it must end.
struct Recovery {
    int ledger = -1;
    int first = 0;
    Members members = 0;
    Members fenced = 0;    // members whose fencing read returned an entry
    Members original = 0;  // members that have their own header
    int highest = -1;      // highest entry seen
    int highest_lac = -1;
    int base = -1;  // the ledger will end here; later entries move to the next one
    int end = -1;   // last entry that exists
    std::array<Copy, kEntries> found{};
    std::array<Members, kEntries> lacks{};

    Members witnesses() const { return fenced & original; }
};

class Owner {
public:
    enum class State : std::uint8_t { kDead, kClaiming, kRecovering, kWriting };

    explicit Owner(int number) : number_(number) {}
    // Raises the epoch in the log's record.
    void claim(World& world);
    // Performs one of the currently possible steps.
    void act(World& world);
    void receive(World& world, const Message& answer);
    void cut(int bookie) { links_[bookie].cut = true; }
    int connection(int bookie) const { return links_[bookie].number; }
    bool is_cut(int bookie) const { return links_[bookie].cut; }
    void die() { state_ = State::kDead; }

    State state() const { return state_; }
    bool alive() const { return state_ != State::kDead; }
    int epoch() const { return epoch_; }
    bool trusts(int bookie) const { return (current_.trusted & member(bookie)) && !links_[bookie].cut; }
    int writes_to() const { return state_ == State::kWriting ? current_.id : -1; }
    // Whether all appended entries are confirmed.
    bool idle() const { return state_ == State::kWriting && counted_ + 1 == next_index_; }

    Multi multi;
    bool asleep = false;
    Members unreachable = 0;  // bookies that this owner cannot reach
    bool isolated = false;    // whether this owner is cut off from ZooKeeper
    int replaced_at = 0;      // when a later owner finished its takeover; 0: not yet

private:
    struct Link {
        std::int16_t number = 1;
        bool cut = false;
    };
    // A proof of ownership, made by resending an entry.
    struct Proof {
        int ticket = 0;
        int called_at = 0;
        Members acks = 0;
    };

    // Defined in owner.cc: multis and connections.
    LogRecord& change();
    void submit(World& world, Purpose purpose);
    bool prepare(World& world);
    void follow_multi(World& world);
    void applied(World& world);
    void not_applied(World& world);
    void refused(World& world);
    void reconnect(World& world);
    void check_members(World& world, WrittenLedger& ledger);
    void checked(World& world, WrittenLedger& ledger, const Message& answer);
    void fenced(World& world, int ledger);
    // The last entry that a ledger can keep. If a tool has closed the ledger, this may exclude some entries.
    int bound(const World& world, int ledger) const;
    void send(World& world, int bookie, Message request);
    void send_missing(World& world, WrittenLedger& ledger, int from);
    void send_switch(World& world, int end);
    void prepare_another(World& world);
    bool reaches_zookeeper(const World& world) const;
    // Members to which there is no connection.
    Members silent() const;

    // Defined in takeover.cc.
    void start_recovery();
    void recover(World& world);
    void ask_members(World& world);
    bool find_end(World& world);
    void copy_forward(World& world);
    void recovered(World& world, const Message& answer);

    // Defined in writer.cc.
    void write(World& world);
    void append(World& world);
    void roll(World& world);
    void truncate(World& world);
    void prove(World& world);
    void acknowledged(World& world, WrittenLedger& ledger, const Message& answer);
    void count_entries(World& world);

    int number_;
    State state_ = State::kClaiming;
    int epoch_ = 0;
    LogRecord view_;
    std::array<Link, kBookies> links_{};
    WrittenLedger current_, next_;
    bool copied_ = false;  // the entries to be moved are in next_
    Recovery recovery_;
    int counted_ = -1;  // last committed index
    int next_index_ = 0;
    Proof proof_;
};

}  // namespace millrace::model
