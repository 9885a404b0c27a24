// SPDX-License-Identifier: Apache-2.0
//
// Tests how several event loops share the journal, the cache and the admission credits.
#include <gtest/gtest.h>

#include <map>

#include "common/sim/world.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/container/testing/fake_log.h"
#include "segmentstore/store/backlog_trend.h"
#include "segmentstore/store/cache_shares.h"
#include "segmentstore/store/far_logs.h"
#include "segmentstore/store/placement.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::segmentstore {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kMiB = 1024 * 1024;

// Returns the entries that a log holds after its first entry was refused while the second was on its way.
std::size_t entries_after_a_refusal() {
    struct OneLog final : log::Logs {
        Task<Result<std::unique_ptr<log::DurableLog>>> take_over(ContainerId) override {
            std::unique_ptr<log::DurableLog> made = std::make_unique<log::FakeLog>(disk);
            log = static_cast<log::FakeLog*>(made.get());
            co_return made;
        }
        std::string trouble() const override { return {}; }
        Task<void> close() override { co_return; }

        log::FakeLogDisk disk;
        log::FakeLog* log = nullptr;
    } logs;
    sim::World world{1};
    sim::Node& home = world.add_node("journal");
    FarLogs far{home.runtime().executor, logs, [&logs] { return logs.log->refusing(); }};
    const auto log = world.run([&] { return far.take_over(ContainerId{0}); }).value();
    const auto append = [&] {
        world.spawn([&]() -> Task<void> { (void)co_await log->append({Bytes::copy_of("entry")}); });
        world.run_for(1ms);
    };
    logs.log->hold(true);
    append();
    home.pause();
    append();
    logs.log->refuse_waiting();
    logs.log->hold(false);
    home.resume();
    world.run_for(1ms);
    const std::size_t entries = logs.disk.entries.size();
    append();
    EXPECT_EQ(log->next().number(), entries + 2) << "an entry that is sent after the refusal goes through";
    world.run([&] { return log->close(); });
    return entries;
}

// The leader deals containers to nodes in turn, or moves a block of them.
TEST(PlaceContainers, TheShareOfANodeSpreadsOverItsLoops) {
    constexpr std::uint32_t kContainers = 64;
    for (std::size_t count = 2; count <= 16; ++count) {
        const std::vector<std::size_t> loop_of = loops::place_containers(kContainers, count, false);
        EXPECT_EQ(std::ranges::min(loop_of), count < 8 ? 0u : 1u);
        EXPECT_EQ(std::ranges::max(loop_of), count - 1);
        for (std::uint32_t nodes = 1; nodes <= 7; ++nodes) {
            std::map<std::pair<std::uint32_t, std::size_t>, std::size_t> dealt;
            std::map<std::pair<std::uint32_t, std::size_t>, std::size_t> in_blocks;
            for (std::uint32_t number = 0; number < kContainers; ++number) {
                const std::size_t most = std::max(++dealt[{number % nodes, loop_of[number]}],
                                                  ++in_blocks[{number * nodes / kContainers, loop_of[number]}]);
                ASSERT_LE(most, kContainers / nodes / count + 3) << nodes << " nodes, " << count << " loops";
            }
        }
    }
}

TEST(FarLogs, NoEntryOvertakesARefusedOne) {
    EXPECT_EQ(entries_after_a_refusal(), 0u);
    const sim::ScopedMutant mutant{"loops.overtake_refused_entry"};
    EXPECT_EQ(entries_after_a_refusal(), 1u);
}

TEST(CacheShares, FollowTheLoadAndNeverExceedTheBudget) {
    constexpr std::size_t kLoops = 15;
    constexpr std::size_t kBudget = 256 * kMiB;
    CacheShares shares{kBudget, kLoops};
    const auto fill = [&](std::size_t steps, const auto& loop_of) {
        for (std::size_t step = 0; step < steps; ++step) {
            shares.filled(loop_of(step));
            std::size_t sum = 0;
            for (std::size_t loop = 0; loop < kLoops; ++loop) sum += shares.budget_of(loop);
            ASSERT_LE(sum, kBudget);
        }
    };
    fill(256, [](std::size_t) { return 3; });
    EXPECT_GT(shares.budget_of(3), kBudget * 2 / 3);
    EXPECT_GE(shares.budget_of(4), kBudget / 4 / kLoops);
    fill(1024, [](std::size_t step) { return step % kLoops; });
    for (std::size_t loop = 0; loop < kLoops; ++loop) EXPECT_GT(shares.budget_of(loop), kBudget / kLoops * 3 / 4);
}

TEST(SharedCredits, CountTheBytesOfAllLoopsButLeaveEachItsOwnPart) {
    std::atomic<std::size_t> total{0};
    container::AdmissionCredits greedy{8 * kMiB};
    container::AdmissionCredits modest{8 * kMiB};
    for (container::AdmissionCredits* const one : {&greedy, &modest}) one->share(total, kMiB);
    greedy.take(8 * kMiB);
    EXPECT_FALSE(greedy.available());
    EXPECT_TRUE(modest.available());
    modest.take(kMiB);
    EXPECT_FALSE(modest.available());
    greedy.give_back(4 * kMiB);
    EXPECT_TRUE(modest.available());
    modest.limit_log([] { return 5 * kMiB; }, 0);
    EXPECT_TRUE(modest.log_short());
    greedy.give_back(4 * kMiB);
    modest.give_back(kMiB);
    EXPECT_EQ(total, 0u);
}

TEST(SharedCredits, OnlyTheFirstOfTwoClaimsGetsTheLastRoomAndKeepsIt) {
    std::atomic<std::size_t> total{0};
    std::uint64_t room = 4 * kMiB;
    container::AdmissionCredits first{64 * kMiB};
    container::AdmissionCredits second{64 * kMiB};
    for (container::AdmissionCredits* const one : {&first, &second}) {
        one->share(total, kMiB);
        one->limit_log([&room] { return room; }, kMiB);
    }
    {
        const container::AdmissionCredits::Claim of_first{first, 8 * kMiB};
        const container::AdmissionCredits::Claim of_second{second, 8 * kMiB};
        EXPECT_FALSE(second.available());
        room = 0;
        EXPECT_TRUE(first.available());
    }
    EXPECT_FALSE(first.available());
    EXPECT_EQ(total, 0u);
}

// Returns the first and the last second of a day at which the trend reports growth; zeros if it never does.
std::pair<int, int> seconds_of_growth(int (*mebibytes_at)(int second)) {
    BacklogTrend trend{256 << 20};
    std::pair<int, int> seconds;
    for (int second = 5; second <= 86'400; second += 5) {
        const int window = second * 35 % 64;
        trend.note(static_cast<std::uint64_t>(mebibytes_at(second) + window) << 20,
                   MonotonicTime{} + std::chrono::seconds{second});
        if (trend.grows()) seconds = {seconds.first == 0 ? second : seconds.first, second};
    }
    return seconds;
}

TEST(BacklogTrendTest, ReportsAnOverloadWithinAMinuteUntilTheBacklogShrinks) {
    const auto [first, last] =
        seconds_of_growth([](int at) { return std::max(0, std::min(10 * at, 110'000 - 100 * at)); });
    EXPECT_LE(first, 60);
    EXPECT_GE(last, 1000);
    EXPECT_LE(last, 1060);
}

TEST(BacklogTrendTest, ReportsASlowCreep) {
    const auto [first, last] = seconds_of_growth([](int at) { return at / 20; });
    EXPECT_LE(first, 8000);
    EXPECT_EQ(last, 86'400);
}

TEST(BacklogTrendTest, IgnoresWindowsAndABacklogThatStaysOrShrinks) {
    EXPECT_EQ(seconds_of_growth([](int at) { return at % 190; }).first, 0);
    EXPECT_EQ(seconds_of_growth([](int) { return 5000; }).first, 0);
    EXPECT_EQ(seconds_of_growth([](int at) { return std::max(0, 5000 - at); }).first, 0);
}

}  // namespace
}  // namespace millrace::segmentstore
