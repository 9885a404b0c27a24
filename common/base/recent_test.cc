// SPDX-License-Identifier: Apache-2.0
#include "common/base/recent.h"

#include <gtest/gtest.h>

#include <string>

namespace millrace {
namespace {

TEST(Recent, ForgetsTheEntryUsedLongestAgo) {
    Recent<std::string, int> recent{2};
    recent.put("a", 1);
    recent.put("b", 2);
    EXPECT_EQ(*recent.find("a"), 1);
    recent.put("c", 3);
    EXPECT_EQ(recent.find("b"), nullptr);
    EXPECT_NE(recent.find("a"), nullptr);
}

TEST(Recent, BoundsTheWeightButKeepsTheNewestEntry) {
    Recent<int, int> recent{10};
    recent.put(1, 1, 6);
    recent.put(2, 2, 4);
    recent.put(2, 3, 4);
    EXPECT_NE(recent.find(1), nullptr) << "a replaced entry weighs nothing";
    recent.put(3, 4, 11);
    EXPECT_EQ(recent.find(1), nullptr);
    EXPECT_EQ(recent.find(2), nullptr);
    EXPECT_NE(recent.find(3), nullptr);
}

}  // namespace
}  // namespace millrace
