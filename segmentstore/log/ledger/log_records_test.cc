// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/log_records.h"

#include <gtest/gtest.h>

#include <set>

#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"
#include "segmentstore/log/bookie_protocol/ledger_metadata.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/testing/log_records_workload.h"
#include "tests/sim/seeded_test.h"

namespace millrace::ledger {
namespace {

using Members = std::vector<BookieId>;
constexpr ContainerId kLog{3};
const Members kMembers{"a:3181", "b:3181", "c:3181"};

std::string node_of(LedgerId ledger) {
    return "/bookkeeper" + bookkeeper::ledger_path(bookkeeper::Layout::kHierarchical, ledger);
}

// A process with sessions of its own.
struct Process {
    Process(sim::World& world, metadata::SimulatedEnsemble& ensemble, std::string name)
        : node{world.add_node(name)},
          sessions{
              node.runtime(), "ZooKeeper",
              [&ensemble,
               this](std::shared_ptr<metadata::Opening>) -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                  MR_CO_TRY(std::shared_ptr<metadata::EnsembleStore> store, co_await ensemble.open(node.runtime()));
                  co_return store;
              }},
          records{make_log_records(node.runtime(), sessions, {.cluster = "c1", .owner = name, .password = "secret"})} {}

    sim::Node& node;
    metadata::KeptSessions sessions;
    std::unique_ptr<LogRecords> records;
};

class LogRecordsTest : public sim::SeededTest {
protected:
    LogRecordsTest() {
        world_.run([this]() -> Task<void> {
            for (Process* process : {&a_, &b_}) EXPECT_TRUE((co_await process->sessions.start()).ok());
            EXPECT_TRUE((co_await a_.sessions.current()->create("/cluster", "")).ok());
        });
    }
    ~LogRecordsTest() override {
        ensemble_.calm();
        world_.run([this]() -> Task<void> {
            for (Process* process : {&a_, &b_}) co_await process->sessions.close();
        });
    }

    const metadata::Node* record_node(ContainerId log) const {
        return ensemble_.peek("/cluster/logs/" + std::to_string(log.number() / 256) + "/" + to_string(log));
    }
    LogRecord truth(ContainerId log) const {
        const auto stored = decode_record(log, record_node(log)->value);
        EXPECT_TRUE(stored.ok()) << stored.error().to_string();
        return stored ? stored->record : LogRecord{};
    }
    std::set<std::string> ledger_nodes() const {
        std::set<std::string> nodes;
        for (const std::string& path : ensemble_.paths()) {
            if (path.starts_with("/bookkeeper/") && path.find("/L") != std::string::npos) nodes.insert(path);
        }
        return nodes;
    }
    bookkeeper::LedgerMetadata ledger(LedgerId id) const {
        const metadata::Node* const node = ensemble_.peek(node_of(id));
        if (node == nullptr) {
            ADD_FAILURE() << "no ledger " << to_string(id);
            return {};
        }
        return bookkeeper::decode_metadata(node->value).value();
    }
    // Every ledger that exists is named by the log's record, and the other way round.
    void expect_agreement(ContainerId log) const {
        const LogRecord record = truth(log);
        std::set<std::string> named;
        for (const LedgerRun& run : record.ledgers) named.insert(node_of(run.id));
        if (record.prepared) named.insert(node_of(record.prepared->id));
        EXPECT_EQ(ledger_nodes(), named);
    }

    sim::World world_{seed()};
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), world_.fork_seed()};
    Process a_{world_, ensemble_, "a"};
    Process b_{world_, ensemble_, "b"};
};

class LogRecordsOnce : public LogRecordsTest {};

TEST_P(LogRecordsOnce, FollowALogThroughItsLife) {
    world_.run([this]() -> Task<void> {
        auto claimed = co_await a_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(claimed.ok()) << claimed.error().to_string();
        if (!claimed) co_return;
        OwnedRecord& owned = **claimed;
        const LogRecord& record = owned.record();
        EXPECT_EQ(record.epoch, OwnerEpoch{1});
        EXPECT_FALSE(record.has_current());
        const LedgerId first = record.prepared->id;
        EXPECT_EQ(first.number(), 1LL << 62);
        EXPECT_EQ(ledger(first).password, "secret");
        EXPECT_EQ(ledger(first).custom.at("log"), "3");

        EXPECT_TRUE((co_await owned.switch_to_prepared(kNoEntry, 0, log::Index{1})).ok());
        EXPECT_TRUE(record.has_current());
        EXPECT_TRUE((co_await owned.prepare({"b:3181", "c:3181"}, 2)).ok());
        const LedgerId second = record.prepared->id;
        EXPECT_TRUE((co_await owned.switch_to_prepared(EntryId{11}, 500, log::Index{11})).ok());
        EXPECT_EQ(ledger(first).state, bookkeeper::LedgerState::kClosed);
        EXPECT_EQ(ledger(first).last.number(), 11);
        EXPECT_EQ(ledger(first).length, 500u);
        EXPECT_EQ(ledger(second).state, bookkeeper::LedgerState::kOpen);
        EXPECT_EQ(ledger(second).ensembles.front().members, (Members{"b:3181", "c:3181"}));

        EXPECT_TRUE((co_await owned.truncate(log::Index{10}, Bytes::copy_of("x"))).ok());
        EXPECT_EQ(record.ledgers.size(), 2u) << "entry 10 is still needed";
        EXPECT_TRUE((co_await owned.truncate(log::Index{11}, Bytes::copy_of("y"))).ok());
        EXPECT_EQ(record.ledgers.size(), 1u);
        EXPECT_EQ(ledger_nodes(), std::set<std::string>{node_of(second)});
        EXPECT_TRUE((co_await owned.confirm()).ok());

        // A ledger without entries of the log is not kept.
        EXPECT_TRUE((co_await owned.finish(EntryId{1}, 1, log::Index{11})).ok());
        EXPECT_TRUE(ledger_nodes().empty());
        EXPECT_EQ(truth(kLog).end, log::Index{11});
        EXPECT_EQ(truth(kLog).owner, "");

        auto next = co_await b_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(next.ok()) << next.error().to_string();
        if (!next) co_return;
        EXPECT_EQ((*next)->record().epoch, OwnerEpoch{2});
        EXPECT_EQ((*next)->record().end, log::Index{11});
        EXPECT_EQ(as_text((*next)->record().anchor), "y");
        EXPECT_GT((*next)->record().prepared->id, second);
    });
}

TEST_P(LogRecordsOnce, RefuseAnOwnerThatWasReplaced) {
    world_.run([this]() -> Task<void> {
        auto old = co_await a_.records->claim(kLog, kMembers, 2);
        auto owner = co_await b_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(old.ok() && owner.ok());
        if (!old || !owner) co_return;
        expect_agreement(kLog);
        const std::string before = record_node(kLog)->value;
        for (int call = 0; call < 5; ++call) {
            Result<void> refused = ok();
            if (call == 0) refused = co_await (*old)->prepare(kMembers, 2);
            if (call == 1) refused = co_await (*old)->switch_to_prepared(kNoEntry, 0, log::Index{1});
            if (call == 2) refused = co_await (*old)->truncate(log::Index{1}, {});
            if (call == 3) refused = co_await (*old)->finish(kNoEntry, 0, log::Index{1});
            if (call == 4) refused = co_await (*old)->confirm();
            EXPECT_FALSE(refused.ok()) << call;
            if (refused) continue;
            EXPECT_EQ(refused.error().to_string(), "fenced: log 3 was taken over by b, in epoch 2") << call;
        }
        EXPECT_EQ(record_node(kLog)->value, before);
    });
}

TEST_P(LogRecordsOnce, NameALedgerThatAnotherProgramChanged) {
    world_.run([this]() -> Task<void> {
        auto owned = co_await a_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(owned.ok());
        if (!owned) co_return;
        const LedgerId touched = (*owned)->record().prepared->id;
        EXPECT_TRUE((co_await b_.sessions.current()->set(node_of(touched), "", metadata::kAnyVersion)).ok());
        const Result<void> refused = co_await (*owned)->switch_to_prepared(kNoEntry, 0, log::Index{1});
        EXPECT_FALSE(refused.ok());
        if (refused) co_return;
        EXPECT_TRUE(refused.error().is(ErrorCode::kFailedPrecondition));
        EXPECT_NE(refused.error().detail().find("changed ledger " + to_string(touched)), std::string::npos);
        // Another one can be prepared instead, also when the node is gone.
        EXPECT_TRUE((co_await b_.sessions.current()->remove(node_of(touched))).ok());
        EXPECT_TRUE((co_await (*owned)->prepare(kMembers, 2)).ok());
        EXPECT_TRUE((co_await (*owned)->switch_to_prepared(kNoEntry, 0, log::Index{1})).ok());
        expect_agreement(kLog);
    });
}

TEST_P(LogRecordsOnce, EndALedgerThatAnotherProgramHasEnded) {
    world_.run([this]() -> Task<void> {
        auto owned = co_await a_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(owned.ok());
        if (!owned) co_return;
        EXPECT_TRUE((co_await (*owned)->switch_to_prepared(kNoEntry, 0, log::Index{1})).ok());
        const auto roll = [&](bookkeeper::LedgerState state, EntryId last) -> Task<Result<void>> {
            EXPECT_TRUE((co_await (*owned)->prepare(kMembers, 2)).ok());
            const LogRecord& record = (*owned)->record();
            bookkeeper::LedgerMetadata value = ledger(record.ledgers.back().id);
            value.state = state;
            value.last = last;
            EXPECT_TRUE((co_await b_.sessions.current()->set(node_of(record.ledgers.back().id), encode_metadata(value),
                                                             metadata::kAnyVersion))
                            .ok());
            const log::Index first{record.ledgers.back().first.number() + 10};
            co_return co_await (*owned)->switch_to_prepared(EntryId{11}, 500, first);
        };
        const std::vector<LedgerRun>& ledgers = (*owned)->record().ledgers;
        // Its end is only an upper bound for ours.
        EXPECT_TRUE((co_await roll(bookkeeper::LedgerState::kClosed, EntryId{13})).ok());
        EXPECT_EQ(ledger(ledgers.front().id).last, EntryId{13});
        EXPECT_TRUE((co_await roll(bookkeeper::LedgerState::kInRecovery, kNoEntry)).ok());
        EXPECT_EQ(ledger(ledgers[1].id).state, bookkeeper::LedgerState::kClosed);
        EXPECT_EQ(ledger(ledgers[1].id).last, EntryId{11});
        expect_agreement(kLog);
        const Result<void> refused = co_await roll(bookkeeper::LedgerState::kClosed, EntryId{10});
        EXPECT_TRUE(!refused && refused.error().is(ErrorCode::kFailedPrecondition));
    });
}

TEST_P(LogRecordsOnce, CloseEndsACallWhileTheEnsembleIsAway) {
    world_.run([this]() -> Task<void> {
        auto owned = co_await a_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(owned.ok());
        if (!owned) co_return;
        const metadata::SessionId session = a_.sessions.current()->session();
        OneShot<Result<void>> ended;
        spawn(a_.node.runtime().executor, [&]() -> Task<void> { ended.set(co_await (*owned)->prepare(kMembers, 2)); });
        co_await yield();
        ensemble_.disconnect(session, std::chrono::seconds{30});
        const auto early = co_await ended.wait_until(world_.clock(), world_.now() + std::chrono::seconds{1});
        // Either it was refused for now, or its outcome is unknown and it waits.
        if (early) EXPECT_TRUE(!*early && early->error().is(ErrorCode::kUnavailable));
        (*owned)->close();
        if (!early) EXPECT_TRUE((co_await ended.wait()).error().is(ErrorCode::kClosed));
        EXPECT_TRUE((co_await (*owned)->confirm()).error().is(ErrorCode::kClosed));
    });
}

// The switch takes effect, its answer is lost, and a successor changes the record. When the owner asks, its own change
// is no longer to be seen. If the owner took that for a change that failed, it would continue in the old ledger, which
// the successor does not fence.
TEST_P(LogRecordsOnce, EndAnOwnerWhoseLostChangeWasOvertaken) {
    using namespace std::chrono_literals;
    std::unique_ptr<OwnedRecord> owned;
    world_.run([&]() -> Task<void> {
        auto claimed = co_await a_.records->claim(kLog, kMembers, 2);
        EXPECT_TRUE(claimed.ok());
        if (claimed) owned = std::move(*claimed);
    });
    ASSERT_NE(owned, nullptr);
    std::optional<Result<void>> outcome;
    world_.spawn_on(a_.node, [&]() -> Task<void> {
        outcome.emplace(co_await owned->switch_to_prepared(kNoEntry, 0, log::Index{1}));
    });
    ASSERT_TRUE(world_.run_until([&] { return truth(kLog).has_current(); }, 1s));
    const metadata::SessionId session = a_.sessions.current()->session();
    ensemble_.disconnect(session, 600ms);
    world_.run([&]() -> Task<void> { EXPECT_TRUE((co_await b_.records->claim(kLog, kMembers, 2)).ok()); });
    // By now the owner has read the record. It would repeat the change later, but ZooKeeper is unreachable again.
    world_.run_for(880ms);
    ensemble_.disconnect(session, 5s);
    ASSERT_TRUE(world_.run_until([&] { return outcome.has_value(); }, 1min));
    EXPECT_FALSE(outcome->ok());
    if (!*outcome) EXPECT_TRUE(outcome->error().is(ErrorCode::kFenced)) << outcome->error().to_string();
}

TEST_P(LogRecordsOnce, RefuseDamage) {
    StoredRecord stored;
    stored.record.epoch = OwnerEpoch{4};
    stored.record.prepared = LedgerRun{LedgerId{9}, OwnerEpoch{4}, {}, kMembers, 2};
    stored.highest = LedgerId{9};
    const std::string value = encode_record(kLog, stored);
    EXPECT_EQ(decode_record(kLog, value)->record.prepared->members, kMembers);
    for (std::size_t i = 0; i < value.size(); ++i) {
        std::string damaged = value;
        damaged[i] = static_cast<char>(damaged[i] ^ 1);
        EXPECT_FALSE(decode_record(kLog, damaged).ok()) << i;
        EXPECT_FALSE(decode_record(kLog, value.substr(0, i)).ok()) << i;
    }
    EXPECT_FALSE(decode_record(ContainerId{4}, value).ok());
}

INSTANTIATE_TEST_SUITE_P(Seeds, LogRecordsOnce, sim::seeds(1), sim::seed_name);

// Goal: whatever answers are lost, and whichever sessions end, each change happens once or not at all, and a log's
// record names exactly the ledgers that exist. Method: two processes take a log from each other and change it at
// random. After each change the tree is compared with what its owner believes.
class LogRecordsFaults : public LogRecordsTest {};

TEST_P(LogRecordsFaults, EachChangeHappensOnce) {
    ensemble_.options() = metadata::SimulatedOptions::hostile(world_.random(), true);
    ensemble_.options().break_one_in = 12;
    int running = 0;
    OwnerReport total;
    for (Process* process : {&a_, &b_}) {
        ++running;
        world_.spawn_on(process->node, [&, process]() -> Task<void> {
            const auto changed = [this](const LogRecord& believed) {
                const LogRecord record = truth(kContendedLog);
                EXPECT_GE(record.epoch, believed.epoch);
                expect_agreement(kContendedLog);
                if (record.epoch != believed.epoch) return;
                EXPECT_EQ(encode_record(kContendedLog, {record, {}, 0}),
                          encode_record(kContendedLog, {believed, {}, 0}));
            };
            const auto fenced = [this](const LogRecord& believed) {
                EXPECT_GT(truth(kContendedLog).epoch, believed.epoch) << "nobody has taken the log over";
            };
            const OwnerReport report =
                co_await contend(process->node.runtime(), *process->records, 40, changed, fenced);
            total.claims += report.claims;
            total.fenced += report.fenced;
            --running;
        });
    }
    ASSERT_TRUE(world_.run_until([&] { return running == 0; }, std::chrono::hours{1})) << world_.blocked_tasks();
    EXPECT_GT(total.claims, 2);
}

INSTANTIATE_TEST_SUITE_P(Seeds, LogRecordsFaults, sim::seeds(30), sim::seed_name);

}  // namespace
}  // namespace millrace::ledger
