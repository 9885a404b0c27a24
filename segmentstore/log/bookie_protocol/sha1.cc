// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie_protocol/sha1.h"

#include <algorithm>
#include <bit>
#include <cstdint>

#include "common/base/binary.h"

namespace millrace::bookkeeper {
namespace {

using State = std::array<std::uint32_t, 5>;
constexpr std::size_t kBlockBytes = 64;

void add_block(State& state, ByteView block) {
    std::array<std::uint32_t, 80> words;
    BigEndianReader in{block};
    for (std::size_t i = 0; i < 16; ++i) words[i] = in.u32();
    for (std::size_t i = 16; i < words.size(); ++i) {
        words[i] = std::rotl(words[i - 3] ^ words[i - 8] ^ words[i - 14] ^ words[i - 16], 1);
    }
    auto [a, b, c, d, e] = state;
    for (std::size_t i = 0; i < words.size(); ++i) {
        std::uint32_t f = 0;
        if (i < 20)
            f = ((b & c) | (~b & d)) + 0x5A827999;
        else if (i < 40)
            f = (b ^ c ^ d) + 0x6ED9EBA1;
        else if (i < 60)
            f = ((b & c) | (b & d) | (c & d)) + 0x8F1BBCDC;
        else
            f = (b ^ c ^ d) + 0xCA62C1D6;
        const std::uint32_t next = std::rotl(a, 5) + f + e + words[i];
        e = d;
        d = c;
        c = std::rotl(b, 30);
        b = a;
        a = next;
    }
    state = {state[0] + a, state[1] + b, state[2] + c, state[3] + d, state[4] + e};
}

}  // namespace

std::array<std::byte, 20> sha1(ByteView bytes) {
    ByteBuffer padded;
    BigEndianWriter out{padded};
    out.bytes(bytes);
    out.u8(0x80);
    while (padded.size() % kBlockBytes != kBlockBytes - 8) out.u8(0);
    out.u64(std::uint64_t{bytes.size()} * 8);

    State state{0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476, 0xC3D2E1F0};
    for (std::size_t at = 0; at < padded.size(); at += kBlockBytes)
        add_block(state, padded.view().subspan(at, kBlockBytes));

    ByteBuffer digest;
    for (const std::uint32_t word : state) BigEndianWriter{digest}.u32(word);
    std::array<std::byte, 20> result;
    std::ranges::copy(digest, result.begin());
    return result;
}

}  // namespace millrace::bookkeeper
