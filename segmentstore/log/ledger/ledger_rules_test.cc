// SPDX-License-Identifier: Apache-2.0
//
// Rare fault combinations that the rules of docs/internals/decisions/ledger.md guard against, and that random seeds
// seldom reach. Each runs twice: with the rule nothing is lost, and without it the loss shows.
#include <gtest/gtest.h>

#include <algorithm>

#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/testing/log_process.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::ledger {
namespace {

using namespace std::chrono_literals;
using testing::FakeBookie;
using testing::LogProcess;

constexpr ContainerId kRuledLog{7};
// The last two are spares, which run only when a successor needs them for its own ledger.
const std::vector<BookieId> kBookieNames{"b1:1", "b2:1", "b3:1", "b4:1", "b5:1"};

// It accepts nothing until `is_given`.
struct GivenAcceptance final : AcceptedLoss {
    bool covers(ContainerId) const override { return is_given; }
    bool is_removed(const BookieId& bookie) const override { return removed.contains(bookie); }
    bool has_same_disk(const BookieConnection&) const override { return true; }
    bool was_in_doubt(const BookieId& bookie) const override { return in_doubt.contains(bookie); }
    void note_loss(ContainerId, std::uint64_t entries) override { dropped = entries; }

    bool is_given = false;
    std::set<BookieId> removed, in_doubt;
    std::optional<std::uint64_t> dropped;
};

class Coincidence {
public:
    explicit Coincidence(std::uint64_t seed = 1) : world_{seed} {
        options_.cluster = "c1";
        options_.accepted_loss = &accepted_;
        for (const BookieId& name : kBookieNames)
            bookies_.push_back(std::make_shared<FakeBookie>(name, world_.clock(), world_.fork_seed()));
        for (const std::size_t spare : {3, 4}) bookies_[spare]->stop();
        owner_ = start();
        EXPECT_TRUE(take_over(*owner_));
    }
    ~Coincidence() {
        for (const auto& process : processes_) {
            for (const BookieId& name : kBookieNames) process->bookies.set_reachable(name, true);
            world_.run([&]() -> Task<void> {
                if (process->log) co_await process->log->close();
                co_await process->logs->close();
                process->log = nullptr;
                co_await process->bookies.close();
                co_await process->sessions.close();
            });
        }
    }

    LogProcess* start() {
        processes_.push_back(std::make_unique<LogProcess>(
            world_, world_.add_node("p" + std::to_string(processes_.size())), ensemble_, bookies_, options_));
        LogProcess* const process = processes_.back().get();
        world_.run([process]() -> Task<void> { EXPECT_TRUE((co_await process->start()).ok()); });
        return process;
    }
    // Returns whether the takeover finishes within `limit`. If not, it keeps running.
    bool take_over(LogProcess& process, std::chrono::nanoseconds limit = 20s) {
        if (!process.log && !std::exchange(opening_, true))
            world_.spawn([this, &process]() -> Task<void> {
                auto taken = co_await process.logs->take_over(kRuledLog);
                if (taken) process.log = std::move(*taken);
                opening_ = false;
            });
        return world_.run_until([&] { return process.log != nullptr; }, limit);
    }
    bool append(LogProcess& process, std::chrono::nanoseconds limit = 10s) {
        const auto index = std::make_shared<std::optional<Result<log::Index>>>();
        world_.spawn([&process, index]() -> Task<void> {
            index->emplace(co_await process.log->append({Bytes::copy_of("something")}));
        });
        world_.run_until([&] { return index->has_value(); }, limit);
        return index->has_value() && (*index)->ok();
    }
    void reach(LogProcess& process, std::vector<BookieId> only) {
        only.insert(only.end(), {"b4:1", "b5:1"});
        for (const BookieId& name : kBookieNames)
            process.bookies.set_reachable(name, std::ranges::find(only, name) != only.end());
    }
    LogRecord record() const { return decode_record(kRuledLog, ensemble_.peek("/cluster/logs/0/7")->value)->record; }
    // The owner writes ten entries. b3 gets six of them, and then the owner dies.
    void die_with_a_lagging_member() {
        for (int i = 0; i < 6; ++i) EXPECT_TRUE(append(*owner_));
        world_.run_for(100ms);
        bookies_[0]->keep_disk();
        reach(*owner_, {"b1:1", "b2:1"});
        for (int i = 0; i < 4; ++i) EXPECT_TRUE(append(*owner_));
        owner_->die();
        for (const std::size_t spare : {3, 4}) bookies_[spare]->start();
    }

    sim::World world_;
    GivenAcceptance accepted_;
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), 2};
    std::vector<std::shared_ptr<FakeBookie>> bookies_;
    LedgerLogsOptions options_;
    std::vector<std::unique_ptr<LogProcess>> processes_;
    LogProcess* owner_ = nullptr;
    bool opening_ = false;
};

// Returns the index of the successor's first entry, which is 11 unless entries are lost. The successor reaches b2 only
// if the takeover stalls without it.
std::uint64_t next_after(const std::function<void(Coincidence&, LogProcess&)>& meanwhile) {
    Coincidence play;
    play.die_with_a_lagging_member();
    LogProcess& successor = *play.start();
    meanwhile(play, successor);
    if (!play.take_over(successor)) {
        play.reach(successor, kBookieNames);
        EXPECT_TRUE(play.take_over(successor)) << successor.logs->trouble();
    }
    return successor.log ? successor.log->next().number() : 0;
}

TEST(LedgerRules, AnEmptyDiskIsNoWitness) {
    const auto empty_disk = [](Coincidence& play, LogProcess& successor) {
        play.bookies_[0]->lose_disk();
        play.reach(successor, {"b1:1", "b3:1"});
    };
    EXPECT_EQ(next_after(empty_disk), 11u);
    const sim::ScopedMutant mutant{"ledger.no_is_witness"};
    EXPECT_LT(next_after(empty_disk), 11u);
}

TEST(LedgerRules, OneWitnessOfThreeIsTooFew) {
    const auto one_answers = [](Coincidence& play, LogProcess& successor) { play.reach(successor, {"b3:1"}); };
    EXPECT_EQ(next_after(one_answers), 11u);
    const sim::ScopedMutant mutant{"ledger.coverage_low"};
    EXPECT_LT(next_after(one_answers), 11u);
}

TEST(LedgerRules, AWitnessIsOneAsLongAsItsConnectionLasts) {
    const auto disk_replaced = [](Coincidence& play, LogProcess& successor) {
        play.reach(successor, {"b1:1"});
        EXPECT_FALSE(play.take_over(successor, 3s));
        play.bookies_[0]->lose_disk();
        play.reach(successor, {"b1:1", "b3:1"});
    };
    EXPECT_EQ(next_after(disk_replaced), 11u);
    const sim::ScopedMutant mutant{"ledger.witness_forever"};
    EXPECT_LT(next_after(disk_replaced), 11u);
}

// Whether the old owner can append to b1 and b3 after a successor fences b1 and b2, and b1 loses its disk and fence.
bool old_owner_writes() {
    Coincidence play;
    EXPECT_TRUE(play.append(*play.owner_));
    LogProcess& successor = *play.start();
    play.reach(successor, {"b1:1", "b2:1"});
    EXPECT_TRUE(play.take_over(successor));
    play.reach(*play.owner_, {"b1:1", "b3:1"});
    play.bookies_[0]->lose_disk();
    return play.append(*play.owner_);
}

TEST(LedgerRules, AMemberIsCheckedBeforeItCountsAgain) {
    EXPECT_FALSE(old_owner_writes());
    const sim::ScopedMutant mutant{"ledger.no_check"};
    EXPECT_TRUE(old_owner_writes());
}

// How many entries commit after ZooKeeper has applied a switch, while its answer is lost. The switch has ended the old
// ledger before them, so a quorum there keeps them for nobody.
std::uint64_t commits_during_switch() {
    Coincidence play;
    LogProcess& owner = *play.owner_;
    const auto newest_ledger = [&] { return play.record().ledgers.back().id; };
    EXPECT_TRUE(play.append(owner));
    const LedgerId before = newest_ledger();
    for (const auto& bookie : play.bookies_) bookie->trouble().sync_time_max = 200ms;
    for (int i = 0; i < 200; ++i) play.append(owner, 0s);
    owner.logs->erase();
    EXPECT_TRUE(play.world_.run_until([&] { return newest_ledger() != before; }, 3s));
    play.ensemble_.disconnect(owner.store->session(), 3s);
    play.world_.run_for(2s);
    const std::uint64_t commits = owner.log->next().number() - play.record().ledgers.back().first.number();
    owner.die();
    return commits;
}

TEST(LedgerRules, NoEntryCommitsWhileTheOutcomeOfASwitchIsUnknown) {
    EXPECT_EQ(commits_during_switch(), 0u);
    const sim::ScopedMutant mutant{"ledger.switch_counts_old"};
    EXPECT_GT(commits_during_switch(), 0u);
}

TEST(LedgerRules, ATrustedDiskDoesNotOutvoteASilentMember) {
    const auto trusted = [](Coincidence& play, LogProcess& successor) {
        // A rollback has left b1 as far behind as b3.
        play.bookies_[0]->return_to_kept_disk();
        play.accepted_.is_given = true;
        play.accepted_.in_doubt = {"b1:1"};
        play.reach(successor, {"b1:1", "b3:1"});
    };
    EXPECT_EQ(next_after(trusted), 11u);
    const sim::ScopedMutant mutant{"ledger.trust_outvotes_silent_member"};
    EXPECT_LT(next_after(trusted), 11u);
}

TEST(LedgerRules, AGapNeedsTheWordOfEveryRemainingMember) {
    const auto next_index = [] {
        Coincidence play;
        for (int i = 0; i < 3; ++i) EXPECT_TRUE(play.append(*play.owner_));
        play.world_.run_for(100ms);
        play.reach(*play.owner_, {"b1:1", "b2:1"});
        for (int i = 0; i < 7; ++i) EXPECT_TRUE(play.append(*play.owner_));
        play.world_.run([&] { return play.owner_->log->close(); });
        play.bookies_[0]->lose_disk();
        play.accepted_.is_given = true;
        LogProcess& successor = *play.start();
        play.reach(successor, {"b1:1", "b3:1"});
        if (!play.take_over(successor)) {
            EXPECT_NE(successor.logs->trouble().find("waits for b2:1."), std::string::npos);
            play.reach(successor, kBookieNames);
            EXPECT_TRUE(play.take_over(successor));
        }
        return successor.log ? successor.log->next().number() : 0;
    };
    EXPECT_EQ(next_index(), 11u);
    const sim::ScopedMutant mutant{"ledger.silence_is_gap"};
    EXPECT_EQ(next_index(), 4u);
}

// The owner closes its log in order, and then all members of its ledger are removed. A successor needs none of them,
// but its replay does.
ErrorCode read_after_acceptance() {
    Coincidence play;
    EXPECT_TRUE(play.append(*play.owner_));
    play.world_.run([&] { return play.owner_->log->close(); });
    for (const std::size_t member : {0, 1, 2}) play.bookies_[member]->stop();
    for (const std::size_t spare : {3, 4}) play.bookies_[spare]->start();
    LogProcess& successor = *play.start();
    EXPECT_TRUE(play.take_over(successor));
    const auto read = [&] { return play.world_.run([&] { return successor.log->read(log::Index{1}, 0, 100); }); };
    EXPECT_TRUE(read().error().is(ErrorCode::kUnavailable));
    EXPECT_NE(successor.logs->trouble().find("millrace cluster trust-disks"), std::string::npos);
    play.accepted_.is_given = true;
    return read().error().code();
}

TEST(LedgerRules, AReplayThatWaitsEndsWithTheAcceptance) {
    EXPECT_EQ(read_after_acceptance(), ErrorCode::kClosed);
    const sim::ScopedMutant mutant{"ledger.replay_keeps_waiting"};
    EXPECT_EQ(read_after_acceptance(), ErrorCode::kUnavailable);
}

// The first entry that no running bookie has.
std::uint64_t first_gap(Coincidence& play) {
    const LogRecord record = play.record();
    for (log::Index index = record.first_needed;; index = next(index)) {
        if (record.ledgers.empty() || record.end == index) return index.number();
        const LedgerRun& run = *std::prev(std::ranges::upper_bound(record.ledgers, index, {}, &LedgerRun::first));
        const EntryId entry{static_cast<std::int64_t>(index.number() - run.first.number()) + kFirstEntry.number()};
        const auto has_it = [&](const auto& one) { return one->is_running() && !one->entry(run.id, entry).empty(); };
        if (std::ranges::none_of(play.bookies_, has_it)) return index.number();
    }
}

// The owner writes while one bookie after another is away, so that ledgers have different members, and members have
// gaps. Then up to three disks are lost. Returns what is wrong with the successor's log.
std::string after_accepted_loss(std::uint64_t seed) {
    Coincidence play{seed};
    Random& random = play.world_.random();
    std::uint64_t end = 1;
    for (std::uint64_t rounds = random.between(1, 6); rounds > 0; --rounds) {
        FakeBookie& away = *play.bookies_[random.between(0, 4)];
        away.stop();
        if (random.one_in(2)) play.world_.run_for(7s);
        for (std::uint64_t entries = random.between(1, 12); entries > 0; --entries) end += play.append(*play.owner_);
        if (random.one_in(4)) {
            const log::Index first{random.between(play.owner_->log->first().number(), end + 1)};
            EXPECT_TRUE(play.world_.run([&] { return play.owner_->log->truncate(first, {}); }).ok());
        }
        away.start();
        if (rounds > 1) play.world_.run_for(random.one_in(2) ? 1s : 45s);
    }
    if (random.one_in(3)) play.world_.run([&] { return play.owner_->log->close(); });
    for (const BookieId& name : kBookieNames) play.owner_->bookies.set_reachable(name, false);
    play.owner_->die();
    play.world_.run_for(100ms);
    for (const std::size_t spare : {3, 4}) play.bookies_[spare]->start();
    for (std::size_t lost = random.between(0, 3), count = random.one_in(5) ? 3 : 2; count > 0; --count) {
        FakeBookie& bookie = *play.bookies_[lost++ % 3];
        bookie.lose_disk();
        if (random.one_in(2)) continue;
        bookie.stop();
        play.accepted_.removed.insert(bookie.id());
    }
    const std::uint64_t gap = first_gap(play);
    play.accepted_.is_given = true;
    // The second takeover proves that the record of the first is sound.
    for (const std::uint64_t expected : {gap, gap + 1}) {
        LogProcess& successor = *play.start();
        if (!play.take_over(successor, 1min)) return "the takeover waits: " + successor.logs->trouble();
        log::DurableLog& log = *successor.log;
        if (log.next().number() != expected)
            return "the log ends at " + to_string(log.next()) + " instead of " + std::to_string(expected);
        if (gap < end && !play.accepted_.dropped) return "the loss is not reported";
        if (log.has_lost_tail() != play.accepted_.dropped.has_value()) return "the owner misjudges the loss";
        if (expected > gap &&
            (!play.world_.run([&] { return log.truncate(log.first(), {}); }) || play.record().lost_tail))
            return "the loss outlasts a truncation";
        for (log::Index index = log.first(); index < log.next(); index = next(index))
            if (!play.world_.run([&] { return log.read(index, 0, 100); })) return "no entry " + to_string(index);
        if (!play.append(successor)) return "the log takes no entry";
        play.accepted_.is_given = false;
    }
    return "";
}

class AcceptedLosses : public sim::SeededTest {};

TEST_P(AcceptedLosses, EndALogAtItsFirstGap) { EXPECT_EQ(after_accepted_loss(seed()), ""); }

INSTANTIATE_TEST_SUITE_P(Seeds, AcceptedLosses, sim::seeds(40), sim::seed_name);

TEST(LedgerRules, AWrongEndAfterAnAcceptedLossIsCaught) {
    for (const char* const mistake : {"ledger.gaps_ignored", "ledger.ends_before_truncation"}) {
        const sim::ScopedMutant mutant{mistake};
        std::uint64_t seed = 1;
        while (seed <= 1000 && after_accepted_loss(seed).empty()) ++seed;
        EXPECT_LE(seed, 1000u) << mistake;
    }
}

}  // namespace
}  // namespace millrace::ledger
