// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/rate_limit.h"

#include <gtest/gtest.h>

#include "common/runtime/clock.h"

namespace millrace {
namespace {

TEST(RateLimit, AllowsItsLinesInEachPeriodAndCountsTheRest) {
    const auto at = [](int seconds) { return MonotonicTime{std::chrono::seconds{seconds}}; };
    RateLimit limit{std::chrono::seconds{10}, 2};
    EXPECT_EQ(limit.line(at(3)), 0u);
    EXPECT_EQ(limit.line(at(4)), 0u);
    EXPECT_FALSE(limit.line(at(4)));
    EXPECT_FALSE(limit.line(at(12)));
    EXPECT_EQ(limit.line(at(13)), 2u);
    EXPECT_EQ(limit.line(at(13)), 0u);
}

}  // namespace
}  // namespace millrace
