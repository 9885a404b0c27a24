// SPDX-License-Identifier: Apache-2.0
#include "common/base/text_file.h"

#include <filesystem>
#include <fstream>

#include <gtest/gtest.h>
#include <unistd.h>

namespace millrace {
namespace {

using namespace std::string_literals;

TEST(TextFile, GoesByTheMarkAlone) {
    const std::string plain = "a\r\n€😀";
    EXPECT_EQ(decode_text("\xEF\xBB\xBF" + plain).value(), plain);
    EXPECT_EQ(decode_text("\xFF\xFE\x61\0\r\0\n\0\xAC\x20\x3D\xD8\0\xDE"s).value(), plain);
    EXPECT_EQ(decode_text("\xFE\xFF\0\x61\0\r\0\n\x20\xAC\xD8\x3D\xDE\0"s).value(), plain);
    EXPECT_EQ(decode_text("\xFF\xFE").value(), "");
    for (const std::string& same : {""s, "\xFF"s, "a\0b\0"s, " caf\xE9 \r\n"s, "a\xEF\xBB\xBF"s})
        EXPECT_EQ(decode_text(same).value(), same);
}

TEST(TextFile, RefusesDamagedUtf16) {
    for (const std::string& bytes : {"\xFF\xFE\x61"s, "\xFF\xFE\x3D\xD8"s, "\xFF\xFE\0\xDE\x61\0"s})
        EXPECT_TRUE(decode_text(bytes).error().is(ErrorCode::kInvalidArgument));
}

TEST(TextFile, LoadsUpToItsLimitAndNamesTheFile) {
    const std::string path = testing::TempDir() + "text_file_" + std::to_string(::getpid());
    EXPECT_EQ(load_text_file(path).error().detail(), "cannot open '" + path + "': No such file or directory");
    std::ofstream{path} << "\xEF\xBB\xBF" << std::string(40'000, 'x');
    EXPECT_EQ(load_text_file(path, 40'003).value(), std::string(40'000, 'x'));
    EXPECT_EQ(read_whole_file(path, 40'003).value().size(), 40'003u);
    EXPECT_EQ(load_text_file(path, 40'002).error().detail(), "'" + path + "' is larger than 40,002 bytes");
    std::filesystem::remove(path);
    EXPECT_EQ(load_text_file("/").error().detail(), "'/' is a directory, not a file");
}

}  // namespace
}  // namespace millrace
