// SPDX-License-Identifier: Apache-2.0
//
// Scripted scenarios for a log on bookies. ledgers_sim_test.cc covers random faults.
#include "segmentstore/log/ledger/ledger_logs.h"

#include <gtest/gtest.h>

#include "segmentstore/log/bookie_protocol/ledger_metadata.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/testing/log_process.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::ledger {
namespace {

using namespace std::chrono_literals;
using testing::FakeBookie;
using testing::LogProcess;

constexpr ContainerId kScenarioLog{7};

class LedgerLogsTest : public ::testing::Test {
protected:
    LedgerLogsTest() { options_.cluster = "c1"; }
    ~LedgerLogsTest() override {
        for (const auto& process : processes_) end(*process);
    }

    LogProcess& start() {
        processes_.push_back(std::make_unique<LogProcess>(
            world_, world_.add_node("p" + std::to_string(processes_.size())), ensemble_, bookies_, options_));
        LogProcess& process = *processes_.back();
        world_.run([&]() -> Task<void> { EXPECT_TRUE((co_await process.start()).ok()); });
        return process;
    }
    LogProcess& start_owner() {
        LogProcess& process = start();
        take_over(process);
        return process;
    }
    void take_over(LogProcess& process) {
        auto taken = world_.run([&] { return process.logs->take_over(kScenarioLog); });
        ASSERT_TRUE(taken.ok()) << taken.error().to_string();
        process.log = std::move(*taken);
    }
    void end(LogProcess& process) {
        world_.run([&]() -> Task<void> {
            if (process.log) co_await process.log->close();
            process.log = nullptr;
            co_await process.logs->close();
            co_await process.bookies.close();
            co_await process.sessions.close();
        });
    }
    static Bytes body(int number) { return Bytes::copy_of("entry " + std::to_string(number)); }
    Result<log::Index> append(LogProcess& process, int number) {
        return world_.run([&] { return process.log->append({body(number)}); });
    }
    void append_all(LogProcess& process, int first, int last) {
        for (int i = first; i <= last; ++i) {
            const Result<log::Index> index = append(process, i);
            ASSERT_TRUE(index.ok()) << index.error().to_string();
            EXPECT_EQ(index->number(), static_cast<std::uint64_t>(i));
        }
    }
    Result<Bytes> read(LogProcess& process, int number, std::size_t offset = 0, std::size_t length = 1000) {
        return world_.run(
            [&] { return process.log->read(log::Index{static_cast<std::uint64_t>(number)}, offset, length); });
    }
    void expect_all(LogProcess& process, int first, int last) {
        for (int i = first; i <= last; ++i) {
            const Result<Bytes> bytes = read(process, i);
            ASSERT_TRUE(bytes.ok()) << i << ": " << bytes.error().to_string();
            EXPECT_EQ(*bytes, body(i));
        }
    }
    LogRecord record() const {
        const metadata::Node* const node = ensemble_.peek("/cluster/logs/0/7");
        return decode_record(kScenarioLog, node->value)->record;
    }

    sim::World world_{1};
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), 2};
    std::vector<std::shared_ptr<FakeBookie>> bookies_{std::make_shared<FakeBookie>("b1:1", world_.clock(), 3),
                                                      std::make_shared<FakeBookie>("b2:1", world_.clock(), 4),
                                                      std::make_shared<FakeBookie>("b3:1", world_.clock(), 5)};
    LedgerLogsOptions options_;
    std::vector<std::unique_ptr<LogProcess>> processes_;
};

TEST_F(LedgerLogsTest, ASuccessorFindsEverythingAfterAnOrderlyEnd) {
    LogProcess& first = start_owner();
    append_all(first, 1, 50);
    EXPECT_EQ(as_text(read(first, 7, 2, 3)->view()), "try");
    EXPECT_TRUE(world_.run([&] { return first.log->truncate(log::Index{11}, Bytes::copy_of("anchor")); }).ok());
    EXPECT_TRUE(read(first, 10).error().is(ErrorCode::kNotFound));
    end(first);
    EXPECT_EQ(record().end, log::Index{51}) << "there is nothing to recover";

    LogProcess& second = start_owner();
    EXPECT_EQ(second.log->first(), log::Index{11});
    EXPECT_EQ(second.log->next(), log::Index{51});
    EXPECT_EQ(as_text(second.log->anchor().view()), "anchor");
    EXPECT_GT(second.log->epoch(), OwnerEpoch{1});
    expect_all(second, 11, 50);
    append_all(second, 51, 60);
    expect_all(second, 45, 60);
}

TEST_F(LedgerLogsTest, AReplacedOwnerNeitherWritesNorProvesNorDeletes) {
    LogProcess& old = start_owner();
    append_all(old, 1, 10);
    LogProcess& successor = start_owner();
    expect_all(successor, 1, 10);
    append_all(successor, 11, 12);
    EXPECT_TRUE(append(old, 99).error().is(ErrorCode::kFenced));
    EXPECT_TRUE(world_.run([&] { return old.log->confirm_ownership(); }).error().is(ErrorCode::kFenced));
    EXPECT_FALSE(world_.run([&] { return old.log->truncate(log::Index{5}, Bytes{}); }).ok());
    EXPECT_TRUE(world_.run([&] { return successor.log->confirm_ownership(); }).ok());
    append_all(successor, 13, 13);
}

TEST_F(LedgerLogsTest, AReplacedOwnerDoesNotBlameBookiesForADeletedLedger) {
    LogProcess& old = start_owner();
    append_all(old, 1, 10);
    const LedgerId ledger = record().ledgers.back().id;
    start_owner();
    bookies_[0]->forget(ledger);
    bookies_[0]->restart();
    world_.run_for(5s);
    world_.run([&] { return old.log->close(); });
    take_over(old);
    EXPECT_EQ(record().ledgers.back().members.size(), 3u);
}

TEST_F(LedgerLogsTest, AppendsWaitForASecondBookie) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 5);
    bookies_[0]->stop();
    bookies_[2]->stop();
    std::optional<Result<log::Index>> appended;
    world_.spawn([&]() -> Task<void> { appended.emplace(co_await owner.log->append({body(6)})); });
    world_.run_for(5min);
    EXPECT_FALSE(appended.has_value());
    const std::string trouble = owner.logs->trouble();
    EXPECT_NE(trouble.find("b1:1"), std::string::npos) << trouble;
    EXPECT_NE(trouble.find("b3:1"), std::string::npos) << trouble;
    EXPECT_EQ(trouble.find("b2:1"), std::string::npos) << trouble;
    bookies_[0]->start();
    ASSERT_TRUE(world_.run_until([&] { return appended.has_value(); }, 10s));
    EXPECT_TRUE(appended->ok()) << appended->error().to_string();
    world_.run_for(2s);
    EXPECT_EQ(owner.logs->trouble(), "");
    expect_all(owner, 1, 6);
}

TEST_F(LedgerLogsTest, WorksOnWhileZooKeeperIsAway) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 5);
    ensemble_.options().session_timeout = 24h;
    ensemble_.disconnect(owner.store->session(), 40s);
    world_.run_for(10s);
    append_all(owner, 6, 10);
    expect_all(owner, 1, 10);
    EXPECT_TRUE(world_.run([&] { return owner.log->confirm_ownership(); }).ok());
    bookies_[1]->restart();
    append_all(owner, 11, 20);
    const MonotonicTime asked = world_.now();
    EXPECT_TRUE(
        world_.run([&] { return owner.log->truncate(log::Index{5}, Bytes{}); }).error().is(ErrorCode::kUnavailable));
    EXPECT_LT(world_.now() - asked, 5s);
    const MonotonicTime closed = world_.now();
    world_.run([&] { return owner.log->close(); });
    EXPECT_LT(world_.now() - closed, 5s);
}

TEST_F(LedgerLogsTest, LeavesADeadBookieAndComesBackToIt) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 5);
    EXPECT_EQ(record().ledgers.back().members.size(), 3u);
    bookies_[1]->stop();
    // Writing continues meanwhile, and no entry takes longer than a few messages.
    int number = 6;
    const auto write_for = [&](std::chrono::seconds duration) {
        std::chrono::nanoseconds longest{0};
        for (const MonotonicTime end = world_.now() + duration; world_.now() < end;) {
            const MonotonicTime begun = world_.now();
            append_all(owner, number, number);
            ++number;
            longest = std::max(longest, world_.now() - begun);
            world_.run_for(20ms);
        }
        return longest;
    };
    EXPECT_LT(write_for(10s), 30ms);
    EXPECT_EQ(record().ledgers.back().members.size(), 2u);
    bookies_[1]->start();
    EXPECT_LT(write_for(20s), 30ms);
    EXPECT_EQ(record().ledgers.back().members.size(), 2u) << "it has to be sound for a while";
    EXPECT_LT(write_for(20s), 30ms);
    EXPECT_EQ(record().ledgers.back().members.size(), 3u);
    expect_all(owner, 1, number - 1);
}

TEST_F(LedgerLogsTest, ReplacesTheLedgerThatAFailedRollPrepared) {
    LogProcess& owner = start_owner();
    bookies_[1]->stop();
    append_all(owner, 1, 5);
    ASSERT_TRUE(world_.run_until([&] { return record().ledgers.back().members.size() == 2; }, 1min));
    // The bookie returns and answers probes, but it takes no header. That removes the reason for the roll.
    bookies_[1]->trouble().sync_time_max = 24h;
    bookies_[1]->start();
    ASSERT_TRUE(world_.run_until([&] { return record().prepared.has_value(); }, 2min));
    EXPECT_TRUE(world_.run_until([&] { return !record().prepared; }, 15s));
    append_all(owner, 6, 10);
    expect_all(owner, 1, 10);
}

TEST_F(LedgerLogsTest, LeavesASlowBookieWithoutWaitingForIt) {
    LogProcess& owner = start_owner();
    bookies_[1]->trouble().sync_time_max = 1s;
    const MonotonicTime begun = world_.now();
    int number = 1;
    for (; record().ledgers.back().members.size() == 3; ++number) {
        ASSERT_LT(world_.now() - begun, 12s);
        const MonotonicTime sent = world_.now();
        append_all(owner, number, number);
        ASSERT_LT(world_.now() - sent, 30ms);
        world_.run_for(20ms);
    }
    EXPECT_EQ(std::ranges::count(record().ledgers.back().members, "b2:1"), 0);
    expect_all(owner, 1, number - 1);
}

TEST_F(LedgerLogsTest, KeepsASlowBookieThatKeepsUp) {
    LogProcess& owner = start_owner();
    bookies_[1]->trouble().sync_time_max = 1s;
    for (int number = 1; number <= 100; ++number) {
        append_all(owner, number, number);
        world_.run_for(300ms);
    }
    EXPECT_EQ(record().ledgers.size(), 1u);
}

TEST_F(LedgerLogsTest, ReturnsToAFullBookieSoonAfterItHasSpace) {
    LogProcess& owner = start_owner();
    int number = 0;
    for (const bool is_busy : {true, false}) {
        bookies_[1]->trouble().read_only = true;
        if (is_busy) append_all(owner, 1, number = 5);
        world_.run_for(20s);
        EXPECT_EQ(record().ledgers.back().members.size(), is_busy ? 2u : 3u);
        bookies_[1]->trouble().read_only = false;
        world_.run_for(5s);
        ++number;
        append_all(owner, number, number);
        EXPECT_EQ(record().ledgers.back().members.size(), 3u);
        const log::Index next = owner.log->next();
        EXPECT_TRUE(world_.run([&] { return owner.log->truncate(next, Bytes{}); }).ok());
        EXPECT_EQ(static_cast<LedgerLogs&>(*owner.logs).under_replicated(), 0u);
    }
}

TEST_F(LedgerLogsTest, NoticesThatAHealthyMemberLacksAnEndedLedger) {
    options_.ledger_bytes_max = 600;
    int asked = 0;
    options_.wants_truncation = [&](ContainerId) { ++asked; };
    LogProcess& owner = start_owner();
    const auto& logs = static_cast<LedgerLogs&>(*owner.logs);
    append_all(owner, 1, 150);
    world_.run_for(5s);
    ASSERT_GT(record().ledgers.size(), 1u);
    EXPECT_EQ(logs.under_replicated(), 0u);
    EXPECT_EQ(asked, 0);

    // The current ledger is intact, so its writer sees nothing wrong.
    bookies_[1]->forget(record().ledgers.front().id);
    bookies_[1]->restart();
    world_.run_for(5s);
    EXPECT_EQ(logs.under_replicated(), 1u);
    EXPECT_GT(asked, 0);
    const log::Index second = record().ledgers[1].first;
    EXPECT_TRUE(world_.run([&] { return owner.log->truncate(second, Bytes{}); }).ok());
    EXPECT_EQ(logs.under_replicated(), 0u);
}

TEST_F(LedgerLogsTest, ATakeoverNamesTheRolledBackMemberThatItCannotBelieve) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 5);
    world_.run_for(1s);
    bookies_[0]->keep_disk();
    owner.bookies.set_reachable("b2:1", false);
    append_all(owner, 6, 9);
    owner.die();
    bookies_[0]->return_to_kept_disk();
    bookies_[0]->trouble().unsure = true;
    bookies_[2]->stop();

    LogProcess& successor = start();
    world_.spawn([&]() -> Task<void> { successor.log = (co_await successor.logs->take_over(kScenarioLog)).value(); });
    world_.run_for(1min);
    EXPECT_FALSE(successor.log) << "only the third member has entries 6 to 9";
    const std::string trouble = successor.logs->trouble();
    for (const char* part : {"b1:1 (it may have lost entries)", "b3:1"})
        EXPECT_NE(trouble.find(part), std::string::npos) << trouble;
    bookies_[2]->start();
    ASSERT_TRUE(world_.run_until([&] { return successor.log != nullptr; }, 10s));
    expect_all(successor, 1, 9);
}

TEST_F(LedgerLogsTest, ATakeoverWithHealthyBookiesIsNoTrouble) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 5);
    owner.die();
    LogProcess& successor = start();
    world_.spawn([&]() -> Task<void> { successor.log = (co_await successor.logs->take_over(kScenarioLog)).value(); });
    std::string trouble;
    const auto has_opened = [&] {
        if (trouble.empty()) trouble = successor.logs->trouble();
        return successor.log != nullptr;
    };
    ASSERT_TRUE(world_.run_until(has_opened, 10s));
    EXPECT_EQ(trouble, "");
}

TEST_F(LedgerLogsTest, RollsBySizeAndFreesWholeLedgers) {
    options_.ledger_bytes_max = 400;
    int asked = 0;
    options_.wants_truncation = [&](ContainerId log) {
        EXPECT_EQ(log, kScenarioLog);
        ++asked;
    };
    LogProcess& owner = start_owner();
    int number = 1;
    for (; asked == 0 && number < 50'000; ++number) append_all(owner, number, number);
    EXPECT_EQ(asked, 1);
    EXPECT_GE(record().ledgers.size(), 64u);
    EXPECT_TRUE(
        world_.run([&] { return owner.log->truncate(log::Index{static_cast<std::uint64_t>(number)}, Bytes{}); }).ok());
    EXPECT_EQ(record().ledgers.size(), 1u);
    append_all(owner, number, number + 5);
}

TEST_F(LedgerLogsTest, ReadsPastMembersThatLackAnEntry) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 6);
    world_.run_for(1s);
    const LedgerId ledger = record().ledgers.back().id;
    bookies_[0]->forget(ledger);
    bookies_[1]->forget(ledger);
    expect_all(owner, 1, 6);
    owner.bookies.set_reachable("b3:1", false);
    EXPECT_TRUE(read(owner, 2).error().is(ErrorCode::kUnavailable));
    owner.bookies.set_reachable("b3:1", true);
    expect_all(owner, 1, 6);
    bookies_[2]->forget(ledger);
    world_.run_for(3s);  // cached entries expire
    const Result<Bytes> lost = read(owner, 3);
    ASSERT_TRUE(lost.error().is(ErrorCode::kCorrupt)) << lost.error().to_string();
    for (const std::string& part : std::vector<std::string>{"b1:1", "b2:1", "b3:1", "entry 4", to_string(ledger)})
        EXPECT_NE(lost.error().detail().find(part), std::string::npos) << lost.error().detail();
}

TEST_F(LedgerLogsTest, ProvesItsOwnershipAfterALargeEntryWhileZooKeeperIsAway) {
    LogProcess& owner = start_owner();
    const Bytes large{ByteBuffer(100 * 1024)};
    EXPECT_TRUE(world_.run([&] { return owner.log->append({large}); }).ok());
    EXPECT_TRUE(world_.run([&] { return owner.log->confirm_ownership(); }).ok());
    ensemble_.options().session_timeout = 24h;
    ensemble_.disconnect(owner.store->session(), 20s);
    world_.run_for(5s);
    const Result<void> proven = world_.run([&] { return owner.log->confirm_ownership(); });
    EXPECT_TRUE(proven.ok()) << proven.error().to_string();
}

// Whatever is still in memory can be read without bookies.
TEST_F(LedgerLogsTest, KeepsFewEntriesInMemoryWhateverTheOrderOfReads) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 200);
    for (int i = 200; i > 0; --i) expect_all(owner, i, i);
    for (const auto& bookie : bookies_) owner.bookies.set_reachable(bookie->id(), false);
    EXPECT_FALSE(read(owner, 200).ok());
}

TEST_F(LedgerLogsTest, ReadsFewLargeEntriesAhead) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 1);
    const Bytes large{ByteBuffer(log::DurableLog::kMaxEntryBytes)};
    for (int i = 2; i <= 40; ++i) EXPECT_TRUE(world_.run([&] { return owner.log->append({large}); }).ok());
    expect_all(owner, 1, 1);
    world_.run_for(100ms);
    for (const auto& bookie : bookies_) owner.bookies.set_reachable(bookie->id(), false);
    EXPECT_FALSE(read(owner, 40).ok());
}

TEST_F(LedgerLogsTest, ASuccessorGoesOnWhereBookKeepersRecoveryClosedTheLedger) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 20);
    const std::string path =
        "/bookkeeper" + bookkeeper::ledger_path(bookkeeper::Layout::kHierarchical, record().ledgers.back().id);
    bookkeeper::LedgerMetadata closed = bookkeeper::decode_metadata(ensemble_.peek(path)->value).value();
    closed.state = bookkeeper::LedgerState::kClosed;
    closed.last = EntryId{21};
    LogProcess& tool = start();
    world_.run([&]() -> Task<void> {
        EXPECT_TRUE((co_await tool.sessions.current()->set(path, encode_metadata(closed), metadata::kAnyVersion)).ok());
    });
    owner.die();
    LogProcess& successor = start_owner();
    expect_all(successor, 1, 20);
    append_all(successor, 21, 25);
}

TEST_F(LedgerLogsTest, NamesALedgerThatAnotherProgramFenced) {
    LogProcess& owner = start_owner();
    append_all(owner, 1, 3);
    LogProcess& tool = start();
    const LedgerId ledger = record().ledgers.back().id;
    world_.run([&]() -> Task<void> {
        for (const auto& bookie : bookies_) {
            const auto connection = co_await tool.bookies.connect(bookie->id(), Deadline::never());
            EXPECT_TRUE((co_await (*connection)->read(ledger, kNoEntry, Fence::kYes)).ok());
        }
    });
    const Result<log::Index> refused = append(owner, 4);
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().is(ErrorCode::kFailedPrecondition)) << refused.error().to_string();
    EXPECT_NE(refused.error().detail().find(to_string(ledger)), std::string::npos) << refused.error().detail();
}

TEST_F(LedgerLogsTest, GivesALogToOneUserAtATime) {
    LogProcess& owner = start_owner();
    EXPECT_TRUE(
        world_.run([&] { return owner.logs->take_over(kScenarioLog); }).error().is(ErrorCode::kFailedPrecondition));
    append_all(owner, 1, 3);
    world_.run([&] { return owner.log->close(); });
    EXPECT_TRUE(append(owner, 4).error().is(ErrorCode::kClosed));
    take_over(owner);
    expect_all(owner, 1, 3);
    append_all(owner, 4, 4);
}

TEST_F(LedgerLogsTest, ATakeoverThatWaitsEndsWithTheProcess) {
    for (const auto& bookie : bookies_) bookie->stop();
    LogProcess& process = start();
    bool ended = false;
    world_.spawn([&]() -> Task<void> {
        EXPECT_TRUE((co_await process.logs->take_over(kScenarioLog)).error().is(ErrorCode::kClosed));
        ended = true;
    });
    world_.run_for(30s);
    EXPECT_FALSE(ended);
    EXPECT_NE(process.logs->trouble().find("needs 2 bookies"), std::string::npos) << process.logs->trouble();
    world_.run([&] { return process.logs->close(); });
    EXPECT_TRUE(world_.run_until([&] { return ended; }, 1s));
}

class LedgerErasureTest : public LedgerLogsTest {
protected:
    // Like a container, the owner truncates all entries when the log asks for it.
    LogProcess& start_with_entries() {
        options_.ledger_age_max = 1000h;
        options_.wants_truncation = [this](ContainerId) { asked_ = true; };
        LogProcess& owner = start_owner();
        append_all(owner, 1, 5);
        return owner;
    }
    bool loses_its_ledger(LogProcess& owner, std::chrono::nanoseconds within) {
        const LedgerId old = record().ledgers.back().id;
        if (!world_.run_until([this] { return asked_; }, within)) return false;
        EXPECT_TRUE(world_.run([&] { return owner.log->truncate(owner.log->next(), {}); }).ok());
        asked_ = false;
        return record().ledgers.front().id > old;
    }

    bool asked_ = false;
};

TEST_F(LedgerErasureTest, AQuietLogLeavesItsLedgerOnRequest) {
    LogProcess& owner = start_with_entries();
    owner.logs->erase();
    EXPECT_EQ(owner.logs->erasure_obstacle(), "log 7 still has old ledgers");
    EXPECT_TRUE(loses_its_ledger(owner, 10s));
    EXPECT_EQ(owner.logs->erasure_obstacle(), "");
    owner.logs->erase();
    EXPECT_EQ(owner.logs->erasure_obstacle(), "") << "a ledger without entries may stay";
}

TEST_F(LedgerErasureTest, AQuietLogLeavesItsLedgerInEachPeriod) {
    options_.erase_every = 1min;
    LogProcess& owner = start_with_entries();
    EXPECT_TRUE(loses_its_ledger(owner, 65s));
    append_all(owner, 6, 7);
    EXPECT_TRUE(loses_its_ledger(owner, 65s));
}

TEST_F(LedgerErasureTest, KeepingTheCurrentLedgerIsCaught) {
    const sim::ScopedMutant mutant{"ledger.erasure_keeps_current"};
    LogProcess& owner = start_with_entries();
    owner.logs->erase();
    EXPECT_FALSE(loses_its_ledger(owner, 10s));
    EXPECT_NE(owner.logs->erasure_obstacle(), "");
}

TEST_F(LedgerLogsTest, ManyLogsShareOneBoundOnTheirLedgers) {
    constexpr std::uint32_t kLogs = 24;
    constexpr std::size_t kEntryBytes = 1000;
    std::set<ContainerId> asked;
    options_.all_bytes_max = 10 * kLogs * kEntryBytes;
    options_.wants_truncation = [&asked](ContainerId log) { asked.insert(log); };
    std::vector<std::unique_ptr<log::DurableLog>> logs(kLogs);
    const auto take_all = [&](LogProcess& owner) {
        for (std::uint32_t i = 0; i < kLogs; ++i)
            logs[i] = world_.run([&] { return owner.logs->take_over(ContainerId{i}); }).value();
    };
    const auto close_all = [&] {
        for (const auto& log : logs) world_.run([&] { return log->close(); });
    };
    // Returns the bytes of the entries in all ledgers that the records name.
    const auto truncate_as_asked = [&] {
        for (const ContainerId id : std::exchange(asked, {})) {
            log::DurableLog& log = *logs[id.number()];
            EXPECT_TRUE(world_.run([&] { return log.truncate(log.next(), {}); }).ok());
        }
        std::uint64_t entries = 0;
        for (std::uint32_t i = 0; i < kLogs; ++i) {
            const metadata::Node* const node = ensemble_.peek("/cluster/logs/0/" + std::to_string(i));
            const LogRecord its = decode_record(ContainerId{i}, node->value)->record;
            entries += logs[i]->next().number() - its.ledgers.front().first.number();
        }
        return entries * kEntryBytes;
    };
    take_all(start());
    for (int second = 1; second <= 30; ++second) {
        for (const auto& log : logs)
            ASSERT_TRUE(world_.run([&] { return log->append({Bytes::copy_of(std::string(kEntryBytes, 'x'))}); }).ok());
        world_.run_for(1s);
        EXPECT_TRUE(second > 8 || asked.empty()) << "below the bound, the logs keep their ledgers";
        EXPECT_LE(truncate_as_asked(), options_.all_bytes_max + 2 * kLogs * kEntryBytes) << second;
    }
    close_all();

    // A successor counts the entries that it replays.
    options_.all_bytes_max = 2 * kLogs * kEntryBytes;
    take_all(start());
    ASSERT_GT(truncate_as_asked(), options_.all_bytes_max);
    for (const auto& log : logs) {
        for (log::Index index = log->first(); index < log->next(); index = next(index))
            EXPECT_TRUE(world_.run([&] { return log->read(index, 0, kEntryBytes); }).ok());
    }
    world_.run_for(3s);
    EXPECT_LE(truncate_as_asked(), options_.all_bytes_max);
    close_all();
}

}  // namespace
}  // namespace millrace::ledger
