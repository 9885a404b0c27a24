// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/testing/fake_bookies.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/sim/world.h"
#include "segmentstore/log/ledger/testing/bookies_conformance.h"

namespace millrace::ledger::testing {
namespace {

using namespace std::chrono_literals;

class FakeHarness final : public BookiesHarness {
public:
    explicit FakeHarness(std::uint64_t seed) : world_{seed} {
        for (const char* id : {"b1", "b2", "b3"}) {
            all_.push_back(std::make_shared<FakeBookie>(id, world_.clock(), world_.fork_seed()));
        }
    }
    ~FakeHarness() override {
        for (const auto& [password, bookies] : processes_) run([&] { return bookies->close(); });
    }

    void run(UniqueFunction<Task<void>()> body) override { world_.run(std::move(body)); }
    Executor executor() override { return world_.executor(); }
    Clock& clock() override { return world_.clock(); }
    FakeBookies& with_password(const std::string& password) override {
        auto& bookies = processes_[password];
        if (!bookies) bookies = std::make_unique<FakeBookies>(node_.runtime(), all_, password);
        return *bookies;
    }
    LedgerId new_ledger() override { return LedgerId{++last_ledger_}; }
    void kill_and_start(const BookieId& bookie) override {
        of(bookie).restart();
        world_.run_for(1s);
    }
    bool make_read_only(const BookieId& bookie) override {
        of(bookie).trouble().read_only = true;
        return true;
    }

    FakeBookie& of(const BookieId& bookie) {
        for (const auto& one : all_) {
            if (one->id() == bookie) return *one;
        }
        MR_CHECK(false);
    }
    sim::World& world() { return world_; }

private:
    sim::World world_;
    sim::Node& node_ = world_.add_node("client");
    std::vector<std::shared_ptr<FakeBookie>> all_;
    std::map<std::string, std::unique_ptr<FakeBookies>> processes_;
    std::int64_t last_ledger_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Memory, BookiesConformance,
                         ::testing::Values(BookiesFactory{"fake", [] { return std::make_unique<FakeHarness>(1); }}),
                         bookies_factory_name);

class FakeBookiesTest : public ::testing::Test {
protected:
    Result<void> add(std::int64_t id, const std::string& bookie = "b1") {
        return harness_.world().run([this, id, bookie]() -> Task<Result<void>> {
            MR_CO_TRY(const auto connection, co_await bookies_.connect(bookie, Deadline::after(harness_.clock(), 1s)));
            co_return co_await connection->add(
                LedgerId{1}, EntryId{id}, encode_entry({LedgerId{1}, EntryId{id}, kNoEntry, 1, {Bytes::copy_of("x")}}));
        });
    }

    FakeHarness harness_{1};
    FakeBookies& bookies_ = harness_.with_password("");
    FakeBookie& b1_ = harness_.of("b1");
};

TEST_F(FakeBookiesTest, ASilentBookieEndsItsConnection) {
    ASSERT_TRUE(add(0));
    b1_.trouble().silent = true;
    const MonotonicTime before = harness_.world().now();
    const auto added = add(1);
    ASSERT_FALSE(added);
    EXPECT_TRUE(added.error().is(ErrorCode::kUnavailable));
    EXPECT_EQ(added.error().fate(), Fate::kUnknown);
    EXPECT_GE(harness_.world().now() - before, FakeBookies::kAnswerLimit);
}

TEST_F(FakeBookiesTest, AStoppedBookieStaysRegisteredForAWhile) {
    b1_.stop();
    EXPECT_EQ(bookies_.writable().size(), 3u);
    EXPECT_TRUE(add(0).error().is(ErrorCode::kUnavailable));
    harness_.world().run_for(11s);
    EXPECT_EQ(bookies_.writable(), (std::vector<BookieId>{"b2", "b3"}));
    b1_.start();
    EXPECT_TRUE(add(0));
}

TEST_F(FakeBookiesTest, APartitionIsOfOneProcess) {
    bookies_.set_reachable("b1", false);
    EXPECT_TRUE(add(0).error().is(ErrorCode::kUnavailable));
    bookies_.set_reachable("b1", true);
    EXPECT_TRUE(add(0));
}

TEST_F(FakeBookiesTest, DisksComeBackEmptyOrOld) {
    ASSERT_TRUE(add(0));
    b1_.keep_disk();
    ASSERT_TRUE(add(1));
    EXPECT_FALSE(b1_.entry(LedgerId{1}, EntryId{1}).empty());
    b1_.return_to_kept_disk();
    EXPECT_FALSE(b1_.entry(LedgerId{1}, EntryId{0}).empty());
    EXPECT_TRUE(b1_.entry(LedgerId{1}, EntryId{1}).empty());
    b1_.lose_disk();
    EXPECT_FALSE(b1_.has_ledger(LedgerId{1}));
}

TEST_F(FakeBookiesTest, BusyBookiesAreAskedAgain) {
    b1_.trouble().too_busy_one_in = 2;
    for (std::int64_t id = 0; id < 50; ++id) ASSERT_TRUE(add(id));
}

// Acknowledged entries survive; others may be lost.
TEST(FakeBookie, LosesOnlyWhatItDidNotAcknowledge) {
    bool lost = false, kept = false;
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        FakeHarness harness{seed};
        FakeBookies& bookies = harness.with_password("");
        FakeBookie& bookie = harness.of("b1");
        auto acknowledged = std::make_shared<std::vector<bool>>(20);
        harness.run([&]() -> Task<void> {
            const auto connection = co_await bookies.connect("b1", Deadline::never());
            for (std::int64_t id = 0; id < 20; ++id) {
                spawn(harness.executor(), [connection = *connection, id, acknowledged]() -> Task<void> {
                    const Entry entry{LedgerId{1}, EntryId{id}, kNoEntry, 1, {Bytes::copy_of("x")}};
                    const auto added = co_await connection->add(LedgerId{1}, EntryId{id}, encode_entry(entry));
                    (*acknowledged)[static_cast<std::size_t>(id)] = added.ok();
                });
            }
        });
        harness.world().run_for(std::chrono::microseconds{1500});
        bookie.restart();
        harness.world().run_for(10s);
        for (std::int64_t id = 0; id < 20; ++id) {
            const bool there = !bookie.entry(LedgerId{1}, EntryId{id}).empty();
            if ((*acknowledged)[static_cast<std::size_t>(id)])
                EXPECT_TRUE(there) << "seed " << seed << ", entry " << id;
            else
                (there ? kept : lost) = true;
        }
        EXPECT_EQ(bookie.rewritten(), 0u);
    }
    EXPECT_TRUE(lost);
    EXPECT_TRUE(kept);
}

}  // namespace
}  // namespace millrace::ledger::testing
