// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "common/load/heatmap.h"
#include "common/load/load_report.h"
#include "common/model/routing_hash.h"
#include "common/runtime/random.h"
#include "proto/records/cluster.pb.h"

namespace millrace::cluster {
namespace {

LoadReport report_of(int streams) {
    LoadReport report;
    report.interval = std::chrono::seconds{1};
    report.containers = {ContainerId{3}};
    report.work = {1500};
    for (int i = 0; i < streams; ++i) report.streams[{"s", "t" + std::to_string(i)}] = {true, {{SegmentId{i}, 5, 500}}};
    return report;
}

TEST(LoadReportTest, EachStreamGoesToOneControllerAndStaysThere) {
    ClusterState state;
    EXPECT_TRUE(divide(report_of(1), state).empty());
    for (const NodeId id : {1, 2, 3, 4}) {
        state.members[id].id = id;
        if (id != 4) state.members[id].controller = Endpoint{"host", 9090};
    }
    const auto three = divide(report_of(300), state);
    ASSERT_EQ(three.size(), 3u);
    EXPECT_EQ(three.at(1).groups ^ three.at(2).groups ^ three.at(3).groups, ~NameGroups{});
    std::size_t streams = 0;
    for (const auto& [node, part] : three) {
        EXPECT_GE(part.groups.count(), kNameGroups * 10 / 64);
        for (const auto& [name, load] : part.streams) {
            streams += part.groups[name_group_of(name)];
            EXPECT_EQ(holder_of(state, name_group_of(name))->id, node);
        }
    }
    EXPECT_EQ(streams, 300u);
    state.members.erase(2);
    for (const auto& [node, part] : divide(report_of(0), state))
        EXPECT_TRUE((three.at(node).groups & ~part.groups).none());
}

ClusterState controllers(NodeId count) {
    ClusterState state;
    for (NodeId id = 1; id <= count; ++id) {
        state.members[id].id = id;
        state.members[id].controller = Endpoint{"host", 9090};
    }
    return state;
}

TEST(LoadReportTest, AHundredControllersAllGetStreams) {
    const ClusterState state = controllers(100);
    const auto parts = divide(report_of(0), state);
    ASSERT_EQ(parts.size(), 100u);
    for (const auto& [node, part] : parts) {
        EXPECT_GT(part.groups.count(), 0u);
        EXPECT_LE(part.groups.count(), 25u);
        EXPECT_EQ(part.work.empty(), node != state.leader());
    }
    EXPECT_EQ(state.pace(), 4u);
}

TEST(LoadReportTest, AnIdleControllerGetsEachFifthEmptyReportAndAllOthers) {
    ReportThinner thinner;
    std::string sent;
    const auto offer = [&](std::uint64_t first, std::uint64_t last, LoadReport report) {
        for (report.sequence = first; report.sequence <= last; ++report.sequence) {
            LoadReport copy = report;
            if (thinner.pass(copy))
                sent += std::to_string(copy.sequence) + ":" + std::to_string(copy.interval.count() / 1000) + " ";
        }
    };
    LoadReport empty = report_of(0);
    empty.work = {0};
    thinner.note_reply(is_idle_reply(""));
    offer(1, 2, empty);
    thinner.note_reply(is_idle_reply(idle_reply()));
    offer(3, 14, empty);
    offer(15, 15, report_of(0));
    // The store has lost report 17.
    offer(16, 16, empty);
    offer(18, 21, empty);
    empty.containers = {ContainerId{4}};
    offer(22, 22, empty);
    EXPECT_EQ(sent, "1:1 2:1 3:5 4:5 5:1 7:5 8:1 ");
}

template <class Value, class Decode>
void expect_decoder_survives(const Value& value, Decode decode) {
    EXPECT_EQ(decode(encode(value)).value(), value);
    SeededRandom random{1};
    for (int round = 0; round < 3000; ++round) {
        std::string bytes = encode(value);
        bytes[random.between(0, bytes.size())] = static_cast<char>(random.between(0, 128));
        if (random.one_in(4)) bytes.resize(random.between(0, bytes.size()));
        if (const auto decoded = decode(bytes)) ASSERT_EQ(decode(encode(*decoded)).value(), *decoded);
    }
}

TEST(LoadReportTest, DamagedRecordsAreErrorsOrOtherRecords) {
    expect_decoder_survives(report_of(3), decode_load_report);
    LoadReport fine = divide(report_of(3), controllers(2)).at(1);
    fine.pace = 4;
    expect_decoder_survives(fine, decode_load_report);
    expect_decoder_survives(Heatmap{{{10, 20, {{{0, 0.25}, 1, 5, 500}, {{0.25, 1}, 3, 0, 0}}}, {20, 30, {{{0, 1}}}}}},
                            decode_heatmap);
    EXPECT_FALSE(decode_heatmap(encode(Heatmap{{{10, 20, {{{0, 0.5}}}}}})).ok());
    EXPECT_FALSE(decode_heatmap_request(encode(HeatmapRequest{{"s", "../t"}})).ok());
}

}  // namespace
}  // namespace millrace::cluster
