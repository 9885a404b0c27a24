// SPDX-License-Identifier: Apache-2.0
//
// Tests how a journal's commits lie in time: JournalOptions::sync_interval, and Journal::stall().
#include <gtest/gtest.h>

#include "common/sim/world.h"
#include "segmentstore/log/journal/journal.h"

namespace millrace::log {
namespace {

class SyncIntervalTest : public ::testing::Test {
protected:
    static constexpr std::chrono::milliseconds kInterval{100};

    SyncIntervalTest() {
        JournalOptions options;
        options.directory = "/journal";
        options.sync_interval = kInterval;
        journal_ = world_.run([&] { return Journal::open(node_.runtime(), options); }).value();
        log_ = world_.run([&] { return journal_->take_over(ContainerId{0}); }).value();
        world_.run_for(kInterval);
    }
    ~SyncIntervalTest() override {
        world_.run([&] { return log_->close(); });
        world_.run([&] { return journal_->close(); });
    }

    Task<void> append(std::size_t bytes) {
        EXPECT_TRUE(co_await log_->append({Bytes::copy_of(std::string(bytes, 'x'))}));
    }
    std::chrono::nanoseconds time_to_append(std::size_t bytes) {
        const MonotonicTime before = world_.now();
        world_.run([&] { return append(bytes); });
        return world_.now() - before;
    }

    sim::World world_{1};
    sim::Node& node_ = world_.add_node("a");
    std::unique_ptr<Journal> journal_;
    std::unique_ptr<DurableLog> log_;
};

TEST_F(SyncIntervalTest, DelaysOnlyASmallBatchThatFollowsAnother) {
    EXPECT_LT(time_to_append(100), kInterval / 2);
    EXPECT_GT(time_to_append(100), kInterval / 2);
    world_.spawn([this] { return append(100); });
    world_.run_for(kInterval / 10);
    EXPECT_LT(time_to_append(DurableLog::kMaxEntryBytes), kInterval / 2) << "a large entry ends the pause";
}

TEST_F(SyncIntervalTest, GathersTheEntriesOfOneInterval) {
    const std::uint64_t before = journal_->stats().batches;
    for (int entry = 0; entry < 100; ++entry) {
        world_.spawn([this] { return append(100); });
        world_.run_for(kInterval / 20);
    }
    world_.run_for(2 * kInterval);
    EXPECT_EQ(log_->next(), Index{101});
    EXPECT_LE(journal_->stats().batches - before, 8u);
}

using StallTest = SyncIntervalTest;

TEST_F(StallTest, IsReportedUntilTheDiskAnswers) {
    node_.disk().stall(3 * Journal::kStallAfter);
    world_.spawn([this] { return append(100); });
    world_.run_for(Journal::kStallAfter - kInterval);
    EXPECT_EQ(journal_->stall(), "");
    world_.run_for(Journal::kStallAfter);
    EXPECT_TRUE(journal_->stall().starts_with("the disk has stalled: a write to '/journal'"));
    world_.run_for(2 * Journal::kStallAfter);
    EXPECT_EQ(journal_->stall(), "");
    EXPECT_EQ(log_->next(), Index{2});
}

TEST_F(StallTest, IsNotReportedForASlowDiskThatIsNeverIdle) {
    sim::DiskOptions& disk = node_.disk().options();
    disk.latency_min = disk.latency_max = std::chrono::seconds{1};
    disk.slow_one_in = 0;
    for (int entry = 0; entry < 200; ++entry) {
        world_.spawn([this] { return append(100); });
        world_.run_for(kInterval);
        EXPECT_EQ(journal_->stall(), "");
    }
    world_.run_for(2 * Journal::kStallAfter);
    EXPECT_EQ(log_->next(), Index{201});
}

}  // namespace
}  // namespace millrace::log
