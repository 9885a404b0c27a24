// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/outage.h"

#include <algorithm>
#include <vector>

#include <gtest/gtest.h>

namespace millrace::cli {
namespace {

using namespace std::chrono_literals;
using enum Outage::Stake;

TEST(Outage, BeginsWithTheSecondRecordAndEndsWithASuccess) {
    Outage outage;
    outage.note_success();
    for (int turn = 0; turn < 10; ++turn) EXPECT_FALSE(outage.note_failure("a", kDelivery, 0s));
    EXPECT_EQ(outage.pace(), 0s);
    EXPECT_EQ(outage.note_failure("b", kDelivery, 5s), 1s);
    EXPECT_TRUE(outage.note_failure("a", kDelivery, 6s));
    EXPECT_EQ(outage.pace(), 1s);
    EXPECT_FALSE(outage.has_lasted(30s, 34s));
    EXPECT_TRUE(outage.has_lasted(30s, 35s));
    outage.note_success();
    EXPECT_EQ(outage.pace(), 0s);
    // The same records show the next outage.
    EXPECT_FALSE(outage.note_failure("a", kDelivery, 40s));
    EXPECT_TRUE(outage.note_failure("b", kDelivery, 40s));
}

TEST(Outage, BlamesNoRecordBeforeTheFirstSuccess) {
    Outage outage;
    // Without a limit the count does no harm, and makes the pause grow.
    EXPECT_FALSE(outage.note_failure("a", kNone, 0s));
    for (const Outage::Stake stake : {kDelivery, kLastDelivery, kLastDelivery})
        EXPECT_EQ(outage.note_failure("a", stake, 1s), 1s);
    EXPECT_EQ(outage.pace(), 0s);
    EXPECT_TRUE(outage.has_lasted(30s, 31s));
    outage.note_success();
    EXPECT_FALSE(outage.note_failure("a", kDelivery, 2s));
}

TEST(Outage, GivesOtherRecordsATurnBeforeALastDelivery) {
    Outage outage;
    outage.note_success();
    EXPECT_EQ(outage.note_failure("bad", kLastDelivery, 0s), 1s);
    outage.note_success();
    EXPECT_FALSE(outage.note_failure("bad", kLastDelivery, 1s));
    for (const char* record : {"a", "b", "a", "b"}) EXPECT_TRUE(outage.note_failure(record, kLastDelivery, 2s));
    outage.note_success();
    EXPECT_TRUE(outage.note_failure("alone", kLastDelivery, 3s));
    EXPECT_FALSE(outage.note_failure("alone", kLastDelivery, 4s));
    outage.note_success();
    EXPECT_FALSE(outage.note_failure("twice", kDelivery, 5s));
    EXPECT_FALSE(outage.note_failure("twice", kLastDelivery, 6s));
}

TEST(Outage, LetsSeveralBadRecordsDieBetweenRareSuccesses) {
    Outage outage;
    std::vector<std::string> alive{"a", "b", "c", "d", "e"};
    for (int successes = 0; successes < 10; ++successes) {
        outage.note_success();
        for (int turn = 0; turn < 3; ++turn)
            std::erase_if(alive, [&](const std::string& one) { return !outage.note_failure(one, kLastDelivery, 0s); });
    }
    EXPECT_TRUE(alive.empty());
}

TEST(Outage, BelievesAProgramThatCallsItsFailureTemporary) {
    Outage outage;
    outage.note_success();
    for (int turn = 0; turn < 3; ++turn) EXPECT_TRUE(outage.note_failure("a", kLastDelivery, 0s, true));
    EXPECT_TRUE(outage.has_lasted(30s, 30s));
}

TEST(Outage, BlamesRecordsThatFailedAmongSuccesses) {
    Outage outage;
    outage.note_success();
    for (const char* record : {"a", "b", "c"}) {
        EXPECT_FALSE(outage.note_failure(record, kDelivery, 0s));
        outage.note_success();
    }
    for (const char* record : {"a", "b", "c", "a", "d"}) EXPECT_FALSE(outage.note_failure(record, kDelivery, 1s));
    EXPECT_TRUE(outage.note_failure("e", kDelivery, 1s));
    EXPECT_TRUE(outage.note_failure("a", kDelivery, 1s));
}

// The model of the queue gives out the oldest record that does not pause.
TEST(Outage, ReachesAGoodRecordBehindManyFailingOnes) {
    Outage outage;
    std::vector<Outage::Time> ready_at(200);
    Outage::Time now{0};
    for (; now < 20min; now += outage.pace()) {
        const auto next = std::ranges::find_if(ready_at, [&](Outage::Time time) { return time <= now; });
        if (next == ready_at.end()) break;
        *next = now + outage.note_failure(std::to_string(next - ready_at.begin()), kDelivery, now).value_or(1s);
    }
    EXPECT_EQ(std::ranges::count(ready_at, 0s), 0);
    EXPECT_GT(now, 190s);
}

}  // namespace
}  // namespace millrace::cli
