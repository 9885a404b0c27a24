// SPDX-License-Identifier: Apache-2.0
#include "common/base/text.h"

#include <gtest/gtest.h>

#include "common/base/lines.h"

namespace millrace {
namespace {

TEST(Text, TrimsSplitsAndLowers) {
    EXPECT_EQ(trimmed(" \ta b\r\n"), "a b");
    EXPECT_EQ(trimmed(" \r\n"), "");
    EXPECT_EQ(split(" a\t\tb ", " \t"), (std::vector<std::string_view>{"a", "b"}));
    EXPECT_EQ(lower_case("@AZ[\xC3\x84"), "@az[\xC3\x84");
}

TEST(Text, CountsThings) {
    EXPECT_EQ(counted(0, "byte"), "0 bytes");
    EXPECT_EQ(counted(1, "entry", "entries"), "1 entry");
    EXPECT_EQ(counted(1000, "entry", "entries"), "1000 entries");
}

TEST(Text, ParsesOnlyAWholeNumberThatFits) {
    EXPECT_EQ(parse_number<std::uint16_t>("65535"), 65535);
    EXPECT_EQ(parse_number<int>("-7"), -7);
    for (const char* text : {"", "65536", "-1", "+1", " 1", "1 ", "0x1"})
        EXPECT_FALSE(parse_number<std::uint16_t>(text)) << text;
}

TEST(Text, ReadsBackOnlyTheHexDigitsThatItWrites) {
    EXPECT_EQ(hex_digits(0x1ab, 2), "ab");
    EXPECT_EQ(hex_digits(0x1ab, 4), "01ab");
    EXPECT_EQ(parse_hex_digits(hex_digits(UINT64_MAX, 16)), UINT64_MAX);
    for (const char* text : {"", "AB", "g", "-1", "00000000000000000"}) EXPECT_FALSE(parse_hex_digits(text)) << text;
}

std::string numbered(ContentLines lines) {
    std::string all;
    while (lines.next()) all += std::to_string(lines.number()) + "=" + std::string{lines.content()} + ";";
    return all;
}

TEST(Lines, SkipBlanksAndCommentsAndKeepTheirNumbers) {
    const std::string text = std::string{kByteOrderMark} + "a\r\n\r\n # note\n\tb # c \nd\re";
    EXPECT_EQ(numbered(ContentLines{text}), "1=a;4=b # c;5=d;6=e;");
}

TEST(Lines, TheFirstKeepsItsBlanks) { EXPECT_EQ(first_line(std::string{kByteOrderMark} + "# a \r\nb"), "# a "); }

}  // namespace
}  // namespace millrace
