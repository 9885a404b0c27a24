// SPDX-License-Identifier: Apache-2.0
//
// Tests the path of large appends: the cache adopts their blocks, and tiering reuses their checksums.
#include <gtest/gtest.h>

#include "common/base/crc32c.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"

namespace millrace::container {
namespace {

AppendedPiece piece_in_own_block(std::size_t size) {
    AppendedPiece piece;
    piece.block.reset(new std::byte[size]{});
    piece.bytes = Bytes{piece.block, ByteView{piece.block.get(), size}};
    piece.crc = crc32c(piece.bytes);
    return piece;
}

TEST(DataCache, AdoptsABlockWithItsChecksum) {
    DataCache cache{4 << 20};
    SegmentCache segment{cache};
    const AppendedPiece piece = piece_in_own_block(50'000);
    segment.append(0, piece);
    EXPECT_EQ(segment.find(0, 1 << 20).data(), piece.bytes.data());
    EXPECT_EQ(cache.bytes(), 50'000u);
    EXPECT_EQ(segment.checksum_of(0, 50'000), piece.crc);
    EXPECT_EQ(segment.checksum_of(0, 49'999), std::nullopt);
    EXPECT_EQ(segment.checksum_of(1, 49'999), std::nullopt);
    EXPECT_EQ(segment.checksum_of(50'000, 50'000), std::nullopt);
}

TEST(DataCache, WastesLittleMemoryWhenSmallAndLargeAppendsAlternate) {
    for (const int smalls : {1, 5, 70, 300}) {
        DataCache cache{64 << 20};
        SegmentCache segment{cache};
        const Bytes small = Bytes::copy_of(std::string(1000, 'x'));
        const AppendedPiece large = piece_in_own_block(LogWriter::kOwnBlocksFrom);
        std::int64_t length = 0;
        for (int round = 0; round < 100; ++round) {
            for (int i = 0; i < smalls; ++i, length += std::ssize(small)) segment.append(length, small);
            segment.append(length, large);
            length += std::ssize(large.bytes);
        }
        EXPECT_LT(static_cast<std::int64_t>(cache.bytes()), length + length / 8) << smalls;
        // The cache goes back to adopting once the small appends end.
        for (int i = 0; i < 10; ++i, length += std::ssize(large.bytes)) segment.append(length, large);
        EXPECT_EQ(segment.find(length - std::ssize(large.bytes), 1).data(), large.bytes.data()) << smalls;
    }
}

class LargeAppendsTest : public ContainerTest {
protected:
    void SetUp() override {
        options.storage = &storage;
        ASSERT_TRUE(open().ok());
        create();
        handle = std::move(container->setup_append(kName, writer_id(1)).handle);
    }
    // Lends the container a buffer, and spoils that buffer right after the call.
    void add(std::size_t size) {
        ByteBuffer lent(size);
        random.fill(lent.mutable_view());
        expected += as_text(lent.view());
        const Bytes piece{nullptr, lent.view()};
        ASSERT_EQ(container->append(handle, EventNumbers::of_one_append(++last_event, 1), {&piece, 1}).status,
                  Status::kOk);
        std::ranges::fill(lent, std::byte{0});
    }

    storage::FakeStorage storage;
    WriterHandle handle;
    SeededRandom random{1};
    std::int64_t last_event = 0;
    std::string expected;
};

TEST_F(LargeAppendsTest, ComeBackWholeFromTheCacheAndFromLongTermStorage) {
    constexpr std::size_t kFrom = LogWriter::kOwnBlocksFrom, kBlock = SegmentCache::kMaxBlock;
    for (const std::size_t size : {kFrom, kFrom - 1, kFrom, kBlock, std::size_t{1}, kBlock + 1, 9 * kBlock + 7, kFrom})
        add(size);
    ASSERT_TRUE(commits(container->admitted()));
    EXPECT_TRUE(read_all() == expected);
    // The window begins inside a block, so that block's checksum does not apply.
    ASSERT_TRUE(commits(container->truncate(kName, 100).depends_on));
    container->tier_now();
    world.run_for(1s);
    ASSERT_EQ(container->find(kName)->tiered.end(), std::ssize(expected));
    ASSERT_TRUE(crash().ok());
    EXPECT_TRUE(read_all(100) == expected.substr(100));
}

TEST_F(LargeAppendsTest, ABacklogPostponesSnapshotsUntilItEnds) {
    // Only every second snapshot waits, and the next window gets such a one.
    for (int window = 0; window < 2; ++window) {
        add(100);
        ASSERT_TRUE(commits(container->admitted()));
        container->tier_now();
        world.run_for(1s);
    }
    const Container::Counts before = container->counts();
    // Each round takes more than half of the cache, and arrives while the previous one moves.
    for (int round = 0; round < 4; ++round) {
        for (int i = 0; i < 9; ++i) add(1 << 20);
        ASSERT_TRUE(commits(container->admitted()));
    }
    world.run_for(10s);
    const std::uint64_t windows = container->counts().windows - before.windows;
    const std::uint64_t snapshots = container->counts().snapshots - before.snapshots;
    EXPECT_LT(snapshots, windows);
    EXPECT_EQ(disk.first, container->cursor().index) << "the last window has its snapshot";
    ASSERT_TRUE(crash().ok());
    EXPECT_TRUE(read_all() == expected);
}

}  // namespace
}  // namespace millrace::container
