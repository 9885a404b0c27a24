// SPDX-License-Identifier: Apache-2.0
//
// Tests that a backlog which has left the cache is read from the log about once, and arrives unchanged.
#include <gtest/gtest.h>

#include <map>

#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/delayed_storage.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::container {
namespace {

class BacklogTest : public ContainerTest {
protected:
    static constexpr std::size_t kMiB = 1024 * 1024;

    void SetUp() override {
        options.storage = &storage;
        ASSERT_TRUE(open().ok());
        caches.back()->set_budget(2 * kMiB);
        storage.away(true);
    }
    void TearDown() override {
        storage.hold(false);
        ContainerTest::TearDown();
    }

    void write(const std::string& name, std::size_t bytes) {
        if (!expected.contains(name)) ASSERT_EQ(container->create(name, {}).status, Status::kOk);
        std::string event = std::to_string(++events);
        event.resize(bytes, static_cast<char>('a' + events % 26));
        SetupOutcome setup = container->setup_append(name, writer_id(1));
        ASSERT_EQ(append(setup.handle, events, event).status, Status::kOk);
        container->release(setup.handle);
        expected[name] += event;
        if (container->uncommitted_bytes() > kMiB) ASSERT_TRUE(commits(container->admitted()));
    }
    void write_in_turn(std::size_t segments, std::size_t bytes) {
        constexpr std::size_t kEventBytes = 2000;
        for (std::size_t i = 0; i < bytes / kEventBytes; ++i) write("s" + std::to_string(i % segments), kEventBytes);
        ASSERT_TRUE(commits(container->admitted()));
    }
    // Returns how many times tiering has read the log.
    double drain() {
        std::size_t logged = 0;
        for (const Bytes& entry : disk.entries) logged += entry.size();
        const std::size_t before = log->bytes_read();
        storage.away(false);
        const Ticket ticket = container->flush();
        EXPECT_TRUE(world.run_until([&] { return container->missing(ticket).empty(); }, 10min));
        return static_cast<double>(log->bytes_read() - before) / static_cast<double>(logged);
    }
    void expect_all_in_storage() {
        ASSERT_TRUE(crash().ok());
        for (const auto& [name, bytes] : expected) {
            const auto segment = container->find(name);
            const std::int64_t start = segment->committed.start_offset;
            ASSERT_EQ(segment->tiered.end(), std::ssize(bytes)) << name;
            ASSERT_TRUE(read_all(start, name) == bytes.substr(static_cast<std::size_t>(start))) << name;
        }
    }

    storage::FakeStorage storage;
    std::map<std::string, std::string> expected;
    std::int64_t events = 0;
};

class BacklogOfSegments : public BacklogTest, public ::testing::WithParamInterface<std::size_t> {};
INSTANTIATE_TEST_SUITE_P(Sizes, BacklogOfSegments, ::testing::Values(1, 200, 3000));

TEST_P(BacklogOfSegments, IsReadOnceAfterAnOutage) {
    write_in_turn(GetParam(), 20 * kMiB);
    const double passes = drain();
    EXPECT_LE(container->counts().windows, 2u);
    EXPECT_GT(passes, 0.8);
    EXPECT_LE(passes, 1.0);
    expect_all_in_storage();
}

TEST_F(BacklogTest, IsReadOnceAfterAStartAndMovesWhenItsWindowIsDue) {
    write_in_turn(200, 10 * kMiB);
    ASSERT_TRUE(crash().ok());
    caches.back()->set_budget(64 * kMiB);  // only its age makes the window due
    storage.away(false);
    const std::size_t before = log->bytes_read();
    world.run_for(options.tiering.max_age + 1s);
    EXPECT_EQ(container->counts().windows, 1u);
    EXPECT_LE(log->bytes_read() - before, 11 * kMiB);
    expect_all_in_storage();
}

TEST_F(BacklogTest, ACachedWindowIsNeitherReadNorShortened) {
    caches.back()->set_budget(64 * kMiB);
    write_in_turn(200, 12 * kMiB);
    EXPECT_EQ(drain(), 0.0);
    EXPECT_EQ(container->counts().windows, 1u);
}

TEST_F(BacklogTest, KeepsLargeEventsMergesAndTruncationsApart) {
    for (int round = 0; round < 3; ++round) {
        write_in_turn(20, kMiB);
        write("s1", 3 * kMiB);
        write("inner", 70'000);
        write("outer", 500);
        for (const auto& [target, source] : {std::pair{"outer", "inner"}, {"s2", "outer"}}) {
            ASSERT_EQ(container->merge(target, source).status, Status::kOk);
            expected[target] += expected.extract(source).mapped();
        }
    }
    ASSERT_EQ(container->truncate("s3", 60'001).status, Status::kOk);
    ASSERT_EQ(container->truncate("s1", kMiB).status, Status::kOk);
    ASSERT_EQ(container->remove("s4").status, Status::kOk);
    expected.erase("s4");
    write_in_turn(3, 3 * kMiB);
    EXPECT_LE(drain(), 1.3) << "a merged source may lie before its window";
    expect_all_in_storage();
}

TEST_F(BacklogTest, WaitsForTheMemoryThatOtherContainersUse) {
    write_in_turn(20, 6 * kMiB);
    tiering::Pace& pace = caches.back()->pace();
    std::optional<tiering::GatherMemory::Loan> others{std::in_place, pace.gather_memory(), pace.gather_bytes_max(),
                                                      pace.gather_bytes_max()};
    const std::size_t before = log->bytes_read();
    storage.away(false);
    world.run_for(1min);
    EXPECT_EQ(log->bytes_read(), before);
    others.reset();
    EXPECT_LE(drain(), 1.0);
    expect_all_in_storage();
}

TEST_F(BacklogTest, AWindowThatLeavesTheCacheHalfwayDoesNotKeepItsUploadWhileItWaits) {
    caches.back()->set_budget(16 * kMiB);
    write_in_turn(20, kMiB);
    storage.away(false);
    // The window comes due by its age, and pauses after its first write.
    ASSERT_TRUE(world.run_until([&] { return container->tiering_step() == TieringStep::kDataPlanned; }, 10min));
    world.run_for(1ms);
    ASSERT_EQ(container->counts().windows, 0u);
    tiering::Pace& pace = caches.back()->pace();
    std::optional<tiering::GatherMemory::Loan> others{std::in_place, pace.gather_memory(), pace.gather_bytes_max(),
                                                      pace.gather_bytes_max()};
    caches.back()->set_budget(0);
    world.run_for(10500ms);
    EXPECT_NE(container->tiering_trouble().find("other containers"), std::string::npos);
    others.reset();
    EXPECT_LE(drain(), 1.0);
    expect_all_in_storage();
}

TEST_F(BacklogTest, CompactionReadsAnObjectOfManyPartsWithFewRequests) {
    write_in_turn(200, 20 * kMiB);
    drain();
    ASSERT_TRUE(commits(container->remove("s7").depends_on));
    expected.erase("s7");
    const std::size_t before = storage.reads();
    const Ticket ticket = container->erase_now();
    ASSERT_TRUE(world.run_until([&] { return container->missing(ticket).empty(); }, 1min));
    EXPECT_LE(storage.reads() - before, 40u);
    expect_all_in_storage();
}

class DistantBacklog : public BacklogTest {
protected:
    void SetUp() override {
        BacklogTest::SetUp();
        options.storage = &distant;
        ASSERT_TRUE(crash().ok());
    }
    double seconds_since(MonotonicTime began) { return std::chrono::duration<double>{world.now() - began}.count(); }

    storage::DelayedStorage distant{storage, world.clock()};
};

// The cache of 16 MiB is one loop's share among 15. The parts of an upload go side by side, so a window of 10 MiB takes
// as long as one of the default size, for which the rate holds.
TEST_F(DistantBacklog, DrainsFasterThanOneConnection) {
    options.tiering.storage_has_reserve = true;  // joined windows would flatter the rate
    const std::uint64_t default_bytes = std::exchange(options.tiering.window_bytes, 10 * kMiB);
    for (int i = 0; i < 6 * 35; ++i) {
        write("s" + std::to_string(i % 16), kMiB / 4);
        write("trickle", 100);
        for (auto& [name, bytes] : expected) bytes.clear();
    }
    ASSERT_TRUE(commits(container->admitted()));
    storage.away(false);
    ASSERT_TRUE(crash().ok());
    const MonotonicTime began = world.now();
    const Ticket ticket = container->flush();
    ASSERT_TRUE(world.run_until([&] { return container->missing(ticket).empty(); }, 1min));
    EXPECT_GE(static_cast<double>(6 * default_bytes) / seconds_since(began), 150e6);
    EXPECT_LE(container->counts().windows, 6u);
    EXPECT_LE(container->counts().snapshots, 3u);
}

TEST_F(DistantBacklog, JoinsWindowsUnlessCompactionMustFitIntoAReserve) {
    options.tiering.window_bytes = 8 * kMiB;
    for (const bool has_reserve : {false, true}) {
        options.tiering.storage_has_reserve = has_reserve;
        storage.away(true);
        for (int i = 0; i < 4 * 28; ++i) write("s" + std::to_string(i % 3), kMiB / 4);
        ASSERT_TRUE(commits(container->admitted()));
        storage.away(false);
        ASSERT_TRUE(crash().ok());
        drain();
        // The first window's snapshot shows that the storage is distant.
        if (has_reserve)
            EXPECT_GE(container->counts().windows, 4u);
        else
            EXPECT_LE(container->counts().windows, 3u);
    }
    expect_all_in_storage();
}

TEST_F(DistantBacklog, DeadObjectsGoSideBySide) {
    for (int i = 0; i < 14; ++i) {
        write_in_turn(1, 2000);
        drain();
    }
    world.run_for(1s);
    ASSERT_GE(storage.objects().size(), 16u);
    ASSERT_TRUE(commits(container->remove("s0").depends_on));
    drain();
    const MonotonicTime began = world.now();
    ASSERT_TRUE(world.run_until([&] { return storage.objects().size() <= 2; }, 1min));
    EXPECT_LE(seconds_since(began), 0.7) << "one removal takes 0.2 s";
}

TEST_F(BacklogTest, NoticesAPassForEachSegment) {
    const sim::ScopedMutant mutant{"tiering.gather_one_segment"};
    write_in_turn(20, 6 * kMiB);
    EXPECT_GT(drain(), 5.0);
}

TEST_F(BacklogTest, NoticesAWindowThatIsLargerThanItsMemory) {
    const sim::ScopedMutant mutant{"tiering.never_shorten"};
    write_in_turn(200, 20 * kMiB);
    EXPECT_GT(drain(), 2.0);
    expect_all_in_storage();
}

}  // namespace
}  // namespace millrace::container
