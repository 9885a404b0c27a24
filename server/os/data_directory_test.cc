// SPDX-License-Identifier: Apache-2.0
#include "server/os/data_directory.h"

#include <gtest/gtest.h>

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>

namespace millrace::server {
namespace {

namespace fs = std::filesystem;
using enum WithoutSetting;

class DataDirectory : public testing::Test {
protected:
    DataDirectory() {
        fs::remove_all(data_);
        fs::create_directories(data_ / "secrets");
    }
    ~DataDirectory() override { fs::remove_all(data_); }

    void touch(const char* name) const { const std::ofstream file{data_ / name}; }
    WithoutSetting allowed() const { return allowed_without_setting(data_, data_ / "secrets/users"); }

    const fs::path data_ = fs::path{testing::TempDir()} / ("data-directory-" + std::to_string(::getpid()));
};

TEST_F(DataDirectory, ANewOneStaysOnLoopbackAfterItHasServed) {
    EXPECT_EQ(allowed(), kOnLoopback);
    EXPECT_EQ(allowed_without_setting("", ""), kOnLoopback);
    ASSERT_TRUE(mark_data_directory(data_, false));
    touch("segmentstore.format");
    EXPECT_EQ(allowed(), kOnLoopback);
}

TEST_F(DataDirectory, AnOlderOneCountsAsOffUntilItHasUsers) {
    touch("identity");
    ASSERT_TRUE(mark_data_directory(data_, false));
    EXPECT_EQ(allowed(), kAnywhere);
    touch("secrets/users");
    EXPECT_EQ(allowed(), kNowhere);
}

TEST_F(DataDirectory, RemembersUsersThatLieElsewhere) {
    touch("segmentstore.format");
    for (const bool has_users : {true, true, false}) {
        ASSERT_TRUE(mark_data_directory(data_, has_users));
        EXPECT_EQ(allowed(), kNowhere);
    }
}

TEST_F(DataDirectory, ClosesOnlyItsOwnParts) {
    const std::map<std::string, int> expected{
        {".", 0755},   {"journal", 0750},      {"metadata", 0750}, {"tables", 0750},      {"notes", 0755},
        {"far", 0755}, {"far/0000001f", 0750}, {"far/meta", 0750}, {"far/pictures", 0755}};
    for (const auto& [name, mode] : expected) {
        fs::create_directories(data_ / name);
        fs::permissions(data_ / name, fs::perms{0755});
    }
    close_existing_data(data_, data_ / "far");
    for (const auto& [name, mode] : expected)
        EXPECT_EQ(static_cast<int>(fs::status(data_ / name).permissions()), mode) << name;
}

}  // namespace
}  // namespace millrace::server
