// SPDX-License-Identifier: Apache-2.0
//
// Scripts what an unkind long-term storage does to a container: calls that take effect late, and a lack of space.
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
        options.tiering.level = [] { return kNewestLevel; };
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
    EXPECT_EQ(container->objects().objects().size(), 1u) << "only the snapshot is left";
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

}  // namespace
}  // namespace millrace::container
