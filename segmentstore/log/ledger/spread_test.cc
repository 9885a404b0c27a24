// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/spread.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "common/sim/world.h"
#include "segmentstore/log/ledger/bookie_watch.h"
#include "segmentstore/log/ledger/gone_bookies.h"

namespace millrace::ledger {
namespace {

using namespace std::chrono_literals;

// The first letter of a name is its zone; '-' is none. No bookie answers.
struct ZonedBookies final : Bookies {
    std::vector<BookieId> writable() const override { return names; }
    std::string zone_of(const BookieId& bookie) const override { return bookie[0] == '-' ? "" : bookie.substr(0, 1); }
    Task<Result<ConnectionPtr>> connect(BookieId bookie, Deadline) override {
        if (bookie[0] != silent_zone) co_return ConnectionPtr{};
        ++failed_connects;
        co_return Error{ErrorCode::kUnavailable, "silent"};
    }
    Task<void> close() override { co_return; }

    std::vector<BookieId> names;
    char silent_zone = 0;
    int failed_connects = 0;
};

class SpreadTest : public ::testing::Test {
protected:
    ~SpreadTest() override {
        world_.run([this] { return watch_.close(); });
    }

    sim::World world_{1};
    ZonedBookies bookies_;
    BookieWatch watch_{world_.add_node("owner").runtime(), bookies_, 5s};
};

TEST_F(SpreadTest, NoOtherChoiceIsLessCrowded) {
    SeededRandom random{1};
    for (int round = 0; round < 200; ++round) {
        std::vector<BookieId> all;
        for (std::uint64_t i = random.between(2, 9); i > 0; --i)
            all.push_back("aabbc-"[random.between(0, 6)] + std::to_string(i));
        const std::size_t copies = std::min<std::size_t>(random.between(2, 6), all.size());
        const std::vector<BookieId> members = spread_over_zones(bookies_, all, copies);
        ASSERT_EQ(std::set<BookieId>(members.begin(), members.end()).size(), copies);
        for (unsigned subset = 0; subset < 1u << all.size(); ++subset) {
            std::vector<BookieId> other;
            for (std::size_t i = 0; i < all.size(); ++i)
                if (subset >> i & 1) other.push_back(all[i]);
            if (other.size() == copies)
                ASSERT_TRUE(crowding_of(bookies_, members) <= crowding_of(bookies_, other)) << round;
        }
    }
}

// A rolling restart gives the nodes their zones one at a time.
TEST_F(SpreadTest, TheFirstBookieWithAZoneGetsOnlyItsShare) {
    bookies_.names = {"a1", "-2", "-3", "-4", "-5", "-6", "-7", "-8", "-9"};
    std::ptrdiff_t ledgers = 0;
    for (int i = 0; i < 900; ++i) ledgers += std::ranges::count(watch_.choose(3, 2), "a1");
    EXPECT_NEAR(static_cast<double>(ledgers), 300, 60);
}

TEST_F(SpreadTest, ASilentZoneCostsTwoAttempts) {
    for (int i = 0; i < 99; ++i) bookies_.names.push_back("abc"[i % 3] + std::to_string(i));
    bookies_.silent_zone = 'c';
    const std::vector<BookieId> members = world_.run([this] { return watch_.choose_reachable(3, 2); });
    EXPECT_EQ(bookies_.failed_connects, 2);
    EXPECT_EQ(members.size(), 3u);
    EXPECT_EQ(watch_.crowding(members).pairs, 1u);
    EXPECT_TRUE(watch_.can_spread_better(members));
}

TEST_F(SpreadTest, TheWatchForgetsTheBookiesThatWentFirst) {
    watch_.start();
    for (std::size_t i = 0; i < kGoneBookiesMax + 20; ++i) {
        bookies_.names = {"b", "a" + std::to_string(i)};
        world_.run_for(BookieWatch::kTick + 1ms);
    }
    const std::string missing = watch_.missing();
    EXPECT_EQ(static_cast<std::size_t>(std::ranges::count(missing, '(')), kGoneBookiesMax);
    EXPECT_EQ(missing.find("a0 "), std::string::npos);
    EXPECT_EQ(watch_.sound(3), 2u);
}

}  // namespace
}  // namespace millrace::ledger
