// SPDX-License-Identifier: Apache-2.0
#include "common/compression/zstd.h"

#include <gtest/gtest.h>

#include <random>
#include <string>
#include <vector>

namespace millrace::zstd {
namespace {

std::string lines(std::size_t size) {
    std::string text;
    for (int i = 0; text.size() < size; ++i) text += "line " + std::to_string(i * 7919 % 10007) + " of the log\n";
    return text.substr(0, size);
}

std::string noise(std::size_t size) {
    std::mt19937 random{1};  // NOLINT
    std::string text(size, 0);
    for (char& one : text) one = static_cast<char>(random());
    return text;
}

ByteBuffer frame_of(std::string_view text) {
    ByteBuffer frame;
    const std::vector<ByteView> pieces{as_bytes(text.substr(0, 3)), {}, as_bytes(text.substr(3))};
    const bool has_shrunk = compress(pieces, frame);
    EXPECT_EQ(has_shrunk, !frame.empty());
    return frame;
}

bool expands_to(ByteView frame, std::string_view text) {
    ByteBuffer plain(text.size());
    return expand(frame, plain.mutable_view()) && as_text(plain.view()) == text;
}

TEST(Zstd, PiecesComeBackAsOneText) {
    for (const std::size_t size : {200, 5'000, 1 << 20}) {
        const ByteBuffer frame = frame_of(lines(size));
        EXPECT_LT(frame.size(), size / 2);
        EXPECT_TRUE(expands_to(frame.view(), lines(size)));
    }
}

TEST(Zstd, BytesThatDoNotShrinkLeaveTheBufferAlone) {
    for (const std::string& text : {noise(5'000), noise(1 << 20), lines(100), noise(kSampleBytes) + lines(1 << 20)}) {
        ByteBuffer out(3, std::byte{7});
        EXPECT_FALSE(compress(std::vector{as_bytes(text)}, out));
        EXPECT_EQ(out, ByteBuffer(3, std::byte{7}));
    }
}

TEST(Zstd, OnlyOneIntactFrameOfTheStatedSizeExpands) {
    const std::string text = lines(2'000);
    const ByteBuffer frame = frame_of(text);
    for (const std::size_t size : {0, 1'999, 2'001}) {
        ByteBuffer plain(size);
        EXPECT_FALSE(expand(frame.view(), plain.mutable_view())) << size;
    }
    ByteBuffer twice = frame;
    twice.append(frame.view());
    EXPECT_FALSE(expands_to(twice.view(), text + text));
    for (std::size_t at = 0; at < frame.size(); ++at) {
        EXPECT_FALSE(expands_to(frame.view().first(at), text)) << at;
        ByteBuffer damaged = frame;
        damaged[at] ^= std::byte{0x41};
        ByteBuffer plain(text.size());
        EXPECT_TRUE(!expand(damaged.view(), plain.mutable_view()) || as_text(plain.view()) == text) << at;
    }
}

}  // namespace
}  // namespace millrace::zstd
