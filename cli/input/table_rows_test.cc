// SPDX-License-Identifier: Apache-2.0
#include "cli/input/table_rows.h"

#include <map>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace millrace::cli::table_rows_test {
namespace {

using testing::EndsWith;

// Returns "KEY=VALUE;" for each entry, and then the error. The input arrives byte by byte.
std::string loaded(std::string_view input, std::optional<RowFormat> format = {}) {
    const auto source = [&input](char* into, std::size_t) -> Result<std::size_t> {
        const std::size_t got = input.copy(into, 1);
        input.remove_prefix(got);
        return got;
    };
    TableRows rows{source, {}, format};
    for (std::string all;;) {
        const auto put = rows.next();
        if (!put)
            return all + std::to_string(rows.number()) + ": " +
                   put.error().detail().substr(0, put.error().detail().find_first_of(".;,"));
        if (!*put) return all;
        all += (*put)->key.trimmed().primary + "=" + (*put)->value + ";";
    }
}

TEST(TableRows, LoadAsASpreadsheetShowsThemOrNameTheDoubt) {
    using namespace std::string_literals;
    for (const auto& [input, wanted] : std::vector<std::pair<std::string, std::string>>{
             {"a\t5\" disk\t\r\n\t\t\r\nb\t\t\r\n", "a=5\" disk;b=;"},
             {"a\tC:\\temp\\new\r\nb\t\"say \"\"hi\"\"\"\r\n", "a=C:\\temp\\new;b=say \"hi\";"},
             {"b\t\"\"\"\"\na\t\"x\"\n", "b=\";a=x;"},
             {"a\t\"x\"\nb\t\"one\ttwo\r\n\nthree\"\n", "a=x;b=one\ttwo\n\nthree;"},
             {"a\t\"\r\nb\t\"\r\n", "1: the quotes around a cell are ambiguous"},
             {"\xEF\xBB\xBF\"a\"\t\"1\"\n", "a=1;"},
             {"\xFF\xFEk\0\t\0\"\0\xE9\0,\0\"\0\r\0\n\0"s, "k=\xC3\xA9,;"},
             {"a\tC:\\temp\nb\tC:\\Users\nc\t\"x\" y\n", "a=C:\\temp;b=C:\\Users;c=\"x\" y;"},
             {"a\t\"x\"\"\\n\"\t#escaped\r\nb\t#escaped\t\r\n", "a=x\"\n;b=#escaped;"},
             {"a\t1\nb\tC:\\temp\\new\r\n", "a=1;2: a backslash is ambiguous"},
             {"a\t\"x\"\r\n", "1: the quotes around a cell are ambiguous"},
             {"a\t\"x\ny\"\nno tab\n", "a=x\ny;3: a tab is missing"},
             {"a\t1\r\nb\tcaf\xE9\r\n", "a=1;2: the encoding is ambiguous"},
             {"a\t\"x\n\xE9\"\r\n", "1: the encoding is ambiguous"},
             {"k\0\t\0v\0\r\0\n\0"s, "1: the encoding is ambiguous"},
             {"a\t1\tnote\n", "1: there are too many columns"},
             {"a\t1\r  \rb\t\"x\ry\"\r", "a=1;b=x\ny;"}}) {
        EXPECT_EQ(loaded(input), wanted);
    }
    EXPECT_EQ(loaded("a\t\"\\t\"", RowFormat::kEscaped), "a=\"\t\";");
    EXPECT_EQ(loaded("a\t\"\\t\"", RowFormat::kQuoted), "a=\\t;");
    EXPECT_EQ(loaded("a\t\"\\t\"", RowFormat::kPlain), "a=\"\\t\";");
    EXPECT_EQ(loaded("a\t\xE9", RowFormat::kQuoted), "1: the encoding is ambiguous");
    EXPECT_EQ(loaded("a\t\xE9", RowFormat::kPlain), "a=\xE9;");
    EXPECT_EQ(loaded("a\t\"x\n", RowFormat::kQuoted), "1: a cell opens a quote that does not close");
}

TEST(TableRows, CopyEveryByteOfAListAndNeverMisreadOneWithoutMarks) {
    const std::vector<std::string> parts{"\"", "\"", "\"\"", "\\",   "t",        ",",
                                         "\t", "\n", "\r",   "\xff", "#escaped", "\xEF\xBB\xBF"};
    for (unsigned seed = 0; seed < 300; ++seed) {
        std::mt19937 random{seed};
        const auto any_text = [&] {
            std::string text;
            for (auto count = random() % 5; count > 0; --count) text += parts[random() % parts.size()];
            return text;
        };
        std::map<std::string, std::string> entries;
        for (auto count = 1 + random() % 3; count > 0; --count) entries[any_text()] = any_text();
        std::string marked;
        std::string unmarked;
        std::string wanted;
        for (const auto& [key, value] : entries) {
            marked += TableText{}.line({key}, value) + "\n";
            unmarked += TableText{}.key_fields({key}) + "\t" + TableText{}.field(value) + "\n";
            wanted += key + "=" + value + ";";
        }
        EXPECT_EQ(loaded(marked), wanted);
        EXPECT_EQ(loaded(unmarked, RowFormat::kEscaped), wanted);
        const std::string guessed = loaded(unmarked);
        if (guessed == wanted) continue;
        EXPECT_THAT(guessed, EndsWith(" ambiguous")) << unmarked;
        EXPECT_TRUE(wanted.starts_with(guessed.substr(0, guessed.rfind(';') + 1))) << unmarked;
    }
}

}  // namespace
}  // namespace millrace::cli::table_rows_test
