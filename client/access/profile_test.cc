// SPDX-License-Identifier: Apache-2.0
#include "millrace/profile.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace millrace {
namespace {

class Profile : public ::testing::Test {
protected:
    Profile() { std::filesystem::create_directories(directory); }
    ~Profile() override { std::filesystem::remove_all(directory); }

    std::string write(const std::string& name, const std::string& text) const {
        std::ofstream{directory / name} << text;
        return (directory / name).string();
    }

    const std::filesystem::path directory =
        std::filesystem::canonical(::testing::TempDir()) / ("millrace-profile-" + std::to_string(::getpid()));
};

TEST_F(Profile, GivesTheOptionsOfAClient) {
    write("ann.password", "se#cret \r\n");
    const auto options = load_profile(write("p",
                                            "controller = tls://a:1,b:2\nuser = ann\npassword-file = ann.password\n"
                                            "tls-ca = ca.pem\ntimeout = 3s\noutput = json\n"));
    ASSERT_TRUE(options) << options.error().to_string();
    EXPECT_EQ(options->controller, "tls://a:1,b:2");
    EXPECT_EQ(options->credentials.user, "ann");
    EXPECT_EQ(options->credentials.password, "se#cret ");
    EXPECT_EQ(options->tls.ca_file, (directory / "ca.pem").string());
    EXPECT_EQ(options->connect_timeout, std::chrono::seconds{3});
}

TEST_F(Profile, ReadsASwitchAsTheCommandLineDoes) {
    for (const auto& [word, meant] : {std::pair{"True", true}, {"ON", true}, {"'yes'", true}, {"False", false}}) {
        const auto options = load_profile(write("p", std::string{"allow-plaintext-credentials = "} + word));
        ASSERT_TRUE(options) << word;
        EXPECT_EQ(options->credentials.allow_plaintext, meant) << word;
    }
}

TEST_F(Profile, ErrorsNameTheCauseAndQuoteNoSecret) {
    const std::pair<std::string, const char*> wrong[] = {
        {(directory / "none").string(), "cannot open"},
        {directory.string(), "is a directory"},
        {write("a", "hunter2\n"), "has no line such as"},
        {write("b", "user = ann\nhunter2 = x\n"), "b:2: a profile has no such setting"},
        {write("c", "password-file = none\n"), "c:1: cannot open"},
        {write("d", std::string(70'000, '=')), "larger than"},
        {write("e", "allow-plaintext-credentials = hunter2\n"),
         "e:1: allow-plaintext-credentials should be true or false"},
    };
    for (const auto& [path, cause] : wrong) {
        const auto options = load_profile(path);
        ASSERT_FALSE(options) << path;
        EXPECT_NE(options.error().detail().find(cause), std::string::npos) << options.error().detail();
        EXPECT_EQ(options.error().detail().find("hunter2"), std::string::npos);
    }
}

}  // namespace
}  // namespace millrace
