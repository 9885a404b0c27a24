// SPDX-License-Identifier: Apache-2.0
//
// tests/fuzz/schema_entries.cc also compares the parser with another one.
#include <algorithm>

#include <gtest/gtest.h>

#include "common/schema/json.h"

namespace millrace::schema {
namespace {

std::string reprinted(std::string_view text, Json::Syntax syntax = Json::Syntax::kStrict) {
    const Result<Json> value = Json::parse(text, syntax);
    return value ? value->dump() : value.error().detail();
}

TEST(JsonParser, KeepsTheDigitsOfNumbers) {
    const std::string numbers = "[18446744073709551617,-9223372036854775809,1.10,-0.0,1E+07,1e-999,1.7e308]";
    EXPECT_EQ(reprinted(numbers), numbers);
    // The ids of stored schemas come from this spelling.
    EXPECT_EQ(reprinted("-0"), "0");
    EXPECT_EQ(reprinted("[NaN, Infinity, -Infinity]", Json::Syntax::kEvent), "[NaN,Infinity,-Infinity]");
}

TEST(JsonParser, TakesAByteOrderMarkBlanksAndEscapes) {
    EXPECT_EQ(reprinted("\xef\xbb\xbf {\r\n\t\"\\u0061\" : [ \"\\ud83d\\ude00\\/\\u0000é\" , { } ] }\r\n"),
              R"({"a":["😀/\u0000é",{}]})");
}

TEST(JsonParser, NamesThePlaceAndTheCauseOfAFault) {
    const std::pair<std::string, std::string> faults[] = {
        {"", "at byte 1: expected a value, found the end of the text"},
        {"[1,]", "at byte 4: expected a value, found ']'"},
        {"[01]", "at byte 2: expected a value, found '01'"},
        {"[NaN]", "at byte 2: expected a value, found 'NaN'"},
        {"[True]", "at byte 2: expected a value, found 'True'"},
        {"[1 2]", "at byte 4: expected ',' or ']', found '2'"},
        {"{a:1}", "at byte 2: expected a key in double quotes, found 'a'"},
        {"{\"a\" 1}", "at byte 6: expected ':', found '1'"},
        {"{\n\"a\":1]", "at line 2, column 6: expected ',' or '}', found ']'"},
        {"{}{}", "at byte 3: expected the end of the text, found '{'"},
        {"[1e309]", "at byte 2: the number is too large"},
        {std::string(309, '9'), "at byte 1: the number is too large"},
        {"\"ab", "at byte 4: a string lacks its closing quote"},
        {"\"a\tb\"", "at byte 3: a control character in a string needs an escape, such as \\n or \\t"},
        {"\"a\xe9\"", "at byte 3: a string is not UTF-8"},
        {"\"a\\ud83d\"", "at byte 3: a string has an invalid escape, or half of a surrogate pair"},
    };
    for (const auto& [text, fault] : faults) EXPECT_EQ(reprinted(text), "not JSON " + fault);
    EXPECT_EQ(reprinted(std::string{"{}\0", 3}), "not JSON: it has a zero byte");
}

TEST(JsonParser, LimitsTheLevelsAndTheValues) {
    const auto nested = [](std::size_t levels) { return std::string(levels, '[') + std::string(levels, ']'); };
    EXPECT_EQ(reprinted(nested(200)), nested(200));
    EXPECT_EQ(reprinted(nested(201)), "the JSON nests deeper than 200 levels");
    std::string many = "[";
    for (int i = 0; i < 500'000; ++i) many += "0,";
    EXPECT_EQ(reprinted(many), "the JSON has over 500,000 values");
}

bool are_equal(const Json& a, const Json& b) {
    return a.kind == b.kind && a.text == b.text && a.key == b.key && a.by_key == b.by_key &&
           std::ranges::equal(a.items, b.items, are_equal);
}

TEST(JsonParser, AShortLivedTreeKeepsNothingOfTheOneBefore) {
    const std::string_view texts[] = {R"({"a":1,"b":[2,{"c":3}]})",
                                      R"({"b":1,"a":{"c":2}})",
                                      R"({"b":"x"})",
                                      R"({"a":1,"a":2})",
                                      R"({"a":1,"b":2,"":3})",
                                      R"({"":1,"":2})",
                                      R"({"b":1,"c":)",
                                      R"([1,2])",
                                      R"([[],{}])",
                                      R"({})",
                                      R"("a")"};
    for (const std::string_view first : texts) {
        for (const std::string_view second : texts) {
            (void)ShortLivedJson::parse(first);
            const Result<ShortLivedJson> reused = ShortLivedJson::parse(second);
            const Result<Json> fresh = Json::parse(second);
            ASSERT_EQ(reused.ok(), fresh.ok()) << first << second;
            EXPECT_TRUE(!fresh || are_equal(*reused, *fresh)) << first << second;
        }
    }
}

TEST(JsonParser, AThreadReusesTheMemoryOfSmallTreesOnly) {
    const auto room_after = [](const std::string& text) {
        (void)ShortLivedJson::parse(text);
        return ShortLivedJson::parse(R"([""])")->items.front().text.capacity();
    };
    EXPECT_LT(room_after("[\"" + std::string(100'000, 'a') + "\"]"), 1000u);
    EXPECT_GE(room_after("[\"" + std::string(1000, 'a') + "\"]"), 1000u);
}

}  // namespace
}  // namespace millrace::schema
