// SPDX-License-Identifier: Apache-2.0
//
// Goal: each rule of a storage's history holds, and each planted mistake breaks one of them.
// Method: processes that consist of a StorageHistory alone. Each scenario returns whether its rule held.
#include <gtest/gtest.h>

#include <deque>

#include "common/metadata/testing/memory_metadata_store.h"
#include "common/runtime/at_once.h"
#include "segmentstore/storage/history/history_file.h"
#include "segmentstore/storage/history/storage_history.h"
#include "segmentstore/storage/open/open_storage.h"
#include "segmentstore/storage/testing/shared_storage.h"
#include "server/node/history_keeper.h"
#include "tests/endtoend/sim/sim_documents.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using storage::HistoryRole;
using storage::StorageHistory;

// Whether the servers rest, as they do on S3.
bool servers_rest = false;

class Histories {
public:
    using Ensemble = std::shared_ptr<metadata::MemoryEnsemble>;
    using Documents = std::shared_ptr<SimDocuments>;

    struct Process {
        std::shared_ptr<metadata::MemoryMetadataStore> session;
        bool is_dead = false;
        std::uint64_t changes = 0;
        std::optional<StorageHistory> history;
        std::optional<Result<void>> admitted;
        std::string lost;

        bool runs() const { return admitted && admitted->ok() && lost.empty(); }
        bool refuses() const { return admitted && !*admitted && admitted->error().is(ErrorCode::kFailedPrecondition); }
        void kill() {
            is_dead = true;
            session->cut_off(true);
        }
    };

    explicit Histories(std::uint64_t seed = 1) : world{seed} {
        metadata::MemoryMetadataStore session{world.clock(), original};
        MR_CHECK(world.run([&] { return session.create("/cluster", ""); }).ok());
    }
    ~Histories() {
        for (Process& process : processes_) world.run([&] { return process.history->close(); });
    }

    Ensemble copy_of(const Ensemble& ensemble) const {
        return std::make_shared<metadata::MemoryEnsemble>(ensemble->tree, ensemble->last_change);
    }
    Documents copy_of(const Documents& from) const { return std::make_shared<SimDocuments>(*from); }

    // The place tells a copy from its original. Without an ensemble, the process is a standalone server.
    Process& launch(const Ensemble& ensemble, std::uint32_t node, std::uint64_t place, Documents in = nullptr,
                    HistoryRole role = HistoryRole::kServer,
                    std::unique_ptr<storage::LongTermStorage> storage = nullptr) {
        Process& process = processes_.emplace_back();
        process.session =
            std::make_shared<metadata::MemoryMetadataStore>(world.clock(), ensemble ? ensemble : original);
        if (!storage) {
            storage = with_documents(in ? in : documents, runtime.clock, objects_.open(runtime.clock), process.is_dead,
                                     process.changes);
        }
        process.history.emplace(
            runtime, std::move(storage),
            ensemble ? server::keep_history_in_zookeeper([&process] { return process.session; })
                     : storage::keep_history_in_file(runtime.disk, "/"),
            storage::HistoryOptions{.role = role,
                                    .name = "node " + std::to_string(node),
                                    .node = node,
                                    .place = place,
                                    .on_lost = [&process](const Error& error) { process.lost = error.detail(); },
                                    .may_rest = servers_rest});
        world.spawn([&process]() -> Task<void> { process.admitted = co_await process.history->admit(); });
        return process;
    }
    Process& await(Process& process) {
        MR_CHECK(world.run_until([&] { return process.admitted.has_value(); }, 1min));
        return process;
    }
    template <class... Arguments>
    Process& start(Arguments... arguments) {
        return await(launch(std::move(arguments)...));
    }
    void stop(Process& process) {
        world.run([&] { return process.history->record_stop(); });
        process.kill();
    }
    bool removes(Process& process) {
        const auto storage = process.history->guarded();
        return world.run([&] { return storage->remove({ContainerId{0}, OwnerEpoch{1}, 1}); }).ok();
    }
    bool saves(Process& process) {
        const auto storage = process.history->guarded();
        return world.run([&] { return storage->create_document("metadata/1", Bytes::copy_of("m")); }).ok();
    }

    sim::World world;
    const Runtime runtime = world.add_node("machine").runtime();
    const Ensemble original = std::make_shared<metadata::MemoryEnsemble>();
    const Documents documents = std::make_shared<SimDocuments>(world);

private:
    storage::SharedStorage objects_{1, {}};
    std::deque<Process> processes_;
};

bool a_copy_refuses_beside_its_resting_original() {
    Histories h;
    auto& original = h.start(h.original, 1, 1);
    h.world.run_for(1min);
    auto& copy = h.start(h.copy_of(h.original), 1, 2);
    return copy.refuses() && h.removes(original);
}

bool at_most_one_of_two_equal_copies_starts() {
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        Histories h{seed};
        h.stop(h.start(h.original, 1, 1));
        auto& one = h.launch(h.copy_of(h.original), 1, 2);
        h.world.run_for(std::chrono::microseconds{h.world.random().between(0, 15'000)});
        auto& other = h.launch(h.copy_of(h.original), 1, 3);
        if (h.await(one).runs() == h.await(other).runs() && one.runs()) return false;
    }
    return true;
}

// A snapshot of a virtual machine with its memory runs without a start, and equals its original in every respect.
bool the_first_of_two_running_twins_to_write_owns_the_storage() {
    Histories h;
    auto& one = h.start(h.original, 1, 1);
    const auto ensemble = h.copy_of(h.original);
    auto& twin = h.start(h.original, 2, 2);
    ensemble->tree = h.original->tree;
    ensemble->last_change = h.original->last_change;
    twin.session = std::make_shared<metadata::MemoryMetadataStore>(h.world.clock(), ensemble);
    h.world.run_for(1min);
    const bool is_stopped = h.removes(one) && !h.removes(twin) && twin.changes == 0;
    return is_stopped && !twin.lost.empty() && h.removes(one);
}

bool a_rollback_refuses_after(bool (Histories::*change)(Histories::Process&), std::chrono::seconds later) {
    Histories h;
    auto& original = h.start(h.original, 1, 1);
    const auto snapshot = h.copy_of(h.original);
    if (!(h.*change)(original)) return false;
    h.world.run_for(later);
    original.kill();
    return h.start(snapshot, 1, 2).refuses() && h.start(h.original, 1, 3).runs();
}
bool a_rollback_refuses_after_a_change() { return a_rollback_refuses_after(&Histories::removes, 8s); }
bool a_rollback_refuses_right_after_a_saved_copy() { return a_rollback_refuses_after(&Histories::saves, 0s); }

bool a_late_link_of_the_loser_does_not_stop_the_owner() {
    Histories h;
    auto& owner = h.start(h.original, 1, 1);
    const std::string folder = "history/" + to_hex(storage::StorageId{}) + "/";
    h.documents->contents[folder + storage::HistoryFolder::link_name({1, 7})] = {};
    h.world.run_for(1min);
    return h.removes(owner);
}

bool a_node_on_an_older_storage_refuses() {
    Histories h;
    h.stop(h.start(h.original, 1, 1));
    const auto older = h.copy_of(h.documents);
    h.stop(h.start(h.original, 1, 1));
    return h.start(h.original, 2, 2, older).refuses() && h.start(h.original, 2, 2).runs();
}

bool a_node_on_a_live_replica_refuses() {
    Histories h;
    auto& running = h.start(h.original, 1, 1);
    const auto replica = h.copy_of(h.documents);
    auto& node = h.launch(h.original, 2, 2, replica);
    while (!node.admitted) {
        h.world.run_for(1ms);
        replica->contents.insert(h.documents->contents.begin(), h.documents->contents.end());
    }
    return node.refuses() && h.removes(running);
}

// Returns whether a server on a directory stops when the directory's mark changes.
bool stops_at_a_new_mark(bool is_announced, bool changes_id = true) {
    Histories h;
    const auto open = [&h] {
        return h.world.run([&] { return storage::open_storage(h.runtime, "/lts", storage::IfMissing::kFormat); })
            .value();
    };
    auto& node = h.start(h.original, 1, 1, nullptr, HistoryRole::kServer, open());
    const auto tool = open();
    h.world.run_for(1min);
    EXPECT_EQ(h.world.run([&] { return storage::living_servers(h.runtime, *tool); }).value(), "node 1");
    h.world.run_for(1min);
    storage::HistoryFolder folder{*tool};
    if (is_announced) MR_CHECK(h.world.run([&] { return folder.announce_new_owner("cluster 2"); }).ok());
    if (changes_id) {
        MR_CHECK(h.world.run([&] { return tool->change_id({std::byte{1}}); }).ok());
    } else {
        MR_CHECK(h.world.run([&] { return h.runtime.disk.remove("/lts/STORAGE"); }).ok());
    }
    h.world.run_for(storage::kHistoryPoll + 1s);
    return !node.runs();
}
bool a_recovery_stops_the_old_nodes() { return stops_at_a_new_mark(true); }
bool a_wrong_mount_stops_no_node() { return !stops_at_a_new_mark(false) && !stops_at_a_new_mark(true, false); }

struct Rule {
    bool (*holds)();
    const char* mistake;
};
constexpr Rule kRules[] = {{a_copy_refuses_beside_its_resting_original, "history.starts_without_asking"},
                           {a_copy_refuses_beside_its_resting_original, "history.never_answers"},
                           {at_most_one_of_two_equal_copies_starts, "history.ignores_nonces"},
                           {the_first_of_two_running_twins_to_write_owns_the_storage, "history.change_without_link"},
                           {the_first_of_two_running_twins_to_write_owns_the_storage, "history.changes_unchecked"},
                           {a_rollback_refuses_after_a_change, "history.no_link_after_change"},
                           {a_rollback_refuses_right_after_a_saved_copy, "history.document_without_link"},
                           {a_late_link_of_the_loser_does_not_stop_the_owner, "history.late_link_is_foreign"},
                           {a_node_on_an_older_storage_refuses, "history.accepts_older_storage"},
                           {a_node_on_a_live_replica_refuses, "history.one_way_proof"},
                           {a_recovery_stops_the_old_nodes, "history.outlives_recovery"},
                           {a_wrong_mount_stops_no_node, "history.any_mark_is_a_recovery"}};

TEST(StorageHistoryRules, HoldUnlessTheirMistakeIsPlanted) {
    for (const Rule& rule : kRules) {
        EXPECT_TRUE(rule.holds()) << "the rule of " << rule.mistake;
        const sim::ScopedMutant mutant{rule.mistake};
        EXPECT_FALSE(rule.holds()) << rule.mistake << " is not noticed";
    }
}

class RestingHistory : public ::testing::Test {
protected:
    RestingHistory() { servers_rest = true; }
    ~RestingHistory() override { servers_rest = false; }
};

TEST_F(RestingHistory, KeepsAllRules) {
    for (const Rule& rule : kRules) EXPECT_TRUE(rule.holds()) << "the rule of " << rule.mistake;
    const sim::ScopedMutant mutant{"history.wakes_nobody"};
    EXPECT_FALSE(a_copy_refuses_beside_its_resting_original());
}

TEST_F(RestingHistory, ACopyRefusesAtAnyMomentOfARestsBeginning) {
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        Histories h{seed};
        auto& original = h.start(h.original, 1, 1);
        h.world.run_for((seed % 2 == 0 ? 8s : 10s) + std::chrono::microseconds{h.world.random().between(0, 30'000)} -
                        10ms);
        EXPECT_TRUE(h.start(h.copy_of(h.original), 1, 2).refuses() && h.removes(original)) << seed;
    }
}

TEST_F(RestingHistory, ACopyThatCannotWakeTheOriginalDoesNotStart) {
    Histories h;
    auto& original = h.start(h.original, 1, 1);
    h.world.run_for(1min);
    h.documents->refuses_removals = true;
    EXPECT_FALSE(h.start(h.copy_of(h.original), 1, 2).runs());
    EXPECT_TRUE(h.removes(original));
    original.kill();
    EXPECT_TRUE(h.start(h.original, 1, 1).runs());
}

TEST_F(RestingHistory, ACopyFromBeforeTheUpgradeRefusesWithoutWakingAnybody) {
    servers_rest = false;
    Histories h;
    auto& before = h.start(h.original, 1, 1);
    const auto copy = h.copy_of(h.original);
    before.kill();
    servers_rest = true;
    auto& original = h.start(h.original, 1, 1);
    h.world.run_for(1min);
    const sim::ScopedMutant older_release{"history.wakes_nobody"};
    EXPECT_TRUE(h.start(copy, 1, 2).refuses() && h.removes(original));
}

TEST_F(RestingHistory, StopsWithinAPollOfARivalsLink) {
    Histories h;
    auto& original = h.start(h.original, 1, 1);
    h.world.run_for(1min);
    // A copy in the same place does not ask.
    ASSERT_TRUE(h.start(h.copy_of(h.original), 1, 1).runs());
    h.world.run_for(storage::kHistoryPoll + 100ms);
    EXPECT_FALSE(original.runs());
}

TEST_F(RestingHistory, NoticesAnOlderStorageWithinAPoll) {
    Histories h;
    auto& node = h.start(h.original, 1, 1);
    h.world.run_for(1min);
    const auto older = h.documents->contents;
    ASSERT_TRUE(h.saves(node));
    h.world.run_for(1min);
    h.documents->contents = older;
    h.world.run_for(storage::kHistoryPoll + 100ms);
    const auto storage = node.history->guarded();
    EXPECT_FALSE(h.world.run([&] { return storage->check_mark(); }).ok());
}

TEST_F(RestingHistory, CostsANodeOneReadForEachPoll) {
    Histories h;
    std::vector<std::unique_ptr<storage::LongTermStorage>> nodes;
    for (std::uint32_t node = 1; node <= 3; ++node) nodes.push_back(h.start(h.original, node, node).history->guarded());
    h.world.run_for(1min);
    SimDocuments& sent = *h.documents;
    sent.created = sent.reads = sent.listings = 0;
    for (auto passed = 0s; passed < 1h; passed += 5s) {
        h.world.run_for(5s);
        for (const auto& node : nodes) ASSERT_TRUE(h.world.run([&] { return node->check_mark(); }).ok());
    }
    EXPECT_EQ(sent.created, 0u);
    EXPECT_LE(sent.listings, 3 * 6u);
    EXPECT_LE(sent.reads, 3 * 1800u);
}

TEST(StorageHistory, RemovalsThatComeTogetherShareAListing) {
    Histories h;
    const auto storage = h.start(h.original, 1, 1).history->guarded();
    const std::uint64_t before = h.documents->listings;
    const auto remove = [&](std::size_t number) { return storage->remove({ContainerId{0}, OwnerEpoch{1}, number}); };
    EXPECT_TRUE(h.world.run([&] { return for_each_at_once(h.runtime.executor, 8, remove); }).ok());
    EXPECT_EQ(h.documents->listings, before + 1);
}

TEST(StorageHistory, RestartsDoNotWaitForAQuestion) {
    Histories h;
    const auto took = [&h](std::uint32_t node, std::uint64_t place, Histories::Process*& started) {
        const MonotonicTime began = h.world.now();
        started = &h.start(h.original, node, place);
        EXPECT_TRUE(started->runs());
        return h.world.now() - began;
    };
    Histories::Process *one = nullptr, *two = nullptr;
    EXPECT_LT(took(1, 1, one), 100ms);
    EXPECT_LT(took(2, 2, two), 100ms);
    two->kill();
    EXPECT_LT(took(2, 3, two), 100ms) << "after a reboot, beside a running node";
    one->kill();
    two->kill();
    EXPECT_LT(took(1, 1, one), 1500ms) << "after a kill of all nodes";
    EXPECT_LT(took(2, 3, two), 100ms);
    h.stop(*one);
    h.stop(*two);
    EXPECT_LT(took(1, 4, one), 100ms) << "after a clean stop and a reboot";
    one->kill();
    EXPECT_LT(took(1, 5, one), storage::kHistoryPatience + 1s) << "after a power cut";
}

TEST(StorageHistory, WritesNothingAtRestAndLeavesFewDocuments) {
    Histories h;
    auto& one = h.start(h.original, 1, 1);
    h.start(h.original, 2, 2);
    h.documents->contents["history/" + to_hex(storage::StorageId{}) + "/" + storage::HistoryFolder::question_name(9)];
    for (int second = 0; second < 1000; ++second) {
        ASSERT_TRUE(h.removes(one));
        h.world.run_for(1s);
    }
    h.world.run_for(1min);
    EXPECT_LE(h.documents->created, 220u);
    EXPECT_LE(h.documents->contents.size(), 3u);
    const auto before = std::pair{h.documents->created, h.original->last_change};
    h.world.run_for(1h);
    EXPECT_EQ(std::pair(h.documents->created, h.original->last_change), before);
}

TEST(StorageHistory, TheOwnerMakesRoomWithoutSpaceOrZooKeeper) {
    Histories h;
    h.start(h.original, 1, 1).kill();
    h.documents->is_full = true;
    for (std::uint64_t boot = 2; boot < 2 * storage::HistoryRecord::kEntriesMax; ++boot) {
        auto& node = h.start(h.original, 1, boot);
        ASSERT_TRUE(node.runs() && h.removes(node));
        node.kill();
        h.world.run([&] { return node.history->close(); });
    }
    auto& node = h.start(h.original, 1, 1);
    h.documents->is_full = false;
    node.session->cut_off(true);
    h.world.run_for(1min);
    EXPECT_TRUE(h.removes(node));
    EXPECT_FALSE(h.saves(node));
    node.session->cut_off(false);
    h.world.run_for(1min);
    EXPECT_TRUE(h.saves(node));
}

TEST(StorageHistory, ACopyWaitsWhileItsOriginalLacksZooKeeper) {
    Histories h;
    auto& original = h.start(h.original, 1, 1);
    original.session->cut_off(true);
    const auto& copy = h.start(h.copy_of(h.original), 1, 2);
    EXPECT_TRUE(!*copy.admitted && copy.admitted->error().is(ErrorCode::kUnavailable));
    EXPECT_TRUE(original.runs());
}

TEST(StorageHistory, TheOperatorAcceptsAnOlderStorageUnderRunningNodes) {
    Histories h;
    auto& node = h.start(h.original, 1, 1);
    const auto older = h.documents->contents;
    ASSERT_TRUE(h.saves(node));
    h.documents->contents = older;
    EXPECT_FALSE(h.removes(node));
    EXPECT_TRUE(h.start(h.original, 0, 0, nullptr, HistoryRole::kOperator).runs());
    EXPECT_TRUE(h.removes(node));
}

TEST(StorageHistory, TheOperatorGivesACopyTheStorageOnlyAfterTheOriginalHasStopped) {
    Histories h;
    auto& original = h.start(h.original, 1, 1);
    const auto copy = h.copy_of(h.original);
    ASSERT_TRUE(h.saves(original));
    EXPECT_TRUE(h.start(copy, 0, 0, nullptr, HistoryRole::kVisitor).refuses());
    EXPECT_TRUE(h.start(copy, 0, 0, nullptr, HistoryRole::kOperator).refuses());
    original.session->cut_off(true);
    EXPECT_FALSE(h.start(copy, 0, 0, nullptr, HistoryRole::kOperator).runs());
    original.kill();
    EXPECT_TRUE(h.start(copy, 0, 0, nullptr, HistoryRole::kOperator).runs());
    EXPECT_TRUE(h.start(copy, 1, 2).runs());
    EXPECT_TRUE(h.start(h.original, 1, 1).refuses());
}

TEST(StorageHistory, AStandaloneServerContinuesOnAnOlderStorage) {
    Histories h;
    auto& server = h.start(nullptr, 0, 1);
    h.documents->contents.clear();
    EXPECT_TRUE(h.removes(server));
    h.stop(server);
    h.documents->contents.clear();
    EXPECT_TRUE(h.start(nullptr, 0, 1).runs());
}

}  // namespace
}  // namespace millrace::testing
