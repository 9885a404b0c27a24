// SPDX-License-Identifier: Apache-2.0
//
// Goal: a backup is one moment, from which programs go on exactly once. Method: a producer feeds workers, whose output
// a program with a bookmark copies into two streams, while all these scale. Another program writes events and creates
// scopes in turn, so each of its changes depends on all earlier ones. Faults strike during each attempt at the moment.
// The cluster goes on for a while, and is then replaced by the restored one, where the programs finish.
#include <gtest/gtest.h>

#include "client/keyed/state_table.h"
#include "client/streams/topic_calls.h"
#include "common/metadata/testing/simulated_ensemble.h"
#include "common/model/routing_hash.h"
#include "controller/store/change_log.h"
#include "proto/controller/methods.h"
#include "proto/controller/moments.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/node/cluster_operator.h"
#include "server/recovery/backup.h"
#include "server/recovery/recover.h"
#include "server/recovery/restore.h"
#include "tests/endtoend/groups/bookmark_world.h"
#include "tests/endtoend/groups/workers_world.h"
#include "tests/endtoend/sim/sim_documents.h"
#include "tests/endtoend/sim/sim_nodes.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

const BookmarkName kCopier{"s", "copier"};
const StreamName kChain{"s", "chain"};

class BackupWorld : public WorkersWorld {
public:
    explicit BackupWorld(std::uint64_t seed)
        : WorkersWorld{{.seed = seed, .on_nodes = true, .is_topic = seed % 4 == 0}} {
        must(streams.create_scope(kOutputs[1].scope));
        for (const StreamName& output : kOutputs) must(streams.create_stream(output, {.min_segments = 2}));
        add_stream(kChain, {.min_segments = 6});
    }
    ~BackupWorld() {
        heal();
        stop_load();
        world.run([this] { return tool.core.close(); });
    }

    // Returns what is wrong.
    std::string run() {
        start_load();
        const std::size_t acknowledged = acknowledged_;
        MR_CHECK(world.run_until([this] { return rounds_left_ < 5; }, 1min));
        world.enable_rare();
        const recovery::BackupResult backup = back_up();
        if (takes_moments && !backup.damage.empty()) return *backup.damage.begin();
        if (takes_moments && !was_metadata(backup.manifest)) return "the metadata has never been like this";
        heal();
        rounds_left_ = 2;
        stop_load();
        const std::int64_t last_offset = end_offset();
        // A worker that outlives a restore loses its ranges, and gets new ones.
        for (WorkerApp& worker : workers) {
            if (!takes_moments || !random_.one_in(4)) kill(worker);
        }
        if (const std::string fault = restore(); !fault.empty()) return fault;
        if (takes_moments && !are_streams_readable()) return "a stream cannot be read";
        if (takes_moments && !has_start_of_chain()) return "a change is there, but an earlier one is not";
        if (checks_only_chain) return "";
        if (recount() < acknowledged) return "an event from before the backup is lost";
        if (setup.is_topic && end_offset() <= last_offset) return "the topic gives offsets out twice";
        if (!takes_moments) return "";

        must(produce(plain_keys(kKeys)));
        start_worker();
        const std::string early = finish_and_check();
        if (early.starts_with("the workers")) return early;
        // The last commit's output may still be on its way, and a seal waits for it.
        must(streams.seal(kResults));
        if (const std::string fault = check(); !fault.empty()) return fault;
        return finish_copy();
    }

    void start_load() {
        start_worker();
        if (random_.one_in(2)) start_worker();
        start_copier();
        rounds_left_ = 8;
        loops_ += 3;
        world.spawn_on(operator_process.node, [this] { return keep_chaining(); });
        world.spawn_on(operator_process.node, [this] { return keep_producing(); });
        world.spawn_on(operator_process.node, [this] { return keep_scaling(); });
        MR_CHECK(world.run_until([this] { return commits_ > 0; }, 1min));
        rounds_left_ = 8;
    }

    recovery::BackupResult back_up() {
        const Runtime runtime = tool.node.runtime();
        const bool is_dead = false;
        std::uint64_t changes = 0;
        const auto source =
            with_documents(documents_, runtime.clock, nodes.storage().open(runtime.clock), is_dead, changes);
        recovery::BackupRequest request;
        request.backups = "file:/backups";
        request.progress = [](std::size_t, std::size_t) {};
        request.call = [this](std::string method, std::string body) -> Task<Result<std::string>> {
            if (!takes_moments) co_return Error{ErrorCode::kUnsupported, "no such call"};
            if (body.empty()) on_attempt();
            co_return co_await call(std::move(method), std::move(body));
        };
        request.flush = [&]() -> Task<Result<void>> {
            const Result<cluster::Status> flushed = co_await remote_.flush(Deadline::after(runtime.clock, 1h), 60s);
            metadata::SettledStore session{nodes.zookeeper(), runtime.clock};
            MR_CO_TRY(const metadata::Node settings, co_await session.get(std::string{cluster::kSettingsPath}));
            recovery::LastCopy last{.changes = controller::store::ChangeFeed::none(), .must_store = true};
            MR_CO_TRY_VOID(co_await recovery::store_copy(runtime, session, settings.value, 0, *source, &last));
            co_return flushed ? ok() : flushed.error();
        };
        std::optional<Result<recovery::BackupResult>> result;
        world.spawn_on(tool.node,
                       [&]() -> Task<void> { result = co_await recovery::back_up(runtime, *source, request); });
        metadata::ChangeId seen;
        const auto is_done = [&] {
            if (std::exchange(seen, nodes.ensemble().last_change()) != nodes.ensemble().last_change()) note_metadata();
            return result.has_value();
        };
        MR_CHECK(world.run_until(is_done, 1h));
        EXPECT_TRUE(result->ok()) << result->error().to_string();
        return std::move(*result).value();
    }

    std::string restore() {
        const Runtime runtime = tool.node.runtime();
        metadata::SimulatedEnsemble ensemble{world.executor(), world.clock(), world.fork_seed()};
        const std::shared_ptr session = must(ensemble.open(runtime));
        recovery::RestoreRequest request;
        request.backups = "file:/backups";
        request.storage = "file:/restored";
        request.progress = [](std::size_t, std::size_t) {};
        request.recover = [&](const recovery::SavedMoment* moment) {
            recovery::RecoverRequest recover;
            recover.cluster.storage_root = request.storage;
            recover.force = true;
            recover.moment = moment;
            recover.report = [](const recovery::RecoveryReport&) { return std::string{"a report"}; };
            return recovery::recover_cluster(runtime, session.get(), std::move(recover));
        };
        const Result<void> restored = GroupWorld::run(recovery::restore_backup(runtime, session.get(), request));
        world.run([&] { return session->close(); });
        world.run_for(1s);
        if (!restored) return restored.error().to_string();

        SimNodes::Image image;
        for (const std::string& path : ensemble.paths()) {
            if (path.starts_with("/c")) image.tree[path] = *ensemble.peek(path);
        }
        const auto is_kept = [&](const records::Moment::Node& node) { return image.tree.contains(node.path()); };
        if (!std::ranges::all_of(moment_.nodes(), is_kept)) return "a node of the metadata is lost";
        storage::SharedStorage::Objects objects;
        const auto storage = must(storage::open_storage(runtime, request.storage));
        for (const auto& names : must(recovery::list_objects(*storage, nodes.state().containers()))) {
            for (const storage::ObjectName& name : names)
                objects[name] = must(storage->read(name, 0, must(storage->size(name))));
        }
        nodes.start_over(image, std::move(objects));
        if (!world.run_until([this] { return nodes.serving(); }, 2min)) return nodes.describe();
        world.run([this] { return writers.at(kFirst)->stop(); });
        writers[kFirst] = must(client::WriterCore::open(operator_process.core, kFirst, {}));
        return "";
    }

    std::string finish_copy() {
        must(streams.seal(kResults));
        const GroupApp& copier = start_copier();
        if (!world.run_until([&] { return copier.gone; }, 3min)) return "the copier does not reach the end";
        if (copier.error) return copier.error->detail();
        std::vector<std::string> input = must(payloads_of(operator_process.core, kResults));
        std::ranges::sort(input);
        for (const StreamName& output : kOutputs) {
            // A seal waits for the commits.
            must(streams.seal(output));
            std::vector<std::string> copy = must(payloads_of(operator_process.core, output));
            std::ranges::sort(copy);
            if (copy != input)
                return "the copy has " + std::to_string(copy.size()) + " of " + std::to_string(input.size());
        }
        return "";
    }

    Task<Result<std::string>> call(std::string method, std::string body) {
        return tool.core.controller.call(std::move(method), std::move(body));
    }

    SimNodes& nodes = dynamic_cast<SimNodes&>(cluster);
    ClientProcess tool{world, cluster, "tool"};
    bool takes_moments = true;
    bool checks_only_chain = false;
    int faulty_attempts = static_cast<int>(world.seed() % 3);

private:
    static constexpr int kKeys = 6;

    std::chrono::milliseconds up_to(std::uint64_t ms) { return std::chrono::milliseconds{random_.between(0, ms)}; }

    // The load rests during a failover, which keeps a seed cheap.
    Task<void> keep_producing() {
        for (; !stops_ || rounds_left_ > 0; co_await sleep_for(world.clock(), 1ms + up_to(60))) {
            if (rounds_left_ == 0) continue;
            --rounds_left_;
            MR_CHECK((co_await produce(plain_keys(kKeys))).ok());
            acknowledged_ += kKeys;
        }
        --loops_;
    }

    Task<void> keep_chaining() {
        client::WriterCore& writer = *writers.at(kChain);
        for (int link = 0; !stops_; co_await sleep_for(world.clock(), 1ms + up_to(40))) {
            if (links_left_ == 0) continue;
            --links_left_;
            const std::string name = "link" + std::to_string(link++);
            MR_CHECK(writer.write(routing_position(name), name, {}).ok());
            MR_CHECK((co_await writer.flush(writer.staging().begin_flush())).ok());
            while (!(co_await streams.create_scope(name)).ok()) co_await sleep_for(world.clock(), 100ms);
        }
        --loops_;
    }

    bool are_streams_readable() {
        const auto is_readable = [this](const StreamName& stream) {
            return GroupWorld::run(payloads_of(operator_process.core, stream)).ok();
        };
        return std::ranges::all_of(std::array{kFirst, kResults, kChain, kOutputs[0], kOutputs[1]}, is_readable);
    }

    bool has_start_of_chain() {
        const std::vector<std::string> events = must(payloads_of(operator_process.core, kChain));
        std::vector<std::string> scopes = must(streams.list_scopes());
        std::erase_if(scopes, [](const std::string& scope) { return !scope.starts_with("link"); });
        for (std::size_t change = 0; change < events.size() + scopes.size(); ++change) {
            const std::string name = "link" + std::to_string(change / 2);
            if (std::ranges::count(change % 2 == 0 ? events : scopes, name) != 1) return false;
        }
        return true;
    }

    Task<void> keep_scaling() {
        for (; !stops_; co_await sleep_for(world.clock(), 1ms + up_to(400))) {
            const std::array all{kResults, kOutputs[0], setup.is_topic ? kOutputs[1] : kFirst};
            if (rounds_left_ == 0) continue;
            const StreamName stream = all.at(random_.between(0, all.size()));
            const std::size_t parts = random_.between(1, 3);
            (void)co_await scale(stream, random_.between(0, 4), 3 - parts, parts);
        }
        --loops_;
    }

    void stop_load() {
        stops_ = true;
        MR_CHECK(world.run_until([this] { return loops_ == 0; }, 10min));
        for (GroupApp& copier : apps) GroupWorld::leave(copier);
    }

    GroupApp& start_copier() {
        GroupApp& app = apps.emplace_back(world, cluster, "copier" + std::to_string(apps.size()));
        world.spawn_on(app.node, [this, &app]() -> Task<void> {
            for (; !app.wants_to_leave && !app.at_end && !app.error; co_await sleep_for(world.clock(), 20ms)) {
                const Result<void> copied = co_await copy(app);
                if (!copied && copied.error().is(ErrorCode::kFailedPrecondition)) app.error = copied.error();
            }
            co_await app.core.close();
            app.gone = true;
        });
        return app;
    }

    // Fails only if it cannot start.
    Task<Result<void>> copy(GroupApp& app) {
        MR_CO_TRY(const auto bookmark, co_await client::BookmarkCore::open(app.core, kCopier));
        ReaderOptions options;
        if (!bookmark->positions().empty()) options.position = bookmark->positions().front();
        MR_CO_TRY(auto core, co_await client::ReaderCore::open(app.core, kResults, options));
        SimReader reader{app.core.runtime.clock, std::move(core)};
        for (Result<void> copied = ok(); copied && !app.wants_to_leave && !app.at_end;) {
            client::TransactionCores transactions;
            copied = co_await copy_batch(app, reader, *bookmark, transactions);
            for (const auto& transaction : transactions) co_await transaction->close();
        }
        co_await reader.stop();
        co_return ok();
    }

    Task<Result<void>> copy_batch(GroupApp& app, SimReader& reader, client::BookmarkCore& bookmark,
                                  client::TransactionCores& transactions) {
        EventReader::Next next;
        for (auto left = random_.between(1, 12); left > 0; --left) {
            MR_CO_TRY(next, co_await reader.next(transactions.empty() ? 1000ms : 5ms));
            if (next.outcome != EventReader::Outcome::kEvent) break;
            while (transactions.size() < kOutputs.size()) {
                MR_CO_TRY(auto transaction, co_await begin_on(app.core, kOutputs.at(transactions.size()), 10s));
                transactions.push_back(std::move(transaction));
            }
            const std::string_view payload = as_text(next.event.payload);
            for (const auto& one : transactions)
                MR_CO_TRY_VOID(one->events()->write(routing_position(payload), payload, {}));
        }
        if (!transactions.empty()) {
            MR_CO_TRY_VOID(co_await bookmark.commit(transactions, {reader.position()}));
            ++commits_;
        }
        app.at_end = next.outcome == EventReader::Outcome::kEndOfStream;
        co_return ok();
    }

    void on_attempt() {
        if (!stops_) rounds_left_ = 8;
        links_left_ = 40;
        // Its windows go into the tails.
        if (random_.one_in(2)) {
            ++loops_;
            world.spawn_on(tool.node, [this]() -> Task<void> {
                co_await sleep_for(world.clock(), up_to(30));
                (void)co_await remote_.change(cluster::request_for(cluster::Chore::kFlush));
                --loops_;
            });
        }
        if (faulty_attempts-- <= 0) return calm();
        nodes.rpc_faults() = {
            .lose_reply_one_in = 30, .late_request_one_in = 30, .late_max = 300ms, .run_twice_one_in = 10};
        metadata::SimulatedOptions& zookeeper = nodes.ensemble().options();
        zookeeper.lag_one_in = zookeeper.delay_one_in = 30;
        zookeeper.break_one_in = 100;
        ++loops_;
        world.spawn([this] { return strike(); });
    }

    Task<void> strike() {
        co_await sleep_for(world.clock(), up_to(random_.one_in(2) ? 30 : 700));
        const auto node = static_cast<std::uint32_t>(random_.between(1, 4));
        const std::uint64_t kind = random_.between(0, 5);
        if (kind == 0) nodes.kill(node, random_.one_in(2) ? sim::Death::kKill : sim::Death::kPowerCut);
        if (kind == 1) nodes.expire_session(node);
        if (kind == 2) nodes.cut_from_zookeeper(node, up_to(6000));
        // The others evict it, and take its containers over.
        if (kind == 3) nodes.machine(node).pause();
        if (kind == 4) {
            const ContainerId container{static_cast<std::uint32_t>(random_.between(0, nodes.state().containers()))};
            (void)co_await remote_.change({.kind = cluster::Change::Kind::kMove, .node = node, .container = container});
        }
        if (kind == 0 || kind == 3) co_await sleep_for(world.clock(), up_to(4000));
        nodes.machine(node).resume();
        nodes.start(node);
        --loops_;
    }

    void calm() {
        nodes.rpc_faults() = {};
        nodes.ensemble().calm();
    }

    void heal() {
        calm();
        world.heal();
    }

    static std::size_t digest_of(const std::string& path, const std::string& value) {
        return path.starts_with("/controller") ? std::hash<std::string>{}(path + "=" + value) : 0;
    }

    void note_metadata() {
        std::size_t digest = 0;
        for (const std::string& path : nodes.ensemble().paths())
            digest += digest_of(path, nodes.ensemble().peek(path)->value);
        digests_.insert(digest);
    }

    bool was_metadata(const recovery::Manifest& manifest) {
        MR_CHECK(moment_.ParseFromString(manifest.moment));
        std::size_t digest = 0;
        for (const records::Moment::Node& node : moment_.nodes()) digest += digest_of(node.path(), node.value());
        return digests_.contains(digest);
    }

    std::int64_t end_offset() {
        if (!setup.is_topic) return 0;
        return must(client::describe_topic(operator_process.core, kFirst)).partitions.at(0).end_offset.value();
    }

    SeededRandom random_{world.fork_seed()};
    const std::shared_ptr<SimDocuments> documents_ = std::make_shared<SimDocuments>(world);
    server::ClusterOperator remote_{world.clock(), std::bind_front(&BackupWorld::call, this),
                                    [](const std::string&) {}};
    std::set<std::size_t> digests_;  // of all states of the metadata during the backup
    records::Moment moment_;
    int rounds_left_ = 0;
    int links_left_ = 0;
    int loops_ = 0;
    int commits_ = 0;
    std::size_t acknowledged_ = 0;
    bool stops_ = false;
};

class SimBackups : public sim::SeededTest {};

TEST_P(SimBackups, RestoreToOneMomentFromWhichProgramsGoOn) {
    EXPECT_EQ(BackupWorld{seed()}.run(), "");
    expect_error_lines("process is dead");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimBackups, sim::seeds(6), sim::seed_name);

TEST(Backups, WithoutAMomentProgramsAreRefusedBecauseTheyWouldGoWrong) {
    bool goes_wrong = false;
    for (std::uint64_t seed = 1; seed <= 10 && !goes_wrong; ++seed) {
        BackupWorld test{seed};
        test.takes_moments = false;
        ASSERT_EQ(test.run(), "");
        EXPECT_TRUE(test.error_of(test.start_worker()).contains("reset"));
        EXPECT_TRUE(test.finish_copy().contains("resume-bookmarks"));
        test.must(test.call(proto::kResumeBookmarksMethod.path(), ""));
        goes_wrong = test.finish_copy().starts_with("the copy has");
    }
    EXPECT_TRUE(goes_wrong);
}

TEST(Backups, AHaltedContainerOrAnUnknownControllerLeavesABackupWithoutAMoment) {
    const auto damage = [](bool is_halted) {
        BackupWorld test{3};
        if (is_halted) {
            // No node can take the container over, because its record is unreadable.
            test.must(test.nodes.zookeeper().set("/cluster/logs/0/1", "damaged", metadata::kAnyVersion));
            const auto node = test.nodes.state().assignee(ContainerId{1})->id;
            test.nodes.kill(node);
            test.nodes.start(node);
            test.world.run_for(10s);
        } else {
            test.must(test.nodes.zookeeper().create("/cluster/controllers/9-1", ""));
        }
        const recovery::BackupResult backup = test.back_up();
        EXPECT_EQ(backup.manifest.is_complete(), backup.damage.empty());
        EXPECT_FALSE(backup.manifest.objects.empty());
        return join(std::vector(backup.damage.begin(), backup.damage.end()), "; ");
    };
    EXPECT_TRUE(damage(true).contains("not one moment"));
    EXPECT_TRUE(damage(false).contains("the controller of node 9"));
    const sim::ScopedMutant mutant{"moment.asks_only_registered"};
    EXPECT_EQ(damage(false), "");
}

TEST(Backups, OnlyTheWholeTransactionsOfTheMomentCanCommit) {
    for (const std::uint64_t seed : {3, 12}) {
        BackupWorld test{seed};
        client::ClientCore& core = test.operator_process.core;
        const auto bookmark = test.must(client::BookmarkCore::open(core, kCopier));
        const auto write = [&](client::TransactionCore& transaction, const std::string& payload) {
            test.world.run([&]() -> Task<void> {
                MR_CHECK(transaction.events()->write(routing_position(payload), payload, {}).ok());
                MR_CHECK((co_await transaction.flush()).ok());
            });
        };
        client::TransactionCores all;
        for (const std::string name : {"plain", "bound", "torn"}) {
            all.push_back(test.must(begin_on(core, kFirst, 10min)));
            for (const char* const number : {" 1", " 2", " 3"}) write(*all.back(), name + number);
        }
        test.back_up();
        write(*all[2], "torn 4");
        ASSERT_EQ(test.restore(), "");
        test.must(all[0]->commit());
        test.must(bookmark->commit({all[1]}, {}));
        EXPECT_FALSE(test.GroupWorld::run(all[2]->commit()).ok());
        // The version has skipped those of the lost time.
        EXPECT_GT(bookmark->number(), UINT32_MAX);
        test.must(bookmark->commit({}, {}));
        for (const auto& transaction : all) test.world.run([&] { return transaction->close(); });
        test.must(test.streams.seal(kFirst));
        EXPECT_EQ(test.must(payloads_of(core, kFirst)).size(), 6u);
    }
}

TEST(Backups, AWorkerFromBeforeTheRestoreChangesNoState) {
    BackupWorld test{3};
    test.must(test.produce({"key"}));
    WorkerApp& worker = test.start_worker();
    test.world.run_until([&] { return worker.handled > 0; }, 1min);
    test.leave(worker);
    const records::WorkersRecord record = test.ranges().record();
    test.back_up();
    ASSERT_EQ(test.restore(), "");
    const auto stage = [&] {
        client::ClientCore& core = test.operator_process.core;
        client::keyed::StateTable table{core, test.must(client::keyed::fetch_state_layout(core, record)), kGroup,
                                        record};
        client::keyed::KeyState row{.key = "key", .state = "stale"};
        const std::vector rows{&row};
        return test.GroupWorld::run(table.stage(rows, {}, record.ranges(0).id(), 2));
    };
    EXPECT_EQ(stage().error().code(), ErrorCode::kFenced);
    const sim::ScopedMutant mutant{"workers.update_after_restore"};
    EXPECT_TRUE(stage().ok());
}

TEST(Backups, AMomentHidesNoEarlierRecovery) {
    records::Histories histories;
    for (const std::uint32_t id : {1, 2, 3}) {
        records::EndedHistory& ended = *histories.add_ended();
        ended.set_id(id);
        ended.set_one_moment(id != 2);
    }
    histories.set_current(4);
    for (const std::uint32_t id : {0, 1, 2, 3, 4, 5})
        EXPECT_EQ(proto::has_only_moments_since(histories, id), id == 3 || id == 4) << id;
    const sim::ScopedMutant mutant{"history.last_end_only"};
    EXPECT_TRUE(proto::has_only_moments_since(histories, 2));
}

TEST(Backups, ARecordingWaitsForTheFateOfEachWrite) {
    controller::store::WriteRecorder recorder;
    recorder.begin(7);
    recorder.confirm(7, metadata::ChangeId{1});
    for (const std::uint64_t nonce : {1, 2}) recorder.note(metadata::Nonce{nonce}, {metadata::Set{"/controller", ""}});
    recorder.settle(metadata::Nonce{2}, metadata::ChangeId{3});
    EXPECT_EQ(recorder.collect(7, 0)->writes_size(), 0);
    const sim::ScopedMutant mutant{"moment.omits_pending"};
    EXPECT_EQ(recorder.collect(7, 0)->writes_size(), 2);
}

// The first seeds are those that catch the mistakes today, which saves time.
bool backups_catch(const char* mistake, std::uint64_t first, bool by_chain = false) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = first; seed < first + 200; ++seed) {
        BackupWorld test{seed};
        test.faulty_attempts = 0;
        test.checks_only_chain = by_chain;
        ::testing::Test::RecordProperty("seed", static_cast<int>(seed));
        if (!test.run().empty()) return true;
    }
    return false;
}

TEST(BackupMutants, ADateBeforeTheHold) { EXPECT_TRUE(backups_catch("moment.dates_before_hold", 1, true)); }
TEST(BackupMutants, AHoldThatHasEndedByItself) { EXPECT_TRUE(backups_catch("moment.ignores_timeout", 8, true)); }
TEST(BackupMutants, WritesAfterTheDate) { EXPECT_TRUE(backups_catch("moment.keeps_later_writes", 22, true)); }
TEST(BackupMutants, NoObjectsForTheTail) { EXPECT_TRUE(backups_catch("moment.omits_window_objects", 2)); }
TEST(BackupMutants, NoEmptyNodes) { EXPECT_TRUE(backups_catch("moment.drops_empty_nodes", 1)); }
TEST(BackupMutants, NoGapInTheOffsets) { EXPECT_TRUE(backups_catch("restore.no_gap", 4)); }

}  // namespace
}  // namespace millrace::testing
