// SPDX-License-Identifier: Apache-2.0
//
// The built-in bookies of a simulated cluster: who uses them, how logs change to Apache's and back, how they end, and
// what they keep. Times are simulated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "segmentstore/log/ledger/bookie_watch.h"
#include "segmentstore/log/ledger/ledger_header.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using cluster::LogKind;
using ledger::LedgerId;
using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::UnorderedElementsAre;

constexpr std::uint64_t kMiB = 1024 * 1024;

class BuiltInBookies : public NodesFixture {
protected:
    void start(SimNodes::Options options = {.log = LogKind::kBuiltIn}) {
        const auto machines = static_cast<std::uint32_t>(options.machines.size());
        start_with({.min_segments = kSegments}, std::move(options), machines);
        ASSERT_TRUE(writes_within(1s));
    }
    // Writes until `done`. Each round of events must be acknowledged within `pause_max`.
    ::testing::AssertionResult writes_until(std::chrono::nanoseconds pause_max, std::chrono::seconds limit,
                                            const std::function<bool()>& done) {
        for (const MonotonicTime latest = world_.now() + limit; !done(); world_.run_for(100ms)) {
            if (world_.now() > latest) return ::testing::AssertionFailure() << nodes_->audit() << nodes_->describe();
            if (auto written = writes_within(pause_max); !written) return written << "; a writer waits";
        }
        return ::testing::AssertionSuccess();
    }
    std::vector<ledger::BookieId> members() const { return nodes_->log_record(ContainerId{0})->ledgers.back().members; }
    std::uint32_t logs_on(std::uint32_t cluster::NodeReport::* kind) const {
        std::uint32_t logs = 0;
        for (const auto& [id, member] : nodes_->state().members) logs += member.report.*kind;
        return logs;
    }
    std::vector<LedgerId> held_by(std::uint32_t node) const {
        std::vector<LedgerId> ids;
        for (const bookie::HeldLedger& held : nodes_->built_in(node)->ledgers()) ids.push_back(held.id);
        return ids;
    }
    // Gives node 1 a ledger that no record names.
    void plant(LedgerId id, ContainerId log) {
        const Bytes header =
            ledger::encode_header({.cluster = "c1", .log = log, .epoch = OwnerEpoch{1}, .member = "mr-1"});
        const ledger::Entry entry{.ledger = id,
                                  .id = ledger::kHeaderEntry,
                                  .last_confirmed = ledger::kNoEntry,
                                  .ledger_bytes = header.size(),
                                  .payload = {header}};
        const auto connection = nodes_->built_in(1)->connect();
        ASSERT_TRUE(world_.run([&] { return connection->add(id, entry.id, ledger::encode_entry(entry)); }).ok());
    }
    void expect_every_event_after_a_power_cut() {
        const auto tail = [this] { return world_.run([this] { return admin_->tail(stream_); }).value().offsets; };
        const auto before = tail();
        for (const std::uint32_t node : {1, 2, 3}) nodes_->kill(node, sim::Death::kPowerCut);
        nodes_->start();
        ASSERT_TRUE(within(1min, [this] { return nodes_->serving(); }));
        world_.run_for(2s);
        EXPECT_EQ(tail(), before);
    }
};

TEST_F(BuiltInBookies, HoldEachLogOnThreeNodesAndShowThemselvesToBookKeepersTools) {
    start();
    EXPECT_THAT(members(), UnorderedElementsAre("mr-1", "mr-2", "mr-3"));
    EXPECT_EQ(logs_on(&cluster::NodeReport::logs_on_built_in), 6u);
    EXPECT_EQ(logs_on(&cluster::NodeReport::logs_on_bookkeeper), 0u);
    nodes_->expire_session(2);
    world_.run_for(5s);
    EXPECT_THAT(nodes_->metadata_paths(), Contains("/bookkeeper/available/readonly/mr-2"));
    EXPECT_TRUE(nodes_->at_rest()) << "a new session puts no bookie on probation";
    expect_every_event_after_a_power_cut();
}

TEST_F(BuiltInBookies, ChangeFromApachesAndBackWhileWritersGoOn) {
    start({.log = LogKind::kBookKeeper});
    EXPECT_EQ(nodes_->node(1)->bookie()->address(), std::nullopt);
    EXPECT_EQ(nodes_->machine(1).disk().used_bytes(), 0u);
    for (const LogKind log :
         {LogKind::kBuiltIn, LogKind::kBookKeeper, LogKind::kBoth, LogKind::kBuiltIn, LogKind::kBookKeeper}) {
        nodes_->set_log(log);
        ASSERT_TRUE(writes_until(500ms, 20s, [this] { return nodes_->audit().empty() && nodes_->at_rest(); }));
        world_.run_for(1s);
        if (log == LogKind::kBoth) continue;
        EXPECT_EQ(logs_on(&cluster::NodeReport::logs_on_built_in), log == LogKind::kBuiltIn ? 6u : 0u);
        EXPECT_EQ(logs_on(&cluster::NodeReport::logs_on_bookkeeper), log == LogKind::kBuiltIn ? 0u : 6u);
    }
    EXPECT_EQ(nodes_->state().member(1)->report.bookie->ledgers, 0u);
    EXPECT_EQ(writer_->stats().reconnects, 0u);
    expect_every_event_after_a_power_cut();
    EXPECT_EQ(nodes_->node(1)->bookie()->address(), std::nullopt);
}

TEST_F(BuiltInBookies, KeepTheirLogsUntilTheOtherKindIsThereAndServeThemAfterARestart) {
    start();
    for (const std::uint32_t number : {1, 2, 3}) nodes_->bookie(number).stop();
    world_.run_for(15s);
    nodes_->set_log(LogKind::kBookKeeper);
    world_.run_for(15s);
    EXPECT_TRUE(writes_within(100ms));
    for (const std::uint32_t node : {1, 2, 3}) nodes_->kill(node);
    nodes_->start();
    for (const std::uint32_t number : {1, 2, 3}) nodes_->bookie(number).start();
    EXPECT_TRUE(writes_within(20s));
    EXPECT_TRUE(within(2min, [this] { return nodes_->at_rest() && nodes_->audit().empty(); }));
}

// Nobody waits for copies between the restarts, so some ledgers have no member to spare.
TEST_F(BuiltInBookies, LetLogsMoveAwayBeforeTheirNodesEnd) {
    start();
    for (const std::uint32_t node : {1, 2, 3, 1}) {
        nodes_->terminate(node);
        ASSERT_TRUE(writes_until(2s, 20s, [&] { return !nodes_->runs(node); }));
        EXPECT_THAT(members(), Not(Contains(server::built_in_bookie(node))));
        ASSERT_TRUE(writes_within(500ms));
        nodes_->start(node);
        ASSERT_TRUE(writes_until(2s, 20s, [this] { return nodes_->serving(); }));
    }
    // A bookie that shut down cleanly needs no probation.
    EXPECT_TRUE(writes_until(2s, 10s, [this] { return members().size() == 3; }));
}

TEST_F(BuiltInBookies, EndTheirNodeWhenASyncFails) {
    start();
    nodes_->machine(2).disk().faults().fail_sync_in = 1;
    EXPECT_TRUE(writes_until(2s, 20s, [this] { return nodes_->counts().fail_stops == 1; }));
    EXPECT_TRUE(writes_until(2s, 120s, [this] { return nodes_->runs(2) && nodes_->at_rest(); }));
}

// The successor needs the failed bookie, and only the node's restart brings it back.
TEST_F(BuiltInBookies, LetTheirNodeEndSoonIfASyncFailsWhileItLeaves) {
    start();
    nodes_->kill(1);
    nodes_->terminate(2);
    world_.run_for(1ms);
    nodes_->machine(2).disk().faults().fail_sync_in = 1;
    EXPECT_FALSE(writes_within(1s));
    EXPECT_TRUE(within(server::ClusterNode::kLeaveTimeAfterFailure + 2s, [this] { return !nodes_->runs(2); }));
}

class BookieThatCannotStart : public BuiltInBookies {
protected:
    void SetUp() override {
        SimNodes::Options options{.log = LogKind::kBookKeeper};
        options.bookie.before_serving = [this](bookie::Bookie& opened) -> Task<Result<void>> {
            if (&opened == nodes_->built_in(2)) co_return Error{ErrorCode::kClosed, "the node stops"};
            co_return ok();
        };
        start(std::move(options));
        nodes_->set_log(LogKind::kBuiltIn);
        ASSERT_TRUE(writes_until(2s, 20s, [this] { return logs_on(&cluster::NodeReport::logs_on_bookkeeper) == 0; }));
    }
};

// The signal itself can keep a bookie from starting. Until the restart, the successor then lacks its second bookie.
TEST_F(BookieThatCannotStart, LetsItsNodeEndSoon) {
    nodes_->kill(1);
    nodes_->terminate(2);
    EXPECT_TRUE(within(server::ClusterNode::kLeaveTimeAfterFailure + 2s, [this] { return !nodes_->runs(2); }));
}

TEST_F(BookieThatCannotStart, LetsItsNodeHandOverDespiteASlowStorage) {
    nodes_->storage().set_faults({.delay_max = 60s});
    ASSERT_TRUE(writes_within(5s, 128 * 1024));
    nodes_->terminate(2);
    EXPECT_TRUE(within(server::ClusterNode::kLeaveTimeAfterFailure, [this] {
        return std::ranges::any_of(nodes_->state().members,
                                   [](const auto& member) { return !member.second.containers.released.empty(); });
    }));
    nodes_->storage().set_faults({});
}

TEST_F(BuiltInBookies, GetAllCopiesBackAfterARollbackAndAfterTheLossOfADisk) {
    start();
    const auto old_disk = nodes_->machine(2).disk().image();
    const auto empty_disk = world_.add_node("spare").disk().image();
    for (const auto& image : {old_disk, empty_disk}) {
        ASSERT_TRUE(writes_within(1s));
        world_.run_for(2s);
        nodes_->kill(2, sim::Death::kPowerCut);
        nodes_->machine(2).disk().load(*image);
        nodes_->start(2);
        world_.run_for(1s);
        if (image == old_disk) EXPECT_THAT(nodes_->health(2), HasSubstr("is an older copy"));
        // A bookie reports its damaged ledgers itself, and the logs may replace them before an audit finds them.
        const auto is_reported = [this] { return !nodes_->state().member(2)->report.bookie->pinning.empty(); };
        ASSERT_TRUE(
            within(10s, [&] { return nodes_->status().under_replicated > 0 || (image == old_disk && is_reported()); }));
        ASSERT_TRUE(within(45s, [this] { return nodes_->at_rest(); }));
        world_.run_for(15s);
        EXPECT_EQ(nodes_->built_in(2)->status().damaged_ledgers, 0u);
        for (std::uint32_t log = 0; log < nodes_->state().containers(); ++log) {
            const ledger::LogRecord record = nodes_->log_record(ContainerId{log}).value();
            for (const ledger::LedgerRun& run : record.ledgers) EXPECT_THAT(held_by(2), Contains(run.id));
        }
    }
    expect_every_event_after_a_power_cut();
}

TEST_F(BuiltInBookies, KeepTheirDisksFlatUnderLoad) {
    start({.tiering_window_bytes = kMiB / 2, .log = LogKind::kBuiltIn, .ledger_bytes_max = kMiB / 2});
    std::uint64_t most = 0;
    for (int round = 0; round < 128; ++round) {
        ASSERT_TRUE(writes_within(5s, kMiB / kSegments));
        world_.run_for(500ms);
        most = std::max(most, nodes_->machine(1).disk().used_bytes());
    }
    EXPECT_LT(most, 64 * kMiB) << "of 128 MiB";
}

TEST_F(BuiltInBookies, ThrottleWritersWhileTieringFailsAndRecoverAfterwards) {
    SimNodes::Options options{.log = LogKind::kBuiltIn};
    options.bookie.store.quota_bytes = 40 * kMiB;
    start(options);
    nodes_->storage().set_faults({.unavailable_in = 1});
    int rounds = 0;
    for (; rounds < 100 && writes_within(20s, kMiB / kSegments); ++rounds) world_.run_for(500ms);
    EXPECT_GT(rounds, 20);
    EXPECT_LT(rounds, 40);
    EXPECT_THAT(nodes_->health(1), HasSubstr("nearly full"));
    nodes_->storage().heal();
    ASSERT_TRUE(writes_within(2min));
    // The quota is far below the tiering windows, so only the bookies' requests make the logs truncate.
    for (rounds = 0; rounds < 50; ++rounds) {
        ASSERT_TRUE(writes_within(20s, kMiB / kSegments));
        world_.run_for(500ms);
    }
    EXPECT_EQ(nodes_->counts().fail_stops, 0u);
}

TEST_F(BuiltInBookies, ThrottleWritersWhileZooKeeperIsAwayAndRecoverAfterwards) {
    SimNodes::Options options{.log = LogKind::kBuiltIn};
    options.bookie.store.quota_bytes = 32 * kMiB;
    start(options);
    for (const std::uint32_t node : {1, 2, 3}) nodes_->cut_from_zookeeper(node, 90s);
    int rounds = 0;
    for (; rounds < 40 && writes_within(20s, kMiB / kSegments); ++rounds) world_.run_for(500ms);
    EXPECT_GT(rounds, 10);
    EXPECT_LT(rounds, 32);
    EXPECT_FALSE(nodes_->built_in(1)->status().full);
    EXPECT_TRUE(writes_within(3min));
}

TEST_F(BuiltInBookies, RemoveALedgerOnlyOnEvidence) {
    start();
    const LedgerId overtaken{7}, without_record{8}, only_fenced{9}, newer_than_record{(1LL << 62) + 1'000'000};
    plant(overtaken, ContainerId{0});
    plant(without_record, ContainerId{99});
    plant(newer_than_record, ContainerId{0});
    const auto connection = nodes_->built_in(1)->connect();
    (void)world_.run([&] { return connection->read(only_fenced, ledger::kNoEntry, ledger::Fence::kYes); });
    world_.run_for(3s);
    EXPECT_THAT(held_by(1), Not(Contains(overtaken)));
    EXPECT_THAT(held_by(1), Contains(only_fenced));
    world_.run_for(3min);
    EXPECT_THAT(held_by(1), Not(Contains(only_fenced)));
    EXPECT_THAT(held_by(1), ::testing::IsSupersetOf({without_record, newer_than_record}));
    EXPECT_THAT(nodes_->health(1), HasSubstr("keeps the ledgers of log 99"));
}

// Two bookies on each of three hosts, as with `log = both`.
struct PairedBookies final : ledger::Bookies {
    std::vector<ledger::BookieId> writable() const override { return {"a1", "a2", "b1", "b2", "c1", "c2"}; }
    std::string host_of(const ledger::BookieId& bookie) const override { return bookie.substr(0, 1); }
    Task<Result<ledger::ConnectionPtr>> connect(ledger::BookieId, Deadline) override {
        co_return Error{ErrorCode::kUnavailable, "not needed"};
    }
    Task<void> close() override { co_return; }
};

TEST(MembersOfALedger, LieOnDifferentHostsWherePossible) {
    sim::World world{1};
    PairedBookies bookies;
    ledger::BookieWatch watch{world.add_node("owner").runtime(), bookies, 5s};
    for (int ledger = 0; ledger < 50; ++ledger) {
        std::set<std::string> hosts;
        for (const ledger::BookieId& member : watch.choose(3, 2)) hosts.insert(bookies.host_of(member));
        EXPECT_EQ(hosts.size(), 3u);
    }
    EXPECT_EQ(watch.choose(5, 2).size(), 5u);
    world.run([&] { return watch.close(); });
}

}  // namespace
}  // namespace millrace::testing
