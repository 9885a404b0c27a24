// SPDX-License-Identifier: Apache-2.0
//
// Code shared by takeover and writer: ZooKeeper multis with an unknown outcome, and broken connections.
#include "tests/model/ledger/owner.h"

#include <algorithm>

#include "tests/model/ledger/world.h"

namespace millrace::model {

WrittenLedger::WrittenLedger(int ledger, Members ensemble, int now) : id(ledger), members(ensemble), trusted(ensemble) {
    newest.fill(-1);
    add(kHeader, -1, now);
    add(kMark, broken(Mistake::kOneHeader) ? -1 : 0, now);
}

void WrittenLedger::add(int value, int counted, int now) {
    entries[next] = {static_cast<std::int16_t>(value), static_cast<std::int16_t>(counted)};
    acks[next] = 0;
    sent_at[next] = now;
    next++;
}

bool WrittenLedger::has_header() const {
    if (broken(Mistake::kHeaderOnQuorum)) return confirmed(0) && confirmed(1);
    if (broken(Mistake::kOneHeader)) return acks[0] == members;
    return (acks[0] & acks[1]) == members;
}

void Owner::claim(World& world) {
    state_ = State::kClaiming;
    if (!reaches_zookeeper(world)) return;
    view_ = world.zookeeper.stale(world.random, view_.version);
    if (broken(Mistake::kFenceBeforeEpoch) && view_.has_current()) {
        if (recovery_.ledger < 0) start_recovery();
        if (recovery_.end < 0) return;
    }
    epoch_ = ++change().epoch;
    next_ = {};
    if (prepare(world)) submit(world, Purpose::kClaim);
}

// Begins a multi; returns the record's next value.
LogRecord& Owner::change() {
    multi.record = view_;
    multi.creates = multi.closes = -1;
    multi.deletes.reset();
    return multi.record;
}

void Owner::prepare_another(World& world) {
    change();
    if (prepare(world)) submit(world, Purpose::kPrepare);
}

bool Owner::reaches_zookeeper(const World& world) const { return world.zookeeper.up && !isolated; }

Members Owner::silent() const {
    Members members = 0;
    for (int bookie = 0; bookie < kBookies; bookie++)
        if (links_[bookie].cut) members |= member(bookie);
    return members;
}

// Adds a new ledger to the multi. It replaces the prepared one, if there is one.
bool Owner::prepare(World& world) {
    const Members members = world.choose_members(unreachable);
    if (members == 0) return false;
    if (multi.record.prepared >= 0) multi.deletes.set(static_cast<std::size_t>(multi.record.prepared));
    next_ = WrittenLedger(world.new_ledger(members), members, world.now);
    copied_ = false;
    multi.creates = multi.record.prepared = multi.record.highest = next_.id;
    return true;
}

void Owner::submit(World& world, Purpose purpose) {
    multi.purpose = purpose;
    multi.outcome = Multi::Outcome::kOnItsWay;
    multi.lost = false;
    multi.expected = view_.version;
    multi.record.nonce = world.next_nonce++;
    if (broken(Mistake::kZnodeAfterAdd) && multi.creates >= 0) send_missing(world, next_, 0);
}

void Owner::follow_multi(World& world) {
    if (!multi.lost) {
        if (!reaches_zookeeper(world) || world.random.chance(world.faults.lost_answers))
            multi.lost = true;
        else if (multi.outcome == Multi::Outcome::kApplied)
            applied(world);
        else if (multi.outcome == Multi::Outcome::kRefused)
            refused(world);
        return;
    }
    if (broken(Mistake::kUnknownIsFailure)) return not_applied(world);
    if (broken(Mistake::kUnknownIsSuccess)) return applied(world);
    if (!reaches_zookeeper(world)) return;
    const LogRecord* record = &world.zookeeper.record;
    if (broken(Mistake::kFateBySync)) {
        record = &world.zookeeper.stale(world.random, view_.version);
    } else if (multi.outcome == Multi::Outcome::kOnItsWay) {
        // The owner first writes something else in its session. Nothing sent earlier can be applied after that.
        if (world.random.chance(50))
            world.apply(*this);
        else
            multi.outcome = Multi::Outcome::kRefused;
    }
    if (record->nonce == multi.record.nonce)
        applied(world);
    else if (record->version == multi.expected)
        not_applied(world);
    else
        refused(world);
}

void Owner::applied(World& world) {
    const Purpose purpose = multi.purpose;
    view_ = multi.record;
    view_.version = multi.expected + 1;
    multi.purpose = Purpose::kNone;
    if (purpose == Purpose::kClaim) {
        if (recovery_.ledger < 0 || !broken(Mistake::kFenceBeforeEpoch)) start_recovery();
        state_ = State::kRecovering;
    }
    if (purpose != Purpose::kSwitch) return;
    // From now on, the entries that the next ledger holds use that ledger's entry ids.
    if (broken(Mistake::kOldAcksCount) && state_ == State::kWriting)
        for (int entry = kFirstEntry; entry < next_.next; entry++)
            next_.acks[entry] |= current_.acks[current_.entry_of(next_.index_of(entry))] & next_.members;
    current_ = next_;
    next_ = {};
    if (state_ == State::kRecovering) {
        state_ = State::kWriting;
        next_index_ = current_.index_of(current_.next);
        counted_ = next_index_ - 1;
        // The container replays the log: old entries from the ledgers that the record names, then those that moved.
        for (int index = world.shown_until + 1; index < current_.first; index++)
            world.show(*this, index, world.read(index), 0);
        for (int entry = kFirstEntry; entry < current_.next; entry++)
            world.show(*this, current_.index_of(entry), current_.entries[entry].value, 0);
    }
    count_entries(world);
}

void Owner::not_applied(World& world) {
    const Purpose purpose = multi.purpose;
    multi.purpose = Purpose::kNone;
    if (purpose == Purpose::kClaim) return claim(world);
    if (purpose == Purpose::kPrepare) next_ = {};
    if (purpose != Purpose::kSwitch || state_ != State::kWriting) return;
    // Retry the switch, or return to the old ledger and abandon the next one, whose entry ids are used.
    if (world.random.chance(50)) return submit(world, Purpose::kSwitch);
    next_ = {};
    count_entries(world);
}

void Owner::refused(World& world) {
    if (multi.purpose == Purpose::kClaim) {
        multi.purpose = Purpose::kNone;
        return world.random.chance(world.faults.retreats) ? die() : claim(world);
    }
    if (!reaches_zookeeper(world)) return;  // the owner retries later
    multi.purpose = Purpose::kNone;
    if (world.zookeeper.record.version != view_.version) return die();
    // A tool changed a ledger's node. Abandon the next ledger if the tool touched it before its first use.
    if (next_.id >= 0 && world.zookeeper.znodes[next_.id].version != 0) next_ = {};
}

void Owner::fenced(World& world, int ledger) {
    if (!reaches_zookeeper(world)) return;
    if (world.zookeeper.record.epoch != epoch_) return die();
    // The cause is a tool, or a Millrace bookie that lacks the header. The owner rolls to another ledger.
    if (!world.tools && rules.bookies == Bookies::kApache)
        world.violate("a ledger was fenced, and nobody had replaced its owner");
    if (broken(Mistake::kFencedIsReplaced)) {
        world.violate("an owner gave up, and nobody had replaced it");
        return die();
    }
    for (WrittenLedger* one : {&current_, &next_})
        if (one->id == ledger) one->fenced = true;
}

int Owner::bound(const World& world, int ledger) const {
    const Znode& znode = world.zookeeper.znodes[ledger];
    if (!reaches_zookeeper(world) || !znode.closed() || broken(Mistake::kEndAboveZnode)) return kEntries;
    return std::max(znode.last, kFirstEntry - 1);
}

void Owner::send(World& world, int bookie, Message request) {
    if (links_[bookie].cut) return;
    request.owner = static_cast<std::int8_t>(number_);
    request.bookie = static_cast<std::int8_t>(bookie);
    request.connection = links_[bookie].number;
    // Send no second request while the first one or its answer is in flight.
    for (const Message& sent : world.network)
        if (sent.owner == request.owner && sent.bookie == request.bookie && sent.connection == request.connection &&
            sent.ledger == request.ledger && sent.entry == request.entry && sent.ticket == request.ticket)
            return;
    world.network.push_back(request);
}

// Sends entries again, unchanged, to members that have not confirmed them.
void Owner::send_missing(World& world, WrittenLedger& ledger, int from) {
    for (int bookie = 0; bookie < kBookies; bookie++) {
        if (!(ledger.trusted & member(bookie))) continue;
        for (int entry = from; entry < ledger.next; entry++) {
            if (ledger.acks[entry] & member(bookie)) continue;
            Message add{.kind = Kind::kAdd,
                        .ledger = static_cast<std::int16_t>(ledger.id),
                        .entry = static_cast<std::int16_t>(entry),
                        .copy = ledger.entries[entry]};
            if (entry == 0) add.copy.value = static_cast<std::int16_t>(kHeader + bookie);
            send(world, bookie, add);
        }
    }
}

// Reconnects to members whose connection broke. Their acknowledgements count again after a check.
void Owner::reconnect(World& world) {
    const Members used = current_.members | next_.members | recovery_.members;
    for (int bookie = 0; bookie < kBookies; bookie++) {
        Link& link = links_[bookie];
        if (!link.cut || !(used & member(bookie)) || !world.bookies[bookie].up || (unreachable & member(bookie)) ||
            !world.random.chance(50))
            continue;
        link.cut = false;
        link.number++;
        world.note("owner %d reconnects to bookie %d", number_, bookie);
        const auto others = static_cast<Members>(~member(bookie));
        for (WrittenLedger* ledger : {&current_, &next_}) {
            if (!(ledger->members & member(bookie)) || ledger->newest[bookie] < 0) continue;
            if (broken(Mistake::kNoCheck)) continue;
            ledger->trusted &= others;
            ledger->header_seen &= others;
            ledger->newest_seen &= others;
        }
        if (broken(Mistake::kWitnessForever)) continue;
        recovery_.fenced &= others;
        recovery_.original &= others;
        for (Members& lacks : recovery_.lacks) lacks &= others;
    }
}

void Owner::check_members(World& world, WrittenLedger& ledger) {
    const auto unsure = static_cast<Members>(ledger.members & ~ledger.trusted & ~ledger.lost);
    for (int bookie = 0; unsure != 0 && bookie < kBookies; bookie++) {
        if (!(unsure & member(bookie)) || !world.random.chance(50)) continue;
        Message read{.kind = Kind::kRead, .ledger = static_cast<std::int16_t>(ledger.id)};
        send(world, bookie, read);
        read.entry = broken(Mistake::kNoAudit) ? std::int16_t{0} : ledger.newest[bookie];
        if (read.entry > 0) send(world, bookie, read);
    }
}

void Owner::checked(World& world, WrittenLedger& ledger, const Message& answer) {
    const Members who = member(answer.bookie);
    if (!(ledger.members & who) || (ledger.trusted & who)) return;
    // Tools write headers as well, but never one with LAC -1 and the member's own name.
    const bool copied = answer.entry == 0 && (answer.copy.value != kHeader + answer.bookie || answer.copy.lac != -1);
    if (answer.kind != Kind::kEntry || (copied && !broken(Mistake::kCopiedHeader))) {
        world.note("owner %d: bookie %d lost something of ledger %d", number_, answer.bookie, ledger.id);
        ledger.lost |= who;
        for (Members& acks : ledger.acks) acks &= static_cast<Members>(~who);
        return;
    }
    if (answer.entry == 0) ledger.header_seen |= who;
    if (answer.entry == ledger.newest[answer.bookie] || broken(Mistake::kNoAudit)) ledger.newest_seen |= who;
    if (!(ledger.header_seen & ledger.newest_seen & who)) return;
    if (reaches_zookeeper(world) && world.zookeeper.stale(world.random, view_.version).epoch > epoch_ &&
        !broken(Mistake::kNoEpochCheck))
        return die();
    world.note("owner %d trusts bookie %d again with ledger %d", number_, answer.bookie, ledger.id);
    ledger.trusted |= who;
}

void Owner::receive(World& world, const Message& answer) {
    if (!alive() || answer.connection != links_[answer.bookie].number) return;
    if (answer.kind == Kind::kFenced) return fenced(world, answer.ledger);
    if (answer.fence) return recovered(world, answer);
    for (WrittenLedger* ledger : {&current_, &next_}) {
        if (ledger->id != answer.ledger) continue;
        if (answer.kind == Kind::kAdded)
            acknowledged(world, *ledger, answer);
        else
            checked(world, *ledger, answer);
    }
}

// Ends the newest ledger of the record at `end`, and makes the prepared one current.
void Owner::send_switch(World& world, int end) {
    LogRecord& record = change();
    if (record.has_current()) {
        NamedLedger& old = record.ledger[record.ledgers - 1];
        if (end < kFirstEntry) {  // an empty ledger is removed from the list
            multi.deletes.set(static_cast<std::size_t>(old.ledger));
            record.ledgers--;
        } else {
            old.end = static_cast<std::int16_t>(end);
            multi.closes = old.ledger;
            multi.closes_at = end;
            multi.closes_version = reaches_zookeeper(world) ? world.zookeeper.znodes[old.ledger].version : 0;
        }
    }
    record.ledger[record.ledgers++] = {static_cast<std::int16_t>(next_.id), static_cast<std::int16_t>(next_.first)};
    record.prepared = -1;
    submit(world, Purpose::kSwitch);
}

void Owner::act(World& world) {
    if (multi.purpose != Purpose::kNone && world.random.chance(70)) follow_multi(world);
    reconnect(world);
    check_members(world, current_);
    check_members(world, next_);
    switch (state_) {
        case State::kDead:
            break;
        case State::kClaiming:
            if (broken(Mistake::kFenceBeforeEpoch)) recover(world);
            if (multi.purpose == Purpose::kNone) claim(world);
            break;
        case State::kRecovering:
            recover(world);
            break;
        case State::kWriting:
            write(world);
            break;
    }
}

}  // namespace millrace::model
