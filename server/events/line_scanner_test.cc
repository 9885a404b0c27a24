// SPDX-License-Identifier: Apache-2.0
//
// Compares the scanner with the general parser.
#include "server/events/line_scanner.h"

#include <gtest/gtest.h>

#include "common/base/lines.h"
#include "common/base/testing/scale.h"
#include "common/model/routing_hash.h"
#include "common/runtime/random.h"
#include "common/wire/event.h"
#include "common/wire/records.h"
#include "server/events/batch.h"

namespace millrace::server::events {
namespace {

// Returns whether the scanner takes the line. If so, the general parser must take it too, with the same result.
bool scans_like_the_parser(LineScanner& scanner, std::string_view line) {
    // The address sanitizer sees a read behind the end of this copy.
    const std::vector<char> exact{line.begin(), line.end()};
    if (!scanner.scan({exact.data(), exact.size()})) return false;
    // Only the general parser skips a byte order mark at the start of a later line.
    const std::string marked = std::string{kByteOrderMark}.append(line);
    EXPECT_FALSE(LineScanner{}.scan(marked));
    const Result<Batch> parsed = parse_batch("\n" + marked, BodyFormat::kJsonLines, 0, nullptr);
    EXPECT_TRUE(parsed) << line;
    if (!parsed) return true;
    const EventRecord record = parsed->record(parsed->events.at(0));
    EXPECT_EQ(record.key, scanner.key()) << line;
    EXPECT_EQ(record.value, scanner.event()) << line;
    EXPECT_FALSE(parsed->needs_topic()) << line;
    return true;
}

// Makes lines that are mostly valid, from pieces at the edges of JSON's grammar.
struct LineMaker {
    std::string one_of(std::initializer_list<std::string_view> choices) {
        return std::string{std::data(choices)[random.between(0, choices.size())]};
    }
    std::string padded(const std::string& text) {
        const std::string before = random.one_in(4) ? one_of({" ", "\t", "\r", "  "}) : "";
        return before + text + (random.one_in(8) ? " " : "");
    }
    std::string piece() {
        if (random.one_in(2)) return std::string(random.between(0, 20), 'a');
        if (random.one_in(8)) return "\\u" + hex_digits(random.next() >> random.between(48, 64), 4);
        if (random.one_in(20)) {
            return one_of({"\\ud83d", "\\ude00", "\\ud83d\\u0041", "\\ud83d\\ue000", "\\udc00\\udc00", "\\u12", "\\x",
                           "\t", "\x1f", "\x80", "\xc0\xaf", "\xe2\x82", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xff"});
        }
        return one_of(
            {"\\\"",           "\\\\",    "\\/",     "\\b",     "\\f",     "\\n",     "\\r",         "\\t",
             "\\u0000",        "\\u0022", "\\u007F", "\\u0080", "\\u07ff", "\\u0800", "\\uFFFF",     "\\ud800\\udc00",
             "\\uDBFF\\uDFFF", "\x7f",    " !#[]",   "é",       "€",       "😀",      "\xef\xbf\xbd"});
    }
    std::string quoted() {
        std::string text = "\"";
        while (!random.one_in(3)) text += piece();
        return text + '"';
    }
    std::string number() {
        if (random.one_in(20))
            return one_of({"01", "1.", ".5", "+1", "-", "1e", "1e+-1", "NaN", std::string(310, '9')});
        std::string text = one_of({"", "-"});
        text += one_of({"0", "7", "120", "9223372036854775808", "18446744073709551617"});
        text += one_of({"", "", ".0", ".250"});
        return text + one_of({"", "", "", "", "e0", "E+07", "e-99", "e99", "e308", "e-999"});
    }
    std::string value(int levels) {
        const std::uint64_t kind = random.between(0, levels > 0 ? 6 : 3);
        if (kind < 3) return kind == 0 ? quoted() : kind == 1 ? number() : one_of({"true", "false", "null"});
        std::string text;
        for (std::uint64_t left = random.between(0, 5); left > 0; --left) {
            if (kind > 3)
                text += padded(random.one_in(2) ? quoted() : one_of({R"("a")", R"("\u0061")", R"("b")"})) + ':';
            text += padded(value(levels - 1)) + (left > 1 ? "," : "");
        }
        return kind == 3 ? "[" + padded(text) + "]" : "{" + padded(text) + "}";
    }
    std::string member(bool is_key) {
        const std::string name = random.one_in(30) ? one_of({"key_base64", "k\\u0065y", "null", "timestamp", "Text"})
                                 : is_key          ? "key"
                                                   : one_of({"text", "json", "json", "data"});
        std::string text = padded('"' + name + '"') + ':';
        if (name == "data") return text + padded(one_of({R"("")", R"("AP8=")", R"("\/\/\/\/")", R"("AP9=")"}));
        return text + padded(name == "json" ? value(3) : random.one_in(8) ? value(0) : quoted());
    }
    std::string line() {
        bool is_key = random.one_in(2);
        std::string text = member(is_key);
        for (bool more = !random.one_in(4); more; more = random.one_in(10)) text += ',' + member(is_key = !is_key);
        text = padded('{' + text + '}');
        if (random.one_in(20)) text.resize(random.between(0, text.size()));
        while (random.one_in(4)) {
            const char byte =
                random.one_in(2) ? "\"\\{}[]:,-0e "[random.between(0, 13)] : static_cast<char>(random.next());
            const std::size_t at = random.between(0, text.size() + 1);
            text.replace(at, random.between(0, 3), byte == '\n' ? 0 : random.between(0, 2), byte);
        }
        return text;
    }

    SeededRandom random;
};

TEST(LineScanner, AgreesWithTheGeneralParserOnEachLineThatItTakes) {
    const std::uint64_t seeds = at_scale(20'000U);
    LineScanner scanner;
    std::uint64_t taken = 0;
    for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
        if (scans_like_the_parser(scanner, LineMaker{SeededRandom{seed}}.line())) ++taken;
        ASSERT_FALSE(HasFailure()) << "seed " << seed;
    }
    EXPECT_GE(taken, seeds / 5);
}

TEST(LineScanner, TakesTheUsualLines) {
    LineScanner scanner;
    for (const std::string_view line :
         {R"({"key":"k1","text":"plain"})", "{\"text\": \"é \\\"\\n\\ud83d\\ude00\", \"key\": null}\r",
          R"({"key":"\u00e9","data":"AP8="})",
          R"({"json": {"a": [1, -0.5, 2e10, true, null], "b": {"a": "\u00e9\n"}}})"})
        EXPECT_TRUE(scans_like_the_parser(scanner, line)) << line;
}

TEST(LineScanner, JudgesEachByteAtEachPlaceOfAString) {
    LineScanner scanner;
    for (int byte = 0; byte < 256; ++byte) {
        for (std::size_t place = 0; place < 40; ++place) {
            const std::string text = std::string(40, 'a').replace(place, 1, 1, static_cast<char>(byte));
            EXPECT_EQ(scans_like_the_parser(scanner, R"({"text":")" + text + "\"}"),
                      byte >= ' ' && byte < 0x80 && byte != '"' && byte != '\\');
        }
    }
}

TEST(LineScanner, DeclinesARepeatedNameInAnObjectOfAnySize) {
    LineScanner scanner;
    std::string members = R"({"json":{"0":0)";
    for (int count = 1; count < 70; ++count) {
        EXPECT_TRUE(scans_like_the_parser(scanner, members + "}}"));
        EXPECT_FALSE(scanner.scan(members + ",\"" + std::to_string(count / 2) + "\":0}}"));
        members += ",\"" + std::to_string(count) + R"(":{"0":0})";
    }
}

TEST(LineScanner, DeclinesAValueThatOutgrowsItsLine) {
    EXPECT_FALSE(LineScanner{}.scan(R"({"json":"\b\f\b\f\b\f\b\f"})"));
}

TEST(LineScanner, LeavesTheLimitsToTheGeneralParser) {
    LineScanner scanner;
    for (const std::size_t levels : {64u, 65u, 66u, 199u, 200u, 100'000u})
        scans_like_the_parser(scanner, "{\"json\":" + std::string(levels, '[') + std::string(levels, ']') + "}");
    std::string many = "{\"json\":[";
    for (int i = 0; i < 500'000; ++i) many += "0,";
    EXPECT_FALSE(scanner.scan(many + "0]}"));
}

TEST(LineScanner, SharesABatchWithTheGeneralParser) {
    Batch batch = parse_batch(R"({"key":"ab","text":"1"}
                                 {"key":"cde","text":"2","timestamp":5}
                                 {"text":"3"}
                                 {"key":"","text":"4"}
                                 {"text":"5","timestamp":6})",
                              BodyFormat::kJsonLines, 0, nullptr)
                      .value();
    batch.fields.front().key = "rest";
    EXPECT_FALSE(batch.has_binary_key());
    EXPECT_EQ(batch.head_bytes(), 5 * (wire::kRecordFixedBytes - wire::kEventHeaderBytes) + 13);
    batch.route_for_topic();
    std::string seen;
    for (const Batch::Event& event : batch.events) {
        const EventRecord record = batch.record(event);
        const std::string key{record.key.value_or("none")};
        EXPECT_EQ(event.key, routing_position(key));
        seen +=
            key + "=" + std::string{batch.payload(event)} + "@" + std::to_string(record.timestamp_ms.value_or(0)) + " ";
    }
    EXPECT_EQ(seen, "ab=1@0 cde=2@5 rest=3@0 =4@0 rest=5@6 ");
    batch.fields.front().key = "\xff";
    EXPECT_TRUE(batch.has_binary_key());
}

}  // namespace
}  // namespace millrace::server::events
