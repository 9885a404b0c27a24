// SPDX-License-Identifier: Apache-2.0
//
// Scripts what an unkind long-term storage does to a container: calls that take effect late, and a lack of space.
// Also scripts jumps of the wall clock.
#include <gtest/gtest.h>

#include "segmentstore/container/testing/compaction_checks.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/storage/testing/shared_storage.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::container {
namespace {

constexpr std::size_t kKiB = 1024;

// With the parameter set, a planted mistake must change the result.
class UnkindStorage : public ContainerTest, public ::testing::WithParamInterface<bool> {
protected:
    void SetUp() override {
        bucket.allow_late_effects(world.executor(), world.clock());
        options.storage = client.get();
        ASSERT_TRUE(open().ok());
    }
    void plant(const char* mistake) {
        if (GetParam()) mutant.emplace(mistake);
    }
    void write(const std::string& name, std::string_view data) {
        (void)container->create(name, {});
        SetupOutcome setup = container->setup_append(name, writer_id(1));
        ASSERT_EQ(append(setup.handle, std::max<std::int64_t>(setup.last_event_number, 0) + 1, data).status,
                  Status::kOk);
        container->release(setup.handle);
        ASSERT_TRUE(commits(container->admitted()));
    }
    void remove(const std::string& name) {
        ASSERT_EQ(container->remove(name).status, Status::kOk);
        ASSERT_TRUE(commits(container->admitted()));
    }
    bool completes(const Ticket& ticket, std::chrono::nanoseconds within = 1min) {
        return world.run_until([&] { return container->missing(ticket).empty(); }, within);
    }
    bool storage_has(std::string_view text) const {
        return std::ranges::any_of(bucket.objects(), [text](const auto& one) {
            return as_text(one.second.view()).find(text) != std::string_view::npos;
        });
    }
    // Tiers a secret, whose first write takes effect only after its segment is deleted and its name is removed.
    void write_late(storage::SharedStorageFaults faults) {
        write("deleted", "a secret");
        faults.late_min = faults.late_max = 8min;
        bucket.set_faults(faults);
        const Ticket ticket = container->flush();
        ASSERT_TRUE(world.run_until([this] { return bucket.has_late_effects(); }, 1min));
        bucket.heal();
        ASSERT_TRUE(completes(ticket));
        remove("deleted");
        ASSERT_TRUE(completes(container->erase_now()));
        ASSERT_FALSE(storage_has("secret"));
    }
    bool secret_appears() {
        return world.run_until([this] { return storage_has("secret"); }, 10min);
    }

    storage::SharedStorage bucket{1, {}};
    const std::unique_ptr<storage::SharedStorage::Client> client = bucket.open(world.clock());
    std::optional<sim::ScopedMutant> mutant;
};
INSTANTIATE_TEST_SUITE_P(Planted, UnkindStorage, ::testing::Bool());

TEST_P(UnkindStorage, ALateRemovalDoesNotHitTheNextCopy) {
    plant("compaction.reuse_removed_name");
    write("kept", "kept");
    write("deleted", "deleted");
    ASSERT_TRUE(completes(container->flush()));
    remove("deleted");
    ASSERT_TRUE(completes(container->flush()));
    ASSERT_TRUE(crash().ok());  // or else the cache would mend the object
    // The job fails on its read, and every removal from then on arrives late.
    const StoredObjects whole = bucket.objects();
    const ObjectId source = container->find("kept")->tiered.extents().front().object;
    bucket.lose(tiering::object_name(container->id(), source));
    bucket.set_faults({.late_in = 1, .late_min = 2min, .late_max = 2min});
    (void)container->erase_now();
    ASSERT_TRUE(world.run_until([this] { return !container->compaction_trouble().empty(); }, 10s));
    world.run_for(100ms);
    bucket.heal();
    bucket.put(tiering::object_name(container->id(), source), whole.at(tiering::object_name(container->id(), source)));
    ASSERT_TRUE(completes(container->erase_now()));
    world.run_for(3min);
    ASSERT_TRUE(crash().ok());
    EXPECT_EQ(read(0, 100, "kept").status, GetParam() ? ReadStatus::kFailed : ReadStatus::kData);
    EXPECT_EQ(bucket.violation().empty(), !GetParam());
}

TEST_P(UnkindStorage, AFailedWriteThatArrivesLateIsRemovedAgain) {
    plant("container.forget_failed_writes");
    write_late({.late_in = 1});
    ASSERT_TRUE(secret_appears());
    world.run_for(3min);
    EXPECT_EQ(storage_has("secret"), GetParam());
    EXPECT_EQ(container->objects().objects().size(), 2u) << "only the snapshot and its copy are left";
}

TEST_P(UnkindStorage, TheFirstAttemptOfASuccessfulWriteIsRemovedAgain) {
    plant("container.forget_failed_writes");
    write_late({.repeated_in = 1});
    ASSERT_TRUE(secret_appears());
    world.run_for(3min);
    EXPECT_EQ(storage_has("secret"), GetParam());
}

TEST_P(UnkindStorage, ALateWriteIsRemovedAgainAfterRestarts) {
    plant("container.forget_late_objects");
    write_late({.late_in = 1});
    for (int restart = 0; restart < 3; ++restart) {
        ASSERT_TRUE(crash().ok());
        ASSERT_TRUE(completes(container->erase_now()));
        write("other", "event");
        ASSERT_TRUE(completes(container->flush()));
    }
    ASSERT_TRUE(secret_appears());
    world.run_for(3min);
    EXPECT_EQ(storage_has("secret"), GetParam());
}

TEST_P(UnkindStorage, ALateWriteKeepsAShortErasureTime) {
    plant("container.forget_failed_writes");
    options.tiering.erase_within = 30s;
    ASSERT_TRUE(crash().ok());
    write_late({.late_in = 1});
    ASSERT_TRUE(secret_appears());
    world.run_for(options.tiering.erase_within);
    EXPECT_EQ(storage_has("secret"), GetParam());
}

class JumpingClock : public UnkindStorage {
protected:
    void SetUp() override {
        UnkindStorage::SetUp();
        restart();
        write("kept", "kept");
    }
    // The fixture's container has the world's clock, which cannot jump.
    void restart() {
        close();
        log = std::make_unique<log::FakeLog>(disk);
        container = std::make_unique<Container>(world.executor(), node.runtime().clock, *log, credits, *caches.back(),
                                                options, nullptr);
        ASSERT_TRUE(world.run([this] { return container->recover(); }).ok());
    }
    void delete_secret(std::size_t bytes) {
        write("kept", "kept");
        for (const char* name : {"deleted", "deleted-too"}) write(name, "a secret" + std::string(bytes, 's'));
        ASSERT_TRUE(completes(container->flush()));
        for (const char* name : {"deleted", "deleted-too"}) remove(name);
    }

    sim::Node& node = world.add_node("node");
};
INSTANTIATE_TEST_SUITE_P(Planted, JumpingClock, ::testing::Bool());

TEST_P(JumpingClock, DoesNotPutAnErasureOff) {
    plant("compaction.erasure_follows_clock");
    for (const std::chrono::hours by : {10h, 48h, 24h * 3650}) {
        for (const bool restarts : {false, true}) {
            if (restarts && by == 10h) continue;  // after a restart, nothing shows so small a jump
            delete_secret(0);
            world.run_for(11h);
            ASSERT_TRUE(storage_has("secret"));
            node.jump_wall_clock(-by);
            if (restarts) restart();
            world.run_for(2h);
            EXPECT_EQ(storage_has("secret"), GetParam()) << by.count() << " hours";
            ASSERT_TRUE(completes(container->erase_now()));
        }
    }
}

TEST_P(JumpingClock, NeitherShortensNorLengthensTheGrace) {
    plant("compaction.grace_by_wall_clock");
    for (const std::chrono::hours by : {48h, -48h, 24h * 3650, -24h * 3650}) {
        const std::uint64_t jobs = container->counts().compactions;
        delete_secret(200 * kKiB);
        ASSERT_TRUE(world.run_until([&] { return container->counts().compactions > jobs; }, 1h));
        world.run_for(10min);
        node.jump_wall_clock(by);
        write("kept", "kept");
        ASSERT_TRUE(completes(container->flush()));
        world.run_for(4min);
        const bool has_stayed = storage_has("secret");
        world.run_for(2min);
        EXPECT_EQ(has_stayed && !storage_has("secret"), !GetParam()) << by.count() << " hours";
        ASSERT_TRUE(completes(container->erase_now()));
    }
}

// Three segments fill the storage together, so each object has bytes of all of them.
class FullStorage : public UnkindStorage {
protected:
    static constexpr std::size_t kCapacity = 12 * 1024 * kKiB;

    void SetUp() override {
        options.tiering.window_bytes = 512 * kKiB;
        UnkindStorage::SetUp();
    }
    void write_round() {
        for (const char* name : {"a", "b", "c"}) write(name, std::string(round_bytes, name[0]));
        ++rounds;
    }
    // Waiting writers make every window urgent, and leave a backlog in the log.
    void fill(std::uint64_t reserve) {
        options.tiering.storage_has_reserve = reserve > 0;
        ASSERT_TRUE(crash().ok());
        bucket.set_capacity(kCapacity, reserve);
        do write_round();
        while (completes(container->flush(), 5s));
        for (int i = 0; i < 5; ++i) write_round();
        ASSERT_FALSE(completes(container->flush(), 10min));
    }
    bool backlog_drains() { return completes(container->flush(), 1min); }

    std::size_t round_bytes = 100 * kKiB;
    std::size_t rounds = 0;
};
INSTANTIATE_TEST_SUITE_P(Planted, FullStorage, ::testing::Bool());

TEST_P(FullStorage, TieringGoesOnWithinAMinuteOfADeletion) {
    plant("compaction.ignores_full_storage");
    fill(1024 * kKiB);
    remove("a");
    EXPECT_EQ(backlog_drains(), !GetParam());
    ASSERT_TRUE(crash().ok());
    EXPECT_TRUE(read_all(0, "c") == std::string(rounds * round_bytes, 'c'));
}

TEST_P(FullStorage, TieringGoesOnWithinAMinuteOfATruncation) {
    plant("compaction.shares_room_with_windows");
    round_bytes = 150 * kKiB;
    fill(1024 * kKiB);
    // Other containers use up whatever a window may take.
    bucket.set_capacity(bucket.used_bytes() + 768 * kKiB, 1024 * kKiB);
    ASSERT_EQ(container->truncate("a", static_cast<std::int64_t>(rounds * round_bytes * 2 / 3)).status, Status::kOk);
    ASSERT_TRUE(commits(container->admitted()));
    EXPECT_EQ(backlog_drains(), !GetParam());
}

// A bucket with a quota has no reserve. Compaction has only the `margin` that the refused windows have left.
class BucketWithAQuota : public FullStorage {
protected:
    bool drains_with(std::size_t margin) {
        close();
        disk = {};
        bucket.go_back_to({});
        bucket.set_capacity(2 * kCapacity);
        options.tiering.fan_in = 1000;  // nothing joins the small objects
        EXPECT_TRUE(open().ok());
        // Each copy makes room for a larger one. The emptiest objects are too large at first.
        for (std::size_t bytes = 10 * kKiB; bytes < 200 * kKiB; bytes += bytes / 4) {
            write("a", std::string(bytes * 9 / 10, 'a'));
            write("c", std::string(bytes, 'c'));
            EXPECT_TRUE(completes(container->flush()));
        }
        fill(0);
        bucket.set_capacity(bucket.used_bytes() + margin);
        remove("a");
        return backlog_drains();
    }
};
INSTANTIATE_TEST_SUITE_P(Planted, BucketWithAQuota, ::testing::Bool());

// The smallest copy and a snapshot take 17 KiB.
constexpr std::array kMargins{17 * kKiB, 22 * kKiB, 40 * kKiB, 60 * kKiB, 80 * kKiB, 300 * kKiB};

TEST_P(BucketWithAQuota, DrainsIfItsSmallestCopyAndASnapshotFit) {
    plant("compaction.copy_takes_all_room");
    EXPECT_EQ(std::ranges::all_of(kMargins, [this](std::size_t margin) { return drains_with(margin); }), !GetParam());
}

TEST_F(BucketWithAQuota, StaysFullIfTheWindowsTakeWhatCompactionFrees) {
    mutant.emplace("container.windows_take_all_room");
    EXPECT_FALSE(std::ranges::all_of(kMargins, [this](std::size_t margin) { return drains_with(margin); }));
}

TEST_P(FullStorage, AllDeadObjectsGoAlthoughNoWindowFits) {
    plant("container.removals_wait_for_window");
    options.tiering.fan_in = 1000;  // nothing joins the small objects
    ASSERT_TRUE(crash().ok());
    for (int i = 0; i < 100; ++i) {
        write("a", std::string(5 * kKiB, 'a'));
        ASSERT_TRUE(completes(container->flush()));
    }
    bucket.set_capacity(bucket.used_bytes() + 50 * kKiB);
    write("c", std::string(500 * kKiB, 'c'));
    ASSERT_FALSE(backlog_drains());
    remove("a");
    EXPECT_EQ(backlog_drains(), !GetParam());
}

TEST_F(FullStorage, AStorageThatStaysFullDoesNotFillTheLog) {
    fill(0);
    bucket.set_capacity(bucket.used_bytes() + 20 * kKiB);
    remove("a");
    world.run_for(10min);
    EXPECT_NE(container->compaction_trouble(), "");
    const Lsn committed = container->committed();
    world.run_for(2h);
    EXPECT_EQ(container->committed(), committed);
    bucket.set_capacity(2 * kCapacity);
    EXPECT_TRUE(backlog_drains());
}

TEST_P(FullStorage, CompactionEndsItsOwnGraceWithoutAnAlarm) {
    plant("compaction.waits_for_own_grace");
    bucket.set_capacity(kCapacity, 1024 * kKiB);
    while (bucket.used_bytes() < kCapacity * 3 / 4) {
        write_round();
        ASSERT_TRUE(completes(container->flush()));
    }
    remove("a");
    EXPECT_EQ(world.run_until([this] { return !container->compaction_trouble().empty(); }, 14min), GetParam());
    EXPECT_GT(bucket.counts().lacked_space, 0u);
}

}  // namespace
}  // namespace millrace::container
