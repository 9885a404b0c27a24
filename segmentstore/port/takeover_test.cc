// SPDX-License-Identifier: Apache-2.0
//
// Stores that share logs and storage: how a takeover affects the old owner and its clients.
#include <gtest/gtest.h>

#include <map>
#include <optional>

#include "common/model/segment_name.h"
#include "common/sim/world.h"
#include "segmentstore/log/testing/shared_log.h"
#include "segmentstore/port/data_port.h"
#include "segmentstore/port/testing/store_fixture.h"
#include "segmentstore/storage/testing/shared_storage.h"
#include "segmentstore/store/segment_store.h"
#include "tests/sim/sim_loops.h"

namespace millrace::segmentstore {
namespace {

constexpr std::uint32_t kContainers = 4;

struct Servers {
    std::map<ContainerId, std::unique_ptr<log::SharedLog>> logs;
    bool answer = true;
    std::optional<ContainerId> refused;  // this log cannot be taken over
};

// Appends wait while too few servers answer, or until the log is closed.
class WaitingLog final : public log::DurableLog {
public:
    WaitingLog(std::unique_ptr<log::DurableLog> log, Clock& clock, const Servers& servers)
        : log_{std::move(log)}, clock_{clock}, servers_{servers} {}

    log::Index first() const override { return log_->first(); }
    log::Index next() const override { return log_->next(); }
    OwnerEpoch epoch() const override { return log_->epoch(); }
    Task<Result<log::Index>> append(std::vector<Bytes> body) override {
        while (!servers_.answer && !closed_) co_await sleep_for(clock_, 10ms);
        if (closed_) co_return Error{ErrorCode::kClosed, "the log is closed", Fate::kUnknown};
        co_return co_await log_->append(std::move(body));
    }
    Task<Result<Bytes>> read(log::Index index, std::size_t offset, std::size_t length) override {
        return log_->read(index, offset, length);
    }
    Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) override {
        return log_->truncate(first_needed, std::move(anchor));
    }
    const Bytes& anchor() const override { return log_->anchor(); }
    Task<Result<void>> confirm_ownership() override { return log_->confirm_ownership(); }
    bool is_exclusive() const override { return log_->is_exclusive(); }
    Task<void> close() override {
        closed_ = true;
        co_await log_->close();
    }

private:
    std::unique_ptr<log::DurableLog> log_;
    Clock& clock_;
    const Servers& servers_;
    bool closed_ = false;
};

// The logs as one process sees them. Takeovers wait like appends.
class SharedLogs final : public log::Logs {
public:
    SharedLogs(Clock& clock, Servers& servers) : clock_{clock}, servers_{servers} {}

    Task<Result<std::unique_ptr<log::DurableLog>>> take_over(ContainerId id) override {
        while (!servers_.answer && !closed_) co_await sleep_for(clock_, 10ms);
        if (closed_) co_return Error{ErrorCode::kClosed, "the logs are closed"};
        if (servers_.refused == id) co_return Error{ErrorCode::kFailedPrecondition, "a tool has changed the log"};
        std::unique_ptr<log::SharedLog>& log = servers_.logs[id];
        if (!log) log = std::make_unique<log::SharedLog>(id.number() + 1, log::SharedLogFaults{});
        MR_CO_TRY(std::unique_ptr<log::DurableLog> owner, co_await log->take_over(clock_));
        co_return std::make_unique<WaitingLog>(std::move(owner), clock_, servers_);
    }
    std::string trouble() const override { return servers_.answer ? "" : "1 of 3 servers answers"; }
    Task<void> close() override {
        closed_ = true;
        co_return;
    }

private:
    Clock& clock_;
    Servers& servers_;
    bool closed_ = false;
};

// The parameter is the number of event loops.
class TakeoverTest : public ::testing::TestWithParam<std::size_t> {
protected:
    struct Store {
        explicit Store(sim::Node& its_node) : node{its_node} {}
        sim::Node& node;
        std::optional<sim::SimLoops> loops;
        std::unique_ptr<SegmentStore> store;
    };

    void start(Store& at) {
        SegmentStoreOptions options;
        options.ports = {data_port({"0.0.0.0", 12345})};
        options.containers = kContainers;
        options.cache_bytes = 16 * 1024 * 1024;
        options.loops = &at.loops.emplace(world_, at.node.runtime(), GetParam() - 1, 1).loops();
        auto started = world_.run([&] {
            const Runtime runtime = at.node.runtime();
            return SegmentStore::start(runtime, options, std::make_unique<SharedLogs>(runtime.clock, servers_),
                                       storage_.open(runtime.clock));
        });
        ASSERT_TRUE(started.ok()) << started.error().to_string();
        at.store = std::move(started).value();
        for (std::uint32_t number = 0; number < kContainers; ++number) at.store->serve(ContainerId{number}, true);
    }
    void wait_until_opened(Store& at) {
        for (std::uint32_t number = 0; number < kContainers; ++number) {
            const auto status = [&] { return at.store->status(ContainerId{number}); };
            EXPECT_TRUE(world_.run_until([&] { return status().serving || status().failing; }, 60s));
        }
    }
    ~TakeoverTest() override {
        for (Store* const one : {&first_, &second_}) {
            if (one->store) world_.run([one] { return one->store->close(); });
        }
    }
    std::unique_ptr<TestClient> connect(const Store& to) {
        auto client = world_.run([&] { return TestClient::connect(client_node_.runtime(), {to.node.name(), 12345}); });
        EXPECT_TRUE(client != nullptr);
        return client;
    }
    template <class Reply, class M>
    std::optional<Reply> call(TestClient& client, M message) {
        return world_.run([&] { return client.call<Reply>(message); });
    }

    sim::World world_{11};
    Servers servers_;
    storage::SharedStorage storage_{1, {}};
    Store first_{world_.add_node("first")};
    Store second_{world_.add_node("second")};
    sim::Node& client_node_ = world_.add_node("client");
};

TEST_P(TakeoverTest, ASecondStoreTakesOverAndClientsAreSentAway) {
    start(first_);
    wait_until_opened(first_);
    const auto writer = connect(first_);
    const auto reader = connect(first_);
    for (std::uint32_t s = 0; s < 20; ++s) {
        EXPECT_TRUE(call<wire::SegmentCreated>(*writer, wire::CreateSegment{1, segment_of(s), 0, 0, "", 0}));
        EXPECT_TRUE(call<wire::AppendSetup>(*writer, wire::SetupAppend{2, test_writer(s), segment_of(s), ""}));
        EXPECT_TRUE(call<wire::DataAppended>(*writer, block(test_writer(s), 5, 5, "before")));
        reader->send(wire::ReadSegment{segment_of(s), 6, 100, "", s});
    }

    start(second_);
    wait_until_opened(second_);
    // The replaced store notices the takeover on its next request.
    EXPECT_TRUE(call<wire::WrongHost>(*writer, block(test_writer(0), 6, 1, "too late")));
    const ContainerId asked = container_of(segment_of(0), kContainers);
    EXPECT_TRUE(world_.run_until([&] { return !first_.store->status(asked).wanted; }, 10s));
    EXPECT_FALSE(first_.store->status(asked).halted);
    EXPECT_NE(first_.store->health(), SegmentStore::Health::kFailed);
    for (std::uint32_t s = 0; s < 20; ++s) {
        EXPECT_TRUE(call<wire::WrongHost>(*writer, wire::CreateSegment{3, segment_of(s + 100), 0, 0, "", 0}) ||
                    call<wire::WrongHost>(*writer, wire::GetStreamSegmentInfo{4, segment_of(s), ""}));
    }

    const auto next = connect(second_);
    for (std::uint32_t s = 0; s < 20; ++s) {
        const auto set_up = call<wire::AppendSetup>(*next, wire::SetupAppend{2, test_writer(s), segment_of(s), ""});
        ASSERT_TRUE(set_up.has_value());
        EXPECT_GE(set_up->last_event_number, 5);
        const std::string all = world_.run([&] { return read_all(*next, segment_of(s)); });
        EXPECT_EQ(all.substr(0, 6), "before");
    }
    for (const auto& client : {&writer, &reader, &next}) world_.run([client] { return (*client)->close(); });
}

TEST_P(TakeoverTest, AWriterWithItsOwnConnectionHearsOfAMoveAtOnce) {
    start(first_);
    wait_until_opened(first_);
    const auto writer = connect(first_);
    const wire::SetupAppend set_up{2, test_writer(0), segment_of(0), ""};
    EXPECT_TRUE(call<wire::SegmentCreated>(*writer, wire::CreateSegment{1, segment_of(0), 0, 0, "", 0}));
    EXPECT_TRUE(call<wire::AppendSetup>(*writer, set_up));
    start(second_);
    wait_until_opened(second_);
    const MonotonicTime began = world_.now();
    EXPECT_TRUE(call<wire::WrongHost>(*writer, block(test_writer(0), 1, 1, "too late")));
    EXPECT_TRUE(call<wire::WrongHost>(*writer, set_up));
    EXPECT_LT(world_.now() - began, 500ms);
    world_.run([&] { return writer->close(); });
}

TEST_P(TakeoverTest, AWriterGetsAnAnswerWhenItsErrorIsGivenUp) {
    start(first_);
    wait_until_opened(first_);
    const auto writer = connect(first_);
    EXPECT_TRUE(call<wire::SegmentCreated>(*writer, wire::CreateSegment{1, segment_of(0), 0, 0, "", 0}));
    EXPECT_TRUE(call<wire::AppendSetup>(*writer, wire::SetupAppend{2, test_writer(0), segment_of(0), ""}));
    EXPECT_TRUE(call<wire::SegmentSealed>(*writer, wire::SealSegment{3, segment_of(0), ""}));
    start(second_);
    wait_until_opened(second_);
    // The "sealed" reply needs a proof of ownership, which fails.
    EXPECT_TRUE(call<wire::WrongHost>(*writer, block(test_writer(0), 1, 1, "too late")));
    world_.run([&] { return writer->close(); });
}

TEST_P(TakeoverTest, ThePortIsOpenWhileLogsWait) {
    servers_.answer = false;
    start(first_);
    const auto client = connect(first_);
    EXPECT_EQ(first_.store->health(), SegmentStore::Health::kShort);
    EXPECT_EQ(first_.store->journal_trouble(), "1 of 3 servers answers");
    client->send(wire::CreateSegment{1, segment_of(0), 0, 0, "", 0});
    world_.run_for(10s);
    servers_.answer = true;
    wait_until_opened(first_);
    const auto created = world_.run([&] { return client->receive(); });
    ASSERT_TRUE(created.has_value());
    EXPECT_TRUE(std::holds_alternative<wire::SegmentCreated>(*created));
    EXPECT_EQ(first_.store->health(), SegmentStore::Health::kServing);
    world_.run([&] { return client->close(); });
}

TEST_P(TakeoverTest, OneLogThatCannotBeOpenedHoldsUpNoOther) {
    servers_.refused = ContainerId{1};
    start(first_);
    wait_until_opened(first_);
    world_.run_for(2s);  // the report of another loop lags
    EXPECT_EQ(first_.store->halted(), "container 1 does not open: a tool has changed the log");
    const auto client = connect(first_);
    std::uint32_t other = 0;
    while (container_of(segment_of(other), kContainers) == ContainerId{1}) ++other;
    EXPECT_TRUE(call<wire::SegmentCreated>(*client, wire::CreateSegment{1, segment_of(other), 0, 0, "", 0}));
    servers_.refused.reset();
    EXPECT_TRUE(world_.run_until([this] { return first_.store->halted().empty(); }, 40s));
    world_.run([&] { return client->close(); });
}

TEST_P(TakeoverTest, ClosesWhileLogsWait) {
    servers_.answer = false;
    start(first_);
    world_.run_for(1s);
    world_.run([this] { return first_.store->close(); });
    first_.store.reset();
}

TEST_P(TakeoverTest, ClosesWithAppendsThatNobodyConfirms) {
    start(first_);
    wait_until_opened(first_);
    const auto client = connect(first_);
    EXPECT_TRUE(call<wire::SegmentCreated>(*client, wire::CreateSegment{1, segment_of(0), 0, 0, "", 0}));
    EXPECT_TRUE(call<wire::AppendSetup>(*client, wire::SetupAppend{2, test_writer(0), segment_of(0), ""}));
    servers_.answer = false;
    client->send(block(test_writer(0), 1, 1, "lost"));
    world_.run_for(1s);
    const MonotonicTime began = world_.now();
    world_.run([this] { return first_.store->close(); });
    first_.store.reset();
    EXPECT_LT(world_.now() - began, 20s);
    EXPECT_FALSE(world_.run([&] { return client->receive(); }).has_value());
    world_.run([&] { return client->close(); });
}

TEST_P(TakeoverTest, AContainerClosesAndOpensWhileItsClientsStay) {
    start(first_);
    wait_until_opened(first_);
    const auto client = connect(first_);
    EXPECT_TRUE(call<wire::SegmentCreated>(*client, wire::CreateSegment{1, segment_of(0), 0, 0, "", 0}));
    const ContainerId container = container_of(segment_of(0), kContainers);
    first_.store->serve(container, false);
    world_.run_for(1s);
    EXPECT_TRUE(call<wire::WrongHost>(*client, wire::GetStreamSegmentInfo{2, segment_of(0), ""}));
    first_.store->serve(container, true);
    world_.run_for(1s);
    EXPECT_TRUE(call<wire::StreamSegmentInfo>(*client, wire::GetStreamSegmentInfo{3, segment_of(0), ""}));
    world_.run([&] { return client->close(); });
}

TEST_P(TakeoverTest, TheStatusFollowsTheLastRequestAndShowsAWait) {
    start(first_);
    wait_until_opened(first_);
    SegmentStore& store = *first_.store;
    std::uint32_t segment = 0;
    while (container_of(segment_of(segment), kContainers) != ContainerId{1}) ++segment;
    const auto status = [&] { return store.status(ContainerId{1}); };
    for (const bool here : {false, true, false, true}) store.serve(ContainerId{1}, here);
    EXPECT_FALSE(world_.run_until([&] { return !status().wanted; }, 2s)) << "an old report has undone a request";
    EXPECT_TRUE(status().serving);

    const auto client = connect(first_);
    servers_.answer = false;
    client->send(wire::CreateSegment{1, segment_of(segment), 0, 0, "", 0});
    EXPECT_TRUE(world_.run_until([&] { return status().waiting_since.has_value(); }, 2s));
    EXPECT_TRUE(world_.run([&] { return store.progress(ContainerId{1}); }).value().has_uncommitted);
    servers_.answer = true;
    EXPECT_TRUE(world_.run_until([&] { return !status().waiting_since; }, 2s));
    store.serve(ContainerId{1}, false);
    EXPECT_TRUE(world_.run_until([&] { return !status().serving; }, 2s));
    EXPECT_FALSE(world_.run([&] { return store.progress(ContainerId{1}); }));
    world_.run([&] { return client->close(); });
}

INSTANTIATE_TEST_SUITE_P(Loops, TakeoverTest, ::testing::Values(1, 4));

}  // namespace
}  // namespace millrace::segmentstore
