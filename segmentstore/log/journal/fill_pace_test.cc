// SPDX-License-Identifier: Apache-2.0
//
// Tests how the background fill of a new journal file follows the writers.
#include <gtest/gtest.h>

#include "common/sim/world.h"
#include "segmentstore/log/journal/journal_file.h"

namespace millrace::log {
namespace {

using namespace std::chrono_literals;

class BackgroundFill : public ::testing::Test {
protected:
    void SetUp() override {
        ASSERT_TRUE(world.run([&] { return node.runtime().disk.create_directories("/j"); }).ok());
        pace.urgent = false;
        world.spawn([this]() -> Task<void> {
            const FileHeader header{.file_seq = 1, .file_bytes = 16 << 20};
            const auto file = co_await make_journal_file(node.runtime(), "/j", header, kFormatVersion, pace, true);
            made = file.ok();
        });
    }
    // Uses this much more of the active file in each millisecond, until the fill ends. Returns the milliseconds.
    int write_until_made(double share_per_ms) {
        int ms = 0;
        for (; !made && ms < 10'000; ++ms) {
            pace.set_active_used(pace.active_used + share_per_ms);
            world.run_for(1ms);
        }
        return ms;
    }

    sim::World world{1};
    sim::Node& node = world.add_node("a");
    FillPace pace;
    bool made = false;
};

TEST_F(BackgroundFill, SpreadsOverTheWritersProgressAndEndsBeforeTheyNeedTheFile) {
    write_until_made(0.001);
    EXPECT_GT(pace.active_used, 0.6);
    EXPECT_LT(pace.active_used, 0.9);
}

TEST_F(BackgroundFill, DoesNotWaitLongForSlowWriters) {
    const int ms = write_until_made(1e-6);
    EXPECT_GT(ms, 1'000);
    EXPECT_LT(ms, 2'000);
}

TEST_F(BackgroundFill, HurriesWhileTheJournalIsIdle) { EXPECT_LT(write_until_made(0), 500); }

}  // namespace
}  // namespace millrace::log
