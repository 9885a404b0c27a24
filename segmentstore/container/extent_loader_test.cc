// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/extent_loader.h"

#include <gtest/gtest.h>

#include <string>

#include "common/base/crc32c.h"
#include "common/sim/world.h"
#include "segmentstore/container/testing/fake_storage.h"

namespace millrace::container {
namespace {

using namespace std::chrono_literals;

constexpr ContainerId kContainer{3};
constexpr ObjectId kObject{OwnerEpoch{2}, 7};
constexpr std::size_t kMiB = 1024 * 1024;
constexpr std::size_t kExtents = 4;

// One segment of four extents of 1 MiB, all in one object.
class ExtentLoaderTest : public ::testing::Test {
protected:
    ExtentLoaderTest() {
        ByteBuffer object;
        for (std::size_t i = 0; i < kExtents; ++i) {
            const std::string bytes(kMiB, static_cast<char>('a' + i % 26));
            map.add({kObject, static_cast<std::int64_t>(i * kMiB), i * kMiB, kMiB, crc32c(as_bytes(bytes))});
            object.append(as_bytes(bytes));
        }
        storage.put({kContainer, kObject.epoch, kObject.sequence}, Bytes{std::move(object)});
    }
    ~ExtentLoaderTest() override {
        storage.hold_reads(false);
        (void)world.run([&]() -> Task<Result<void>> {
            co_await gate.close();
            co_return ok();
        });
    }

    const TieredExtent& extent(std::size_t number) const { return map.extents()[number]; }
    // Starts loading the extent and returns the slot for its result.
    std::shared_ptr<std::optional<Result<Bytes>>> begin(std::size_t number) {
        auto result = std::make_shared<std::optional<Result<Bytes>>>();
        gate.spawn(node.runtime().executor,
                   [this, number, result]() -> Task<void> { result->emplace(co_await loader.load(extent(number))); });
        settle();
        return result;
    }
    Bytes load(std::size_t number) {
        const auto result = begin(number);
        if (!*result || !**result) return {};
        return (*result)->value();
    }
    // Runs everything that can proceed without the test's help.
    void settle() { world.run_for(1ms); }

    sim::World world{1};
    sim::Node& node = world.add_node("a");
    storage::FakeStorage storage;
    TieredMap map;
    DataCache cache{256 * kMiB};
    Gate gate;
    ExtentLoader loader{kContainer, cache, &storage};
};

TEST_F(ExtentLoaderTest, ReadersOfOneExtentShareItsRequest) {
    storage.hold_reads(true);
    const auto first = begin(0);
    const auto again = begin(0);
    EXPECT_FALSE(*first || *again);
    storage.hold_reads(false);
    settle();
    ASSERT_TRUE(*first && *again);
    EXPECT_EQ((*again)->value().data(), (*first)->value().data());
    EXPECT_EQ(load(0).data(), (*first)->value().data());
    EXPECT_EQ(storage.reads(), 1u);
}

TEST_F(ExtentLoaderTest, DamageAheadHarmsOnlyWhoReadsIt) {
    TieredMap damaged;
    for (std::size_t i = 0; i < kExtents; ++i) {
        TieredExtent each = extent(i);
        if (i == 2) each.crc ^= 1;
        damaged.add(each);
    }
    map = damaged;
    const std::vector<Bytes> together = world.run([&] { return loader.load_together(map.extents(), world.clock()); });
    EXPECT_EQ(storage.reads(), 1u);
    EXPECT_TRUE(together[2].empty());
    EXPECT_EQ(together[3], load(3));
    EXPECT_FALSE(load(0).empty());
    EXPECT_FALSE(load(1).empty());
    const auto third = begin(2);
    ASSERT_TRUE(*third);
    EXPECT_TRUE((*third)->error().is(ErrorCode::kCorrupt)) << (*third)->error().to_string();
    EXPECT_FALSE(load(3).empty());
}

TEST_F(ExtentLoaderTest, WithoutAStorageThereIsNothingToLoad) {
    ExtentLoader none{kContainer, cache, nullptr};
    const Result<Bytes> result = world.run([&] { return none.load(extent(0)); });
    EXPECT_TRUE(result.error().is(ErrorCode::kUnavailable));
}

}  // namespace
}  // namespace millrace::container
