// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/backoff.h"

#include <set>

#include <gtest/gtest.h>

#include "common/base/transient.h"

namespace millrace {
namespace {

using namespace std::chrono_literals;

TEST(Backoff, GrowsToTheLongestPauseUntilItIsReset) {
    Backoff backoff{3ms, 20ms};
    for (const auto pause : {3ms, 6ms, 12ms}) {
        EXPECT_FALSE(backoff.at_longest());
        EXPECT_EQ(backoff.next(), pause);
    }
    EXPECT_TRUE(backoff.at_longest());
    for (const auto pause : {20ms, 20ms}) EXPECT_EQ(backoff.next(), pause);
    backoff.reset();
    EXPECT_EQ(backoff.next(), 3ms);
}

TEST(Backoff, DoesNotOverflow) {
    Backoff backoff{1ms, Backoff::Duration::max(), 0, 10};
    for (const auto pause : {1ms, 10ms, 100ms}) EXPECT_EQ(backoff.next(), pause);
    for (int i = 0; i < 20; ++i) EXPECT_GT(backoff.next(), 100ms);
    EXPECT_TRUE(backoff.at_longest());
}

TEST(Backoff, JitterOnlyLengthensAPause) {
    SeededRandom random{1};
    Backoff backoff{6ms, 6ms, 0.5};
    std::set<Backoff::Duration> pauses;
    for (int i = 0; i < 100; ++i) pauses.insert(backoff.next(random));
    EXPECT_EQ(pauses, (std::set<Backoff::Duration>{6ms, 7ms, 8ms}));
    EXPECT_EQ(Backoff(1us, 1s, 0.5).next(random), 1us);
}

TEST(Backoff, OnlyAnOutageIsTransient) {
    using enum ErrorCode;
    for (const ErrorCode code : {kUnavailable, kTimedOut, kClosed}) EXPECT_TRUE(is_transient(Error{code, ""}));
    for (const ErrorCode code : {kCancelled, kNoSpace, kWrongHost}) EXPECT_FALSE(is_transient(Error{code, ""}));
}

}  // namespace
}  // namespace millrace
