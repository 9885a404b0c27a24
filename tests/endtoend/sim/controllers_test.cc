// SPDX-License-Identifier: Apache-2.0
//
// Three controllers divide retention and watermarks among themselves, and take over from each other.
#include "client/control/call_into.h"
#include "client/writer/time_notes.h"
#include "common/load/load_report.h"
#include "controller/retention/retention_metrics.h"
#include "controller/time/watermark_metrics.h"
#include "proto/controller/controller.pb.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class Controllers : public NodesFixture {
protected:
    static constexpr std::size_t kStreams = 12;

    // Nodes 1 to 3 are controllers, and node 1 leads. Node 4 is the segment store.
    void start(std::chrono::milliseconds retention_time) {
        start_with({}, {.machines = {{.store = false}, {.store = false}, {.store = false}, {.controller = false}}}, 4);
        StreamConfig config;
        config.retention = {.by = RetentionPolicy::By::kMilliseconds, .least = retention_time.count()};
        for (std::size_t i = 0; i < kStreams; ++i) {
            streams_.push_back({stream_.scope, "kept" + std::to_string(i)});
            ASSERT_TRUE(world_.run([&] { return admin_->create_stream(streams_.back(), config); }).ok());
            write_to(streams_.back());
        }
        for (const cluster::NodeId node : {1, 2, 3}) ASSERT_GT(held_by(node), 0u);
    }
    void write_to(const StreamName& name) {
        world_.run([&]() -> Task<void> {
            const auto writer = (co_await client::WriterCore::open(*client_, name, {})).value();
            EXPECT_TRUE(writer->write(0.5, "event", {}).ok());
            EXPECT_TRUE((co_await writer->flush(writer->staging().begin_flush())).ok());
            co_await writer->stop();
        });
    }
    std::size_t held_by(cluster::NodeId node) const {
        return std::ranges::count(streams_, node, [this](const StreamName& name) {
            return cluster::holder_of(nodes_->state(), cluster::name_group_of(name))->id;
        });
    }
    std::size_t emptied() {
        return std::ranges::count_if(streams_, [this](const StreamName& name) {
            return world_.run([&] { return admin_->head(name); }).value().offsets ==
                   world_.run([&] { return admin_->tail(name); }).value().offsets;
        });
    }
    std::uint64_t truncations() const { return metrics_.truncations.value() - truncations_before_; }

    std::vector<StreamName> streams_;
    const controller::retention::RetentionMetrics metrics_;
    const std::uint64_t truncations_before_ = metrics_.truncations.value();
};

TEST_F(Controllers, EachTruncatesItsShareAndTheOthersTakeOverFromADeadOne) {
    start(3min);
    world_.run_for(5s);
    const std::size_t of_the_leader = held_by(1);
    ASSERT_GT(of_the_leader, 0u);
    // A node that answers its peers keeps its share for as long as its session lasts.
    nodes_->keep_sessions();
    nodes_->cut_from_zookeeper(1, 11min);
    world_.run_for(10min);
    EXPECT_EQ(truncations(), kStreams - of_the_leader);

    nodes_->expire_session(1);
    nodes_->kill(1);
    world_.run_for(10min);
    EXPECT_EQ(truncations(), kStreams);
    EXPECT_EQ(emptied(), kStreams);
}

TEST_F(Controllers, EventsAgeEvenlyAlthoughWallClocksDifferAndLeadersChange) {
    start(30min);
    nodes_->machine(2).jump_wall_clock(48h);
    nodes_->machine(3).jump_wall_clock(-48h);
    for (const cluster::NodeId leader : {1, 2, 3}) {
        world_.run_for(9min);
        ASSERT_EQ(nodes_->state().leader(), leader);
        nodes_->kill(leader, sim::Death::kPowerCut);
        world_.run_for(30s);
        nodes_->start(leader);
    }
    world_.run_for(1min);
    EXPECT_EQ(emptied(), 0u);
    world_.run_for(4min);
    EXPECT_EQ(emptied(), kStreams);
}

TEST_F(Controllers, IdleStreamsAreNotCheckedUntilTheyGrowOrChangeOrComeOfAge) {
    start(10min);
    const auto checks_within = [this](std::chrono::minutes time) {
        const std::uint64_t before = metrics_.checks.value();
        world_.run_for(time);
        return metrics_.checks.value() - before;
    };
    world_.run_for(4min);
    EXPECT_EQ(checks_within(5min), 0u);
    world_.run_for(6min);
    EXPECT_EQ(emptied(), kStreams);
    EXPECT_EQ(checks_within(5min), 0u);

    for (const StreamName& name : streams_) write_to(name);
    world_.run_for(4min);
    // The client's controller is not the holder of most streams.
    StreamConfig config;
    config.retention = {.by = RetentionPolicy::By::kMilliseconds, .least = 1000};
    for (const StreamName& name : streams_)
        ASSERT_TRUE(world_.run([&] { return admin_->update_configuration(name, config); }).ok());
    world_.run_for(65s);
    EXPECT_EQ(emptied(), kStreams);
}

TEST_F(Controllers, RecognizeARepeatedCreateAfterARestart) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    start_with({}, {.serves_tables = true});
    // Returns how many of a scope, a stream and a table count as created.
    const auto create = [this](const std::string& name, std::uint64_t id) {
        const auto call = [&](const auto& method, auto request, auto reply) {
            request.set_create_id(id);
            client::ControllerClient& to = client_->controller;
            EXPECT_TRUE(world_.run([&] { return call_into(to, method, to.for_workflow(), request, reply); }).ok());
            return reply.status() == decltype(reply)::SUCCESS ? 1 : 0;
        };
        api::ScopeInfo scope;
        scope.set_scope(name);
        api::StreamConfig stream;
        stream.mutable_streaminfo()->set_scope("s");
        stream.mutable_streaminfo()->set_stream(name);
        stream.mutable_scalingpolicy()->set_minnumsegments(1);
        api::KeyValueTableConfig table;
        table.set_scope("s");
        table.set_kvtname(name);
        table.set_partitioncount(1);
        table.set_primarykeylength(8);
        return call(proto::kCreateScopeMethod, scope, api::CreateScopeStatus{}) +
               call(proto::kCreateStreamMethod, stream, api::CreateStreamStatus{}) +
               call(proto::kCreateKeyValueTableMethod, table, api::CreateKeyValueTableStatus{});
    };
    EXPECT_EQ(create("old", 0), 3);
    EXPECT_EQ(create("new", 7), 3);
    restart_all();
    EXPECT_EQ(create("new", 7), 3);
    EXPECT_EQ(create("new", 8), 0);
    EXPECT_EQ(create("old", 7), 0);
    EXPECT_EQ(create("old", 0), 0);
}

TEST_F(Controllers, EachWatermarkIsWrittenOnce) {
    start(24h);
    const controller::time::WatermarkMetrics marks;
    std::map<StreamName, client::TimeNotes> writers;
    const auto note_everywhere = [&](std::int64_t time) {
        for (const StreamName& name : streams_) {
            const Position tail = world_.run([&] { return admin_->tail(name); }).value();
            auto& notes = writers.try_emplace(name, client_->controller, runtime_.random, name).first->second;
            ASSERT_TRUE(world_.run([&] { return notes.note(time, tail.offsets); }).ok());
        }
    };
    const std::uint64_t before = marks.written.value();
    note_everywhere(100);
    world_.run_for(21s);
    EXPECT_EQ(marks.written.value() - before, kStreams);

    nodes_->kill(2);
    world_.run_for(10s);
    note_everywhere(200);
    world_.run_for(21s);
    EXPECT_EQ(marks.written.value() - before, 2 * kStreams);
}

}  // namespace
}  // namespace millrace::testing
