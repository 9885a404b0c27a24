// SPDX-License-Identifier: Apache-2.0
#include "server/events/shares.h"

#include <deque>

#include <gtest/gtest.h>

namespace millrace::server::events {
namespace {

using Grants = std::deque<Shares::Grant>;

// Returns how many the owner got.
std::size_t take_all(Shares& shares, Grants& grants, const Owner& owner, std::size_t amount = 1,
                     std::size_t ceiling = SIZE_MAX) {
    std::size_t taken = 0;
    while (grants.emplace_back(shares, owner, ceiling).try_resize(amount)) ++taken;
    return taken;
}

TEST(Shares, EachScopeLeavesRoomForTheNext) {
    Shares shares{24};
    Grants grants;
    EXPECT_EQ(take_all(shares, grants, {"a", "ann"}), 16u);
    EXPECT_EQ(take_all(shares, grants, {"a", "bob"}), 0u);
    EXPECT_EQ(take_all(shares, grants, {"b", "ann"}), 0u);
    EXPECT_EQ(take_all(shares, grants, {"b", "bob"}), 6u);
    EXPECT_EQ(take_all(shares, grants, {"c", ""}), 2u);
    EXPECT_EQ(take_all(shares, grants, {"d", ""}), 0u);
    grants.clear();
    EXPECT_EQ(shares.free(), 24u);
}

TEST(Shares, ALoneGrantMayTakeAllAndACeilingHolds) {
    Shares shares{100};
    Grants grants;
    EXPECT_EQ(take_all(shares, grants, {"a", "ann"}, 101), 0u);
    EXPECT_EQ(take_all(shares, grants, {"a", "ann"}, 100), 1u);
    grants.clear();
    EXPECT_EQ(take_all(shares, grants, {"a", ""}, 8), 8u);
    EXPECT_EQ(take_all(shares, grants, {"b", ""}, 1, 2), 2u);
    grants.front().shrink(3);
    EXPECT_EQ(shares.free(), 39u);
}

}  // namespace
}  // namespace millrace::server::events
