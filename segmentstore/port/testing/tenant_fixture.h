// SPDX-License-Identifier: Apache-2.0
//
// A whole simulated store with signed tokens and a limits file, and peers that a test drives without coroutines.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <list>

#include "common/keyvalue/testing/fake_engine.h"
#include "common/limits/limits.h"
#include "common/sim/world.h"
#include "segmentstore/port/data_port.h"
#include "segmentstore/port/signed_tokens.h"
#include "segmentstore/port/testing/store_fixture.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/segment_store.h"
#include "tests/sim/sim_loops.h"

namespace millrace::segmentstore {

// The parameter is the number of event loops.
class TenantTest : public ::testing::TestWithParam<std::size_t> {
protected:
    static constexpr std::chrono::seconds kLife{60};
    struct Peer {
        template <class... M>
        void send(const M&... messages) {
            (client->send(messages), ...);
        }
        std::unique_ptr<TestClient> client;
        std::deque<wire::Message> inbox;
        bool ended = false;
    };

    TenantTest() {
        EXPECT_TRUE(authority_.load_keys(std::string(64, 'k')).ok());
        EXPECT_TRUE(world_.run([this] { return node_.runtime().disk.create_directories("/data"); }).ok());
        options_.data_directory = "/data";
        options_.ports = {data_port({"127.0.0.1", 0})};
        // Tests look into the containers, so these must all run on the main loop.
        options_.containers = GetParam() == 1 ? 2 : 1;
        options_.cache_bytes = 64 << 20;
        options_.journal.file_bytes = 8 << 20;
        options_.loops = &loops_.loops();
        options_.table_engine = keyvalue::make_fake_engine();
    }
    ~TenantTest() override {
        stop();
        world_.run([this] { return users_.close(); });
        if (limits_) world_.run([this] { return limits_->close(); });
    }

    void start_secure() {
        options_.tokens = signed_tokens(authority_, node_.runtime().clock, &users_);
        start();
    }
    // Opens the limits anew, as a new process does.
    void open_limits(const std::string& text) {
        write_limits(text);
        if (limits_) world_.run([this] { return limits_->close(); });
        limits_ = world_.run([this] { return limits::Limits::open(node_.runtime(), "/data.limits"); }).value();
        options_.limits = limits_.get();
    }
    void write_limits(const std::string& text) {
        world_.run([&]() -> Task<void> {
            Disk& disk = node_.runtime().disk;
            const auto file = co_await disk.open("/new", {.mode = OpenMode::kCreateNew});
            EXPECT_TRUE((co_await file.value()->write_at(0, as_bytes(text))).ok());
            EXPECT_TRUE((co_await disk.rename("/new", "/data.limits")).ok());
        });
    }
    void start() {
        store_ = world_.run([this] { return SegmentStore::start(node_.runtime(), options_); }).value();
    }
    void stop() {
        for (Peer& peer : peers_) hang_up(peer);
        if (store_) world_.run([this] { return store_->close(); });
        store_.reset();
    }

    // The peer has ended if the store refused the connection.
    Peer& connect() {
        Peer& peer = peers_.emplace_back();
        peer.client =
            world_.run([this] { return TestClient::connect(client_node_.runtime(), {"store", store_->local().port}); });
        peer.ended = !peer.client;
        world_.spawn([&peer]() -> Task<void> {
            while (!peer.ended) {
                std::optional<wire::Message> message = co_await peer.client->receive();
                if (message) peer.inbox.push_back(std::move(*message));
                peer.ended = !message;
            }
        });
        return peer;
    }
    void hang_up(Peer& peer) {
        if (peer.client) world_.run([&peer] { return peer.client->close(); });
        world_.run_for(10ms);
    }
    bool ends_within(Peer& peer, std::chrono::nanoseconds time) {
        return world_.run_until([&peer] { return peer.ended; }, time);
    }

    template <class Reply>
    Reply next(Peer& peer) {
        world_.run_until([&peer] { return !peer.inbox.empty() || peer.ended; }, 15s);
        if (peer.inbox.empty() || !std::holds_alternative<Reply>(peer.inbox.front())) {
            ADD_FAILURE() << "expected " << wire::to_string(Reply::kType) << ", got "
                          << (peer.inbox.empty() ? "nothing" : wire::to_string(wire::type_of(peer.inbox.front())));
            peer.inbox.clear();
            return {};
        }
        const Reply reply = std::get<Reply>(peer.inbox.front());
        peer.inbox.pop_front();
        return reply;
    }
    template <class Reply, class M>
    Reply call(Peer& peer, const M& message) {
        peer.send(message);
        return next<Reply>(peer);
    }

    std::string token(std::string scope, std::string stream, Permission permission = Permission::kReadUpdate) {
        return authority_.issue("ann", {{std::move(scope), std::move(stream), permission}}).value();
    }
    // Does what a controller does.
    void create(const std::string& segment, bool is_table = false) {
        Peer& peer = connect();
        if (is_table)
            call<wire::SegmentCreated>(peer, wire::CreateTableSegment{1, segment, authority_.node_token()});
        else
            call<wire::SegmentCreated>(peer, wire::CreateSegment{1, segment, 0, 0, authority_.node_token(), 0});
        hang_up(peer);
    }
    std::int64_t length_of(const std::string& segment) {
        ContainerDirectory& directory = store_->directory();
        return directory.find(directory.container_of(segment))->info(segment).length;
    }
    static wire::UpdateTableEntries put(std::string table, std::string token, std::string key, std::size_t bytes) {
        const wire::TableEntry entry{{Bytes::copy_of(key)}, Bytes::copy_of(std::string(bytes, 'v'))};
        return {1, std::move(table), std::move(token), {entry}};
    }

    sim::World world_{1};
    sim::Node& node_ = world_.add_node("store");
    sim::Node& client_node_ = world_.add_node("client");
    sim::SimLoops loops_{world_, node_.runtime(), GetParam() - 1, 1};
    auth::TokenAuthority authority_{node_.runtime().clock, kLife};
    auth::Authenticator users_{node_.runtime(), authority_};
    std::unique_ptr<limits::Limits> limits_;
    SegmentStoreOptions options_;
    std::unique_ptr<SegmentStore> store_;
    std::list<Peer> peers_;
};

}  // namespace millrace::segmentstore
