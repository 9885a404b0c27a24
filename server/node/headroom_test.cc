// SPDX-License-Identifier: Apache-2.0
#include "server/node/headroom.h"

#include <gtest/gtest.h>

#include <optional>

#include "common/sim/world.h"

namespace millrace::server {
namespace {

TEST(Headroom, GivesSpaceToAFullDiskKeepsSomeForStartsAndTakesItBack) {
    sim::World world{1};
    sim::Node& node = world.add_node("a");
    Disk& disk = node.runtime().disk;
    ASSERT_TRUE(world.run([&] { return disk.create_directories("/data"); }).ok());
    std::optional<Headroom> headroom;
    const auto start = [&] { world.run([&] { return headroom.emplace(disk, "/data").start(); }); };
    const auto free_after_check = [&] {
        world.run([&] { return headroom->check(); });
        return world.run([&] { return disk.free_bytes("/data"); }).value();
    };
    start();
    EXPECT_EQ(node.disk().used_bytes(), Headroom::kReserveBytes);
    for (int step = 0; step < 4; ++step) {
        node.disk().fill_up();
        EXPECT_EQ(free_after_check(), Headroom::kStepBytes);
        EXPECT_EQ(free_after_check(), Headroom::kStepBytes) << "it neither gives more nor takes it back";
    }
    node.disk().fill_up();
    EXPECT_EQ(free_after_check(), 0u);
    node.disk().make_room();
    free_after_check();
    EXPECT_EQ(node.disk().used_bytes(), Headroom::kReserveBytes);

    node.disk().fill_up();
    start();
    EXPECT_LE(node.disk().used_bytes(), Headroom::kReserveBytes - Headroom::kStepBytes);
}

}  // namespace
}  // namespace millrace::server
