// SPDX-License-Identifier: Apache-2.0
//
// The fixture of the writer's tests.
#pragma once

#include <gtest/gtest.h>

#include <thread>

#include "client/testing/fake_cluster.h"
#include "client/writer/writer_core.h"
#include "common/model/routing_hash.h"
#include "common/sim/world.h"

namespace millrace::client::testing {

inline const StreamName kStream{"scope", "stream"};

// A cluster, a client and one writer in their own simulation.
class WriterWorld {
public:
    explicit WriterWorld(std::uint64_t seed, std::size_t segments, WriterOptions options = {}, bool same_thread = true,
                         Timeouts timeouts = {std::chrono::seconds{10}, {}})
        : world{seed},
          store{world.add_node("store")},
          app{world.add_node("app")},
          cluster{store.runtime(), kStream, segments},
          client{app.runtime(), Home{world.executor(), same_thread ? std::this_thread::get_id() : std::thread::id{}},
                 cluster.channel(), Endpoint{"controller", 9090}, timeouts} {
        EXPECT_TRUE(world.run([this] { return cluster.start("store", "0.0.0.0"); }).ok());
        auto opened = world.run([&] { return WriterCore::open(client, kStream, options); });
        EXPECT_TRUE(opened.ok());
        if (opened) writer = std::move(*opened);
    }

    ~WriterWorld() {
        world.run([this]() -> Task<bool> {
            if (writer) co_await writer->stop();
            for (const auto& other : others) co_await other->stop();
            co_await client.close();
            co_await cluster.close();
            co_return true;
        });
    }

    // Writes the key's next event.
    Result<void> write(const std::string& key, EventWriter::Acknowledged acknowledged = {}) {
        const std::string payload = key + "#" + std::to_string(written[key]);
        MR_TRY_VOID(writer->write(routing_position(key), payload, std::move(acknowledged)));
        ++written[key];
        return ok();
    }
    void write_round(std::size_t keys) {
        for (std::size_t k = 0; k < keys; ++k) ASSERT_TRUE(write("key" + std::to_string(k)).ok());
    }
    // Writes one event to each current segment.
    void write_each_segment() {
        for (const SegmentId id : cluster.current()) {
            const std::string key = "segment" + std::to_string(id.value);
            const KeyRange range = cluster.segment(id).range;
            ASSERT_TRUE(
                writer->write((range.low + range.high) / 2, key + "#" + std::to_string(written[key]++), {}).ok());
        }
    }
    Result<void> flush() { return flush(*writer); }
    Result<void> flush(WriterCore& core) {
        return world.run([&] { return core.flush(core.staging().begin_flush()); }, std::chrono::hours{1});
    }
    // Opens another writer on the same client.
    Result<std::shared_ptr<WriterCore>> open(WriterOptions options = {}) {
        auto opened = world.run([&] { return WriterCore::open(client, kStream, options); });
        if (opened) others.push_back(*opened);
        return opened;
    }
    void stop(WriterCore& core) {
        world.run([&] { return core.stop(); });
    }
    // Replaces all segments with `segments` new ones of equal width.
    std::vector<SegmentId> scale_to(std::size_t segments) {
        std::vector<KeyRange> ranges(segments);
        for (std::size_t i = 1; i < segments; ++i) {
            ranges[i - 1].high = ranges[i].low = static_cast<double>(i) / static_cast<double>(segments);
        }
        return cluster.scale(cluster.current(), ranges);
    }
    std::string check() const { return check_stored(cluster, written); }
    SegmentId first() const { return cluster.segments().begin()->first; }

    sim::World world;
    sim::Node& store;
    sim::Node& app;
    FakeCluster cluster;
    ClientCore client;
    std::shared_ptr<WriterCore> writer;
    std::vector<std::shared_ptr<WriterCore>> others;
    std::map<std::string, std::uint64_t> written;
};

}  // namespace millrace::client::testing
