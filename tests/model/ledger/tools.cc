// SPDX-License-Identifier: Apache-2.0
#include "tests/model/ledger/tools.h"

#include <algorithm>

#include "tests/model/ledger/world.h"

namespace millrace::model {

void Recoverer::act(World& world) {
    if (state_ != State::kIdle && world.random.chance(2)) state_ = State::kIdle;  // the tool dies
    switch (state_) {
        case State::kIdle:
            return begin(world);
        case State::kAsking:
            return ask(world);
        case State::kReading:
            return read(world);
        case State::kWriting:
            return write(world);
        case State::kClosing:
            return close(world);
    }
}

int Recoverer::next_member(World& world, Members answered) const {
    const int first = world.random.below(kBookies);
    for (int i = 0; i < kBookies; i++) {
        const int bookie = (first + i) % kBookies;
        if (members_ & ~answered & member(bookie)) return world.bookies[bookie].up ? bookie : -1;
    }
    return -1;
}

int Recoverer::coverage() const { return count(members_) - std::min(rules.ack_quorum, count(members_)) + 1; }

void Recoverer::begin(World& world) {
    if (!world.zookeeper.up || !world.random.chance(15)) return;
    const LogRecord& record = world.zookeeper.record;
    ledger_ = record.prepared;
    if (record.ledgers > 0 && world.random.chance(65)) ledger_ = record.newest().ledger;
    if (ledger_ < 0) return;
    Znode& znode = world.zookeeper.znodes[ledger_];
    if (!znode.exists || znode.closed()) return;
    if (znode.state == Znode::State::kOpen) {
        znode.state = Znode::State::kRecovering;
        znode.version++;
    }
    world.note("a tool recovers ledger %d", ledger_);
    version_ = znode.version;
    members_ = znode.members;
    answered_ = 0;
    entry_ = 0;
    state_ = State::kAsking;
}

// The tool starts at the highest LAC that enough members report. "No such ledger" also counts as an answer.
void Recoverer::ask(World& world) {
    const int bookie = next_member(world, answered_);
    if (bookie < 0) return;
    const Copy last = world.bookies[bookie].tool_reads(ledger_, -1, true, world.network);
    if (last.value != 0) entry_ = std::max(entry_, last.lac + 1);
    answered_ |= member(bookie);
    if (count(answered_) < coverage()) return;
    answered_ = 0;
    state_ = State::kReading;
    // A known limit: when all answers came from empty disks, the tool writes headers again under one member's name.
    // With three members or more this leaves too few witnesses, and a takeover waits for ever.
    const bool empty_disks = entry_ == 0 && count(world.ledgers[ledger_].damaged) >= coverage();
    if (empty_disks && count(members_) > 2) state_ = State::kIdle;
}

// An entry that any member has belongs to the ledger. The ledger ends at the first entry that enough members lack.
void Recoverer::read(World& world) {
    const int bookie = next_member(world, answered_);
    if (bookie < 0) return;
    copy_ = entry_ < kEntries ? world.bookies[bookie].tool_reads(ledger_, entry_, true, world.network) : Copy{};
    if (copy_.value != 0) {
        copy_.lac = static_cast<std::int16_t>(entry_ - 1);
        answered_ = 0;
        state_ = State::kWriting;
        return;
    }
    answered_ |= member(bookie);
    if (count(answered_) >= coverage()) state_ = State::kClosing;
}

void Recoverer::write(World& world) {
    const int bookie = next_member(world, answered_);
    if (bookie >= 0) {
        world.bookies[bookie].tool_adds(ledger_, entry_, copy_, world.random, world.network);
        answered_ |= member(bookie);
    } else if (world.random.chance(20)) {
        // Replace a member that does not answer with another bookie.
        const int other = world.random.below(kBookies);
        if (!world.bookies[other].up || (members_ & member(other))) return;
        for (int i = 0; i < kBookies; i++)
            if ((members_ & ~answered_ & member(i)) && !world.bookies[i].up) {
                members_ = static_cast<Members>((members_ & ~member(i)) | member(other));
                return;
            }
    }
    if (count(answered_) < std::min(rules.ack_quorum, count(members_)) || world.random.chance(30)) return;
    entry_++;
    answered_ = 0;
    state_ = State::kReading;
}

void Recoverer::close(World& world) {
    if (!world.zookeeper.up) return;
    state_ = State::kIdle;
    Znode& znode = world.zookeeper.znodes[ledger_];
    if (!znode.exists || znode.version != version_) return;
    world.note("a tool closes ledger %d at %d", ledger_, entry_ - 1);
    znode.state = Znode::State::kClosed;
    znode.last = entry_ - 1;
    znode.members = members_;
    znode.version++;
}

void copy_ledger(World& world) {
    const LogRecord& record = world.zookeeper.record;
    if (!world.zookeeper.up || record.ledgers == 0) return;
    const int ledger = record.ledger[record.ledgers - 1 - world.random.below(std::min(3, record.ledgers))].ledger;
    Znode& znode = world.zookeeper.znodes[ledger];
    const int from = world.random.below(kBookies);
    const int to = world.random.below(kBookies);
    if (!znode.exists || !znode.closed() || !(znode.members & member(from)) || (znode.members & member(to)) ||
        !world.bookies[to].up)
        return;
    // A known limit: a copy would replace the header of a member that still has it. Tools bring a ledger back to a
    // member only after days, when its owner has long ended it.
    if ((world.ledgers[ledger].members & member(to)) && world.bookies[to].holds(ledger)) return;
    for (int entry = 0; entry <= znode.last; entry++) {
        Copy copy;
        for (int i = 0; i < kBookies && copy.value == 0; i++)
            if ((znode.members & member(i)) && world.bookies[i].up)
                copy = world.bookies[i].tool_reads(ledger, entry, false, world.network);
        if (copy.value == 0) return;  // the tool retries later
        copy.lac = static_cast<std::int16_t>(znode.last);
        world.bookies[to].tool_adds(ledger, entry, copy, world.random, world.network);
    }
    world.note("a tool replaces bookie %d by %d in ledger %d", from, to, ledger);
    znode.members = static_cast<Members>((znode.members & ~member(from)) | member(to));
    znode.version++;
}

}  // namespace millrace::model
