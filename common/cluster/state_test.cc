// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/state.h"

#include <gtest/gtest.h>

#include "common/cluster/status.h"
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
    member.stat.created = metadata::ChangeId{registered_at};
    return member;
}

// Container 0 has just moved to node 2, container 1 is on its way there, and container 2 has lost its node.
ClusterState moving_cluster() {
    return {.members = {{1, node(1, 20, {ContainerId{0}, ContainerId{1}})}, {2, node(2, 10, {ContainerId{0}})}},
            .map = {.assigned = {2, 2, 3}, .known = {{3, {"host3", 9090}}}},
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
    EXPECT_EQ(status.nodes, (std::vector<Status::Node>{{1, NodeState::kServing, 1, {"host1", 9090}},
                                                       {2, NodeState::kServing, 1, {"host2", 9090}},
                                                       {3, NodeState::kGone, 0, {"host3", 9090}}}));
    EXPECT_EQ(status.unserved(), 1u);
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
    const ClusterState state = moving_cluster();
    fuzz<Registration>(state.members.at(1), decode_registration);
    fuzz(state.map, [](const std::string& bytes) { return decode_map(bytes, 3); });
    fuzz(status_of(state), decode_status);
    EXPECT_TRUE(decode_map(encode(state.map), 4).error().is(ErrorCode::kCorrupt));
}

}  // namespace
}  // namespace millrace::cluster
