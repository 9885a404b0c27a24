// SPDX-License-Identifier: Apache-2.0
//
// Runs a second, tiny protocol beside the data port. It is built only from the parts in segmentstore/store.
#include <set>

#include "segmentstore/port/testing/tenant_fixture.h"
#include "segmentstore/store/connection_limits.h"
#include "segmentstore/store/far_handlers.h"
#include "segmentstore/store/shard.h"

namespace millrace::segmentstore {
namespace {

// In both directions, the protocol sends texts with a header of eight bytes.
ByteBuffer text_frame(std::string_view text) {
    ByteBuffer frame;
    frame.append(as_bytes(std::string{0, 0, 0, 120, 0, 0, 0, static_cast<char>(text.size())}));
    frame.append(as_bytes(text));
    return frame;
}

// Creates the segments that its connection names.
class NamingHandler final : public RequestHandler, public ReplyRoom {
public:
    NamingHandler(BackPressure& loop, Outlet& outlet) : loop_{loop}, outlet_{outlet} {}

    void take(ContainerId place, const std::string& name) {
        const auto answer = [this, place, name](Hindrance why) {
            const bool created = why == Hindrance::kNone &&
                                 loop_.containers.find(place)->create(name, {}).status == container::Status::kOk;
            outlet_.send(text_frame(created ? "created" : "refused"));
        };
        if (!held_.has_to_wait(RequestKind::kAdds, place)) return answer(Hindrance::kNone);
        held_.hold(RequestKind::kAdds, place, name.size(), answer, {name});
    }

    void start() override {}
    void stop() override { held_.stop(); }
    void finish() override { stop(); }
    Task<void> close() override { return gate_.close(); }
    bool has_room(RequestKind) const override { return !held_.are_too_many(); }
    Task<bool> wait_for_room(RequestKind kind) override {
        co_await held_.wait_until_fewer();
        co_return has_room(kind);
    }
    Task<void> wait_until_none_held() override { return held_.wait_until_empty(); }
    void forget_throttle_check() override {}
    bool has_reads() const override { return false; }
    void answer_expired_reads() override {}
    bool replies_have_room() const override { return true; }
    Task<Result<void>> room_for_replies() override { co_return ok(); }

private:
    BackPressure& loop_;
    Outlet& outlet_;
    Gate gate_;
    HeldRequests held_{loop_, *this, gate_};
};

class NamingSession final : public ShardSession {
public:
    NamingSession(std::deque<Shard>& shards, Shard& shard, std::unique_ptr<ByteStream> stream)
        : loop_{shard.pressure()},
          connection_{loop_.runtime, std::move(stream)},
          far_{loop_, outlet_, 1024, [&shards](std::size_t loop, Outlet& outlet) -> std::unique_ptr<RequestHandler> {
                   return std::make_unique<NamingHandler>(shards[loop].pressure(), outlet);
               }} {}

    Task<void> run() override {
        for (;;) {
            const auto frames = co_await connection_.receive();
            if (!frames) break;
            for (const auto& frame : *frames) admit(std::string{as_text(frame.payload.view())});
        }
        stop_intake();
        co_await connection_.close();
        co_await gate_.close();
        co_await far_.close();
        co_await near_.close();
    }
    void stop_intake() override {
        limits_.stop();
        near_.stop();
        far_.stop();
    }
    void end_after_drain() override { connection_.shut(Error{ErrorCode::kClosed, "the store closes"}); }

private:
    void admit(const std::string& name) {
        Permit permit;
        if (loop_.tenants != nullptr) {
            auto tenant = limits_.join(name, permit.until);
            if (!tenant) return outlet_.send(text_frame("too many"));
            permit.tenant = std::move(tenant).value();
        }
        const ContainerId place = loop_.containers.container_of(name);
        if (!far_.serve(place)) return near_.take(place, name);
        far_.pass_on({RequestKind::kAdds, place, name.size(),
                      [place, name](RequestHandler& far) { static_cast<NamingHandler&>(far).take(place, name); }});
    }

    BackPressure& loop_;
    transport::Connection connection_;
    Gate gate_;
    DirectOutlet outlet_{connection_, true};
    NamingHandler near_{loop_, outlet_};
    FarHandlers far_;
    ConnectionLimits limits_{loop_, [] {}, near_, gate_};
};

class NamingFactory final : public SessionFactory {
public:
    NamingFactory(std::deque<Shard>& shards, Shard& shard, std::set<std::string>& news)
        : shards_{shards}, shard_{shard}, news_{news} {}

    std::unique_ptr<ShardSession> make_session(std::unique_ptr<ByteStream> stream) override {
        return std::make_unique<NamingSession>(shards_, shard_, std::move(stream));
    }
    bool evict_one() override {
        news_.insert("evict");
        return false;
    }
    void forget(const container::Container& closed) override { news_.insert("forget " + to_string(closed.id())); }
    void redirect_writers(ContainerId container) override { news_.insert("redirect " + to_string(container)); }

private:
    std::deque<Shard>& shards_;
    Shard& shard_;
    std::set<std::string>& news_;
};

class TwoPortsTest : public TenantTest {
protected:
    TwoPortsTest() {
        options_.containers = 4;
        options_.ports.push_back({{"127.0.0.1", 0}, [this](std::deque<Shard>& shards) {
                                      std::vector<std::unique_ptr<SessionFactory>> factories;
                                      for (Shard& shard : shards)
                                          factories.push_back(std::make_unique<NamingFactory>(shards, shard, news_));
                                      return factories;
                                  }});
    }
    ~TwoPortsTest() override {
        stop();
        if (namer_) world_.run([this] { return namer_->close(); });
    }

    void send_name(const std::string& name) {
        if (!namer_) {
            const Runtime runtime = client_node_.runtime();
            auto stream = world_.run(
                [&] { return runtime.network.connect({"store", store_->local_of(1).port}, Deadline::never()); });
            namer_ = std::make_unique<transport::Connection>(runtime, std::move(stream).value());
        }
        namer_->send(text_frame(name));
    }
    std::string answer() {
        const auto frames = world_.run([this] { return namer_->receive(); });
        return frames ? std::string{as_text(frames->at(0).payload.view())} : "ended";
    }
    std::string ask_for(const std::string& name) {
        send_name(name);
        return answer();
    }

    std::set<std::string> news_;  // the calls that the second port's factories got
    std::unique_ptr<transport::Connection> namer_;
};

TEST_P(TwoPortsTest, BothServeTheSameContainers) {
    start();
    EXPECT_NE(store_->local_of(0).port, store_->local_of(1).port);
    Peer& peer = connect();
    for (std::uint32_t n = 0; n < 16; ++n) {
        EXPECT_EQ(ask_for(segment_of(n)), "created");
        EXPECT_TRUE(call<wire::StreamSegmentInfo>(peer, wire::GetStreamSegmentInfo{1, segment_of(n), ""}).exists);
    }
    create(segment_of(16));
    EXPECT_EQ(ask_for(segment_of(16)), "refused");
    stop();
    EXPECT_EQ(answer(), "ended");
}

TEST_P(TwoPortsTest, APausedContainerHoldsTheRequestsOfBoth) {
    start();
    const auto set_paused = [this](bool paused) {
        for (std::uint32_t id = 0; id < options_.containers; ++id) store_->set_paused(ContainerId{id}, paused);
        world_.run_for(10ms);
    };
    Peer& peer = connect();
    set_paused(true);
    peer.send(wire::CreateSegment{1, segment_of(0), 0, 0, "", 0});
    send_name(segment_of(1));
    std::string answered;
    world_.spawn([&]() -> Task<void> {
        const auto frames = co_await namer_->receive();
        answered = frames ? as_text(frames->at(0).payload.view()) : "ended";
    });
    world_.run_for(5s);
    EXPECT_TRUE(peer.inbox.empty());
    EXPECT_EQ(answered, "");
    set_paused(false);
    next<wire::SegmentCreated>(peer);
    EXPECT_TRUE(world_.run_until([&] { return !answered.empty(); }, 1s));
    EXPECT_EQ(answered, "created");
}

TEST_P(TwoPortsTest, BothShareTheLimitOnConnections) {
    options_.connections_max = 1;
    start_secure();
    EXPECT_EQ(ask_for(segment_of(0)), "created");
    EXPECT_TRUE(connect().ended);
    EXPECT_TRUE(news_.contains("evict"));
}

TEST_P(TwoPortsTest, BothShareTheLimitsOfAScope) {
    open_limits("scope connections=1");
    start();
    call<wire::NoSuchSegment>(connect(), wire::ReadSegment{segment_of(0), 0, 100, "", 1});
    EXPECT_EQ(ask_for(segment_of(0)), "too many");
    EXPECT_EQ(ask_for("other/stream/0.#epoch.0"), "created");
}

TEST_P(TwoPortsTest, BothLearnThatAContainerHasLeft) {
    start();
    store_->redirect(ContainerId{3});
    world_.run_for(5s);
    EXPECT_THAT(news_, ::testing::ElementsAre("forget 3", "redirect 3"));
}

TEST_P(TwoPortsTest, ASecondPortInUseEndsTheStartAndFreesTheFirst) {
    options_.ports[0].listen.port = options_.ports[1].listen.port = 7000;
    const auto failed = world_.run([this] { return SegmentStore::start(node_.runtime(), options_); });
    ASSERT_FALSE(failed.ok());
    EXPECT_TRUE(failed.error().is(ErrorCode::kInUse)) << failed.error().to_string();
    options_.ports[1].listen.port = 7001;
    start();
    EXPECT_EQ(ask_for(segment_of(0)), "created");
}

INSTANTIATE_TEST_SUITE_P(Loops, TwoPortsTest, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::segmentstore
