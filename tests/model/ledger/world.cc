// SPDX-License-Identifier: Apache-2.0
#include "tests/model/ledger/world.h"

#include <algorithm>
#include <cstdarg>
#include <cstdio>

namespace millrace::model {

constexpr const char* kPurposes[] = {"nothing", "claim", "prepare", "switch", "truncate"};

void World::start(std::uint64_t seed) {
    random = Random(seed);
    for (int i = 0; i < kBookies; i++) {
        bookies[i].start_run(i, ledgers_used);
        bookies[i].own = rules.bookies == Bookies::kOwn || (rules.bookies == Bookies::kMixed && random.chance(50));
    }
    std::fill_n(ledgers.begin(), ledgers_used, Ledger{});
    std::fill_n(zookeeper.znodes.begin(), ledgers_used, Znode{});
    std::fill_n(shown.begin(), shown_until + 1, std::int16_t{0});
    zookeeper.up = true;
    zookeeper.record = {};
    network.clear();
    owners.clear();
    ledgers_used = 0;
    next_value = next_nonce = next_ticket = now = 1;
    shown_until = -1;
    violation = nullptr;
    rolled_back = -1;

    // Small clusters are as common as large ones. Each kind of fault is absent from some runs.
    const int present = rules.write_quorum + random.below(kBookies - rules.write_quorum + 1);
    for (int i = present; i < kBookies; i++) bookies[static_cast<std::size_t>(i)].gone = true;
    const bool rolls_back = rules.hole == Hole::kRollback || rules.hole == Hole::kRollbackAlive;
    tools = !rolls_back && !rules.first_cluster && random.chance(60);
    counts_in_switch = !rules.first_cluster && random.chance(50);
    recoverers.fill({});
    auto some = [&](int most) { return random.chance(30) ? 0 : random.below(most + 1); };
    faults = {.lost_messages = some(8),
              .lost_answers = some(15),
              .crashes = some(50),
              .cuts = some(60),
              .deaths = some(12),
              .sleeps = some(25),
              .retreats = 40,
              .takeovers = random.chance(20) ? 40 : random.below(12),
              .rolls = random.below(12),
              .outages = rolls_back ? 0 : some(50),
              .losses = random.below(5)};
}

void World::note(const char* format, ...) const {
    if (!traced) return;
    std::printf("%6d  ", now);
    va_list arguments;
    va_start(arguments, format);
    std::vprintf(format, arguments);
    va_end(arguments);
    std::printf("\n");
}

int World::new_ledger(Members members) {
    ledgers[ledgers_used] = {members, 0};
    return ledgers_used++;
}

// Bookies that are registered in ZooKeeper and answer. Some fail a moment later.
Members World::choose_members(Members unreachable) {
    std::array<int, kBookies> registered{};
    int found = 0;
    for (int i = 0; i < kBookies; i++)
        if (!bookies[i].gone && ((bookies[i].up && !(unreachable & member(i))) || random.chance(10)))
            registered[found++] = i;
    const int least = broken(Mistake::kShrinkToOne) ? 1 : rules.ack_quorum;
    if (found < least || ledgers_used == kLedgers) return 0;
    Members members = 0;
    for (int wanted = std::min(rules.write_quorum, found); wanted > 0; wanted--) {
        std::swap(registered[random.below(found)], registered[found - 1]);
        members |= member(registered[--found]);
    }
    return members;
}

void World::apply(Owner& owner) {
    Multi& multi = owner.multi;
    const LogRecord& old = zookeeper.record;
    auto& znodes = zookeeper.znodes;
    const bool touched = multi.purpose == Purpose::kSwitch &&
                         ((multi.closes >= 0 && znodes[multi.closes].version != multi.closes_version) ||
                          (znodes[multi.record.newest().ledger].version != 0 && !broken(Mistake::kPreparedUnchecked)));
    if ((multi.expected != old.version && !broken(Mistake::kCasBlind)) || touched) {
        multi.outcome = Multi::Outcome::kRefused;
        note("owner of epoch %d: %s refused", owner.epoch(), kPurposes[static_cast<int>(multi.purpose)]);
        return;
    }
    multi.outcome = Multi::Outcome::kApplied;
    multi.record.version = old.version + 1;
    note("owner of epoch %d: %s applied; ledgers %d, newest %d from index %d, prepared %d, closed %d at %d",
         owner.epoch(), kPurposes[static_cast<int>(multi.purpose)], multi.record.ledgers,
         multi.record.ledgers ? multi.record.newest().ledger : -1,
         multi.record.ledgers ? multi.record.newest().first : 0, multi.record.prepared, multi.closes, multi.closes_at);
    if (multi.record.epoch < old.epoch) violate("an older owner changed the record");
    if (multi.record.first_needed < old.first_needed) violate("truncated entries are needed again");
    if (multi.record.highest < old.highest) violate("ledger ids fell");
    for (int i = 0; i < ledgers_used; i++)
        if (multi.deletes.test(static_cast<std::size_t>(i))) znodes[i].exists = false;
    if (broken(Mistake::kDeleteFirst) && multi.deletes.any()) check_record();
    if (multi.creates >= 0) {
        if (znodes[multi.creates].exists) violate("a ledger was created twice");
        znodes[multi.creates].exists = true;
        znodes[multi.creates].members = ledgers[multi.creates].members;
    }
    zookeeper.write(multi.record);
    if (broken(Mistake::kSwitchInTwoWrites) && multi.closes >= 0) check_record();
    if (multi.closes >= 0) {
        Znode& closed = znodes[multi.closes];
        if (!closed.closed()) closed.last = multi.closes_at;  // keep the end that a tool has set
        closed.state = Znode::State::kClosed;
        closed.version++;
    }
    check_record();
    if (multi.purpose == Purpose::kClaim) owner.replaced_at = 0;
    if (multi.purpose != Purpose::kSwitch) return;
    // The worst moment to lose ZooKeeper: the switch has happened, but its owner cannot find that out.
    if (random.chance(faults.outages / 4)) owner.isolated = true;
    if (owner.state() == Owner::State::kRecovering)
        for (Owner& other : owners)
            if (other.epoch() < owner.epoch() && other.replaced_at == 0) other.replaced_at = now;
    // Every member of the new ledger must have its header, so that it can be a witness.
    const int used = zookeeper.record.newest().ledger;
    for (int i = 0; i < kBookies; i++)
        if ((ledgers[used].members & ~ledgers[used].damaged & member(i)) && bookies[i].durable(used, 0) != kHeader + i)
            violate("a ledger is in use, and a member lacks its header");
    // Committed entries must be where the record says.
    for (int i = std::max(old.first_needed, shown_until - 2 * kWindow); i <= shown_until; i++) {
        const NamedLedger* place = zookeeper.record.find(i);
        if (place == nullptr || copies(*place, i, shown[i]) < rules.ack_quorum)
            violate("a switch left an entry that counts with too few copies");
    }
}

void World::check_record() {
    const LogRecord& record = zookeeper.record;
    LedgerSet named;
    for (int i = 0; i < record.ledgers; i++) {
        const NamedLedger& ledger = record.ledger[i];
        named.set(static_cast<std::size_t>(ledger.ledger));
        const Znode& znode = zookeeper.znodes[ledger.ledger];
        const bool last = i + 1 == record.ledgers;
        if ((ledger.end == NamedLedger::kCurrent) != last) return violate("not exactly one ledger is current");
        if (last) break;
        if (!znode.closed() || znode.last < ledger.end) return violate("an ended ledger is not closed at its end");
        if (ledger.last_index() + 1 != record.ledger[i + 1].first) return violate("a gap between two ledgers");
    }
    if (record.prepared >= 0) named.set(static_cast<std::size_t>(record.prepared));
    for (int i = 0; i < ledgers_used; i++)
        if (zookeeper.znodes[i].exists != named.test(static_cast<std::size_t>(i)))
            return violate(zookeeper.znodes[i].exists ? "a ledger that no record names"
                                                      : "the record names a ledger that is gone");
}

// Members that have the entry on disk, or had it before they lost their disk.
int World::copies(const NamedLedger& place, int index, int value) const {
    const Ledger& ledger = ledgers[place.ledger];
    Members members = ledger.damaged;
    for (int i = 0; i < kBookies; i++)
        if ((ledger.members & member(i)) &&
            bookies[i].durable(place.ledger, index - place.first + kFirstEntry) == value)
            members |= member(i);
    return count(members);
}

int World::read(int index) const {
    const NamedLedger* place = zookeeper.record.find(index);
    if (place == nullptr) return 0;
    const int entry = index - place->first + kFirstEntry;
    if (entry >= kEntries) return 0;
    const Members members = ledgers[place->ledger].members | zookeeper.znodes[place->ledger].members;
    for (int i = 0; i < kBookies; i++)
        if ((members & member(i)) && !bookies[i].gone)
            if (const int value = bookies[i].accepted(place->ledger, entry)) return value;
    return 0;
}

void World::show(const Owner& owner, int index, int value, int sent_at) {
    if (owner.replaced_at != 0 && sent_at > owner.replaced_at)
        return violate("an entry counts that a replaced owner sent");
    if (value == 0) return violate("an entry that a takeover needs cannot be read");
    if (index > shown_until + 1) return violate("an entry counts before an earlier one");
    if (index <= shown_until) {
        if (shown[index] != value) violate("two values of one index");
        return;
    }
    note("owner of epoch %d: index %d counts, value %d", owner.epoch(), index, value);
    shown[index] = static_cast<std::int16_t>(value);
    shown_until = index;
    entries++;
    const NamedLedger* place = zookeeper.record.find(index);
    if (place == nullptr || copies(*place, index, value) < rules.ack_quorum)
        violate("an entry counts with too few copies");
}

void World::proved(const Owner& owner, int called_at) {
    if (owner.replaced_at != 0 && called_at > owner.replaced_at) violate("a replaced owner got a proof of ownership");
}

void World::deliver() {
    if (network.empty()) return;
    const int size = static_cast<int>(network.size());
    int chosen = random.below(random.chance(50) ? std::min(size, 6) : size);
    if (network[chosen].kind == Kind::kAdd)  // adds of one connection keep their order
        for (int i = 0; i < chosen; i++)
            if (network[i].kind == Kind::kAdd && network[i].owner == network[chosen].owner &&
                network[i].bookie == network[chosen].bookie)
                chosen = i;
    const Message message = network[chosen];
    Owner& owner = owners[static_cast<std::size_t>(message.owner)];
    if (!message.is_request() && owner.asleep && size < 150) return;
    network.erase(network.begin() + chosen);
    if (random.chance(faults.lost_messages)) return;
    if (!message.is_request()) return owner.receive(*this, message);
    Bookie& bookie = bookies[static_cast<std::size_t>(message.bookie)];
    if (!bookie.up || owner.is_cut(message.bookie) || owner.connection(message.bookie) != message.connection) return;
    bookie.receive(message, random, network);
    note("bookie %d gets %s %d of ledger %d from owner %d%s", message.bookie,
         message.kind == Kind::kAdd ? "add" : "read", message.entry, message.ledger, message.owner,
         message.fence ? ", fence" : "");
}

void World::take_over() {
    if (owners.size() >= kOwners) return;
    takeovers++;
    owners.emplace_back(static_cast<int>(owners.size()));
    if (random.chance(faults.cuts / 2)) owners.back().unreachable = member(random.below(kBookies));
    for (int i = 0; i < kBookies; i++)
        if (!bookies[i].up || (owners.back().unreachable & member(i))) owners.back().cut(i);
    owners.back().claim(*this);
}

void World::crash(int bookie) {
    note("bookie %d crashes", bookie);
    bookies[bookie].crash(random, ledgers_used);
    bookies[bookie].up = false;
    for (Owner& owner : owners) owner.cut(bookie);
}

// Each ledger in the record may lose only as many members as an entry has spare copies.
bool World::tolerates_loss(int bookie) const {
    auto tolerates = [&](int id) {
        const Ledger& ledger = ledgers[id];
        return !(ledger.members & member(bookie)) || !bookies[bookie].holds(id) ||
               count(ledger.damaged | member(bookie)) < rules.ack_quorum;
    };
    const LogRecord& record = zookeeper.record;
    for (int i = 0; i < record.ledgers; i++)
        if (!tolerates(record.ledger[i].ledger)) return false;
    return record.prepared < 0 || tolerates(record.prepared);
}

void World::lose_disk(int bookie) {
    const auto present = std::count_if(bookies.begin(), bookies.end(), [](const Bookie& one) { return !one.gone; });
    if (faults.losses == 0 || bookies[bookie].gone || !tolerates_loss(bookie)) return;
    // A Millrace bookie would return under a new name, so the model keeps it down.
    if (bookies[bookie].own && present <= rules.ack_quorum) return;
    faults.losses--;
    note("bookie %d loses its disk", bookie);
    crash(bookie);
    damage(bookie);
    bookies[bookie].wipe(ledgers_used);
    // Some bookies come back under their old name, with an empty disk.
    bookies[bookie].gone = present > rules.ack_quorum && (bookies[bookie].own || random.chance(50));
}

void World::damage(int bookie) {
    for (int i = 0; i < ledgers_used; i++)
        if ((ledgers[i].members & member(bookie)) && bookies[bookie].holds(i)) ledgers[i].damaged |= member(bookie);
}

// Either saves a disk's state, or rolls the disk back to the state saved earlier.
void World::roll_back(int bookie) {
    Bookie& b = bookies[bookie];
    if (!b.up || random.chance(25)) return b.keep_state(ledgers_used);
    if (faults.losses == 0 || !tolerates_loss(bookie)) return;
    if (rules.hole == Hole::kRollbackAlive) {
        // Set the scene: only the owner stays alive, everything else works, and no multi is in flight.
        const auto owner = std::find_if(owners.begin(), owners.end(), [&](const Owner& one) {
            return one.writes_to() >= 0 && one.epoch() == zookeeper.record.epoch && !one.asleep && !one.isolated &&
                   one.multi.purpose == Purpose::kNone;
        });
        if (owner == owners.end() || zookeeper.record.newest().ledger != owner->writes_to()) return;
        for (Owner& other : owners) {
            if (&other == &*owner) continue;
            other.die();
            other.multi.purpose = Purpose::kNone;
        }
        owner->unreachable = 0;
        for (Bookie& one : bookies) one.up = !one.gone;
        rolled_back = bookie;
        rolled_back_ledger = owner->writes_to();
    }
    note("bookie %d returns with an older state", bookie);
    faults.losses--;
    crash(bookie);
    damage(bookie);
    if (rules.hole == Hole::kRollback && random.chance(30))
        b.forget_fences(ledgers_used);
    else
        b.return_state(ledgers_used);
    b.up = true;
}

// After a disk rollback, the live owner either leaves the ledger or trusts the bookie again. The next fault often
// follows immediately.
void World::watch_repair() {
    for (const Owner& owner : owners)
        if (owner.writes_to() == rolled_back_ledger && !owner.trusts(rolled_back)) return;
    rolled_back = -1;
    if (random.chance(50)) take_over();
}

// A Millrace bookie deletes a ledger if any version of the log's record omits it and names a higher one.
bool World::is_garbage(const LogRecord& record, int ledger) const {
    auto rank = [](int id) { return broken(Mistake::kIdsFall) ? id ^ 1 : id; };
    bool higher = false;
    for (int i = 0; i < record.ledgers; i++) {
        if (record.ledger[i].ledger == ledger) return false;
        higher = higher || rank(record.ledger[i].ledger) > rank(ledger);
    }
    return record.prepared != ledger && (higher || (record.prepared >= 0 && rank(record.prepared) > rank(ledger)));
}

// An Apache bookie lists its ledgers, reads ZooKeeper, and later deletes those that have no znode.
void World::collect_garbage(int bookie) {
    Bookie& b = bookies[bookie];
    if (b.doomed.none()) {
        const bool by_evidence = b.own && !broken(Mistake::kGcByAbsence);
        const LogRecord seen = by_evidence ? zookeeper.stale(random, 0) : LogRecord{};
        for (int i = 0; i < ledgers_used; i++) {
            const bool absent = !zookeeper.znodes[i].exists || rules.hole == Hole::kWrongListing;
            if (b.holds(i) && (by_evidence ? is_garbage(seen, i) : absent)) b.doomed.set(static_cast<std::size_t>(i));
        }
        return;
    }
    const LogRecord& record = zookeeper.record;
    for (int i = 0; i < ledgers_used; i++) {
        if (!b.doomed.test(static_cast<std::size_t>(i))) continue;
        b.remove(i);
        if ((record.has_current() && record.newest().ledger == i) || record.prepared == i)
            violate("a collector deleted a ledger in use");
    }
    b.doomed.reset();
}

void World::use_tools() {
    if (random.chance(15)) return copy_ledger(*this);
    recoverers[static_cast<std::size_t>(random.below(static_cast<int>(recoverers.size())))].act(*this);
}

void World::trouble() {
    const int bookie = random.below(kBookies);
    if ((rules.hole == Hole::kRollback || rules.hole == Hole::kRollbackAlive) && random.chance(30))
        return roll_back(bookie);
    Bookie& b = bookies[bookie];
    std::size_t chosen = 0;
    for (int i = 0; i < 4 && (i == 0 || !owners[chosen].alive()); i++)
        chosen = static_cast<std::size_t>(random.below(static_cast<int>(owners.size())));
    Owner& owner = owners[chosen];
    switch (random.below(9)) {
        case 0:
        case 1:
            if (b.up && random.chance(faults.crashes)) crash(bookie);
            break;
        case 2:
        case 3:
            b.up = !b.gone;
            break;
        case 4:
            if (!random.chance(faults.cuts)) break;
            owner.cut(bookie);
            owner.unreachable ^= member(bookie);
            break;
        case 5:
            if (random.chance(faults.deaths)) owner.die();
            break;
        case 6:
            owner.asleep = random.chance(owner.asleep ? 60 : faults.sleeps);
            break;
        case 7:
            if (random.chance(50))
                zookeeper.up = !zookeeper.up || !random.chance(faults.outages);
            else
                owner.isolated = !owner.isolated && random.chance(faults.outages);
            break;
        default:
            if (random.chance(40))
                lose_disk(bookie);
            else
                for (int i = 0; i < kBookies && zookeeper.up; i++)
                    if (bookies[i].up && random.chance(70)) collect_garbage(i);
    }
}

void World::step() {
    now++;
    if (tools && random.chance(12)) return use_tools();
    if (rolled_back >= 0) watch_repair();
    const int choice = random.below(rolled_back < 0 ? 100 : 94);
    if (choice < 52) {
        for (int i = 0; i < 3; i++) deliver();
    } else if (choice < 66) {
        Bookie& bookie = bookies[static_cast<std::size_t>(random.below(kBookies))];
        if (bookie.up) bookie.sync(network);
    } else if (choice < 94) {
        Owner& owner = owners[static_cast<std::size_t>(random.below(static_cast<int>(owners.size())))];
        const bool pending = owner.multi.purpose != Purpose::kNone && owner.multi.outcome == Multi::Outcome::kOnItsWay;
        if (pending && zookeeper.up && !owner.isolated && random.chance(40))
            apply(owner);  // even when the owner has died meanwhile
        else if (owner.alive() && !owner.asleep)
            owner.act(*this);
        else if (!owner.alive() && rolled_back < 0 && random.chance(faults.takeovers))
            take_over();
    } else if (choice < 95) {
        if (random.chance(faults.takeovers)) take_over();
    } else {
        trouble();
    }
    if (network.size() > 200) network.erase(network.begin(), network.begin() + 50);
}

// Runs one owner without faults until all its appends are committed.
bool World::settle(int owner, int entries_wanted) {
    Owner& chosen = owners[static_cast<std::size_t>(owner)];
    const int wanted = shown_until + entries_wanted;
    for (int i = 0; i < 4000 && violation == nullptr; i++) {
        now++;
        for (int k = 0; k < 3; k++) deliver();
        if (i % 2 == 0) bookies[static_cast<std::size_t>(i / 2 % kBookies)].sync(network);
        if (i % 4 != 0) continue;
        if (chosen.multi.purpose != Purpose::kNone && chosen.multi.outcome == Multi::Outcome::kOnItsWay) apply(chosen);
        if (!chosen.alive()) return false;
        chosen.act(*this);
        if (chosen.state() == Owner::State::kWriting && shown_until >= wanted) return true;
    }
    return violation != nullptr;
}

void World::heal() {
    for (Bookie& bookie : bookies) bookie.up = !bookie.gone;
    zookeeper.up = true;
    faults = {};
    int newest = -1;
    for (std::size_t i = 0; i < owners.size(); i++) {
        owners[i].asleep = owners[i].isolated = false;
        owners[i].unreachable = 0;
        if (owners[i].alive() && owners[i].epoch() == zookeeper.record.epoch) newest = static_cast<int>(i);
    }
    if (newest >= 0 && random.chance(50) && !settle(newest, 5)) return violate("a living owner does not get on");
    for (Owner& owner : owners) owner.die();
    network.clear();
    owners.emplace_back(static_cast<int>(owners.size()));
    owners.back().claim(*this);
    if (!settle(static_cast<int>(owners.size()) - 1, 1)) violate("a takeover without faults does not finish");
}

void World::check_end() {
    for (int i = zookeeper.record.first_needed; i <= shown_until; i++) {
        const int value = read(i);
        if (value == 0) return violate("an entry that counted is lost");
        if (value != shown[i]) return violate("an entry that counted has another value");
    }
}

void World::run(std::uint64_t seed) {
    start(seed);
    take_over();
    const int length = 300 + random.below(2200);
    for (int i = 0; (i < length || (rolled_back >= 0 && i < length + 4000)) && violation == nullptr; i++) {
        steps++;
        step();
        if (ledgers_used > kLedgers - 40 || zookeeper.record.ledgers > 34) break;
    }
    if (violation == nullptr) heal();
    if (violation == nullptr) check_end();
}

}  // namespace millrace::model
