// SPDX-License-Identifier: Apache-2.0
//
// Tests that runs change no position by time, whatever the clock does, and that new writers need no storage.
#include <gtest/gtest.h>

#include "common/model/store_attributes.h"
#include "common/runtime/random.h"
#include "common/sim/node_clock.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::container {
namespace {

WriterId past_writer(std::uint64_t number) {
    SeededRandom random{number};
    const std::uint64_t halves[2]{random.next(), random.next()};
    WriterId id;
    std::memcpy(id.bytes.data(), halves, sizeof halves);
    return id;
}

// One container on a machine whose wall clock can jump.
class PastMachine {
public:
    explicit PastMachine(std::uint64_t seed = 1) : world{seed} {
        options.storage = &storage;
        restart();
    }
    ~PastMachine() {
        storage.hold_reads(false);
        world.run([this] { return container->close(); });
    }

    void restart() {
        if (container) world.run([this] { return container->close(); });
        container.reset();
        log = std::make_unique<log::FakeLog>(disk);
        container = std::make_unique<Container>(world.executor(), clock, *log, credits, cache, options, nullptr);
        EXPECT_TRUE(world.run([this] { return container->recover(); }).ok());
    }
    std::int64_t now_ms() const { return clock.wall_now().time_since_epoch().count(); }
    void recall(const std::string& name, AttributeId id) {
        while (container->must_recall(name, {&id, 1}))
            ASSERT_TRUE(world.run([&] { return container->recall(name, {id}); }).ok());
    }
    // Appends one byte as a writer that leaves at once.
    void write(const std::string& name, std::uint64_t writer) {
        (void)container->create(name, {});
        recall(name, past_writer(writer));
        SetupOutcome setup = container->setup_append(name, past_writer(writer));
        const std::vector<Bytes> pieces{Bytes::copy_of("e")};
        const auto numbers = EventNumbers::of_one_append(std::max<std::int64_t>(setup.last_event_number, 0) + 1, 1);
        ASSERT_EQ(container->append(setup.handle, numbers, pieces).status, Status::kOk);
        container->release(setup.handle);
    }
    // Lets these writers write and go into a run.
    void retire(const std::string& name, std::uint64_t first, std::uint64_t count) {
        for (std::uint64_t writer = first; writer < first + count; ++writer) write(name, writer);
        world.run_for(11min);
    }
    // Counts the writers whose set-up would wait for the storage.
    std::uint64_t waiting(const std::string& name, std::uint64_t first, std::uint64_t count) const {
        std::uint64_t found = 0;
        for (std::uint64_t writer = first; writer < first + count; ++writer) {
            const AttributeId id = past_writer(writer);
            found += container->must_recall(name, {&id, 1}) ? 1 : 0;
        }
        return found;
    }
    std::int64_t offset_at(std::int64_t time_ms) {
        recall("s", {offset_at_attribute(time_ms).bytes});
        return container->offset_at("s", time_ms).value;
    }

    sim::World world;
    const std::shared_ptr<sim::MachineTime> machine = std::make_shared<sim::MachineTime>();
    sim::NodeClock clock{world.clock(), 1.0, machine};
    storage::FakeStorage storage;
    log::FakeLogDisk disk;
    AdmissionCredits credits{64 * 1024 * 1024};
    DataCache cache{16 * 1024 * 1024};
    ContainerOptions options{ContainerId{5}};
    std::unique_ptr<log::FakeLog> log;
    std::unique_ptr<Container> container;
};

// Writes single bytes while the clock jumps and returns, and compares the container's positions with those of a plain
// index and with the true times. Returns the first difference.
std::string seek_under_jumps(std::uint64_t seed) {
    SeededRandom random{seed};
    PastMachine m{seed};
    m.options.tiering.past_bytes = random.between(2, 40);
    m.restart();
    TimeIndex plain;
    std::vector<std::int64_t> true_ms;  // of each byte
    std::int64_t start = 0;
    const auto true_now = [&m] { return m.world.clock().wall_now().time_since_epoch().count(); };
    for (int round = 0; round < 16; ++round) {
        // Nothing can tell a clock that is behind from a right one, unless the segment has a later mark already.
        constexpr std::chrono::hours kJumps[]{-24h, 24h, -3 * 8760h, 8760h};
        m.machine->wall_offset = round % 2 == 0 || random.one_in(4) ? 0h : kJumps[random.between(0, 4)];
        for (std::uint64_t left = random.between(1, 8); left > 0; --left) {
            m.write("s", random.between(0, 3));
            true_ms.push_back(true_now());
            plain.note(m.container->info("s").last_modified_ms, std::ssize(true_ms));
            m.world.run_for(std::chrono::seconds{random.between(1, 200)});
        }
        if (random.one_in(5)) {
            start = static_cast<std::int64_t>(random.between(static_cast<std::uint64_t>(start), true_ms.size()));
            (void)m.container->truncate("s", start);
            m.world.run_for(6min);
        }
        if (random.one_in(4)) m.restart();
        for (int question = 0; question < 8; ++question) {
            const std::int64_t time = question == 0 ? true_now() : true_ms[random.between(0, true_ms.size())];
            const std::string at = " in round " + std::to_string(round) + " at " + std::to_string(time);
            const std::int64_t unrecalled = m.container->offset_at("s", time).value;
            const std::int64_t found = m.offset_at(time);
            const std::int64_t latest = std::max(start, std::ranges::lower_bound(true_ms, time) - true_ms.begin());
            if (std::max(found, unrecalled) > latest) return "too late" + at;
            // A truncation drops marks, and a wrong mark among them then no longer holds the search back.
            const std::int64_t expected = std::max(start, plain.offset_at(time, m.now_ms()));
            if (start == 0 ? found != expected : found < expected) return "differs from the plain index" + at;
        }
    }
    return m.container->find("s")->past.empty() ? "no run was written" : "";
}

class SeekUnderJumps : public sim::SeededTest {};
TEST_P(SeekUnderJumps, IsNeverTooLateAndEqualsAPlainIndex) { EXPECT_EQ(seek_under_jumps(seed()), ""); }
INSTANTIATE_TEST_SUITE_P(Seeds, SeekUnderJumps, sim::seeds(60), sim::seed_name);

TEST(PastTimes, TheSeedsNoticePlantedMistakes) {
    for (const char* const name : {"time.skip_to_end_of_run", "time.trust_own_clock", "time.drop_peaks"}) {
        const sim::ScopedMutant mutant{name};
        std::uint64_t seed = 1;
        while (seed <= 200 && seek_under_jumps(seed).empty()) ++seed;
        EXPECT_LE(seed, 200u) << name;
    }
}

TEST(PastTimes, ARecentTimeNeedsNoStorageAndALostRunMakesNoPositionLate) {
    PastMachine m;
    m.retire("s", 0, 1);
    const std::int64_t before_jump = m.now_ms();
    m.machine->wall_offset = -24h;
    m.retire("s", 1, 60);
    m.retire("s", 100, 60);
    m.machine->wall_offset = 0h;
    m.retire("s", 0, 1);
    m.restart();
    m.world.run_for(1s);
    const std::size_t reads = m.storage.reads();
    EXPECT_EQ(m.offset_at(before_jump), 1);
    EXPECT_EQ(m.offset_at(m.now_ms()), 122);
    EXPECT_EQ(m.storage.reads(), reads);

    for (const PastRun& run : m.container->find("s")->past) {
        const storage::ObjectName name{m.container->id(), run.object.epoch, run.object.sequence};
        ASSERT_TRUE(m.world.run([&] { return m.storage.remove(name); }).ok());
    }
    m.restart();
    EXPECT_EQ(m.offset_at(m.now_ms()), 122);
    EXPECT_EQ(m.waiting("s", 1000, 1), 1u) << "without the run, a new writer would be a guess";
}

TEST(PastTimes, AStartReadsNoMarksAndStillKnowsPastWritersAndRecentTimes) {
    PastMachine m;
    m.retire("s", 0, 60);
    for (int mark = 0; mark < 5000; ++mark) {
        for (const char* const name : {"s", "t"}) m.write(name, 0);
        m.world.run_for(1s);
    }
    const auto bytes_of_a_start = [&m] {
        m.retire("u", 0, 1);
        const std::size_t before = m.storage.bytes_read();
        m.restart();
        m.world.run_for(1s);
        return m.storage.bytes_read() - before;
    };
    EXPECT_LT(bytes_of_a_start(), 2u * 5000);

    const std::size_t reads = m.storage.reads();
    EXPECT_EQ(m.offset_at(m.now_ms()), 5060);
    EXPECT_EQ(m.waiting("s", 1, 59), 59u);
    EXPECT_EQ(m.waiting("s", 100, 100) + m.waiting("t", 100, 100), 0u);
    EXPECT_EQ(m.storage.reads(), reads);
}

// The parameter is a planted mistake, or empty.
class NewWriters : public ::testing::TestWithParam<std::string> {};
INSTANTIATE_TEST_SUITE_P(Mistakes, NewWriters,
                         ::testing::Values("", "compaction.load_no_digests", "compaction.filter_of_fresh_writers",
                                           "compaction.filter_of_first_blocks", "compaction.store_mark"));

TEST_P(NewWriters, NeedNoStorageButEachPastOneIsLookedUp) {
    std::optional<sim::ScopedMutant> mutant;
    if (!GetParam().empty()) mutant.emplace(GetParam());
    PastMachine m;
    const AttributeId mark{mark_attribute().bytes};
    m.write("s", 0);
    ASSERT_EQ(m.container->set_attribute("s", mark, 7, kNoAttributeValue).status, Status::kOk);
    m.retire("s", 0, 2000);
    m.retire("s", 2000, 4000);
    m.retire("s", 6000, 100);
    ASSERT_EQ(m.container->find("s")->past.size(), 2u);
    const auto is_right = [&] {
        return m.waiting("s", 0, 6100) == 6100 && m.waiting("s", 10'000, 2000) == 0 &&
               m.container->attribute("s", mark).value == 7;
    };
    const bool was_right = is_right();
    m.restart();
    m.world.run_for(1s);
    EXPECT_EQ(was_right && is_right(), GetParam().empty());
}

TEST(PastWriters, AStartBringsBackAMarkThatAnOlderVersionHasStored) {
    PastMachine m;
    const AttributeId mark{mark_attribute().bytes};
    {
        const sim::ScopedMutant older_version{"compaction.store_mark"};
        m.write("s", 0);
        ASSERT_EQ(m.container->set_attribute("s", mark, 7, kNoAttributeValue).status, Status::kOk);
        m.retire("s", 0, 60);
        ASSERT_EQ(m.container->attribute("s", mark).status, Status::kNotRecalled);
    }
    m.restart();
    m.retire("s", 100, 60);
    EXPECT_EQ(m.container->attribute("s", mark).value, 7);
}

TEST(PastWriters, AStartReadsTheRunsOfManySegmentsTogether) {
    PastMachine m;
    for (std::uint64_t i = 0; i < 100 * 50; ++i) m.write("s" + std::to_string(i % 100), i);
    m.world.run_for(11min);
    const std::size_t reads = m.storage.reads();
    m.restart();
    m.world.run_for(1s);
    EXPECT_LE(m.storage.reads() - reads, 4u);
    EXPECT_EQ(m.container->filter_bytes(), 4u * 100 * 50);
}

TEST(PastWriters, BeyondTheLimitSealedSegmentsAndThenLargeRunsLoseTheirFilters) {
    PastMachine m;
    m.options.tiering.past_filter_bytes = 4 * 500;
    m.restart();
    const auto waiting_segments = [&m] {
        m.world.run_for(5s);
        EXPECT_LE(m.container->filter_bytes(), 4u * 500);
        std::string names;
        for (const char* const name : {"a", "b", "c"}) {
            if (m.waiting(name, 10'000, 1) > 0) names += name;
            if (m.container->find(name)) EXPECT_EQ(m.waiting(name, 0, 100), 100u) << name;
        }
        return names;
    };
    m.retire("a", 0, 100);
    m.retire("b", 0, 350);
    EXPECT_EQ(waiting_segments(), "");
    ASSERT_EQ(m.container->seal("a").status, Status::kOk);
    m.retire("c", 0, 100);
    EXPECT_EQ(waiting_segments(), "a");
    m.retire("c", 100, 100);
    EXPECT_EQ(waiting_segments(), "b");
    m.restart();
    EXPECT_EQ(waiting_segments(), "b");
    ASSERT_EQ(m.container->remove("c").status, Status::kOk);
    EXPECT_EQ(waiting_segments(), "");
}

}  // namespace
}  // namespace millrace::container
