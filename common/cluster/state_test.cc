// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/state.h"

#include <gtest/gtest.h>

#include "common/cluster/change.h"
#include "common/cluster/levels.h"
#include "common/cluster/status.h"
#include "common/cluster/zones.h"
#include "common/runtime/random.h"

namespace millrace::cluster {
namespace {

Member node(NodeId id, std::uint64_t registered_at, std::set<ContainerId> serving) {
    Member member;
    member.id = id;
    member.state = NodeState::kServing;
    member.controller = Endpoint{"host" + std::to_string(id), 9090};
    member.data = member.data_inside = Endpoint{"host" + std::to_string(id), 12345};
    member.containers.serving = std::move(serving);
    member.containers.released = member.containers.serving;
    member.containers.awaited = {ContainerId{2}};
    member.report = {.software = "1.2.3",
                     .troubles = {{"disk space", "the disk is full"}},
                     .bookie = BookieReport{{"host", 3181}, BookieState::kReadOnly, 7, {4, 5}, true, 1 << 30},
                     .logs_on_built_in = 2,
                     .logs_on_bookkeeper = 1,
                     .roll_call = 5};
    member.stat.created = metadata::ChangeId{registered_at};
    return member;
}

// Container 0 has just moved to node 2, container 1 is on its way there, and container 2 has lost its node.
ClusterState moving_cluster() {
    return {.members = {{1, node(1, 20, {ContainerId{0}, ContainerId{1}})}, {2, node(2, 10, {ContainerId{0}})}},
            .map = {.assigned = {2, 2, 3},
                    .known = {{3, {"host3", 9090}}},
                    .drained = {1},
                    .pinned = {{ContainerId{1}, 2}}},
            .map_version = {}};
}

TEST(ClusterStateTest, TheOldestControllerLeads) {
    ClusterState state = moving_cluster();
    EXPECT_EQ(state.leader(), 2u);
    state.members[2].controller.reset();
    EXPECT_EQ(state.leader(), 1u);
    state.members.erase(1);
    EXPECT_EQ(state.leader(), kNoNode);
}

TEST(ClusterStateTest, TheStatusCountsEachContainerOnce) {
    const Status status = status_of(moving_cluster());
    const NodeReport report = node(1, 0, {}).report;
    EXPECT_EQ(status.places, (std::vector<Status::Place>{{2, 2, 0}, {1, 2, 2}, {0, 3, 0}}));
    EXPECT_EQ(status.nodes, (std::vector<Status::Node>{{1, NodeState::kServing, 1, {"host1", 9090}, report, true},
                                                       {2, NodeState::kServing, 1, {"host2", 9090}, report},
                                                       {3, NodeState::kGone, 0, {"host3", 9090}}}));
    EXPECT_EQ(status.unserved(), 1u);
}

ClusterState cluster_in_zones() {
    ClusterState state = moving_cluster();
    state.settings = {.level = kOldestLevel, .log = LogKind::kBuiltIn, .copies = 3, .acks = 2};
    state.map.zones[3] = "c";
    for (auto& [id, member] : state.members) {
        member.report.zone = id == 1 ? "a" : "b";
        member.report.bookie->state = BookieState::kWritable;
        member.report.unspread = 2;
    }
    return state;
}

TEST(ClusterStateTest, TheStatusExplainsWhyAZoneCouldBeMissed) {
    using Lines = std::vector<std::string>;
    EXPECT_EQ(zone_warnings(status_of(moving_cluster())), Lines{});
    ClusterState state = cluster_in_zones();
    EXPECT_EQ(zones_of(status_of(state)), (std::vector<Zone>{{"a", 1, 1}, {"b", 1, 1}, {"c", 0, 0}}));
    EXPECT_EQ(zone_warnings(status_of(state)),
              (Lines{"each event has 3 replicas, but writable bookies run in 2 zones",
                     "the loss of one zone could lose the newest events of 3 containers"}));
    state.members[1].report.unspread = state.members[2].report.unspread = 0;
    state.settings.copies = 2;
    EXPECT_EQ(zone_warnings(status_of(state)), Lines{});
    state.members[2].report.zone.clear();
    EXPECT_TRUE(zone_warnings(status_of(state)).at(0).starts_with("--zone is missing on node 2,"));
    state.settings.log = LogKind::kBoth;
    EXPECT_TRUE(zone_warnings(status_of(state)).at(0).starts_with("Apache's bookies have no zones"));
}

TEST(ClusterStateTest, AZoneHasAPlainName) {
    for (const std::string& name : {std::string{}, std::string{"eu-West_1.a"}, std::string(63, 'z')})
        EXPECT_TRUE(check_zone(name).ok()) << name;
    for (const std::string& name : {std::string{"a b"}, std::string{"z\xff"}, std::string(64, 'z')})
        EXPECT_FALSE(check_zone(name).ok()) << name;
}

// No release has written such records. They must still decode, so that the refusal can name the level.
TEST(ClusterStateTest, RecordsWithoutTheNewerFieldsAreBelowTheOldestLevel) {
    EXPECT_LT(decode_registration("\x08\x01\x10\x07").value().report.level, kOldestLevel);
    EXPECT_EQ(decode_settings("\x08\x01").value(), (Settings{.level = 1, .log = LogKind::kBookKeeper}));
}

TEST(ClusterStateTest, AProcessRefusesALevelThatItDoesNotKnow) {
    EXPECT_FALSE(check_level(1, "it").ok());
    for (std::uint32_t level = 2; level <= kNewestLevel; ++level) EXPECT_TRUE(check_level(level, "it").ok()) << level;
    EXPECT_NE(check_level(kNewestLevel + 1, "it").error().detail().find("newer version"), std::string::npos);
}

TEST(ClusterStateTest, TroublesAreCutBetweenCharacters) {
    NodeReport report{.troubles = std::vector<Trouble>(20, {"disk", std::string(396, 'x') + "\u20ac\u20ac"})};
    report.troubles.front().sentence.clear();
    report.limit_size();
    EXPECT_EQ(report.troubles, std::vector<Trouble>(8, {"disk", std::string(396, 'x') + "..."}));
}

// Mutated bytes give an error, or a value that survives another round trip.
template <class Value, class Decode>
void fuzz(const Value& value, Decode decode) {
    EXPECT_EQ(decode(encode(value)).value(), value);
    EXPECT_TRUE(decode("").error().is(ErrorCode::kCorrupt));
    EXPECT_TRUE(decode(encode(value) + "\x08\x02").error().is(ErrorCode::kUnsupported));
    for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
        SeededRandom random{seed};
        std::string bytes = encode(value);
        for (std::uint64_t n = random.between(1, 4); n > 0; --n) {
            bytes[random.between(0, bytes.size())] =
                static_cast<char>(random.between(0, random.one_in(20) ? 256 : 128));
        }
        if (random.one_in(4)) bytes.resize(random.between(0, bytes.size()));
        if (const Result<Value> decoded = decode(bytes)) ASSERT_EQ(decode(encode(*decoded)).value(), *decoded) << seed;
    }
}

TEST(ClusterStateTest, DecodersSurviveMutatedRecords) {
    const ClusterState state = cluster_in_zones();
    fuzz<Registration>(state.members.at(1), decode_registration);
    fuzz(state.map, [](const std::string& bytes) { return decode_map(bytes, 3); });
    fuzz(status_of(state), decode_status);
    fuzz(Change{Change::Kind::kMove, 2, ContainerId{1}, LogKind::kBoth}, decode_change);
    EXPECT_TRUE(decode_map(encode(state.map), 4).error().is(ErrorCode::kCorrupt));
}

}  // namespace
}  // namespace millrace::cluster
