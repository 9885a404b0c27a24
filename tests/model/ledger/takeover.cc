// SPDX-License-Identifier: Apache-2.0
//
// A takeover: fences the newest ledger, finds its end, and moves the last entries to a ledger of its own.
#include <algorithm>

#include "tests/model/ledger/owner.h"
#include "tests/model/ledger/world.h"

namespace millrace::model {

void Owner::start_recovery() {
    recovery_ = {};
    if (!view_.has_current()) return;
    recovery_.ledger = view_.newest().ledger;
    recovery_.first = view_.newest().first;
}

void Owner::recover(World& world) {
    if (recovery_.ledger >= 0) {
        recovery_.members = broken(Mistake::kCurrentMembers) ? world.zookeeper.znodes[recovery_.ledger].members
                                                             : world.ledgers[recovery_.ledger].members;
        ask_members(world);
        if (recovery_.end < 0 && !find_end(world)) return;
    }
    if (state_ == State::kRecovering && multi.purpose == Purpose::kNone) copy_forward(world);
}

void Owner::ask_members(World& world) {
    for (int bookie = 0; bookie < kBookies; bookie++) {
        if (!(recovery_.members & ~recovery_.witnesses() & member(bookie)) || !world.random.chance(40)) continue;
        Message read{
            .kind = Kind::kRead, .fence = true, .ledger = static_cast<std::int16_t>(recovery_.ledger), .entry = -1};
        if (!(recovery_.fenced & member(bookie))) send(world, bookie, read);
        read.entry = 0;
        if (!(recovery_.original & member(bookie))) send(world, bookie, read);
    }
}

void Owner::recovered(World& world, const Message& answer) {
    if (answer.ledger != recovery_.ledger) return;
    const Members who = member(answer.bookie);
    if (answer.kind == Kind::kFailed) return;
    if (answer.kind == Kind::kNothing) {
        if (broken(Mistake::kNoIsWitness)) {
            recovery_.fenced |= who;
            recovery_.original |= who;
        }
        // "Nothing" in reply to a read of the header or the last entry proves nothing.
        if (answer.entry > 0 && (recovery_.fenced & who)) recovery_.lacks[answer.entry] |= who;
        return;
    }
    world.note("owner %d: bookie %d has entry %d of ledger %d", number_, answer.bookie, answer.entry, answer.ledger);
    if (answer.last) {
        recovery_.fenced |= who;
        recovery_.highest = std::max<int>(recovery_.highest, answer.entry);
        recovery_.highest_lac = std::max<int>(recovery_.highest_lac, answer.copy.lac);
    }
    const bool named = answer.copy.value == kHeader + answer.bookie || broken(Mistake::kUnnamedHeader);
    if (answer.entry == 0 && ((named && answer.copy.lac == -1) || broken(Mistake::kCopiedHeader)))
        recovery_.original |= who;
    if (answer.entry >= kFirstEntry) recovery_.found[answer.entry] = answer.copy;
}

// Returns true once the ledger's set of entries is certain.
bool Owner::find_end(World& world) {
    Recovery& r = recovery_;
    const int quorum = std::min(rules.ack_quorum, count(r.members));
    int needed = count(r.members) - quorum + 1;
    if (broken(Mistake::kCoverageLow)) needed = std::max(1, needed - 1);
    if (r.base < 0) {
        if (count(r.witnesses()) < needed) return false;
        // Wait a while for the remaining members.
        if (r.witnesses() != r.members && world.random.chance(60)) return false;
        r.base = std::max(kFirstEntry - 1, broken(Mistake::kTrustLac) ? r.highest_lac : r.highest - kWindow);
        // Where a tool closed the ledger too early, more entries have to move.
        const int bounded = bound(world, r.ledger);
        if (bounded < r.base || (bounded < kEntries && broken(Mistake::kZnodeDecides))) r.base = bounded;
        if (bounded < kEntries && broken(Mistake::kZnodeDecides)) {
            r.end = r.base;
            return true;
        }
    }
    int entry = r.base + 1;
    for (; entry < kEntries; entry++) {
        if (r.found[entry].value != 0) continue;
        // Here too, give the other connected members some time to answer.
        const bool asked_all = (r.fenced & ~r.lacks[entry] & ~silent()) == 0;
        if (count(r.lacks[entry] & r.witnesses()) >= needed && (asked_all || world.random.chance(20))) break;
        for (int bookie = 0; bookie < kBookies; bookie++) {
            if (!(r.fenced & member(bookie))) continue;
            for (int ahead = entry; ahead < std::min(entry + kWindow, kEntries); ahead++) {
                if (r.lacks[ahead] & member(bookie)) continue;
                send(world, bookie,
                     {.kind = Kind::kRead,
                      .fence = true,
                      .ledger = static_cast<std::int16_t>(r.ledger),
                      .entry = static_cast<std::int16_t>(ahead)});
            }
        }
        return false;
    }
    r.end = entry - 1;
    world.note("owner %d: ledger %d has entries to %d, base %d, witnesses %x", number_, r.ledger, r.end, r.base,
               r.witnesses());
    if (broken(Mistake::kShownEarly))
        for (int i = r.base + 1; i <= r.end; i++) world.show(*this, r.first + i - kFirstEntry, r.found[i].value, 0);
    return true;
}

void Owner::copy_forward(World& world) {
    if (recovery_.ledger >= 0 && bound(world, recovery_.ledger) < recovery_.base) {
        // A tool has closed the old ledger meanwhile. The entries get other ids, so the next ledger can no longer be
        // used.
        recovery_.base = bound(world, recovery_.ledger);
        recovery_.end = -1;
        next_ = {};
        return;
    }
    // Prepare another ledger if this one is unusable or has silent members.
    if (next_.id < 0 || next_.lost || next_.fenced || ((next_.members & silent()) && world.random.chance(4)))
        return prepare_another(world);
    if (!copied_) {
        copied_ = true;
        next_.first = recovery_.ledger < 0 ? 0 : recovery_.first + recovery_.base + 1 - kFirstEntry;
        for (int entry = recovery_.base + 1; recovery_.ledger >= 0 && entry <= recovery_.end; entry++)
            next_.add(recovery_.found[entry].value, next_.next - 1, world.now);
    }
    bool complete = next_.has_header();
    for (int entry = kFirstEntry; entry < next_.next; entry++)
        complete = complete && (next_.confirmed(entry) || broken(Mistake::kCopyNotAwaited));
    if (complete)
        send_switch(world, recovery_.base);
    else if (world.random.chance(50))
        send_missing(world, next_, 0);
}

}  // namespace millrace::model
