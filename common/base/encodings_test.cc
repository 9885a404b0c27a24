// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "common/base/bytes.h"
#include "common/base/percent.h"
#include "common/base/utf8.h"
#include "common/base/varint.h"

namespace millrace {
namespace {

template <class Unsigned, ExcessBits kExcess = ExcessBits::kRefuse>
std::string varint_in(std::string_view hex) {
    const ByteBuffer bytes = from_hex(hex);
    ByteView rest = bytes.view();
    Unsigned value = 0;
    return take_varint<kExcess>(rest, value) ? std::to_string(value) + "+" + to_hex(rest) : "refused";
}

std::int64_t shortest_varint_in(std::string_view hex) {
    const ByteBuffer bytes = from_hex(hex);
    std::string_view rest = as_text(bytes.view());
    return take_shortest_varint(rest);
}

TEST(Varint, BothWritersAgreeWithTheReaderAtEachLength) {
    for (int bits = 0; bits < 64; ++bits) {
        for (const std::uint64_t value : {std::uint64_t{1} << bits, ~std::uint64_t{0} >> bits}) {
            std::string text;
            append_varint(text, value);
            std::byte bytes[kVarintBytesMax];
            EXPECT_EQ(as_text(ByteView{bytes, put_varint(bytes, value)}), text);
            EXPECT_EQ(text.size(), varint_size(value));
            std::string_view rest = text;
            std::uint64_t back = 0;
            EXPECT_TRUE(take_varint(rest, back) && rest.empty());
            EXPECT_EQ(back, value);
        }
    }
}

TEST(Varint, ZigzagPutsTheSignIntoTheLowestBit) {
    ByteBuffer bytes;
    for (const std::int64_t value : {std::int64_t{-1}, std::int64_t{64}, INT64_MIN}) append_zigzag(bytes, value);
    EXPECT_EQ(to_hex(bytes.view()), "018001ffffffffffffffffff01");
    ByteView rest = bytes.view().subspan(3);
    std::int64_t value = 0;
    EXPECT_TRUE(take_zigzag(rest, value));
    EXPECT_EQ(value, INT64_MIN);
}

TEST(Varint, TakesPaddedFormsWithinTheWidthOfItsType) {
    EXPECT_EQ(varint_in<std::uint32_t>("818000aa"), "1+aa");
    EXPECT_EQ(varint_in<std::uint32_t>("ffffffff0f"), "4294967295+");
    for (const char* hex : {"", "80", "ffffffff10", "808080808000"})
        EXPECT_EQ(varint_in<std::uint32_t>(hex), "refused");
    EXPECT_EQ(varint_in<std::uint64_t>("81808080808080808002"), "refused");
    EXPECT_EQ((varint_in<std::uint64_t, ExcessBits::kDrop>("81808080808080808002")), "1+");
    EXPECT_EQ((varint_in<std::uint64_t, ExcessBits::kDrop>("8180808080808080808000")), "refused");
}

TEST(Varint, TheShortestFormIsTheOnlyOneWhereAFormatSaysSo) {
    EXPECT_EQ(shortest_varint_in("00"), 0);
    EXPECT_EQ(shortest_varint_in("ffffffffffffffff7f"), INT64_MAX);
    for (const char* hex : {"", "80", "8000", "818000", "80808080808080808001"}) EXPECT_EQ(shortest_varint_in(hex), -1);
}

// The length of the sequence at the start by the table in section 4 of RFC 3629, or 0.
std::size_t length_by_rfc(std::string_view text) {
    const auto in = [text](std::size_t at, int low, int high) {
        return at < text.size() && static_cast<std::uint8_t>(text[at]) >= low &&
               static_cast<std::uint8_t>(text[at]) <= high;
    };
    if (in(0, 0, 0x7f)) return 1;
    const int low = in(0, 0xe0, 0xe0) ? 0xa0 : in(0, 0xf0, 0xf0) ? 0x90 : 0x80;
    const int high = in(0, 0xed, 0xed) ? 0x9f : in(0, 0xf4, 0xf4) ? 0x8f : 0xbf;
    if (!in(1, low, high)) return 0;
    if (in(0, 0xc2, 0xdf)) return 2;
    if (!in(2, 0x80, 0xbf)) return 0;
    if (in(0, 0xe0, 0xef)) return 3;
    return in(0, 0xf0, 0xf4) && in(3, 0x80, 0xbf) ? 4 : 0;
}

// A key's segment depends on this, so no version of Boost may change it.
TEST(Utf8, EachByteOfAnInvalidSequenceIsOneReplacementCharacter) {
    for (int pair = 0; pair < 0x10000; ++pair) {
        for (const char* tail : {"", "\x80", "\xbf\xbf", "\x80\x7f", "\xc0\x80"}) {
            const std::string text = std::string{static_cast<char>(pair >> 8), static_cast<char>(pair)} + tail;
            const std::size_t length = length_by_rfc(text);
            const CodePoint point = code_point_at(text, 0);
            std::string again;
            append_code_point(again, point.value);
            ASSERT_TRUE(point.is_valid() == (length > 0) && point.bytes == std::max<std::size_t>(length, 1) &&
                        again == (length > 0 ? text.substr(0, length) : "\xef\xbf\xbd"))
                << to_hex(as_bytes(text));
        }
    }
}

TEST(Utf8, ChecksAndCounts) {
    EXPECT_TRUE(is_utf8("") && is_utf8("plain") && is_utf8("é€😀\xef\xbf\xbd"));
    for (const char* text : {"a\xc3", "é\x80", "\xc0\x80", "\xed\xa0\x80"}) EXPECT_FALSE(is_utf8(text));
    EXPECT_EQ(count_code_points("aé€😀"), 4u);
}

TEST(Utf8, APrefixEndsBetweenCharacters) {
    for (std::size_t bytes = 1; bytes < 5; ++bytes) EXPECT_EQ(utf8_prefix("a😀b", bytes), "a");
    EXPECT_EQ(utf8_prefix("a😀b", 5), "a😀");
    EXPECT_EQ(utf8_prefix("a😀b", 6), "a😀b");
    EXPECT_EQ(utf8_prefix("😀", 2), "");
    EXPECT_EQ(utf8_prefix(std::string(9, '\x80'), 6).size(), 6u);
}

TEST(Percent, DecodesOnceAndKeepsAStraySign) {
    EXPECT_EQ(percent_decoded("a%2fb%2F%2541+%"), "a/b/%41+%");
    EXPECT_FALSE(has_stray_percent("a%2f%25"));
    for (const char* text : {"%", "a%2", "%g0", "%-1", "%%25"}) EXPECT_TRUE(has_stray_percent(text)) << text;
    EXPECT_EQ(percent_decoded("%%25%2"), "%%%2");
}

}  // namespace
}  // namespace millrace
