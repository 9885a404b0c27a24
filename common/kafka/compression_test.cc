// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/compression.h"

#include <gtest/gtest.h>
#include <lz4frame.h>

#include <string>

namespace millrace::kafka {
namespace {

constexpr Compression kCompressions[] = {Compression::kGzip, Compression::kSnappy, Compression::kLz4,
                                         Compression::kZstd};

std::string numbers(std::size_t size) {
    std::string text;
    for (std::size_t number = 0; text.size() < size; ++number) text += std::to_string(number / 100);
    return text.substr(0, size);
}

ByteBuffer packed_as(Compression compression, std::string_view plain) {
    ByteBuffer packed;
    compress(compression, as_bytes(plain), packed);
    return packed;
}

ByteBuffer lz4_frame(std::string_view plain, const LZ4F_frameInfo_t& frame) {
    LZ4F_preferences_t preferences{};
    preferences.frameInfo = frame;
    ByteBuffer out(LZ4F_compressFrameBound(plain.size(), &preferences));
    out.resize(LZ4F_compressFrame(out.data(), out.size(), plain.data(), plain.size(), &preferences));
    return out;
}

TEST(KafkaCompression, ExpandsUpToTheLimitAndNoFurther) {
    Decompressor reused;
    for (const std::size_t size : {1, 200'000, 70, 65'536}) {
        const std::string plain = numbers(size);
        for (const Compression compression : kCompressions) {
            SCOPED_TRACE(std::string{to_string(compression)} + " " + std::to_string(size));
            const ByteBuffer packed = packed_as(compression, plain);
            Decompressor fresh;
            for (Decompressor* decompressor : {&fresh, &reused}) {
                EXPECT_EQ(decompressor->expand(compression, packed.view(), size - 1).error().code(),
                          ErrorCode::kTooLarge);
                EXPECT_TRUE(as_text(decompressor->expand(compression, packed.view(), size).value()) == plain);
            }
        }
        reused.trim(100'000);
    }
}

TEST(KafkaCompression, RefusesCutAndExtendedInputAndThenWorks) {
    const std::string plain = numbers(3000);
    Decompressor decompressor;
    for (const Compression compression : kCompressions) {
        ByteBuffer packed = packed_as(compression, plain);
        for (std::size_t size = 0; size < packed.size(); ++size) {
            // Java's framing has no end mark, so its bare header is an empty stream.
            if (compression == Compression::kSnappy && size == 16) continue;
            EXPECT_FALSE(decompressor.expand(compression, packed.view().first(size)).ok())
                << to_string(compression) << size;
        }
        EXPECT_EQ(as_text(decompressor.expand(compression, packed.view()).value()), plain);
        packed.push_back(std::byte{0});
        EXPECT_EQ(decompressor.expand(compression, packed.view()).error().code(), ErrorCode::kCorrupt);
    }
}

TEST(KafkaCompression, ReadsRawSnappyAndDistrustsItsSize) {
    Decompressor decompressor;
    EXPECT_EQ(as_text(decompressor.expand(Compression::kSnappy, from_hex("03 08 616263").view()).value()), "abc");
    EXPECT_EQ(decompressor.expand(Compression::kSnappy, from_hex("80808004 08 616263").view()).error().code(),
              ErrorCode::kCorrupt);
}

TEST(KafkaCompression, ReadsLz4WithEveryOptionThatJavaReads) {
    const std::string plain = numbers(300'000);
    Decompressor decompressor;
    LZ4F_frameInfo_t frame{};
    EXPECT_EQ(decompressor.expand(Compression::kLz4, lz4_frame(plain, frame).view()).error().code(),
              ErrorCode::kCorrupt);
    frame.blockMode = LZ4F_blockIndependent;
    frame.blockSizeID = LZ4F_max4MB;
    frame.contentChecksumFlag = LZ4F_contentChecksumEnabled;
    frame.blockChecksumFlag = LZ4F_blockChecksumEnabled;
    frame.contentSize = plain.size();
    const ByteBuffer packed = lz4_frame(plain, frame);
    EXPECT_TRUE(as_text(decompressor.expand(Compression::kLz4, packed.view()).value()) == plain);
    // The size that an unfinished frame has declared must not count against the next frame.
    EXPECT_FALSE(decompressor.expand(Compression::kLz4, packed.view().first(40)).ok());
    EXPECT_TRUE(decompressor.expand(Compression::kLz4, packed_as(Compression::kLz4, "next").view()).ok());
}

TEST(KafkaCompression, BoundsZstdThatDeclaresNoSize) {
    // Each block of these frames repeats one byte 128 Ki times.
    const auto frame = [](std::string_view window, int blocks) {
        std::string hex = "28b52ffd 00" + std::string{window};
        for (int block = 1; block < blocks; ++block) hex += "020010 61";
        return from_hex(hex + "030010 61");
    };
    Decompressor decompressor;
    EXPECT_EQ(decompressor.expand(Compression::kZstd, frame("88", 128).view())->size(), kExpandedBytesMax);
    EXPECT_EQ(decompressor.expand(Compression::kZstd, frame("88", 10'000).view()).error().code(), ErrorCode::kTooLarge);
    EXPECT_EQ(decompressor.expand(Compression::kZstd, frame("89", 1).view()).error().code(), ErrorCode::kCorrupt);
}

}  // namespace
}  // namespace millrace::kafka
