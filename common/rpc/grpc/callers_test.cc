// SPDX-License-Identifier: Apache-2.0
//
// Tests which connection gives way at each limit.
#include "common/rpc/grpc/callers.h"

#include <gtest/gtest.h>

namespace millrace::rpc {
namespace {

// A connection's name is its peer.
struct Door {
    explicit Door(CallerLimits limits, Callers::NetworkOf network_of = {}) : callers{limits, std::move(network_of)} {}

    void open(std::initializer_list<std::string> peers) {
        for (const std::string& peer : peers) callers.add(peer, peer, {}, [this, peer] { ended += peer + " "; });
    }

    Callers callers;
    std::string ended;
};

TEST(Callers, AFloodEndsItsOwnOldestConnections) {
    Door door{{.strangers = 3}};
    door.open({"flood:0"});
    door.callers.logged_in("flood:0", "ann");
    door.open({"slow:1", "flood:9", "flood:2", "flood:3", "new:1"});
    EXPECT_EQ(door.ended, "flood:9 flood:2 ");
}

TEST(Callers, TheHeaviestAddressPaysForCallsAndBytes) {
    Door door{{.stranger_calls = 4, .stranger_bytes = 100}};
    door.open({"new:1", "flood:1", "flood:2", "flood:3"});
    for (const char* name : {"flood:1", "flood:2", "flood:3", "new:1", "new:1"}) door.callers.count_call(name);
    EXPECT_EQ(door.ended, "flood:1 ");
    door.callers.count_bytes("flood:2", 30);
    door.callers.count_bytes("flood:3", 35);
    door.callers.count_bytes("new:1", 50);
    EXPECT_EQ(door.ended, "flood:1 flood:3 ");
    // A login and a close both return the connection's share.
    door.callers.logged_in("new:1", "ann");
    door.callers.remove("flood:2");
    door.open({"new:2"});
    door.callers.count_bytes("new:1", 1000);
    door.callers.count_bytes("new:2", 100);
    EXPECT_EQ(door.ended, "flood:1 flood:3 ");
}

TEST(Callers, OnAFullServerTheQuietestUserGivesWayButNotToAFlood) {
    Door door{{.connections = 3, .strangers = 1}};
    for (const char* name : {"a:1", "a:2", "a:3"}) {
        door.open({name});
        door.callers.logged_in(name, "ann");
    }
    door.callers.count_call("a:1");
    door.open({"flood:1", "flood:2", "flood:3"});
    EXPECT_EQ(door.ended, "a:2 flood:1 flood:2 ");
}

TEST(Callers, TheUserWithTheMostConnectionsGivesWayAndNodesStay) {
    Door door{{.connections = 6}};
    const auto enter = [&door](const char* name, const char* user) {
        door.open({name});
        door.callers.logged_in(name, user);
    };
    for (const char* name : {"node:1", "node:2", "node:3"}) enter(name, "");
    enter("modest:1", "bob");
    for (const char* name : {"greedy:1", "greedy:2", "greedy:3", "greedy:4"}) enter(name, "ann");
    EXPECT_EQ(door.ended, "greedy:1 greedy:2 ");
}

TEST(Callers, StrangersMayTakeAllFreePlaces) {
    Door door{CallerLimits::within(256)};
    for (int port = 0; port < 85; ++port) door.open({"crowd:" + std::to_string(port)});
    EXPECT_EQ(door.ended, "");
}

TEST(Callers, TheAddressesOfOneNetworkCountTogether) {
    Door door{{.strangers = 5}, [](std::string_view peer) { return std::string{peer.substr(0, 3)}; }};
    door.open({"new:1", "new:2", "net1:1", "net2:1", "net3:1", "net4:1"});
    EXPECT_EQ(door.ended, "net1:1 ");
}

TEST(Callers, OnlyStrangersRunOutOfTime) {
    Door door{{}};
    door.open({"a:1", "a:2"});
    door.callers.logged_in("a:1", "ann");
    door.callers.end_late_strangers(MonotonicTime{std::chrono::seconds{29}});
    EXPECT_EQ(door.ended, "");
    door.callers.end_late_strangers(MonotonicTime{std::chrono::hours{1}});
    EXPECT_EQ(door.ended, "a:2 ");
}

}  // namespace
}  // namespace millrace::rpc
