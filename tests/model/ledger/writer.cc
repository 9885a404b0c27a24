// SPDX-License-Identifier: Apache-2.0
//
// The writing side of an owner. It appends, rolls to the next ledger, truncates, and proves that it still owns the log.
#include <algorithm>

#include "tests/model/ledger/owner.h"
#include "tests/model/ledger/world.h"

namespace millrace::model {

void Owner::write(World& world) {
    const int choice = world.random.below(100);
    if (choice < 45)
        append(world);
    else if (choice < 65)
        send_missing(world, current_, std::max(0, current_.entry_of(counted_) - 1));
    else if (choice < 68)
        truncate(world);
    else if (choice < 72)
        prove(world);
    else
        roll(world);
    count_entries(world);
}

void Owner::append(World& world) {
    const int window = kWindow + (broken(Mistake::kWindowIgnored) ? 1 : 0);
    if (next_index_ - counted_ > window || current_.full() || (next_.id >= 0 && copied_ && next_.full())) return;
    if (broken(Mistake::kIdReused) && next_index_ - counted_ > 1 && multi.purpose != Purpose::kSwitch &&
        world.random.chance(10)) {
        // Treat the newest entry as failed, and reuse its id for the next value.
        next_index_--;
        current_.next--;
    }
    const int value = world.next_value++;
    for (WrittenLedger* ledger : {&current_, &next_}) {
        if (ledger->id < 0 || (ledger == &next_ && !copied_)) continue;
        ledger->add(value, ledger->entry_of(counted_), world.now);
        send_missing(world, *ledger, ledger->next - 1);
    }
    next_index_++;
}

// The next ledger is prepared, then gets its header from all members, then becomes current.
void Owner::roll(World& world) {
    if (multi.purpose != Purpose::kNone) {
        if (multi.purpose == Purpose::kSwitch) send_missing(world, next_, kFirstEntry);
        return;
    }
    // A member that does not answer gets some time to come back.
    const bool gone = (current_.members & silent()) && world.random.chance(10);
    const bool needed = current_.full() || current_.fenced || current_.lost || gone;
    const bool stuck = next_.fenced || next_.lost || (next_.members & silent());
    if (next_.id < 0 ? needed || world.random.chance(world.faults.rolls) : stuck && world.random.chance(8)) {
        if (view_.nearly_full()) return truncate(world);
        return prepare_another(world);
    }
    if (next_.id < 0) return;
    if (!next_.has_header()) return send_missing(world, next_, 0);
    const int bounded = bound(world, current_.id);
    if (!copied_) {
        copied_ = true;
        next_.first = std::min(counted_ + 1, current_.index_of(bounded) + 1);
        for (int index = next_.first; index < next_index_; index++)
            next_.add(current_.entries[current_.entry_of(index)].value, next_.next - 1, world.now);
    }
    const int end = current_.entry_of(next_.first) - 1;
    // A tool has closed the old ledger meanwhile, below its planned end. The next ledger's ids are used up.
    if (bounded < end) {
        next_ = {};
        return;
    }
    // Every committed entry must be in the next ledger, unless the old one keeps it.
    bool complete = true;
    for (int index = next_.first; index <= counted_; index++)
        complete = complete && (next_.confirmed(next_.entry_of(index)) || broken(Mistake::kSwitchEarly));
    if (complete && world.random.chance(70)) {
        if (!broken(Mistake::kProofInSwitch)) proof_ = {};
        send_switch(world, end);
    }
    send_missing(world, next_, kFirstEntry);
}

void Owner::truncate(World& world) {
    if (multi.purpose != Purpose::kNone || counted_ < 0) return;
    const int needed = counted_ + 1 - world.random.below(6);
    if (needed <= view_.first_needed) return;
    LogRecord& record = change();
    record.first_needed = needed;
    int below = 0;
    while (below + 1 < record.ledgers && record.ledger[below].last_index() < needed)
        multi.deletes.set(static_cast<std::size_t>(record.ledger[below++].ledger));
    std::copy(record.ledger.begin() + below, record.ledger.begin() + record.ledgers, record.ledger.begin());
    record.ledgers -= below;
    submit(world, Purpose::kTruncate);
}

// Resends the newest entry. A quorum proves ownership, because a successor would have fenced too many members.
void Owner::prove(World& world) {
    if (multi.purpose == Purpose::kSwitch && !broken(Mistake::kProofInSwitch)) return;
    proof_ = {.ticket = world.next_ticket++, .called_at = world.now};
    const int entry = current_.next - 1;
    for (int bookie = 0; bookie < kBookies; bookie++)
        if (current_.trusted & member(bookie))
            send(world, bookie,
                 {.kind = Kind::kAdd,
                  .ledger = static_cast<std::int16_t>(current_.id),
                  .entry = static_cast<std::int16_t>(entry),
                  .ticket = static_cast<std::int16_t>(proof_.ticket),
                  .copy = current_.entries[entry]});
}

void Owner::acknowledged(World& world, WrittenLedger& ledger, const Message& answer) {
    const Members who = member(answer.bookie);
    if (!(ledger.trusted & who) || answer.entry >= ledger.next) return;
    ledger.acks[answer.entry] |= who;
    ledger.newest[answer.bookie] = std::max(ledger.newest[answer.bookie], static_cast<std::int8_t>(answer.entry));
    if (answer.ticket != 0 && answer.ticket == proof_.ticket) {
        proof_.acks |= who;
        if (count(proof_.acks) >= ledger.quorum()) {
            world.proved(*this, proof_.called_at);
            proof_ = {};
        }
    }
    count_entries(world);
}

void Owner::count_entries(World& world) {
    if (state_ != State::kWriting) return;
    // While the outcome of a switch is unknown, an entry needs a quorum in both ledgers, or does not count at all.
    const bool switching = multi.purpose == Purpose::kSwitch;
    if (switching && !world.counts_in_switch && !broken(Mistake::kSwitchCountsOld) &&
        !broken(Mistake::kSwitchCountsNew))
        return;
    auto counts = [&](int index) {
        const bool in_old = current_.confirmed(current_.entry_of(index));
        if (!switching || broken(Mistake::kSwitchCountsOld)) return in_old;
        return next_.confirmed(next_.entry_of(index)) && (in_old || broken(Mistake::kSwitchCountsNew));
    };
    auto show = [&](int index) {
        const int entry = current_.entry_of(index);
        world.show(*this, index, current_.entries[entry].value, current_.sent_at[entry]);
    };
    if (broken(Mistake::kAckOutOfOrder))
        for (int index = counted_ + 1; index < next_index_; index++)
            if (counts(index)) show(index);
    while (counted_ + 1 < next_index_ && counts(counted_ + 1)) show(++counted_);
}

}  // namespace millrace::model
