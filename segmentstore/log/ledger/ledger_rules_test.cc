// SPDX-License-Identifier: Apache-2.0
//
// Rare fault combinations that the rules of docs/internals/decisions/ledger.md guard against, and that random seeds
// seldom reach. Each runs twice: with the rule nothing is lost, and without it the loss shows.
#include <gtest/gtest.h>

#include <algorithm>

#include "segmentstore/log/ledger/testing/log_process.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::ledger {
namespace {

using namespace std::chrono_literals;
using testing::FakeBookie;
using testing::LogProcess;

constexpr ContainerId kRuledLog{7};
// The last two are spares, which run only when a successor needs them for its own ledger.
const std::vector<BookieId> kBookieNames{"b1:1", "b2:1", "b3:1", "b4:1", "b5:1"};

class Coincidence {
public:
    Coincidence() {
        options_.cluster = "c1";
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
    // The owner writes ten entries. b3 gets six of them, and then the owner dies.
    void die_with_a_lagging_member() {
        for (int i = 0; i < 6; ++i) EXPECT_TRUE(append(*owner_));
        world_.run_for(100ms);
        reach(*owner_, {"b1:1", "b2:1"});
        for (int i = 0; i < 4; ++i) EXPECT_TRUE(append(*owner_));
        owner_->die();
        for (const std::size_t spare : {3, 4}) bookies_[spare]->start();
    }

    sim::World world_{1};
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

}  // namespace
}  // namespace millrace::ledger
