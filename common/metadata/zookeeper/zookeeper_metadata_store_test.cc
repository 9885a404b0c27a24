// SPDX-License-Identifier: Apache-2.0
//
// Tests the store against Debian's ZooKeeper servers, which the test starts on a loopback address. A proxy in front of
// each session drops connections, requests and replies. If the server is not installed, only the pure parts are tested.
#include "common/metadata/zookeeper/zookeeper_metadata_store.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdio>
#include <fstream>
#include <future>
#include <mutex>
#include <thread>

#include "common/metadata/settled_store.h"
#include "common/metadata/testing/conformance.h"
#include "common/metadata/testing/version_wrap.h"
#include "common/metadata/zookeeper/library_log.h"
#include "common/metadata/zookeeper/node_names.h"
#include "common/metadata/zookeeper/server_version.h"
#include "common/metadata/zookeeper/testing/connection_proxy.h"
#include "common/metadata/zookeeper/testing/real_server.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"
#include "common/runtime/gate.h"
#include "common/runtime/with_network.h"
#include "common/sim/world.h"
#include "common/telemetry/log.h"

namespace millrace::metadata {
namespace {

using Opened = Result<std::unique_ptr<ZooKeeperMetadataStore>>;
using std::chrono::milliseconds;
using std::chrono::seconds;

// Ensembles of one or three servers, started on first use and shared by all tests.
class Ensembles : public testing::Environment {
public:
    struct Ensemble {
        explicit Ensemble(std::size_t count) : servers{count}, log{servers.transactions()} {}
        RealServers servers;
        TransactionLog log;
    };
    static Ensemble& get(std::size_t servers) {
        std::unique_ptr<Ensemble>& ensemble = running_[servers];
        if (!ensemble) ensemble = std::make_unique<Ensemble>(servers);
        return *ensemble;
    }
    // Use few seeds, because each takes up to a second.
    void SetUp() override { ::setenv("MILLRACE_SEEDS", "10", 0); }
    void TearDown() override { running_.clear(); }

private:
    static inline std::map<std::size_t, std::unique_ptr<Ensemble>> running_;
};
testing::Environment* const kEnsembles = testing::AddGlobalTestEnvironment(new Ensembles);

// Each harness uses its own path on the server, and each session has its own connection.
class ZooKeeperHarness final : public ConformanceHarness {
public:
    explicit ZooKeeperHarness(std::uint64_t seed, std::size_t servers = 1)
        : ensemble_{Ensembles::get(servers)}, seed_{seed}, name_{"test" + std::to_string(++last_)} {
        runtime_.start_thread("mr-test");
        run([this]() -> Task<void> { store_ = co_await open(seconds{10}); });
        if (store_ == nullptr) std::fprintf(stderr, "%s\n", ensemble_.servers.output().c_str());
        MR_CHECK(store_ != nullptr);
    }
    ~ZooKeeperHarness() override {
        run([this]() -> Task<void> {
            for (Session& session : sessions_) {
                co_await session.store->close();
                co_await session.proxy->close();
            }
        });
    }

    MetadataStore& store() override { return *store_; }
    Executor executor() override { return runtime_.executor(); }
    Clock& clock() override { return runtime_.bundle().clock; }
    void run(UniqueFunction<Task<void>()> body) override {
        block_on(runtime_.executor(), [&body]() -> Task<bool> {
            co_await body();
            co_return true;
        });
    }
    bool reopen() override {
        run([this]() -> Task<void> {
            co_await store_->close();
            store_ = co_await open(seconds{10});
        });
        return store_ != nullptr;
    }

    bool has_sessions() const override { return true; }
    Task<MetadataStore*> open_session() override { co_return co_await open(seconds{4}); }
    Task<void> end_session(MetadataStore& store, bool orderly) override {
        if (orderly) {
            co_await static_cast<ZooKeeperMetadataStore&>(store).close();
            co_return;
        }
        co_await proxy(store).end_session();
        proxy(store).cut();
    }
    void trouble() override {
        SeededRandom random{seed_};
        constexpr std::uint32_t kCuts[] = {0, 60, 120};
        constexpr std::uint32_t kDelays[] = {0, 4, 20};
        trouble_ = {.cut_one_in = kCuts[random.between(0, 3)], .delay_one_in = kDelays[random.between(0, 3)]};
        for (Session& session : sessions_) session.proxy->trouble() = trouble_;
    }
    void calm() override {
        // Keep the faults on until the last session has finished.
        if (++calm_ < 3) return;
        trouble_ = {};
        for (Session& session : sessions_) session.proxy->trouble() = trouble_;
    }
    std::optional<ChangeId> applied(Nonce nonce) const override { return ensemble_.log.applied(nonce); }
    std::optional<ChangeId> ended(SessionId session) const override { return ensemble_.log.ended(session); }

    // ---- For the tests below ----

    Task<ZooKeeperMetadataStore*> open(milliseconds session_timeout) {
        Session session;
        session.proxy = std::make_unique<ConnectionProxy>(runtime_.bundle(), ensemble_.servers.endpoints());
        co_await session.proxy->open();
        session.proxy->trouble() = trouble_;
        Opened opened = co_await ZooKeeperMetadataStore::open(
            runtime_.bundle(), options(session.proxy->local(), session_timeout), Deadline::after(clock(), seconds{60}));
        if (!opened) {
            ADD_FAILURE() << opened.error().to_string();
            co_await session.proxy->close();
            co_return nullptr;
        }
        session.store = std::move(*opened);
        sessions_.push_back(std::move(session));
        co_return sessions_.back().store.get();
    }
    ZooKeeperOptions options(Endpoint server, milliseconds session_timeout = seconds{10}) const {
        return {.address = {{std::move(server)}, "/" + name_ + "/cluster"},
                .ledgers = "/" + name_ + "/ledgers",
                .session_timeout = session_timeout};
    }
    ConnectionProxy& proxy(const MetadataStore& store) {
        for (Session& session : sessions_) {
            if (session.store.get() == &store) return *session.proxy;
        }
        MR_CHECK(false);
        std::abort();
    }
    Runtime runtime() { return runtime_.bundle(); }

private:
    struct Session {
        std::unique_ptr<ConnectionProxy> proxy;
        std::unique_ptr<ZooKeeperMetadataStore> store;
    };

    static inline int last_ = 0;
    Ensembles::Ensemble& ensemble_;
    const std::uint64_t seed_;
    const std::string name_;
    AsioRuntime runtime_;
    std::list<Session> sessions_;
    ZooKeeperMetadataStore* store_ = nullptr;
    ConnectionProxy::Trouble trouble_;
    int calm_ = 0;
};

std::vector<HarnessFactory> real(std::size_t servers) {
    if (!RealServers::are_installed()) return {};
    return {{"On" + std::to_string(servers),
             [servers](std::uint64_t seed) { return std::make_unique<ZooKeeperHarness>(seed, servers); }}};
}

GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(MetadataConformance);
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(MetadataHistories);
INSTANTIATE_TEST_SUITE_P(Real, MetadataConformance, testing::ValuesIn(real(1)), factory_name);
// With MILLRACE_ZOOKEEPER_SERVERS=3, sessions move between servers. Three servers take longer to start.
INSTANTIATE_TEST_SUITE_P(Real, MetadataHistories,
                         testing::ValuesIn(real(sim::number_from_environment("MILLRACE_ZOOKEEPER_SERVERS", 1))),
                         factory_name);

class ZooKeeperStore : public testing::Test {
protected:
    void SetUp() override {
        if (!RealServers::are_installed())
            GTEST_SKIP() << "there is no ZooKeeper server here; scripts/install-tests.sh installs one";
        harness_ = std::make_unique<ZooKeeperHarness>(1);
    }
    ZooKeeperHarness& harness() { return *harness_; }
    MetadataStore& store() { return harness_->store(); }
    ConnectionProxy& proxy() { return harness_->proxy(store()); }
    RealServers& servers() { return Ensembles::get(1).servers; }
    void run(UniqueFunction<Task<void>()> body) { harness_->run(std::move(body)); }
    // A generous deadline for events that are immediate on an idle machine.
    Deadline soon() { return Deadline::after(harness_->clock(), seconds{60}); }

    Task<void> reach(MetadataStore& store, SessionState state) {
        const Deadline deadline = soon();
        while (store.state() != state && !deadline.passed(harness_->clock())) {
            co_await store.state_changed(store.state(), deadline);
        }
        EXPECT_EQ(store.state(), state);
    }

private:
    std::unique_ptr<ZooKeeperHarness> harness_;
};

TEST_F(ZooKeeperStore, TellsTheFateOfWritesWhoseReplyWasLost) {
    run([this]() -> Task<void> {
        MetadataStore* const other = co_await harness().open_session();
        for (const bool arrives : {true, false}) {
            const std::string path = arrives ? "/arrives" : "/lost";
            if (arrives)
                proxy().lose_replies(true);
            else
                proxy().lose_requests(true);
            const Nonce nonce = store().new_nonce();
            auto result = std::make_shared<OneShot<Result<ChangeId>>>();
            // Create the node in advance: a create under test would first read its parent.
            EXPECT_TRUE((co_await other->create(path, "")).ok());
            auto changed = std::make_shared<OneShot<bool>>();
            EXPECT_TRUE(
                (co_await other->get(path, {Freshness::kSession, [changed](const WatchEvent&) { changed->set(true); }}))
                    .ok());
            spawn(harness().executor(), [this, path, nonce, result]() -> Task<void> {
                std::vector<Operation> operations;
                operations.emplace_back(Set{path, "1"});
                result->set(co_await store().multi(std::move(operations), nonce));
            });
            if (arrives)
                co_await changed->wait();
            else
                co_await yield();
            proxy().cut();
            const Result<ChangeId> unheard = co_await result->wait();
            EXPECT_FALSE(unheard.ok());
            if (unheard.ok()) co_return;
            EXPECT_TRUE(unheard.error().is(ErrorCode::kUnavailable)) << unheard.error().to_string();
            EXPECT_EQ(unheard.error().fate(), Fate::kUnknown);
            proxy().lose_replies(false);
            proxy().lose_requests(false);
            const auto fate = co_await settle(store(), harness().clock(), nonce, soon());
            EXPECT_TRUE(fate.ok()) << fate.error().to_string();
            const Result<Node> node = co_await other->get(path, {Freshness::kLatest, {}});
            EXPECT_EQ(node->value, arrives ? "1" : "");
            if (fate.ok() && arrives) EXPECT_EQ(*fate, node->stat.changed);
            if (fate.ok() && !arrives) EXPECT_FALSE(fate->has_value());
        }
    });
}

TEST_F(ZooKeeperStore, WatchesTellOfWhatHappenedWhileThereWasNoConnection) {
    run([this]() -> Task<void> {
        MetadataStore* const other = co_await harness().open_session();
        for (const char* path : {"/a", "/b", "/c"}) EXPECT_TRUE((co_await other->create(path, "")).ok());
        auto told = std::make_shared<Names>();
        const auto watcher = [told](const char* what) {
            return [told, what](const WatchEvent& event) {
                told->push_back(std::string{what} + " " + std::string{to_string(event.kind)} + " " + event.path);
            };
        };
        EXPECT_TRUE((co_await store().get("/a", {Freshness::kLatest, watcher("get")})).ok());
        EXPECT_TRUE((co_await store().get("/b", {Freshness::kSession, watcher("get")})).ok());
        EXPECT_TRUE((co_await store().get("/c", {Freshness::kSession, watcher("get")})).ok());
        EXPECT_TRUE((co_await store().stat("/d", {Freshness::kSession, watcher("stat")})).ok());
        EXPECT_TRUE((co_await store().stat("/e", {Freshness::kSession, watcher("stat")})).ok());
        EXPECT_TRUE((co_await store().children("/", {Freshness::kSession, watcher("children")})).ok());
        proxy().refuse(true);
        proxy().cut();
        co_await reach(store(), SessionState::kSuspended);
        EXPECT_TRUE((co_await other->set("/a", "1", kAnyVersion)).ok());
        EXPECT_TRUE((co_await other->remove("/b")).ok());
        EXPECT_TRUE((co_await other->create("/d", "")).ok());
        EXPECT_TRUE((co_await other->create("/e", "")).ok());
        EXPECT_TRUE((co_await other->remove("/e")).ok());
        EXPECT_EQ(told->size(), 0u);
        proxy().refuse(false);
        co_await reach(store(), SessionState::kConnected);
        EXPECT_TRUE((co_await store().get("/a", {Freshness::kLatest, {}})).ok());
        std::sort(told->begin(), told->end());
        EXPECT_EQ(*told, (Names{"children children-changed /", "get changed /a", "get deleted /b", "stat created /d"}));
        // The watch that did not fire is still set.
        EXPECT_TRUE((co_await other->set("/c", "1", kAnyVersion)).ok());
        EXPECT_TRUE((co_await store().get("/c", {Freshness::kLatest, {}})).ok());
        EXPECT_EQ(told->back(), "get changed /c");
    });
}

TEST_F(ZooKeeperStore, ASessionThatTheServerDoesNotHearExpires) {
    run([this]() -> Task<void> {
        ZooKeeperMetadataStore* const silent = co_await harness().open(seconds{4});
        EXPECT_TRUE((co_await silent->create("/live", "", Lifetime::kEphemeral)).ok());
        auto gone = std::make_shared<OneShot<WatchEvent>>();
        auto lost = std::make_shared<OneShot<WatchEvent>>();
        const auto found = co_await store().stat(
            "/live", {Freshness::kLatest, [gone](WatchEvent event) { gone->set(std::move(event)); }});
        EXPECT_TRUE(found.ok() && found->has_value());
        EXPECT_TRUE((co_await silent->get(
                         "/", {Freshness::kSession, [lost](WatchEvent event) { lost->set(std::move(event)); }}))
                        .ok());
        harness().proxy(*silent).refuse(true);
        harness().proxy(*silent).cut();
        EXPECT_EQ((co_await gone->wait()).kind, EventKind::kDeleted);
        EXPECT_EQ(silent->state(), SessionState::kSuspended) << "nobody can have told it";
        harness().proxy(*silent).refuse(false);
        EXPECT_EQ((co_await lost->wait()).kind, EventKind::kSessionLost);
        EXPECT_EQ(silent->state(), SessionState::kExpired);
        EXPECT_EQ((co_await silent->create("/b", "")).error().code(), ErrorCode::kClosed);
    });
}

// Asks the kernel, which knows before any event loop does.
bool is_connected_to(const Endpoint& server) {
    std::array<char, 16> port{};
    std::snprintf(port.data(), port.size(), ":%04X 01", static_cast<unsigned>(server.port));
    std::ifstream connections{"/proc/self/net/tcp"};
    for (std::string line; std::getline(connections, line);) {
        if (line.find(port.data()) != std::string::npos) return true;
    }
    return false;
}

TEST_F(ZooKeeperStore, ACallThatMeetsABreakingConnectionEndsBeforeTheNextOne) {
    run([this]() -> Task<void> {
        // With this session timeout, the ZooKeeper client on its own would wait for up to 40 s.
        ZooKeeperMetadataStore* const patient = co_await harness().open(seconds{60});
        ConnectionProxy& proxy = harness().proxy(*patient);
        proxy.lose_replies(true);
        proxy.cut();
        // Block this thread, so that the store makes its call before it learns of the disconnect.
        const Deadline deadline = soon();
        while (!is_connected_to(proxy.local()) && !deadline.passed(harness().clock())) std::this_thread::yield();
        EXPECT_EQ(patient->state(), SessionState::kConnected);
        const auto late = std::make_shared<bool>(false);
        spawn(harness().executor(), [this, late]() -> Task<void> {
            co_await sleep_for(harness().clock(), seconds{4});
            *late = true;
        });
        const Result<Node> met = co_await patient->get("/");
        EXPECT_TRUE(!met.ok() && met.error().is(ErrorCode::kUnavailable));
        EXPECT_FALSE(*late);
        EXPECT_EQ(patient->state(), SessionState::kSuspended);
        proxy.lose_replies(false);
        proxy.cut();
        co_await reach(*patient, SessionState::kConnected);
        EXPECT_TRUE((co_await patient->get("/")).ok());
    });
}

TEST_F(ZooKeeperStore, GoesOnWhenAKilledServerIsBack) {
    auto told = std::make_shared<OneShot<WatchEvent>>();
    run([this, told]() -> Task<void> {
        EXPECT_TRUE((co_await store().create("/a", "0")).ok());
        EXPECT_TRUE((co_await store().create("/live", "", Lifetime::kEphemeral)).ok());
        EXPECT_TRUE((co_await store().get(
                         "/a", {Freshness::kSession, [told](WatchEvent event) { told->set(std::move(event)); }}))
                        .ok());
    });
    servers().kill();
    run([this]() -> Task<void> {
        co_await reach(store(), SessionState::kSuspended);
        const Result<Node> read = co_await store().get("/a");
        EXPECT_FALSE(read.ok());
        if (read.ok()) co_return;
        EXPECT_TRUE(read.error().is(ErrorCode::kUnavailable));
        const std::string& detail = read.error().detail();
        EXPECT_TRUE(detail.starts_with("ZooKeeper at " + proxy().local().to_string() + " has been unreachable for "))
            << detail;
        const Result<ChangeId> write = co_await store().set("/a", "1", kAnyVersion);
        EXPECT_EQ(write.error().fate(), Fate::kNotApplied) << "it was never sent";
    });
    servers().start();
    run([this, told]() -> Task<void> {
        SettledStore settled{store(), harness().clock(), seconds{60}};
        const Result<ChangeId> written = co_await settled.set("/a", "1", Version{0});
        EXPECT_TRUE(written.ok()) << written.error().to_string();
        EXPECT_EQ((co_await told->wait()).kind, EventKind::kChanged);
        EXPECT_EQ((co_await store().stat("/live"))->value().ephemeral_owner, store().session());
    });
}

TEST_F(ZooKeeperStore, ComparesAndSetsWhereVersionsWrap) {
    const std::string cluster = harness().options({}).address.path;
    run([this]() -> Task<void> {
        EXPECT_TRUE((co_await store().create("/parent", "")).ok());
        for (const Version version : kVersionsNearEdges)
            EXPECT_TRUE((co_await store().create("/" + to_string(version), "")).ok());
    });
    servers().kill();
    for (const Version version : kVersionsNearEdges)
        servers().set_version(cluster + "/" + to_string(version), "0", version);
    servers().create_last_child(cluster + "/parent/a");
    run([this] { return reach(store(), SessionState::kSuspended); });
    servers().start();
    run([this]() -> Task<void> {
        co_await reach(store(), SessionState::kConnected);
        for (const Version version : kVersionsNearEdges) {
            const std::string path = "/" + to_string(version);
            EXPECT_EQ((co_await store().get(path))->stat.version, version);
            co_await expect_compare_and_set(store(), path);
        }
        auto told = std::make_shared<OneShot<WatchEvent>>();
        const Result<Names> before = co_await store().children(
            "/parent", {Freshness::kLatest, [told](WatchEvent event) { told->set(std::move(event)); }});
        EXPECT_EQ(*before, Names{"a"});
        for (const char* path : {"/parent/b", "/parent/c"}) EXPECT_TRUE((co_await store().create(path, "")).ok());
        EXPECT_TRUE(told->is_set());
        EXPECT_TRUE((co_await store().remove("/parent/b")).ok());
        EXPECT_EQ(*co_await store().children("/parent"), (Names{"a", "c"}));
    });
}

// A name service that answers from a table. A name that is not in the table does not exist.
class TableOfNames final : public Network {
public:
    explicit TableOfNames(Runtime runtime) : runtime_{runtime} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline) override {
        ++asked[host];
        if (host == "slow") co_await slow.wait();
        if (!table.contains(host)) co_return Error{ErrorCode::kUnavailable, "no such name: " + host};
        co_return table[host];
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        return runtime_.network.connect(std::move(endpoint), deadline);
    }
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        return runtime_.network.listen(std::move(endpoint));
    }

    KnownAddresses table;
    std::map<std::string, int> asked;
    Signal slow;  // holds up the look-ups of the name "slow"

private:
    Runtime runtime_;
};

TEST_F(ZooKeeperStore, ConnectsDespiteSlowMissingAndOutdatedNames) {
    const auto names = std::make_shared<TableOfNames>(harness().runtime());
    const auto known = std::make_shared<std::weak_ptr<KnownAddresses>>();
    run([this, names, known]() -> Task<void> {
        const Runtime runtime = with_network(harness().runtime(), names.get());
        const Endpoint server = proxy().local();
        ZooKeeperOptions options = harness().options({"zk", server.port});
        *known = options.known_addresses;
        const Opened nameless =
            co_await ZooKeeperMetadataStore::open(runtime, options, Deadline::after(runtime.clock, milliseconds{200}));
        EXPECT_TRUE(!nameless.ok() && nameless.error().detail().ends_with("no such name: zk"));
        EXPECT_EQ(names->asked["zk"], 1);

        // The name gets its right address only after the client has started. Nothing listens at the first one.
        names->table["zk"] = {servers().endpoints().front().host};
        options.address.servers.push_back({"slow", server.port});
        runtime.clock.schedule(runtime.clock.now() + milliseconds{1500}, runtime.executor,
                               [names, server] { names->table["zk"] = {server.host}; });
        const auto first = (co_await ZooKeeperMetadataStore::open(runtime, options, soon())).value();

        // The name service fails, but both this session and the next know the address.
        names->table.clear();
        proxy().cut();
        co_await reach(*first, SessionState::kSuspended);
        co_await reach(*first, SessionState::kConnected);
        co_await first->close();
        const auto second = (co_await ZooKeeperMetadataStore::open(runtime, options, soon())).value();
        co_await second->close();
        EXPECT_EQ(names->slow.waiting(), 2u) << "each session asks once, however long the answer takes";
    });
    run([this, names, known]() -> Task<void> {
        // The answers come after the sessions are gone. Each look-up holds the known addresses until it has ended.
        names->slow.notify_all();
        const Deadline deadline = soon();
        while (!known->expired() && !deadline.passed(harness().clock()))
            co_await sleep_for(harness().clock(), milliseconds{10});
        EXPECT_TRUE(known->expired()) << "a look-up goes on without its session";
    });
}

TEST_F(ZooKeeperStore, WarnsOfASessionTimeoutThatTheServerHasChanged) {
    struct Warnings {
        std::mutex mutex;
        std::vector<std::string> lines;
    };
    const auto warnings = std::make_shared<Warnings>();
    log_line::set_log_observer([warnings](log_line::Level level, std::string_view text) {
        const std::lock_guard lock{warnings->mutex};
        if (level == log_line::Level::kWarn && text.find("maxSessionTimeout in zoo.cfg") != std::string_view::npos)
            warnings->lines.emplace_back(text);
    });
    run([this]() -> Task<void> {
        // The server grants at most a minute.
        for (const int asked : {60, 90}) co_await harness().open(seconds{asked});
    });
    log_line::set_log_observer({});
    const std::lock_guard lock{warnings->mutex};
    ASSERT_EQ(warnings->lines.size(), 1u);
    EXPECT_NE(warnings->lines[0].find("asked_ms=90000 granted_ms=60000"), std::string::npos) << warnings->lines[0];
}

TEST_F(ZooKeeperStore, KeepsTryingBothOfTwoAddresses) {
    run([this]() -> Task<void> {
        std::array<ConnectionProxy, 2> both{ConnectionProxy{harness().runtime(), servers().endpoints()},
                                            ConnectionProxy{harness().runtime(), servers().endpoints()}};
        for (ConnectionProxy& one : both) co_await one.open();
        ZooKeeperOptions options = harness().options(both[0].local(), seconds{6});
        options.address.servers.push_back(both[1].local());
        both[0].refuse(true);
        const auto store = (co_await ZooKeeperMetadataStore::open(harness().runtime(), options, soon())).value();
        for (std::size_t lost = 1; lost <= 4 && !HasFailure(); ++lost) {
            both[lost % 2].refuse(true);
            both[lost % 2].cut();
            co_await reach(*store, SessionState::kSuspended);
            both[(lost + 1) % 2].refuse(false);
            co_await reach(*store, SessionState::kConnected);
        }
        co_await store->close();
        for (ConnectionProxy& one : both) co_await one.close();
    });
}

TEST_F(ZooKeeperStore, WaitsForAServerThatIsNotThereAndSaysSo) {
    struct Line {
        std::mutex mutex;
        std::string text;
        std::promise<void> written;
    };
    const auto line = std::make_shared<Line>();
    servers().kill();
    const Endpoint server = servers().endpoints().front();
    run([this, server]() -> Task<void> {
        const Opened opened = co_await ZooKeeperMetadataStore::open(
            harness().runtime(), harness().options(server), Deadline::after(harness().clock(), milliseconds{300}));
        EXPECT_FALSE(opened.ok());
        if (opened.ok()) co_return;
        EXPECT_TRUE(opened.error().is(ErrorCode::kUnavailable));
        EXPECT_NE(opened.error().detail().find(server.to_string()), std::string::npos) << opened.error().detail();
    });
    log_line::set_log_observer([line](log_line::Level, std::string_view text) {
        if (text.find("waiting for ZooKeeper") == std::string_view::npos) return;
        const std::lock_guard lock{line->mutex};
        if (line->text.empty()) line->written.set_value();
        line->text = text;
    });
    auto result = std::make_shared<OneShot<bool>>();
    run([this, server, result]() -> Task<void> {
        spawn(harness().executor(), [this, server, result]() -> Task<void> {
            Opened opened =
                co_await ZooKeeperMetadataStore::open(harness().runtime(), harness().options(server), soon());
            if (opened) {
                EXPECT_TRUE((co_await (*opened)->create("/a", "")).ok());
                co_await (*opened)->close();
            }
            result->set(opened.ok());
        });
        co_return;
    });
    const auto said = line->written.get_future().wait_for(seconds{60});
    log_line::set_log_observer({});
    servers().start();
    run([result]() -> Task<void> { EXPECT_TRUE(co_await result->wait()); });
    EXPECT_EQ(said, std::future_status::ready);
    EXPECT_NE(line->text.find(server.to_string()), std::string::npos) << line->text;
    EXPECT_NE(line->text.find("reason=\"Connection refused\""), std::string::npos) << line->text;
}

TEST_F(ZooKeeperStore, BelowBookKeepersRootNodesHaveThousandsOfChildren) {
    run([this]() -> Task<void> {
        constexpr std::size_t kNodes = 10'000;
        EXPECT_TRUE((co_await store().create("/bookkeeper", "")).ok());
        for (std::size_t i = 0; i < kNodes; i += kMaxMultiOperations) {
            std::vector<Operation> creates;
            for (std::size_t j = i; j < i + kMaxMultiOperations; ++j) {
                creates.emplace_back(Create{"/bookkeeper/L" + std::to_string(10'000 + j), ""});
            }
            EXPECT_TRUE((co_await store().multi(std::move(creates))).ok());
        }
        auto told = std::make_shared<OneShot<WatchEvent>>();
        const Result<Names> names = co_await store().children(
            "/bookkeeper", {Freshness::kLatest, [told](WatchEvent event) { told->set(std::move(event)); }});
        EXPECT_TRUE(names.ok() && names->size() == kNodes && std::is_sorted(names->begin(), names->end()));
        EXPECT_EQ(*co_await store().children("/"), Names{}) << "a place of its own";
        // One multi can change both places.
        std::vector<Operation> both;
        both.emplace_back(Remove{"/bookkeeper/L10000"});
        both.emplace_back(Create{"/a", ""});
        EXPECT_TRUE((co_await store().multi(std::move(both))).ok());
        EXPECT_EQ((co_await told->wait()).path, "/bookkeeper");
    });
}

TEST_F(ZooKeeperStore, CarriesTheLargestMultiAndRefusesALargerOne) {
    const auto creates = [](std::size_t bytes) {
        std::vector<Operation> operations;
        const std::size_t each = kMaxMultiBytes / kMaxMultiOperations - kOperationBytes;
        for (std::size_t i = 0; i < kMaxMultiOperations; ++i) {
            const std::string path = "/" + std::to_string(10'000 + i);
            operations.emplace_back(Create{path, std::string(each - path.size() + (i == 0 ? bytes : 0), 'v')});
        }
        return operations;
    };
    run([this, creates]() -> Task<void> {
        const Result<ChangeId> larger = co_await store().multi(creates(1));
        EXPECT_TRUE(!larger.ok() && larger.error().is(ErrorCode::kTooLarge));
        const Result<ChangeId> largest = co_await store().multi(creates(0));
        EXPECT_TRUE(largest.ok()) << largest.error().to_string();
        const Result<ChangeId> value = co_await store().create("/large", std::string(1024 * 1024, 'v'));
        EXPECT_EQ(value.error().to_string(), "too large: the value of /large has 1048576 bytes; at most 524288");
        EXPECT_EQ(store().state(), SessionState::kConnected);
    });
}

TEST_F(ZooKeeperStore, RefusesMoreWatchesThanItCouldSetAgain) {
    run([this]() -> Task<void> {
        const auto watch = [this](int i) -> Task<Result<std::optional<Stat>>> {
            return store().stat("/" + std::to_string(i) + std::string(500, 'n'),
                                {Freshness::kSession, [](const WatchEvent&) {}});
        };
        int watches = 0;
        for (;; ++watches) {
            const auto watched = co_await watch(watches);
            if (watched.ok()) continue;
            EXPECT_TRUE(watched.error().is(ErrorCode::kTooLarge)) << watched.error().to_string();
            break;
        }
        EXPECT_GT(watches, 500);
        // All watches survive a reconnect. Afterwards there is room for new ones.
        proxy().refuse(true);
        proxy().cut();
        co_await reach(store(), SessionState::kSuspended);
        proxy().refuse(false);
        co_await reach(store(), SessionState::kConnected);
        EXPECT_TRUE((co_await store().create("/0" + std::string(500, 'n'), "")).ok());
        EXPECT_TRUE((co_await watch(watches)).ok());
    });
}

TEST_F(ZooKeeperStore, RefusesNamesThatAreNoText) {
    run([this]() -> Task<void> {
        for (const char* path : {"/a\xff", "/\x01", "/\xf0\x9f\x98\x80", "/\xc0\xaf", "/\xe2\x82"}) {
            EXPECT_EQ((co_await store().create(path, "")).error().code(), ErrorCode::kInvalidArgument);
            EXPECT_EQ((co_await store().get(path)).error().code(), ErrorCode::kInvalidArgument);
        }
        EXPECT_TRUE((co_await store().create("/M\xc3\xbchle \xe6\xb0\xb4\xe8\xbb\x8a", "")).ok());
        EXPECT_EQ(*co_await store().children("/"), Names{"M\xc3\xbchle \xe6\xb0\xb4\xe8\xbb\x8a"});
        ZooKeeperOptions nested = harness().options({"127.0.0.1", 1});
        nested.ledgers = nested.address.path + "/ledgers";
        const Opened opened = co_await ZooKeeperMetadataStore::open(harness().runtime(), nested);
        EXPECT_TRUE(!opened.ok() && opened.error().is(ErrorCode::kInvalidArgument));
    });
}

TEST_F(ZooKeeperStore, RefusesATreeThatIsNotItsOwn) {
    run([this]() -> Task<void> {
        EXPECT_TRUE((co_await store().create("/foreign", "")).ok());
        EXPECT_TRUE((co_await store().create("/foreign/node", "")).ok());
        EXPECT_TRUE((co_await store().create("/later", "")).ok());
        EXPECT_TRUE((co_await store().create("/later/.mr", "2")).ok());
        EXPECT_TRUE((co_await store().create("/free", "")).ok());
        // The same tree, one level deeper.
        ZooKeeperOptions options = harness().options(servers().endpoints().front());
        const std::string cluster = options.address.path;
        const auto open = [this, &options, cluster](std::string below) -> Task<Opened> {
            options.address.path = cluster + below;
            return ZooKeeperMetadataStore::open(harness().runtime(), options, soon());
        };
        const Opened foreign = co_await open("/foreign");
        EXPECT_TRUE(!foreign.ok() && foreign.error().is(ErrorCode::kUnsupported));
        if (!foreign.ok())
            EXPECT_NE(foreign.error().detail().find("such as 'node'"), std::string::npos) << foreign.error().detail();
        const Opened later = co_await open("/later");
        EXPECT_TRUE(!later.ok() && later.error().is(ErrorCode::kUnsupported));
        if (!later.ok())
            EXPECT_TRUE(later.error().detail().ends_with("has format '2'; this version knows 1"))
                << later.error().detail();
        const Opened own = co_await open("/free");
        EXPECT_TRUE(own.ok());
        if (own.ok()) co_await (*own)->close();
    });
}

TEST_F(ZooKeeperStore, AFoundPasswordProtectsOnlyAClusterThatBeganWithOne) {
    run([this]() -> Task<void> {
        // Returns whether a process without the password can read a node that a process with it has created.
        const auto stays_open = [this](std::string below) -> Task<bool> {
            ZooKeeperOptions plain = harness().options(servers().endpoints().front());
            plain.address.path += below;
            ZooKeeperOptions found = plain;
            found.password = "secret";
            found.spares_open_cluster = true;
            const auto with = (co_await ZooKeeperMetadataStore::open(harness().runtime(), found, soon())).value();
            EXPECT_TRUE((co_await with->create("/new", "")).ok());
            const Opened without = co_await ZooKeeperMetadataStore::open(harness().runtime(), plain, soon());
            bool is_open = without.ok();
            if (without) {
                is_open = (co_await (*without)->get("/new")).ok();
                co_await (*without)->close();
            }
            EXPECT_EQ(with->protects(), !is_open);
            co_await with->close();
            co_return is_open;
        };
        EXPECT_TRUE(co_await stays_open(""));
        EXPECT_FALSE(co_await stays_open("-new"));
    });
}

// ---- Tests that need no server ----

TEST(ZooKeeperAddress, IsReadAndWritten) {
    const auto one = ZooKeeperAddress::parse("zk1:2181,10.0.0.2:2182,[::1]:2183/a/b");
    ASSERT_TRUE(one.ok()) << one.error().to_string();
    EXPECT_EQ(one->servers, (std::vector<Endpoint>{{"zk1", 2181}, {"10.0.0.2", 2182}, {"::1", 2183}}));
    EXPECT_EQ(one->path, "/a/b");
    EXPECT_EQ(one->to_string(), "zk1:2181,10.0.0.2:2182,[::1]:2183/a/b");
}

TEST(ZooKeeperAddress, ErrorsSayWhatIsWrong) {
    const std::pair<std::string, const char*> kWrong[] = {
        {"", "the cluster's path is missing"},
        {"zk1:2181", "the cluster's path is missing"},
        {"zk1:2181/", "the cluster's path is missing"},
        {"/a", "the servers are missing"},
        {"zk1/a", "the port is missing"},
        {"zk1:2181,/a", "a server is missing beside a comma"},
        {",zk1:2181/a", "a server is missing beside a comma"},
        {"zk1:70000/a", "from 1 to 65535"},
        {"zk1:2181,zk1:2181/a", "names zk1:2181 twice"},
        {"zk1:2181/a/", "must not end with '/'"},
        {"zk1:2181/a//b", "an empty name"},
        {"zk1:2181//a", "an empty name"},
        {"zk1:2181/zookeeper/a", "belongs to ZooKeeper itself"},
        {"zk1:2181/a\nb", "does not accept"},
        {"zk1:2181/" + std::string(64, 'a'), "65 bytes; at most 64"},
    };
    for (const auto& [text, why] : kWrong) {
        const auto parsed = ZooKeeperAddress::parse(text);
        ASSERT_FALSE(parsed.ok()) << text;
        EXPECT_TRUE(parsed.error().is(ErrorCode::kInvalidArgument));
        EXPECT_NE(parsed.error().detail().find(why), std::string::npos) << parsed.error().detail();
        EXPECT_NE(parsed.error().detail().find("zk1:2181,zk2:2181/millrace"), std::string::npos) << "an example";
    }
}

// Goal: any text either parses and prints back unchanged, or gives a printable error.
// Method: shuffle pieces of addresses, and mutate bytes.
class AnyZooKeeperAddress : public sim::SeededTest {};

TEST_P(AnyZooKeeperAddress, IsReadOrRefused) {
    SeededRandom random{seed()};
    const std::string_view kPieces[] = {"zk1",       ":",  "2181",     ",", "/",     "a", "[::1]",
                                        "127.0.0.1", "..", "\xc3\xbc", "0", "65536", "-"};
    std::size_t read = 0;
    for (int i = 0; i < 5'000; ++i) {
        std::string text;
        if (random.one_in(2)) {
            for (std::uint64_t n = random.between(0, 12); n > 0; --n)
                text += kPieces[random.between(0, std::size(kPieces))];
        } else {
            text = "zk1:2181,[::1]:2182/a/b";
            for (std::uint64_t n = random.between(0, 3); n > 0; --n) {
                text[random.between(0, text.size())] = static_cast<char>(random.between(0, 256));
            }
        }
        const auto parsed = ZooKeeperAddress::parse(text);
        if (!parsed) {
            ASSERT_TRUE(parsed.error().is(ErrorCode::kInvalidArgument));
            ASSERT_TRUE(std::none_of(parsed.error().detail().begin(), parsed.error().detail().end(),
                                     [](char c) { return c >= 0 && c < ' '; }));
            continue;
        }
        ++read;
        ASSERT_EQ(ZooKeeperAddress::parse(parsed->to_string()).value(), *parsed) << text;
    }
    EXPECT_GT(read, 100u);
}

INSTANTIATE_TEST_SUITE_P(Seeds, AnyZooKeeperAddress, sim::seeds(3), sim::seed_name);

TEST(NodeNames, LeadThereAndBack) {
    const NodeNames names{"/cluster", "/elsewhere/ledgers"};
    const std::pair<const char*, const char*> kPaths[] = {
        {"/", "/cluster"},
        {"/a/b", "/cluster/a/b"},
        {"/bookkeeper", "/elsewhere/ledgers"},
        {"/bookkeeper/L1", "/elsewhere/ledgers/L1"},
        {"/bookkeepers", "/cluster/bookkeepers"},
    };
    for (const auto& [inside, outside] : kPaths) {
        EXPECT_EQ(names.in_zookeeper(inside), outside);
        EXPECT_EQ(names.in_store(outside), inside);
        EXPECT_EQ(NodeNames{}.in_zookeeper(outside), outside);
    }
    EXPECT_FALSE(names.in_store("/clusters").has_value());
}

std::string srvr_answer(const std::string& version, const std::string& mode = "follower") {
    return "Zookeeper version: " + version + "-5a02a05e, built on 2022-02-25 08:49 UTC\nMode: " + mode + "\n";
}

TEST(ServerVersion, IsUnsafeOnlyInAnEnsembleOfCertainReleases) {
    for (const char* version : {"3.4.14", "3.7.2", "3.8.0", "3.8.4", "3.9.0", "3.9.1", "3.9.3"}) {
        EXPECT_EQ(unsafe_version_in(srvr_answer(version)), version);
        EXPECT_EQ(unsafe_version_in(srvr_answer(version, "standalone")), "");
    }
    for (const char* version : {"3.8.5", "3.8.10", "3.9.2", "3.9.4", "3.10.0", "4.0.0"})
        EXPECT_EQ(unsafe_version_in(srvr_answer(version, "leader")), "") << version;
    for (const char* version : {"3.8", "v3", ""}) EXPECT_FALSE(unsafe_version_in(srvr_answer(version))) << version;
    EXPECT_FALSE(unsafe_version_in("This ZooKeeper instance is not currently serving requests\n"));
    EXPECT_FALSE(unsafe_version_in(""));
}

// Three simulated servers that answer "srvr" with `answers_`.
class ServerVersionsTest : public testing::Test {
protected:
    ServerVersionsTest() {
        std::vector<Endpoint> servers;
        const auto known = std::make_shared<KnownAddresses>();
        for (std::size_t i = 0; i < answers_.size(); ++i) {
            const std::string host = "zk" + std::to_string(i + 1);
            const Runtime runtime = world_.add_node(host).runtime();
            servers.push_back({host, 2181});
            (*known)[host] = {host};
            listeners_.push_back(world_.run([&] { return runtime.network.listen(servers.back()); }).value());
            serving_.spawn(runtime.executor, [this, i] { return serve(*listeners_[i], answers_[i]); });
        }
        versions_.emplace(world_.add_node("node").runtime(), servers, known);
    }
    ~ServerVersionsTest() override {
        for (const auto& listener : listeners_) listener->close();
        world_.run([this] { return serving_.close(); });
    }

    static Task<void> serve(Listener& listener, const std::string& answer) {
        while (const auto accepted = co_await listener.accept()) {
            std::array<std::byte, 4> question{};
            (void)co_await (*accepted)->read_some(question);
            const std::array pieces{as_bytes(answer)};
            if (!answer.empty()) (void)co_await (*accepted)->write(pieces);
        }
    }
    Result<void> admit() {
        return world_.run([this] { return versions_->admit_new_cluster(); });
    }
    std::string risk() {
        world_.run([this] { return versions_->refresh(); });
        return versions_->risk();
    }

    sim::World world_{1};
    std::array<std::string, 3> answers_;
    std::vector<std::unique_ptr<Listener>> listeners_;
    Gate serving_;
    std::optional<ServerVersions> versions_;
};

TEST_F(ServerVersionsTest, OneFaultyMemberCountsUntilItTellsAGoodVersion) {
    answers_ = {srvr_answer("3.9.4"), srvr_answer("3.9.3"), ""};
    const Result<void> refused = admit();
    ASSERT_FALSE(refused.ok());
    EXPECT_NE(refused.error().detail().find("version 3.9.3 at zk2:2181. "), std::string::npos);
    answers_[1] = "";
    EXPECT_NE(risk().find("3.9.3 at zk2"), std::string::npos);
    answers_[1] = srvr_answer("3.9.4");
    EXPECT_TRUE(admit().ok());
    EXPECT_EQ(risk(), "");
    answers_[2] = srvr_answer("3.8.0");
    EXPECT_NE(risk().find("3.8.0 at zk3"), std::string::npos);
}

TEST_F(ServerVersionsTest, AnElectionHidesNoFault) {
    answers_.fill("This ZooKeeper instance is not currently serving requests\n");
    world_.clock().schedule(world_.clock().now() + seconds{5}, world_.executor(),
                            [this] { answers_.fill(srvr_answer("3.8.0")); });
    EXPECT_FALSE(admit().ok());
}

TEST_F(ServerVersionsTest, HiddenVersionsAreOnlyARisk) {
    EXPECT_TRUE(admit().ok());
    EXPECT_TRUE(risk().starts_with("no server of ZooKeeper tells its version"));
}

TEST(LibraryLog, HasTheReason) {
    const std::string begin = "2026-12-24 18:05:17,123:4711(0x7f0):ZOO_ERROR@handle_socket_error_msg@2041: ";
    EXPECT_EQ(reason_in(begin + "Socket 127.0.0.1:1 zk retcode=-4, errno=111(Connection refused): server refused"),
              "Connection refused");
    EXPECT_EQ(reason_in(begin + "Socket 127.0.0.1:1 zk retcode=-4, errno=112(Host is down): failed"),
              "the server closed the connection");
    EXPECT_EQ(reason_in(begin + "getaddrinfo: No such name\n"), "a name has no address: No such name");
    EXPECT_EQ(reason_in(""), "");
}

}  // namespace
}  // namespace millrace::metadata
