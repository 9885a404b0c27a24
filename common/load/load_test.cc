// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <bit>

#include "common/load/heatmap.h"
#include "common/load/load_report.h"
#include "common/runtime/random.h"

namespace millrace::cluster {
namespace {

LoadReport report_of(int streams) {
    LoadReport report;
    report.interval = std::chrono::seconds{1};
    report.containers = {ContainerId{3}};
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
    EXPECT_EQ(three.at(1).groups ^ three.at(2).groups ^ three.at(3).groups, ~std::uint64_t{0});
    std::size_t streams = 0;
    for (const auto& [node, part] : three) {
        EXPECT_GE(std::popcount(part.groups), 10);
        for (const auto& [name, load] : part.streams) streams += part.groups >> name_group_of(name) & 1;
    }
    EXPECT_EQ(streams, 300u);
    state.members.erase(2);
    for (const auto& [node, part] : divide(report_of(0), state)) EXPECT_EQ(three.at(node).groups & ~part.groups, 0u);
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
    expect_decoder_survives(Heatmap{{{10, 20, {{{0, 0.25}, 1, 5, 500}, {{0.25, 1}, 3, 0, 0}}}, {20, 30, {{{0, 1}}}}}},
                            decode_heatmap);
    EXPECT_FALSE(decode_heatmap(encode(Heatmap{{{10, 20, {{{0, 0.5}}}}}})).ok());
    EXPECT_FALSE(decode_heatmap_request(encode(HeatmapRequest{{"s", "../t"}})).ok());
}

}  // namespace
}  // namespace millrace::cluster
