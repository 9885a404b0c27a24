// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/outage.h"

#include <algorithm>
#include <vector>

#include <gtest/gtest.h>

namespace millrace::cli {
namespace {

using namespace std::chrono_literals;

TEST(Outage, BeginsWithTheSecondRecordAndEndsWithASuccess) {
    Outage outage;
    for (int turn = 0; turn < 10; ++turn) EXPECT_FALSE(outage.note_failure("a", 0s));
    EXPECT_EQ(outage.pace(), 0s);
    EXPECT_EQ(outage.note_failure("b", 5s), 1s);
    EXPECT_TRUE(outage.note_failure("a", 6s));
    EXPECT_EQ(outage.pace(), 1s);
    EXPECT_FALSE(outage.has_lasted(30s, 34s));
    EXPECT_TRUE(outage.has_lasted(30s, 35s));
    outage.note_success();
    EXPECT_EQ(outage.pace(), 0s);
    // The same records show the next outage.
    EXPECT_FALSE(outage.note_failure("a", 40s));
    EXPECT_TRUE(outage.note_failure("b", 40s));
}

TEST(Outage, BlamesRecordsThatFailedAmongSuccesses) {
    Outage outage;
    for (const char* record : {"a", "b", "c"}) {
        EXPECT_FALSE(outage.note_failure(record, 0s));
        outage.note_success();
    }
    for (const char* record : {"a", "b", "c", "a", "d"}) EXPECT_FALSE(outage.note_failure(record, 1s));
    EXPECT_TRUE(outage.note_failure("e", 1s));
    EXPECT_TRUE(outage.note_failure("a", 1s));
}

// The model of the queue gives out the oldest record that does not pause.
TEST(Outage, ReachesAGoodRecordBehindManyFailingOnes) {
    Outage outage;
    std::vector<Outage::Time> ready_at(200);
    Outage::Time now{0};
    for (; now < 20min; now += outage.pace()) {
        const auto next = std::ranges::find_if(ready_at, [&](Outage::Time time) { return time <= now; });
        if (next == ready_at.end()) break;
        *next = now + outage.note_failure(std::to_string(next - ready_at.begin()), now).value_or(1s);
    }
    EXPECT_EQ(std::ranges::count(ready_at, 0s), 0);
    EXPECT_GT(now, 190s);
}

}  // namespace
}  // namespace millrace::cli
