// SPDX-License-Identifier: Apache-2.0
//
// scripts/test_arm.sh also compiles this file for ARM, with only the sources that it lists.
#include "common/base/crc32c.h"

#include <gtest/gtest.h>

#include <vector>

#include "common/base/crc32c_pieces.h"

namespace millrace {
namespace {

Bytes scrambled_bytes(std::size_t size) {
    ByteBuffer bytes(size);
    std::uint64_t state = 1;
    for (std::byte& b : bytes) {
        state = state * 6364136223846793005u + 1442695040888963407u;
        b = static_cast<std::byte>(state >> 56);
    }
    return Bytes{std::move(bytes)};
}

TEST(Crc32c, MatchesPublishedVectors) {
    EXPECT_EQ(crc32c(as_bytes("123456789")), 0xE3069283u);
    EXPECT_EQ(crc32c(ByteBuffer(32, std::byte{0})), 0x8A9136AAu);
    EXPECT_EQ(crc32c(ByteBuffer(32, std::byte{0xFF})), 0x62A8AB43u);
    EXPECT_EQ(crc32c({}), 0u);
}

// RFC 3720, appendix B.4, with both implementations.
TEST(Crc32c, BothWaysMatchPublishedVectors) {
    ByteBuffer rising, falling;
    for (int i = 0; i < 32; ++i) rising.push_back(static_cast<std::byte>(i));
    for (int i = 31; i >= 0; --i) falling.push_back(static_cast<std::byte>(i));
    const ByteBuffer read_command = from_hex(
        "01c00000 00000000 00000000 00000000 14000000 00000400 00000014 00000018 28000000 00000000 02000000 00000000");
    for (const auto way : {crc32c_by_table, crc32c_has_hardware() ? crc32c_by_hardware : crc32c_by_table}) {
        EXPECT_EQ(way(rising, 0), 0x46DD794Eu);
        EXPECT_EQ(way(falling, 0), 0x113FDB5Cu);
        EXPECT_EQ(way(read_command, 0), 0xD9963A56u);
    }
}

// Covers every length around the lane sizes, every alignment, and arbitrary seeds.
TEST(Crc32c, HardwareAgreesWithTheTable) {
    if (!crc32c_has_hardware()) GTEST_SKIP() << "this processor has no CRC instructions";
    const Bytes bytes = scrambled_bytes(40'000);
    for (const std::size_t around : {0u, 3u * 256, 6u * 256, 3u * 2048, 3u * 2048 + 3u * 256, 6u * 2048, 30'000u}) {
        for (std::size_t size = around < 20 ? 0 : around - 20; size < around + 20; ++size) {
            for (std::size_t begin = 0; begin < 9; ++begin) {
                const ByteView part = bytes.view().subspan(begin, size);
                const auto seed = static_cast<std::uint32_t>(size * 2654435761u);
                ASSERT_EQ(crc32c_by_hardware(part, seed), crc32c_by_table(part, seed)) << begin << ' ' << size;
            }
        }
    }
}

TEST(Crc32c, ContinuesFromASeed) { EXPECT_EQ(crc32c(as_bytes("56789"), crc32c(as_bytes("1234"))), 0xE3069283u); }

TEST(Crc32c, PiecesGiveTheChecksumOfTheWhole) {
    const std::vector<Bytes> pieces{Bytes::copy_of("345"), Bytes{}, Bytes::copy_of("6789")};
    EXPECT_EQ(crc32c_of_pieces(pieces, crc32c(as_bytes("12"))), 0xE3069283u);
    EXPECT_EQ(crc32c_of_pieces({}, 7), 7u);
}

// Each byte of the length selects a factor, so the lengths cover all four bytes.
TEST(Crc32c, CombiningEqualsContinuing) {
    const Bytes bytes = scrambled_bytes((1u << 24) + 1);
    std::vector<std::uint32_t> sizes{65'535, 65'536, 65'537, 1'000'000, 1u << 20, (1u << 24) - 1, (1u << 24) + 1};
    for (std::uint32_t size = 0; size < 600; ++size) sizes.push_back(size);
    for (const std::uint32_t size : sizes) {
        const ByteView second = bytes.view().first(size);
        const std::uint32_t of_second = crc32c(second);
        for (const std::uint32_t of_first : {0u, 0xFFFFFFFFu, size * 2654435761u}) {
            ASSERT_EQ(crc32c_combine(of_first, of_second, size), crc32c(second, of_first)) << size;
        }
    }
}

}  // namespace
}  // namespace millrace
