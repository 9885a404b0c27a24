// SPDX-License-Identifier: Apache-2.0
//
// A real bookie on simulated disks that are lost, copied and rolled back, with a simulated ZooKeeper.
#include "server/node/disk_guard.h"

#include <gtest/gtest.h>

#include "common/cluster/state.h"
#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::server {
namespace {

using namespace std::chrono_literals;
using ledger::EntryId;
using ledger::LedgerId;
using Image = std::shared_ptr<const sim::SimDisk::Image>;

constexpr LedgerId kGuardedLedger{9};
constexpr const char* kRecordPath = "/cluster/disks/1";

// The part of node 1 that concerns its disk.
struct GuardedProcess {
    GuardedProcess(sim::Node& its_machine, metadata::SimulatedEnsemble& ensemble, DiskGuardOptions options)
        : machine{its_machine},
          runtime{machine.runtime()},
          sessions{runtime, "ZooKeeper",
                   [this, &ensemble](
                       std::shared_ptr<metadata::Opening>) -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                       MR_CO_TRY(session, co_await ensemble.open(runtime));
                       co_return session;
                   }} {
        options.on_lost = [this](const Error& error) { lost = error.detail(); };
        guard.emplace(runtime, sessions, std::move(options));
    }

    Task<Result<void>> open() {
        MR_CO_TRY_VOID(co_await sessions.start());
        MR_CO_TRY_VOID(co_await runtime.disk.create_directories("/data"));
        MR_CO_TRY_VOID(co_await guard->admit());
        MR_CO_TRY(bookie, co_await bookie::Bookie::open(runtime, {.directory = "/data/journal",
                                                                  .id = "mr-1",
                                                                  .password = "secret",
                                                                  .file_bytes = 1 << 20,
                                                                  .reserve_bytes = 4 << 20}));
        co_return ok();
    }

    Task<Result<void>> start() {
        MR_CO_TRY_VOID(co_await open());
        co_return co_await guard->claim(*bookie);
    }

    Task<void> stop() {
        if (std::exchange(stopped, true)) co_return;
        if (bookie) co_await bookie->close();
        co_await guard->record_stop();
        co_await sessions.close();
        co_await guard->close();
    }

    std::string trouble(const std::string& part) const {
        for (const cluster::Trouble& trouble : guard->troubles())
            if (trouble.part == part) return trouble.sentence;
        return "";
    }

    sim::Node& machine;
    const Runtime runtime;
    std::shared_ptr<metadata::SimulatedMetadataStore> session;
    metadata::KeptSessions sessions;
    std::unique_ptr<bookie::Bookie> bookie;
    std::optional<DiskGuard> guard;
    std::string refusal;
    std::string lost;
    bool stopped = false;
};

class DiskGuardTest : public testing::Test {
protected:
    DiskGuardTest() {
        world_.run([this]() -> Task<void> {
            admin_ = (co_await ensemble_.open(world_.add_node("admin").runtime())).value();
            for (const char* path : {"/cluster", "/cluster/nodes"})
                EXPECT_TRUE((co_await admin_->create(path, "")).ok());
        });
    }
    ~DiskGuardTest() override {
        for (const auto& process : processes_) stop(*process);
        world_.run([this] { return admin_->close(); });
    }

    GuardedProcess& make(sim::Node& machine) {
        options_.place = &machine == &a_ ? 1 : 2;
        return *processes_.emplace_back(std::make_unique<GuardedProcess>(machine, ensemble_, options_));
    }
    GuardedProcess& start(sim::Node& machine) {
        GuardedProcess& process = make(machine);
        const Result<void> started = world_.run([&] { return process.start(); }, 10min);
        if (started) return process;
        process.refusal = started.error().detail();
        stop(process);
        return process;
    }
    void stop(GuardedProcess& process) {
        world_.run([&] { return process.stop(); });
    }
    void crash(GuardedProcess& process) {
        process.machine.crash();
        if (process.session) process.session->die();
        stop(process);
    }
    static void restore(sim::Node& machine, const Image& image) {
        machine.crash();
        machine.disk().load(*image);
    }
    void register_node(GuardedProcess& process, std::uint64_t place) {
        cluster::Registration mine;
        mine.id = 1;
        mine.place = place;
        mine.controller = Endpoint{process.machine.name(), 9090};
        const std::string path = cluster::registration_path(1);
        const auto made =
            world_.run([&] { return process.session->create(path, encode(mine), metadata::Lifetime::kEphemeral); });
        EXPECT_TRUE(made.ok());
    }
    void set_record(const std::string& value) {
        EXPECT_TRUE(world_.run([&] { return admin_->set(kRecordPath, value, metadata::kAnyVersion); }).ok());
    }

    // Stores the next entry of the ledger, beginning with its header.
    void add(GuardedProcess& process) {
        const EntryId id{entries_++};
        const Bytes payload =
            id == ledger::kHeaderEntry
                ? ledger::encode_header(
                      {.cluster = "c", .log = ContainerId{0}, .epoch = OwnerEpoch{1}, .member = "mr-1"})
                : Bytes::copy_of("event");
        const auto connection = process.bookie->connect();
        const Result<void> added = world_.run([&] {
            return connection->add(kGuardedLedger, id,
                                   ledger::encode_entry({.ledger = kGuardedLedger,
                                                         .id = id,
                                                         .last_confirmed = ledger::kNoEntry,
                                                         .ledger_bytes = 0,
                                                         .payload = {payload}}));
        });
        EXPECT_TRUE(added.ok()) << added.error().to_string();
    }
    // Returns whether the bookie has the entry ("yes", "no" or "unsure"), or why its node did not start.
    std::string says(GuardedProcess& process, std::int64_t entry) {
        if (!process.refusal.empty()) return process.refusal;
        const auto connection = process.bookie->connect();
        const auto read =
            world_.run([&] { return connection->read(kGuardedLedger, EntryId{entry}, ledger::Fence::kNo); });
        return read ? "yes" : read.error().is(ErrorCode::kNotFound) ? "no" : "unsure";
    }
    // Leaves machine a with a stopped node that has entry 0.
    void run_once() {
        GuardedProcess& first = start(a_);
        ASSERT_EQ(first.refusal, "");
        add(first);
        stop(first);
    }
    static testing::AssertionResult has(const std::string& text, const std::string& part) {
        return text.find(part) != std::string::npos ? testing::AssertionSuccess() : testing::AssertionFailure() << text;
    }

    sim::World world_{1};
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), world_.fork_seed(), {.heartbeats = true}};
    sim::Node& a_ = world_.add_node("a");
    sim::Node& b_ = world_.add_node("b");
    std::unique_ptr<metadata::SimulatedMetadataStore> admin_;
    DiskGuardOptions options_{.directory = "/data", .node = 1, .address = "a:3181"};
    std::vector<std::unique_ptr<GuardedProcess>> processes_;
    std::int64_t entries_ = 0;
};

// A bookie that starts late repeats its claim in the same process.
TEST_F(DiskGuardTest, NoFailedSaveLooksLikeARollback) {
    run_once();
    for (const std::uint64_t save : {1, 2}) {
        GuardedProcess& process = make(a_);
        ASSERT_TRUE(world_.run([&] { return process.open(); }).ok());
        add(process);
        world_.run_for(1s);
        a_.disk().faults().fail_sync_in = save;
        (void)world_.run([&] { return process.guard->claim(*process.bookie); });
        ASSERT_EQ(a_.disk().faults().fail_sync_in, 0u);
        ASSERT_TRUE(world_.run([&] { return process.guard->claim(*process.bookie); }).ok());
        EXPECT_EQ(says(process, entries_), "no") << save;
        world_.run_for(5s);
        EXPECT_EQ(process.trouble("disk"), "") << save;
        stop(process);
    }
}

TEST_F(DiskGuardTest, NoCrashLooksLikeARollback) {
    run_once();
    ensemble_.options().break_one_in = 10;
    int interrupted = 0;
    for (int round = 0; round < 60; ++round) {
        GuardedProcess& process = make(a_);
        std::optional<Result<void>> started;
        world_.spawn([&]() -> Task<void> { started.emplace(co_await process.start()); });
        // Aim at the moments around the write of the record.
        ASSERT_TRUE(world_.run_until([&] { return process.bookie != nullptr; }, 10min));
        world_.run_for(std::chrono::microseconds{world_.random().between(0, 200 << (round % 12))});
        if (started) {
            ASSERT_TRUE(started->ok()) << started->error().to_string();
            ASSERT_EQ(says(process, entries_), "no") << round;
            add(process);
        } else {
            ++interrupted;
        }
        a_.crash();
        process.session->die();
        world_.run([&] { return process.sessions.close(); });
        ASSERT_TRUE(world_.run_until([&] { return started.has_value(); }, 10min));
        stop(process);
        world_.run_for(1s);
    }
    EXPECT_GT(interrupted, 15);
    EXPECT_GT(entries_, 5);
    EXPECT_EQ(says(start(a_), entries_), "no");
}

TEST_F(DiskGuardTest, AnEmptyDiskNeedsTheOperatorsWord) {
    run_once();
    EXPECT_TRUE(has(start(b_).refusal, "Mount the node's disk, or add --replace-node 1"));
    EXPECT_TRUE(b_.disk().files().empty());
    options_.replace = true;
    GuardedProcess& replacement = start(b_);
    EXPECT_EQ(says(replacement, 0), "no") << "without the header it is no witness";
    stop(replacement);

    options_.replace = false;
    EXPECT_TRUE(has(start(a_).refusal, "does not have the journal"));
    // The old disk may have the last copy of something.
    options_.replace = true;
    GuardedProcess& old = start(a_);
    EXPECT_EQ(says(old, 0), "yes");
    EXPECT_EQ(says(old, 1), "unsure");
}

TEST_F(DiskGuardTest, AMissingJournalIsAnEmptyDisk) {
    run_once();
    for (const std::string& path : a_.disk().files())
        if (path.starts_with("/data/journal/")) a_.disk().remove(path);
    EXPECT_TRUE(has(start(a_).refusal, "has no journal"));
}

TEST_F(DiskGuardTest, AnEmptyDirectoryWithoutANumberIsKnownByItsAddress) {
    GuardedProcess& process = start(a_);
    const auto ask = [&](const char* address) {
        return world_.run([&] { return refuse_known_address(process.runtime, process.sessions, "/data", address); });
    };
    EXPECT_TRUE(has(ask("a:3181").error().detail(), "--replace-node 1"));
    EXPECT_TRUE(ask("b:3181").ok());
}

TEST_F(DiskGuardTest, ACopyFromAnEarlierRunKeepsItsEntriesAndDeniesNone) {
    run_once();
    const Image copy = a_.disk().image();
    run_once();
    restore(a_, copy);
    for (int run = 0; run < 2; ++run) {
        GuardedProcess& process = start(a_);
        EXPECT_EQ(says(process, 0), "yes");
        EXPECT_EQ(says(process, 1), "unsure");
        EXPECT_TRUE(has(process.trouble("disk"), "cannot vouch"));
        crash(process);
    }
}

TEST_F(DiskGuardTest, ACopyFromTheSameRunShowsByTheJournalsProgress) {
    GuardedProcess& process = start(a_);
    add(process);
    const Image copy = a_.disk().image();
    add(process);
    world_.run_for(DiskGuard::kRecordEvery + 500ms);
    crash(process);
    restore(a_, copy);
    EXPECT_EQ(says(start(a_), 1), "unsure");
}

TEST_F(DiskGuardTest, ARecentCopyShowsByTheBirthOfItsFiles) {
    options_.birth = [] { return std::uint64_t{5}; };
    GuardedProcess& process = start(a_);
    add(process);
    const Image copy = a_.disk().image();
    add(process);
    crash(process);
    restore(a_, copy);
    options_.birth = [] { return std::uint64_t{6}; };
    EXPECT_EQ(says(start(a_), 1), "unsure");
}

TEST_F(DiskGuardTest, AStoppedNodeMovesToAnotherDiskAndLeavesAnOlderCopy) {
    options_.birth = [] { return std::uint64_t{5}; };
    run_once();
    restore(b_, a_.disk().image());
    options_.birth = [] { return std::uint64_t{6}; };
    GuardedProcess& moved = start(b_);
    EXPECT_EQ(says(moved, 1), "no");
    register_node(moved, 2);
    add(moved);

    options_.birth = [] { return std::uint64_t{5}; };
    EXPECT_TRUE(has(start(a_).refusal, "another process is registered as node 1, at b:9090"));
    EXPECT_EQ(moved.lost, "");
    crash(moved);
    EXPECT_EQ(says(start(a_), 1), "unsure");
}

TEST_F(DiskGuardTest, ANodeEndsWhenACopyHasTakenItsPlace) {
    GuardedProcess& original = start(a_);
    restore(b_, a_.disk().image());
    GuardedProcess& copy = start(b_);
    world_.run_for(DiskGuard::kCompareEvery + 2s);
    EXPECT_TRUE(has(original.lost, "another process has started as node 1"));
    EXPECT_EQ(copy.refusal + copy.lost, "");
}

TEST_F(DiskGuardTest, ANodeEndsWhenItsMachineResumesFromASnapshot) {
    GuardedProcess& process = start(a_);
    add(process);
    world_.run_for(2s);
    // The same process had run on after the snapshot. Its journal has caught up with the record since.
    records::DiskRecord later;
    ASSERT_TRUE(later.ParseFromString(ensemble_.peek(kRecordPath)->value));
    later.set_sequence(later.sequence() + 1);
    set_record(later.SerializeAsString());
    world_.run_for(DiskGuard::kCompareEvery + 2s);
    EXPECT_TRUE(has(process.lost, "has gone back in time"));
    EXPECT_EQ(says(process, 1), "unsure");
    stop(process);
    GuardedProcess& restarted = start(a_);
    EXPECT_EQ(says(restarted, 0), "yes");
    EXPECT_EQ(says(restarted, 1), "unsure");
    EXPECT_TRUE(has(restarted.trouble("disk"), "(doubt "));
}

TEST_F(DiskGuardTest, LostAnswersOfZooKeeperDoNotEndTheNode) {
    GuardedProcess& process = start(a_);
    ensemble_.options().break_one_in = 4;
    for (int round = 0; round < 200; ++round) {
        add(process);
        world_.run_for(DiskGuard::kRecordEvery);
    }
    ensemble_.options().break_one_in = 0;
    EXPECT_EQ(process.lost, "");
    EXPECT_EQ(says(process, entries_), "no");
}

TEST_F(DiskGuardTest, TheOperatorLiftsOneDoubtByItsNumber) {
    run_once();
    const Image copy = a_.disk().image();
    run_once();
    restore(a_, copy);
    GuardedProcess& doubted = start(a_);
    const std::string trouble = doubted.trouble("disk");
    stop(doubted);
    ASSERT_TRUE(has(trouble, "(doubt "));
    options_.trust = std::stoull(trouble.substr(trouble.rfind(' ')));
    GuardedProcess& trusted = start(a_);
    EXPECT_EQ(says(trusted, 1), "no");
    EXPECT_EQ(trusted.trouble("disk"), "");
    stop(trusted);
    // The option may stay in a configuration file.
    restore(a_, copy);
    stop(start(a_));
    EXPECT_EQ(says(start(a_), 1), "unsure");
}

TEST_F(DiskGuardTest, ARestoredZooKeeperEndsTheNodeAndKeepsItFromStarting) {
    GuardedProcess& process = start(a_);
    const std::string old_record = ensemble_.peek(kRecordPath)->value;
    add(process);
    world_.run_for(2s);
    set_record(old_record);
    world_.run_for(DiskGuard::kCompareEvery + 2s);
    EXPECT_TRUE(has(process.lost, "ZooKeeper has lost data"));
    stop(process);
    EXPECT_EQ(ensemble_.peek(kRecordPath)->value, old_record);
    options_.replace = true;
    EXPECT_TRUE(has(start(a_).refusal, "millrace admin recover"));
    EXPECT_TRUE(world_.run([&] { return admin_->remove(kRecordPath); }).ok());
    EXPECT_TRUE(has(start(a_).refusal, "it has update 0 of /cluster/disks/1"));
}

TEST_F(DiskGuardTest, StartsOnAFullDisk) {
    run_once();
    a_.disk().fill_up();
    GuardedProcess& process = start(a_);
    ASSERT_EQ(says(process, 0), "yes");
    EXPECT_TRUE(world_.run_until([&] { return process.trouble("disk space").find("full") != std::string::npos; }, 5s));
    a_.disk().make_room();
    EXPECT_TRUE(world_.run_until([&] { return process.trouble("disk space").empty(); }, 5s));
}

TEST_F(DiskGuardTest, ReportsASlowDiskForAsLongAsItIsSlow) {
    GuardedProcess& process = start(a_);
    sim::DiskOptions& disk = a_.disk().options();
    const sim::DiskOptions quick = disk;
    disk.latency_min = 400ms;
    disk.latency_max = 500ms;
    disk.slow_one_in = 0;
    for (int i = 0; i < 20; ++i) add(process);
    world_.run_for(1min);
    EXPECT_TRUE(has(process.trouble("disk speed"), "the disk is slow"));
    disk = quick;
    world_.run_for(5s);
    EXPECT_EQ(process.trouble("disk speed"), "");
}

TEST_F(DiskGuardTest, ReportsAStalledDiskUntilItAnswers) {
    GuardedProcess& process = start(a_);
    add(process);
    // The journal's next write is the witness of that entry.
    a_.disk().stall(20s);
    world_.run_for(4s);
    EXPECT_FALSE(has(process.trouble("disk speed"), "the disk has stalled"));
    world_.run_for(2s);
    EXPECT_TRUE(has(process.trouble("disk speed"), "the disk has stalled"));
    world_.run_for(20s);
    EXPECT_EQ(process.trouble("disk speed"), "");
}

TEST(DiskStateTest, IsReadAsItWasWrittenAndNotWhenDamaged) {
    const DiskState state{.saves = 2, .incarnation = 7, .proposed = 0, .sequence = 3};
    const ByteBuffer bytes = encode_disk_state(state);
    EXPECT_EQ(to_hex(bytes.view()),
              "6d722d6469736b000100000002000000000000000700000000000000000000000000000003000000000000000917108e");
    EXPECT_EQ(decode_disk_state(bytes.view()).value(), state);
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        ByteBuffer damaged = bytes;
        damaged[i] ^= std::byte{1};
        EXPECT_FALSE(decode_disk_state(damaged.view()).ok()) << i;
        EXPECT_FALSE(decode_disk_state(bytes.view().first(i)).ok()) << i;
    }
}

}  // namespace
}  // namespace millrace::server
