// SPDX-License-Identifier: Apache-2.0
//
// The real client against fake bookies that speak real frames, all in a simulated world.
#include "segmentstore/log/ledger/bookies.h"

#include <gtest/gtest.h>

#include <array>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/binary.h"
#include "common/metadata/testing/memory_metadata_store.h"
#include "common/metadata/testing/one_session.h"
#include "common/sim/world.h"
#include "segmentstore/log/bookie_protocol/service_info.h"
#include "segmentstore/log/ledger/bookie_connection.h"
#include "segmentstore/log/ledger/testing/bookies_conformance.h"
#include "segmentstore/log/ledger/testing/fake_bookie_server.h"
#include "tests/sim/seeded_test.h"

namespace millrace::ledger::testing {
namespace {

using namespace std::chrono_literals;

constexpr std::uint16_t kPort = 3181;

class SimBookies final : public BookiesHarness {
public:
    explicit SimBookies(std::uint64_t seed) : world_{seed} {
        for (const char* path : {"/bookkeeper", "/bookkeeper/available", "/bookkeeper/available/readonly"})
            create(path, "");
        for (const char* id : {"b1", "b2", "b3"}) {
            Server& server = servers_[id];
            server.node = &world_.add_node(std::string{id} + "-host");
            server.bookie = std::make_shared<FakeBookie>(id, world_.clock(), world_.fork_seed());
            start(server);
            create(std::string{"/bookkeeper/available/"} + id,
                   bookkeeper::encode_service_info({server.node->name(), kPort}));
        }
    }
    ~SimBookies() override {
        for (const auto& [password, bookies] : processes_) run([&] { return bookies->close(); });
        for (const auto& [id, server] : servers_) run([&] { return server.server->close(); });
    }

    void run(UniqueFunction<Task<void>()> body) override { world_.run(std::move(body)); }
    Executor executor() override { return world_.executor(); }
    Clock& clock() override { return world_.clock(); }
    Bookies& with_password(const std::string& password) override {
        auto& bookies = processes_[password];
        if (!bookies) {
            bookies = make_bookies(client_.runtime(), sessions_, password);
            MR_CHECK(world_.run_until([&] { return bookies->writable().size() == 3; }, 10s));
        }
        return *bookies;
    }
    LedgerId new_ledger() override { return LedgerId{++last_ledger_}; }
    void kill_and_start(const BookieId& bookie) override {
        Server& server = servers_.at(bookie);
        server.bookie->stop();
        server.node->kill();
        run([&] { return server.server->close(); });
        server.bookie->start();
        start(server);
        world_.run_for(5s);
    }
    bool make_read_only(const BookieId& bookie) override {
        of(bookie).trouble().read_only = true;
        return true;
    }

    FakeBookie& of(const BookieId& bookie) { return *servers_.at(bookie).bookie; }
    FakeBookieServer& server(const BookieId& bookie) { return *servers_.at(bookie).server; }
    sim::World& world() { return world_; }
    sim::Node& client() { return client_; }
    metadata::OneSession& sessions() { return sessions_; }
    metadata::MemoryMetadataStore& store() { return *store_; }
    void create(std::string path, std::string value) {
        MR_CHECK(world_.run([&] { return store_->create(path, value); }).ok());
    }
    void remove(std::string path) {
        MR_CHECK(world_.run([&] { return store_->remove(path); }).ok());
    }

private:
    struct Server {
        sim::Node* node = nullptr;
        std::shared_ptr<FakeBookie> bookie;
        std::unique_ptr<FakeBookieServer> server;
    };

    void start(Server& server) {
        server.server = std::make_unique<FakeBookieServer>(server.node->runtime(), server.bookie);
        MR_CHECK(world_.run([&] { return server.server->listen({"0.0.0.0", kPort}); }).ok());
    }

    sim::World world_;
    sim::Node& client_ = world_.add_node("client");
    std::shared_ptr<metadata::MemoryMetadataStore> store_ =
        std::make_shared<metadata::MemoryMetadataStore>(world_.clock());
    metadata::OneSession sessions_{store_};
    std::map<BookieId, Server> servers_;
    std::map<std::string, std::unique_ptr<Bookies>> processes_;
    std::int64_t last_ledger_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Simulated, BookiesConformance,
                         ::testing::Values(BookiesFactory{"fake", [] { return std::make_unique<SimBookies>(1); }}),
                         bookies_factory_name);

std::vector<Bytes> encoded(std::int64_t id, std::size_t size = 10) {
    return encode_entry({LedgerId{1}, EntryId{id}, kNoEntry, 1, {Bytes{ByteBuffer(size, std::byte{7})}}});
}

class BookiesTest : public ::testing::Test {
protected:
    Result<std::shared_ptr<BookieConnection>> connect(const std::string& id, std::chrono::nanoseconds limit = 20s) {
        return harness_.world().run([this, id, limit]() -> Task<Result<std::shared_ptr<BookieConnection>>> {
            co_return co_await bookies_.connect(id, Deadline::after(harness_.clock(), limit));
        });
    }
    Result<void> add(const std::shared_ptr<BookieConnection>& to, std::int64_t id) {
        return harness_.world().run([to, id] { return to->add(LedgerId{1}, EntryId{id}, encoded(id)); });
    }

    SimBookies harness_{1};
    Bookies& bookies_ = harness_.with_password("");
};

TEST_F(BookiesTest, FollowTheList) {
    EXPECT_EQ(bookies_.writable(), (std::vector<BookieId>{"b1", "b2", "b3"}));
    harness_.remove("/bookkeeper/available/b2");
    harness_.create("/bookkeeper/available/b4", "");
    harness_.world().run_for(1s);
    EXPECT_EQ(bookies_.writable(), (std::vector<BookieId>{"b1", "b3", "b4"}));

    // The next session continues where the last one ended.
    auto next = std::make_shared<metadata::MemoryMetadataStore>(harness_.world().clock());
    for (const char* path : {"/bookkeeper", "/bookkeeper/available", "/bookkeeper/available/b9"}) {
        ASSERT_TRUE(harness_.world().run([&] { return next->create(path, ""); }));
    }
    harness_.sessions().replace(next);
    harness_.store().expire();
    harness_.world().run_for(2s);
    EXPECT_EQ(bookies_.writable(), (std::vector<BookieId>{"b9"}));
}

TEST_F(BookiesTest, ReadOnlyOnesCanBeReached) {
    harness_.remove("/bookkeeper/available/b1");
    harness_.create("/bookkeeper/available/readonly/b1", bookkeeper::encode_service_info({"b1-host", kPort}));
    EXPECT_TRUE(connect("b1"));
}

TEST_F(BookiesTest, KnownAddressesServeWhileZooKeeperIsAway) {
    const auto first = connect("b1");
    ASSERT_TRUE(first);
    harness_.store().cut_off(true);
    (*first)->close();
    EXPECT_TRUE(connect("b1"));
    const auto refused = connect("b2", 1s);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().detail().find("the address of bookie b2 is not known"), std::string::npos)
        << refused.error().detail();
}

TEST_F(BookiesTest, ABookieMayMove) {
    ASSERT_TRUE(connect("b1"));
    (*connect("b1"))->close();
    harness_.remove("/bookkeeper/available/b1");
    harness_.create("/bookkeeper/available/b1", bookkeeper::encode_service_info({"nowhere", kPort}));
    const auto refused = connect("b1", 1s);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().detail().find("nowhere"), std::string::npos) << refused.error().detail();
}

TEST_F(BookiesTest, ConcurrentCallersShareAConnection) {
    auto made = std::make_shared<std::vector<std::shared_ptr<BookieConnection>>>();
    for (int i = 0; i < 5; ++i) {
        harness_.world().spawn([this, made]() -> Task<void> {
            made->push_back(*co_await bookies_.connect("b1", Deadline::after(harness_.clock(), 5s)));
        });
    }
    ASSERT_TRUE(harness_.world().run_until([&] { return made->size() == 5; }, 5s));
    for (const auto& one : *made) EXPECT_EQ(one, made->front());
}

TEST_F(BookiesTest, ASilentBookieEndsItsConnection) {
    const auto to = *connect("b1");
    ASSERT_TRUE(add(to, 0));
    harness_.of("b1").trouble().silent = true;
    const MonotonicTime before = harness_.world().now();
    const auto added = add(to, 1);
    ASSERT_FALSE(added);
    EXPECT_TRUE(added.error().is(ErrorCode::kUnavailable));
    EXPECT_EQ(added.error().fate(), Fate::kUnknown);
    EXPECT_NE(added.error().detail().find("not answered for 5 s"), std::string::npos) << added.error().detail();
    EXPECT_GE(harness_.world().now() - before, kAnswerLimit);
    EXPECT_LT(harness_.world().now() - before, kAnswerLimit + 10ms);
    EXPECT_FALSE(to->is_open());
}

TEST_F(BookiesTest, AStandstillOfOursIsNoSilenceOfTheirs) {
    const auto to = *connect("b1");
    ASSERT_TRUE(add(to, 0));
    auto added = std::make_shared<Result<void>>();
    auto ended = std::make_shared<bool>(false);
    harness_.world().spawn_on(harness_.client(), [to, added, ended]() -> Task<void> {
        *added = co_await to->add(LedgerId{1}, EntryId{1}, encoded(1));
        *ended = true;
    });
    harness_.world().run_for(50us);
    harness_.client().pause();
    harness_.world().run_for(10s);
    EXPECT_FALSE(*ended);
    harness_.client().resume();
    ASSERT_TRUE(harness_.world().run_until([ended] { return *ended; }, 10s));
    EXPECT_TRUE(*added) << added->error().to_string();
}

TEST_F(BookiesTest, BusyBookiesAreAskedAgain) {
    const auto to = *connect("b1");
    harness_.of("b1").trouble().too_busy_one_in = 2;
    for (std::int64_t id = 0; id < 30; ++id) ASSERT_TRUE(add(to, id));
    harness_.of("b1").trouble().too_busy_one_in = 1;
    EXPECT_TRUE(add(to, 30).error().is(ErrorCode::kUnavailable));
}

TEST_F(BookiesTest, ClosingEndsEveryCall) {
    const auto to = *connect("b1");
    harness_.of("b1").trouble().silent = true;
    auto ended = std::make_shared<int>(0);
    for (int i = 0; i < 3; ++i) {
        harness_.world().spawn([to, ended]() -> Task<void> {
            EXPECT_TRUE(
                (co_await to->add(LedgerId{1}, EntryId{0}, encoded(0, 500'000))).error().is(ErrorCode::kUnavailable));
            ++*ended;
        });
    }
    harness_.world().run_for(100ms);
    harness_.run([this] { return bookies_.close(); });
    harness_.world().run_for(0s);
    EXPECT_EQ(*ended, 3);
    EXPECT_TRUE(connect("b1").error().is(ErrorCode::kClosed));
    EXPECT_TRUE(add(to, 1).error().is(ErrorCode::kUnavailable));
}

// A bookie that answers a request with these bytes.
class StrangeAnswer : public BookiesTest {
protected:
    std::string reason_after(ByteBuffer answer) {
        sim::Node& host = harness_.world().add_node("strange");
        auto listener = std::make_shared<std::unique_ptr<Listener>>();
        *listener = std::move(*harness_.world().run([&] { return host.runtime().network.listen({"0.0.0.0", kPort}); }));
        harness_.world().spawn([listener, answer]() -> Task<void> {
            const auto stream = std::move(*co_await (*listener)->accept());
            std::array<std::byte, 200> request;
            (void)co_await stream->read_some(request);
            const std::array<ByteView, 1> pieces{answer.view()};
            (void)co_await stream->write(pieces);
            while (true) {
                const auto count = co_await stream->read_some(request);
                if (!count || *count == 0) break;
            }
        });
        harness_.create("/bookkeeper/available/strange", bookkeeper::encode_service_info({"strange", kPort}));
        const auto to = *connect("strange");
        const auto added = add(to, 0);
        EXPECT_FALSE(to->is_open());
        harness_.world().run_for(5s);
        return added ? "ok" : added.error().detail();
    }
    static ByteBuffer response(std::uint64_t transaction, bookkeeper::Operation operation) {
        return encode_head(
            bookkeeper::Response{operation, transaction, bookkeeper::Status::kOk, LedgerId{1}, EntryId{0}, {}});
    }
};

TEST_F(StrangeAnswer, TooLarge) {
    EXPECT_NE(reason_after(from_hex("00500001")).find("announced a response of 5242881 bytes"), std::string::npos);
}
TEST_F(StrangeAnswer, Damaged) {
    EXPECT_NE(reason_after(from_hex("00000002 0a7f")).find("damaged response"), std::string::npos);
}
TEST_F(StrangeAnswer, ToAnotherRequest) {
    EXPECT_NE(reason_after(response(77, bookkeeper::Operation::kAddEntry)).find("answered request 77"),
              std::string::npos);
}
TEST_F(StrangeAnswer, ToAnotherOperation) {
    EXPECT_NE(reason_after(response(1, bookkeeper::Operation::kReadEntry)).find("answered request 1"),
              std::string::npos);
}

// Goal: whatever the network does, a call ends, and what was acknowledged is there.
// Method: adds and reads of all sizes through connections that break and go silent, with bookies that restart.
class BookieCalls : public sim::SeededTest {};

TEST_P(BookieCalls, EndAndTellTheTruth) {
    SimBookies harness{seed()};
    sim::World& world = harness.world();
    Bookies& bookies = harness.with_password("x");
    FakeBookie& bookie = harness.of("b1");
    auto& network = world.network().options();
    network.break_one_in = world.random().one_in(2) ? 40 : 0;
    network.silence_one_in = world.random().one_in(4) ? 100 : 0;
    bookie.trouble().too_busy_one_in = world.random().one_in(4) ? 5 : 0;
    bookie.trouble().io_error_one_in = world.random().one_in(4) ? 10 : 0;

    constexpr std::int64_t kEntries = 150;
    auto acknowledged = std::make_shared<std::vector<bool>>(kEntries);
    auto ended = std::make_shared<std::int64_t>(0);
    for (std::int64_t id = 0; id < kEntries; ++id) {
        const std::size_t size =
            world.random().one_in(30) ? world.random().between(1, 200'000) : world.random().between(1, 3000);
        const std::chrono::nanoseconds begin{world.random().between(0, 3'000'000'000)};
        world.spawn([&, acknowledged, ended, id, size, begin]() -> Task<void> {
            co_await sleep_for(world.clock(), begin);
            const auto to = co_await bookies.connect("b1", Deadline::after(world.clock(), 10s));
            if (to) {
                const auto added = co_await (*to)->add(LedgerId{1}, EntryId{id}, encoded(id, size));
                (*acknowledged)[static_cast<std::size_t>(id)] = added.ok();
                if (added) {
                    const auto found = co_await (*to)->read(LedgerId{1}, EntryId{id}, Fence::kNo);
                    if (found)
                        EXPECT_EQ(found->payload_bytes(), size);
                    else
                        EXPECT_TRUE(found.error().is(ErrorCode::kUnavailable)) << found.error().to_string();
                }
            }
            ++*ended;
        });
    }
    const bool dies = world.random().one_in(2);
    if (dies) {
        world.run_for(std::chrono::nanoseconds{world.random().between(0, 3'000'000'000)});
        harness.kill_and_start("b1");
    }
    EXPECT_TRUE(world.run_until([&] { return *ended == kEntries; }, 5min)) << world.blocked_tasks();
    for (std::int64_t id = 0; id < kEntries; ++id) {
        if ((*acknowledged)[static_cast<std::size_t>(id)]) {
            EXPECT_FALSE(bookie.entry(LedgerId{1}, EntryId{id}).empty()) << id;
        }
    }
    EXPECT_EQ(bookie.rewritten(), 0u);
}

// A bookie that sends nonsense ends its connections, and no call hangs. What a call returns for an entry is that entry.
TEST_P(BookieCalls, SurviveNonsense) {
    SimBookies harness{seed()};
    sim::World& world = harness.world();
    Bookies& bookies = harness.with_password("x");
    const auto add_and_read = [&](std::int64_t id) -> Task<void> {
        const auto to = co_await bookies.connect("b1", Deadline::after(world.clock(), 10s));
        if (!to) co_return;
        (void)co_await (*to)->add(LedgerId{1}, EntryId{id}, encoded(id, static_cast<std::size_t>(id) * 50));
        const auto found = co_await (*to)->read(LedgerId{1}, EntryId{id}, Fence::kNo);
        if (found) EXPECT_EQ(found->payload_bytes(), static_cast<std::size_t>(id) * 50);
    };
    harness.server("b1").damage_responses(3);
    auto ended = std::make_shared<int>(0);
    for (int writer = 0; writer < 4; ++writer) {
        world.spawn([&, ended, writer]() -> Task<void> {
            for (std::int64_t id = 1; id < 100; ++id) co_await add_and_read(id * 4 + writer);
            ++*ended;
        });
    }
    EXPECT_TRUE(world.run_until([&] { return *ended == 4; }, 1h)) << world.blocked_tasks();
}

INSTANTIATE_TEST_SUITE_P(Seeds, BookieCalls, sim::seeds(8), sim::seed_name);

}  // namespace
}  // namespace millrace::ledger::testing
