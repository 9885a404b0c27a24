// SPDX-License-Identifier: Apache-2.0
//
// Automatic scaling in a simulated cluster, from the stores' counts to new epochs. Times are simulated.
#include <cmath>

#include "common/load/heatmap.h"
#include "common/load/load_report.h"
#include "proto/controller/methods.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class Scaling : public NodesFixture {
protected:
    static constexpr int kTarget = 100;
    static constexpr StreamConfig kByEvents{.scaling = {ScalingPolicy::By::kEvents, kTarget, 2}};

    // Writes `load` times the target, with evenly spread keys.
    void write_for(std::chrono::seconds time, double load) {
        world_.run([&]() -> Task<void> {
            for (auto left = time / 200ms; left > 0; --left) {
                for (int i = 0; i < load * kTarget / 5; ++i) {
                    key_ = std::fmod(key_ + 0.6180339887, 1);
                    EXPECT_TRUE(writer_->write(key_, "8 bytes.", {}).ok());
                }
                co_await sleep_for(runtime_.clock, 200ms);
            }
        });
    }
    std::size_t segments() { return description().segments.size(); }
    std::int32_t scales() { return description().epoch.number(); }
    cluster::NodeId holder() { return holder_of(nodes_->state(), cluster::name_group_of(stream_))->id; }
    void update(StreamConfig config) {
        ASSERT_TRUE(world_.run([&] { return admin_->update_configuration(stream_, config); }).ok());
    }
    Result<cluster::Heatmap> heatmap_from(const Endpoint& controller) {
        return world_.run([&]() -> Task<Result<cluster::Heatmap>> {
            const auto channel = rpc_.channel(controller);
            const auto reply =
                co_await channel->call(std::string{proto::kHeatmapMethod}, encode(cluster::HeatmapRequest{stream_}),
                                       Deadline::after(runtime_.clock, 5s));
            co_await channel->close();
            if (!reply) co_return reply.error();
            co_return cluster::decode_heatmap(*reply);
        });
    }

    double key_ = 0;
};

TEST_F(Scaling, FollowsAStepUpAndDownWithOneScaleEach) {
    start_with(kByEvents);
    write_for(10s, 0.5);
    write_for(5s, 8);
    EXPECT_EQ(segments(), 10u);
    write_for(20s, 8);
    EXPECT_EQ(scales(), 1);
    for (const Endpoint& controller : nodes_->controllers()) {
        const cluster::Heatmap heatmap = heatmap_from(controller).value();
        EXPECT_EQ(heatmap.columns.front().bands.size(), 1u);
        ASSERT_EQ(heatmap.columns.back().bands.size(), 10u);
        EXPECT_NEAR(heatmap.columns.back().bands[3].events_per_second, 80, 15);
        EXPECT_NEAR(heatmap.columns.back().bands[3].bytes_per_second, 80 * 16, 15 * 16);
    }
    write_for(15s, 1);
    EXPECT_LE(segments(), 3u);
    write_for(30s, 1);
    EXPECT_EQ(scales(), 2);
}

TEST_F(Scaling, FollowsChangesOfThePolicy) {
    start_with({});
    write_for(10s, 4);
    EXPECT_EQ(scales(), 0);
    // 400 events of 16 bytes are 6.25 KiB.
    update({.scaling = {ScalingPolicy::By::kKibibytes, 2, 2}});
    write_for(5s, 4);
    EXPECT_EQ(segments(), 4u);
    update({.min_segments = 4});
    write_for(10s, 8);
    EXPECT_EQ(scales(), 1);
}

TEST_F(Scaling, AnIdleStreamMergesAfterEveryNodeHasRestarted) {
    // These segments get their policy by UpdateSegmentPolicy, and the stores must remember it.
    start_with({.min_segments = 6});
    update(kByEvents);
    restart_all();
    EXPECT_EQ(segments(), 6u);
    world_.run_for(30s);
    EXPECT_EQ(segments(), 1u);
}

TEST_F(Scaling, GoesOnWhileItsControllerDiesAndReturns) {
    start_with(kByEvents);
    const cluster::NodeId first = holder();
    nodes_->kill(first);
    write_for(25s, 4);
    EXPECT_EQ(segments(), 5u);
    // The substitute controller gets no more load reports now, and must not mistake that for an idle stream.
    nodes_->start(first);
    write_for(40s, 4);
    EXPECT_EQ(holder(), first);
    EXPECT_EQ(scales(), 1);
}

TEST_F(Scaling, ANewStreamOfTheSameNameStartsAfresh) {
    start_with(kByEvents);
    write_for(2s, 8);
    make_stream_again(kByEvents);
    EXPECT_TRUE(heatmap_from(nodes_->controllers()[0]).value().columns.empty());
    write_for(6s, 2);
    EXPECT_EQ(segments(), 3u);
    delete_stream();
    for (const Endpoint& controller : nodes_->controllers())
        EXPECT_EQ(heatmap_from(controller).error().code(), ErrorCode::kNotFound);
}

}  // namespace
}  // namespace millrace::testing
