// SPDX-License-Identifier: Apache-2.0
#include "client/control/controller_list.h"

#include <gtest/gtest.h>

namespace millrace::client {
namespace {

std::string read_list(std::string_view text) {
    const auto list = parse_controllers(text);
    return list ? spell_controllers(*list) : list.error().detail();
}

TEST(ControllerList, TakesWhatPeopleWrite) {
    for (const char* text :
         {"a:1,b:2", " a:1 ,\tb:2 ", "a:1,,b:2,", "a:1,b:2,a:1", "tcp://a:1,b:2", "pravega://a:1,b:2/",
          "tcp://a:1, tcp://b:2", "tls://a:1,b:2", "ssl://a:1,pravegas://b:2"}) {
        EXPECT_EQ(read_list(text), "a:1,b:2") << text;
    }
    EXPECT_EQ(read_list("[::1]:1,b:2"), "[::1]:1,b:2");
}

TEST(ControllerList, NamesTheBadEntry) {
    for (const std::string entry : {"b", "b:0", "b:2 c:3", "b:2;c:3", "tls://b:2"}) {
        EXPECT_TRUE(read_list("a:1," + entry).starts_with("'" + entry + "' is not HOST:PORT")) << entry;
    }
    for (const char* text : {"", " , ", "tcp://"}) EXPECT_FALSE(parse_controllers(text).ok()) << text;
}

TEST(ControllerList, NeverDropsTlsOrQuotesAPassword) {
    for (const char* text : {"tls://a:1", " ,ssl://a:1", "pravegas://a:1"}) EXPECT_TRUE(asks_for_tls(text)) << text;
    for (const char* text : {"a:1", "tcp://a:1", "pravega://a:1"}) EXPECT_FALSE(asks_for_tls(text)) << text;
    EXPECT_FALSE(parse_controllers("tls://a:1,tcp://b:2").ok());
    EXPECT_EQ(read_list("tls://ann:se,cret@a:1"), "an address holds no user or password; give them separately");
}

TEST(ControllerList, HasALimit) {
    std::string text;
    for (std::size_t port = 1; port <= kControllersMax; ++port) text += "a:" + std::to_string(port) + ",";
    EXPECT_TRUE(parse_controllers(text + "a:1").ok());
    EXPECT_TRUE(read_list(text + "b:1").starts_with("the list has more than 32"));
}

}  // namespace
}  // namespace millrace::client
