// SPDX-License-Identifier: Apache-2.0
//
// A simulated cluster with a client, a stream and a writer, for tests that apply one fault or one load at a time.
#pragma once

#include <gtest/gtest.h>

#include <thread>

#include "client/streams/stream_admin.h"
#include "client/writer/writer_core.h"
#include "common/cluster/settings.h"
#include "controller/segments/wire_segments.h"
#include "controller/time/mark_log.h"
#include "proto/records/cluster.pb.h"
#include "tests/endtoend/sim/sim_nodes.h"

namespace millrace::testing {

class NodesFixture : public ::testing::Test {
protected:
    // Enough to lie in every container.
    static constexpr int kSegments = 32;

    void start_with(StreamConfig config, SimNodes::Options options = {}, std::uint32_t running = 3) {
        using namespace std::chrono_literals;
        nodes_.emplace(world_, std::move(options));
        for (std::uint32_t node = 1; node <= running; ++node) {
            nodes_->start(node);
            world_.run_for(2s);
        }
        world_.run_for(10s);
        ASSERT_TRUE(nodes_->at_rest()) << nodes_->describe();
        // The client knows only the leader, and must find the others.
        client_.emplace(runtime_, client::Home{runtime_.executor, std::this_thread::get_id()}, rpc_,
                        std::vector{nodes_->controllers().front()}, client::Timeouts{.connect = 10s, .retry = 0s});
        admin_.emplace(*client_);
        ASSERT_TRUE(world_.run([this] { return admin_->create_scope(stream_.scope); }).ok());
        ASSERT_TRUE(world_.run([&] { return admin_->create_stream(stream_, config); }).ok());
        open_writer();
    }
    void open_writer() {
        if (writer_) world_.run([this] { return writer_->stop(); });
        writer_ = world_.run([this] { return client::WriterCore::open(*client_, stream_, {}); }).value();
    }
    void set_level(std::uint32_t level) {
        const std::string path{cluster::kSettingsPath};
        records::ClusterSettings settings;
        ASSERT_TRUE(settings.ParseFromString(world_.run([&] { return nodes_->zookeeper().get(path); })->value));
        settings.set_version(level);
        const std::string bytes = settings.SerializeAsString();
        ASSERT_TRUE(world_.run([&] { return nodes_->zookeeper().set(path, bytes, metadata::kAnyVersion); }).ok());
    }
    void TearDown() override {
        world_.heal();
        if (writer_) world_.run([this] { return writer_->stop(); });
        if (client_) world_.run([this] { return client_->close(); });
        nodes_->stop();
    }

    ::testing::AssertionResult within(std::chrono::nanoseconds limit, UniqueFunction<bool()> done) {
        if (world_.run_until(std::move(done), limit)) return ::testing::AssertionSuccess();
        return ::testing::AssertionFailure() << nodes_->describe();
    }

    // Writes an event to each of kSegments segments, and waits for all events so far.
    ::testing::AssertionResult writes_within(std::chrono::nanoseconds limit, std::size_t bytes = 5) {
        world_.run([this, bytes]() -> Task<void> {
            for (int i = 0; i < kSegments; ++i, ++written_) {
                const auto count = [this](const Result<void>& outcome) { acknowledged_ += outcome.ok(); };
                EXPECT_TRUE(writer_->write((i + 0.5) / kSegments, std::string(bytes, 'e'), count).ok());
            }
            co_return;
        });
        return within(limit, [this] { return acknowledged_ == written_; });
    }

    void restart_all() {
        for (const std::uint32_t node : {1, 2, 3}) nodes_->kill(node);
        for (const std::uint32_t node : {1, 2, 3}) nodes_->start(node);
        ASSERT_TRUE(within(std::chrono::minutes{1}, [this] { return nodes_->serving(); }));
    }
    void delete_stream() {
        ASSERT_TRUE(world_.run([this] { return admin_->seal(stream_); }).ok());
        ASSERT_TRUE(world_.run([this] { return admin_->remove(stream_); }).ok());
    }
    void make_stream_again(StreamConfig config) {
        delete_stream();
        ASSERT_TRUE(world_.run([&] { return admin_->create_stream(stream_, config); }).ok());
        open_writer();
    }
    StreamDescription description() {
        return world_.run([this] { return admin_->describe(stream_); }).value();
    }
    // Waits for one period, and returns the newest watermark as "lower..upper position".
    std::string next_watermark() {
        world_.run_for(std::chrono::milliseconds{10'200});
        const StreamName marks{"s", "_MARKt"};
        const auto segments =
            world_.run([&] { return client_->controller.current_segments(marks, client_->controller.normally()); });
        const std::string segment = segment_name(marks, segments.value().at(0).id);
        controller::segments::WireSegments store{runtime_, nodes_->store_of(segment)};
        controller::time::MarkLog log{store, segment};
        const auto last =
            world_.run([&] { return log.read_last(Deadline::after(runtime_.clock, std::chrono::seconds{5})); }).value();
        world_.run([&] { return store.close(); });
        if (!last) return "none";
        Position position{stream_, {}};
        for (const auto& entry : last->cut) position.offsets[entry.segment.id] = entry.offset;
        return std::to_string(last->lower) + ".." + std::to_string(last->upper) + " " + position.to_string();
    }

    sim::World world_{7};
    sim::Node& client_host_ = world_.add_node("client");
    const Runtime runtime_ = client_host_.runtime();
    sim::SimRpc rpc_{world_, client_host_};
    const StreamName stream_{"s", "t"};
    std::optional<SimNodes> nodes_;
    std::optional<client::ClientCore> client_;
    std::optional<client::StreamAdmin> admin_;
    std::shared_ptr<client::WriterCore> writer_;
    int written_ = 0;
    int acknowledged_ = 0;
};

}  // namespace millrace::testing
