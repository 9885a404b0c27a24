// SPDX-License-Identifier: Apache-2.0
//
// Tests what compaction promises, on simulated time and at two sizes. The seeded workloads cover crashes and races.
#include <gtest/gtest.h>

#include "common/model/store_attributes.h"
#include "segmentstore/container/testing/compaction_checks.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/tiering/history.h"
#include "segmentstore/tiering/snapshot_encoder.h"
#include "segmentstore/tiering/snapshot_row.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::container {
namespace {

constexpr std::size_t kKiB = 1024;

WriterId numbered_writer(std::uint64_t number) {
    WriterId id;
    std::memcpy(id.bytes.data(), &number, sizeof number);
    return id;
}

// Can hold up one read while all others go on.
class SlowReadStorage final : public storage::ObjectStorage {
public:
    explicit SlowReadStorage(storage::ObjectStorage& real) : real_{real} {}
    void hold_next_read() { holds_next_ = true; }
    void release_read() { released_.notify_all(); }

    Task<Result<Bytes>> read(storage::ObjectName name, std::uint64_t offset, std::size_t length) override {
        if (std::exchange(holds_next_, false)) co_await released_.wait();
        co_return co_await real_.read(name, offset, length);
    }
    Task<Result<std::unique_ptr<storage::ObjectWriter>>> create(storage::ObjectName name,
                                                                storage::Claim claim) override {
        return real_.create(name, claim);
    }
    Task<Result<std::uint64_t>> size(storage::ObjectName name) override { return real_.size(name); }
    Task<Result<void>> remove(storage::ObjectName name) override { return real_.remove(name); }
    Task<Result<std::vector<storage::ObjectName>>> list(ContainerId id) override { return real_.list(id); }

private:
    storage::ObjectStorage& real_;
    bool holds_next_ = false;
    Signal released_;
};

class CompactionTest : public ContainerTest {
protected:
    void SetUp() override {
        options.storage = &storage;
        ASSERT_TRUE(open().ok());
    }
    void TearDown() override {
        storage.hold(false);
        storage.hold_reads(false);
        EXPECT_EQ(check_references(*container), "");
        ContainerTest::TearDown();
    }
    void restart() {
        ASSERT_TRUE(commits(container->admitted()));
        const Result<void> opened = crash();
        ASSERT_TRUE(opened.ok()) << opened.error().to_string();
    }

    Result<void> recall(const std::string& name, AttributeId id) {
        while (container->must_recall(name, {&id, 1}))
            MR_TRY_VOID(world.run([&] { return container->recall(name, {id}); }));
        return ok();
    }
    // Appends as a writer that leaves at once.
    void write(const std::string& name, std::string_view data, std::uint64_t writer = 0) {
        if (!container->find(name)) ASSERT_EQ(container->create(name, {}).status, Status::kOk);
        ASSERT_TRUE(recall(name, numbered_writer(writer)).ok());
        SetupOutcome setup = container->setup_append(name, numbered_writer(writer));
        const std::int64_t number = std::max<std::int64_t>(setup.last_event_number, 0) + 1;
        ASSERT_EQ(append(setup.handle, number, data).status, Status::kOk);
        container->release(setup.handle);
    }
    bool completes(const Ticket& ticket) {
        return world.run_until([&] { return container->missing(ticket).empty(); }, 10min);
    }
    void end_window() {
        ASSERT_TRUE(commits(container->admitted()));
        ASSERT_TRUE(completes(container->flush()));
    }
    std::size_t storage_bytes() const {
        std::size_t sum = 0;
        for (const auto& [name, bytes] : storage.objects()) sum += bytes.size();
        return sum;
    }
    std::size_t snapshot_bytes() const {
        return storage.objects().at(tiering::object_name(container->id(), *container->anchored_snapshot())).size();
    }
    bool storage_has(std::string_view text) const {
        return std::ranges::any_of(storage.objects(), [text](const auto& one) {
            return as_text(one.second.view()).find(text) != std::string_view::npos;
        });
    }
    storage::ObjectName first_with(ObjectTable::Role role) const {
        for (const auto& [id, object] : container->objects().objects()) {
            if (object.in_use() && object.role == role) return tiering::object_name(container->id(), id);
        }
        ADD_FAILURE() << "no such object";
        return {};
    }
    Bytes lose(storage::ObjectName name) {
        const Bytes bytes = storage.objects().at(name);
        EXPECT_TRUE(world.run([&] { return storage.remove(name); }).ok());
        return bytes;
    }
    std::int64_t now_ms() { return world.clock().wall_now().time_since_epoch().count(); }

    static std::string reading(int sensor, int window) {
        std::string text = std::to_string(sensor) + "@" + std::to_string(window);
        text.resize(32, '.');
        return text;
    }
    // Each sensor has one event in each of these windows of five minutes.
    void run_sensors(int sensors, int first_window, int end_window) {
        std::vector<SetupOutcome> writers;
        for (int sensor = 0; sensor < sensors; ++sensor) {
            const std::string name = "sensor" + std::to_string(sensor);
            (void)container->create(name, {});
            ASSERT_TRUE(recall(name, writer_id(1)).ok());
            writers.push_back(container->setup_append(name, writer_id(1)));
        }
        for (int window = first_window; window < end_window && !HasFailure(); ++window) {
            for (int sensor = 0; sensor < sensors; ++sensor)
                ASSERT_EQ(append(writers[sensor].handle, window + 1, reading(sensor, window)).status, Status::kOk);
            world.run_for(5min + 1s);
        }
    }
    // Reads the whole history of one sensor after a restart, and returns the number of storage reads.
    std::size_t reads_for_sensor(int sensor, int windows) {
        restart();
        std::string expected;
        for (int window = 0; window < windows; ++window) expected += reading(sensor, window);
        const std::size_t before = storage.reads();
        EXPECT_TRUE(read_all(0, "sensor" + std::to_string(sensor)) == expected);
        return storage.reads() - before;
    }

    storage::FakeStorage storage;
};

class CompactionAtSize : public CompactionTest, public ::testing::WithParamInterface<int> {};
INSTANTIATE_TEST_SUITE_P(Sizes, CompactionAtSize, ::testing::Values(1, 10));

TEST_P(CompactionAtSize, StorageFollowsTheLiveBytesBesideAStreamThatStays) {
    // The first half has both streams in each object.
    const std::uint64_t large_run_bytes = std::exchange(options.tiering.large_run_bytes, UINT64_MAX);
    restart();
    const int windows = 6 * GetParam();
    std::string kept;
    for (int window = 0; window < windows; ++window) {
        write("busy", std::string(400 * kKiB, 'b'));
        write("kept", reading(0, window));
        kept += reading(0, window);
        end_window();
        if (window != windows / 2 - 1) continue;
        options.tiering.large_run_bytes = large_run_bytes;
        restart();
    }
    ASSERT_EQ(container->truncate("busy", container->info("busy").length - 100 * kKiB).status, Status::kOk);
    world.run_for(1h);
    const std::uint64_t live = 100 * kKiB + kept.size();
    EXPECT_EQ(container->stored_bytes().live, live);
    EXPECT_LE(storage_bytes(), live * 13 / 10 + 300 * kKiB);
    EXPECT_EQ(container->stored_bytes().dead, event_bytes_in(storage.objects()) - live);
    restart();
    EXPECT_EQ(read_all(0, "kept"), kept);
}

TEST_P(CompactionAtSize, ADeletedEventLeavesWithinTheErasureTimeWhereverItLies) {
    options.tiering.fan_in = 2;
    options.tiering.large_run_bytes = 1;  // nothing is joined, so the old objects are in indexes
    restart();
    for (int window = 0; window < 8 * GetParam(); ++window) {
        write("kept", std::string(5000, 'k'));
        write("deleted", "a secret");
        write("cut", window == 0 ? "a password, and more" : "more");
        end_window();
    }
    world.run_for(1h);
    EXPECT_LE(container->objects().objects().size(), 16u);
    ASSERT_EQ(container->remove("deleted").status, Status::kOk);
    ASSERT_EQ(container->truncate("cut", 10).status, Status::kOk);
    for (int hour = 0; hour < 24; hour += 4) {
        EXPECT_TRUE(hour > 8 || storage_has("a password")) << "so few bytes are not worth an early rewrite";
        restart();  // a restart does not begin the time again
        world.run_for(4h);
    }
    EXPECT_FALSE(storage_has("secret"));
    EXPECT_FALSE(storage_has("password"));
    for (const Bytes& entry : disk.entries) EXPECT_EQ(as_text(entry.view()).find("secret"), std::string_view::npos);
    EXPECT_EQ(event_bytes_in(storage.objects()), container->stored_bytes().live);
    EXPECT_EQ(read_all(0, "kept"), std::string(5000u * 8 * GetParam(), 'k'));
    EXPECT_EQ(read_all(10, "cut").substr(0, 14), ", and moremore");
}

TEST_P(CompactionAtSize, SlowStreamsNeedFewReadsAndSmallSnapshots) {
    // With 4 in place of 16, 640 windows pass as many levels as 41,000 would.
    options.tiering.fan_in = 4;
    options.tiering.past_bytes = 64;
    restart();
    constexpr int kSensors = 4;
    const int windows = 64 * GetParam();
    const telemetry::Counter& rewritten = ContainerMetrics{container->id()}.compacted_bytes;
    const auto before = rewritten.value();
    run_sensors(kSensors, 0, windows);
    world.run_for(1h);
    EXPECT_LE(rewritten.value() - before, 3u * 32 * kSensors * windows);
    EXPECT_LE(snapshot_bytes(), 5000u);
    EXPECT_LE(container->objects().objects().size(), 24u);
    EXPECT_LE(reads_for_sensor(2, windows), 21u);
    const std::size_t objects = storage.tried();
    world.run_for(48h);
    EXPECT_LE(storage.tried() - objects, 2u) << "a quiet container writes nothing";
}

// Takes minutes, so only a rotating check asks for it. A sixteenth of 1,000 sensors share a container.
TEST_F(CompactionTest, DISABLED_AYearOfSensors) {
    constexpr int kSensors = 63;
    constexpr int kDay = 288;
    std::size_t written_in_month = 0;
    int done = 0;
    for (const int days : {1, 30, 365}) {
        run_sensors(kSensors, done, (days - 1) * kDay);
        const std::size_t before = storage.written();
        run_sensors(kSensors, (days - 1) * kDay, done = days * kDay);
        const std::size_t written = (storage.written() - before) / kDay;
        const std::size_t reads = reads_for_sensor(7, done);
        const std::uint64_t live = container->stored_bytes().live;
        std::printf("day %d: %zu bytes a window, snapshot %zu, %zu objects in memory, %zu reads, %zu stored for %zu\n",
                    days, written, snapshot_bytes(), container->objects().objects().size(), reads, storage_bytes(),
                    static_cast<std::size_t>(live));
        EXPECT_LE(reads, 200u);
        EXPECT_LE(storage_bytes(), live * 13 / 10 + 1024 * kKiB);
        if (days == 30) written_in_month = written;
        if (days == 365) EXPECT_LE(written, 2 * written_in_month);
    }
}

TEST_P(CompactionAtSize, PastWritersCostNoMemoryAndKeepTheirNumbers) {
    const std::uint64_t writers = 400u * GetParam();
    for (std::uint64_t writer = 0; writer < writers; ++writer) {
        for (std::uint64_t event = 0; event <= writer % 3; ++event) write(kName, "e", writer);
        if (writer % 200 == 199) world.run_for(11min);
    }
    world.run_for(1h);
    restart();
    EXPECT_EQ(container->find(kName)->attributes.size(), 0u);
    EXPECT_LE(container->find(kName)->past.size(), 3u);
    EXPECT_LE(snapshot_bytes(), 2500u);
    for (std::uint64_t writer = 0; writer <= writers; writer += 20) {
        if (writer < writers)
            EXPECT_EQ(container->setup_append(kName, numbered_writer(writer)).status, Status::kNotRecalled);
        const std::size_t reads = storage.reads();
        ASSERT_TRUE(recall(kName, numbered_writer(writer)).ok());
        EXPECT_LE(storage.reads() - reads, 4u);
        const SetupOutcome setup = container->setup_append(kName, numbered_writer(writer));
        const auto last = static_cast<std::int64_t>(writer % 3 + 1);
        EXPECT_EQ(setup.last_event_number, writer < writers ? last : kNoEventNumber);
        EXPECT_EQ(append(setup.handle, last, "again").status,
                  writer < writers ? Status::kInvalidEventNumber : Status::kOk);
    }
    ASSERT_TRUE(commits(container->admitted()));
    SnapshotSegment row = tiering::snapshot_row(*container->find(kName), container->committed());
    tiering::History history{storage, container->id()};
    ASSERT_TRUE(world.run([&] { return history.expand(row); }).ok());
    EXPECT_EQ(row.attributes.size(), writers + 1);
}

class PastWritersTest : public CompactionTest {
protected:
    void SetUp() override {
        CompactionTest::SetUp();
        for (std::uint64_t writer = 0; writer < 100; ++writer) write(kName, "e", writer);
        world.run_for(1h);
    }
};

TEST_F(PastWritersTest, ConditionsSeeTheirValues) {
    const AttributeId id = numbered_writer(5);
    EXPECT_EQ(container->set_attribute(kName, id, 9, kNoAttributeValue).status, Status::kNotRecalled);
    write("source", "large event");
    const AttributeChange change{numbered_writer(6), AttributeChange::Rule::kIfEqual, 2, kNoAttributeValue};
    EXPECT_EQ(container->merge(kName, "source", {&change, 1}).status, Status::kNotRecalled);
    ASSERT_TRUE(recall(kName, change.id).ok());
    EXPECT_EQ(container->merge(kName, "source", {&change, 1}).status, Status::kConditionFailed);

    ASSERT_TRUE(recall(kName, id).ok());
    ASSERT_EQ(container->set_attribute(kName, id, kNoAttributeValue, 1).status, Status::kOk);
    end_window();
    restart();
    ASSERT_TRUE(recall(kName, id).ok());
    EXPECT_EQ(container->attribute(kName, id).value, kNoAttributeValue) << "a removal hides the stored value";
    EXPECT_EQ(container->set_policy(kName, {5, 1}).status, Status::kOk);
}

TEST_F(PastWritersTest, ARecallGivesUpOnAHangingStorageAndNamesALostObject) {
    storage.hold_reads(true);
    EXPECT_EQ(recall(kName, numbered_writer(1)).error().code(), ErrorCode::kTimedOut);
    storage.hold_reads(false);
    const storage::ObjectName name = first_with(ObjectTable::Role::kPast);
    const Bytes bytes = lose(name);
    const Error error = recall(kName, numbered_writer(2)).error();
    EXPECT_TRUE(error.detail().starts_with("data is lost") &&
                error.detail().find(name.to_string()) != std::string::npos)
        << error.detail();
    EXPECT_NE(error.detail().find("admin recover"), std::string::npos) << "a compacted topic refuses the scale";
    storage.put(name, bytes);
    EXPECT_TRUE(recall(kName, numbered_writer(2)).ok());
}

TEST_F(CompactionTest, ASeekByTimeStaysExactWhenTheMarksLeaveMemory) {
    options.tiering.past_bytes = 32;
    restart();
    std::vector<std::int64_t> times;
    for (int event = 0; event < 200; ++event) {
        times.push_back(now_ms());
        write(kName, "0123456789");
        world.run_for(3min);
    }
    restart();
    EXPECT_LE(container->find(kName)->times.bytes(), 48u);
    for (std::int64_t event = 0; event < 200; ++event) {
        const std::int64_t time = times[static_cast<std::size_t>(event)];
        EXPECT_LE(container->offset_at(kName, time).value, 10 * event);
        ASSERT_TRUE(recall(kName, {offset_at_attribute(time).bytes}).ok());
        EXPECT_EQ(container->offset_at(kName, time).value, 10 * event);
    }
}

TEST_F(CompactionTest, AReplacedObjectStaysForTheGraceUnlessAnErasureIsAskedFor) {
    for (const bool erases : {false, true}) {
        write("kept", "kept");
        write("deleted", std::string(200 * kKiB, 's'));
        write("deleted-too", std::string(200 * kKiB, 's'));
        end_window();
        const std::uint64_t jobs = container->counts().compactions;
        ASSERT_EQ(container->remove("deleted").status, Status::kOk);
        ASSERT_EQ(container->remove("deleted-too").status, Status::kOk);
        ASSERT_TRUE(world.run_until([&] { return container->counts().compactions > jobs; }, 1h));
        world.run_for(1min);
        restart();
        world.run_for(erases ? 1min : 13min);
        EXPECT_TRUE(storage_has("ssss"));
        if (erases)
            EXPECT_TRUE(completes(container->erase_now()));
        else
            world.run_for(2min);
        EXPECT_FALSE(storage_has("ssss"));
    }
}

TEST_F(CompactionTest, AJobThatLackedSpaceIsNoTroubleOnceItIsNotDue) {
    write("kept", std::string(100 * kKiB, 'k'));
    for (const char* name : {"deleted", "deleted-too"}) write(name, std::string(200 * kKiB, 's'));
    end_window();
    storage.room(50 * kKiB);
    for (const char* name : {"deleted", "deleted-too"}) ASSERT_EQ(container->remove(name).status, Status::kOk);
    ASSERT_TRUE(world.run_until([&] { return !container->compaction_trouble().empty(); }, 1h));

    // The object dies whole, so no job ever succeeds.
    const std::uint64_t jobs = container->counts().compactions;
    ASSERT_EQ(container->remove("kept").status, Status::kOk);
    world.run_for(1min);
    EXPECT_EQ(container->counts().compactions, jobs);
    EXPECT_EQ(container->compaction_trouble(), "");
}

TEST_F(CompactionTest, ALostObjectIsNamedAndStopsNothingElse) {
    for (int window = 0; window < 3; ++window) {
        write("kept", reading(0, window));
        write("deleted", "secret " + std::to_string(window));
        end_window();
    }
    const storage::ObjectName name = first_with(ObjectTable::Role::kData);
    const Bytes bytes = lose(name);
    ASSERT_EQ(container->remove("deleted").status, Status::kOk);
    restart();
    const ReadOutcome lost = read(0, 100, "kept");
    ASSERT_EQ(lost.status, ReadStatus::kFailed);
    EXPECT_EQ(lost.error->code(), ErrorCode::kCorrupt);
    EXPECT_NE(lost.error->detail().find("data is lost: object " + name.to_string()), std::string::npos)
        << lost.error->detail();

    const Ticket ticket = container->erase_now();
    world.run_for(1min);
    EXPECT_FALSE(storage_has("secret"));
    EXPECT_NE(container->missing(ticket).find(name.to_string() + " cannot be read"), std::string::npos);
    EXPECT_EQ(read_all(32, "kept"), reading(0, 1) + reading(0, 2));
    world.run_for(20min);  // the note of the damage goes into a snapshot
    const std::size_t calls = storage.reads() + storage.tried();
    const Lsn committed = container->committed();
    world.run_for(24h);
    EXPECT_LE(storage.reads() + storage.tried() - calls, 2u * 25) << "one attempt an hour";
    EXPECT_LE(container->committed().number(), committed.number() + 1);

    storage.put(name, bytes);
    EXPECT_TRUE(completes(container->erase_now()));
    EXPECT_EQ(read_all(0, "kept").size(), 96u);
}

TEST_F(CompactionTest, AHoldShowsNothingUntilItsReleaseOrItsEnd) {
    create();
    for (const std::uint64_t moment : {1, 2}) {
        EXPECT_FALSE(container->hold_commits(moment).ok()) << "it was not prepared";
        ASSERT_TRUE(container->prepare_moment(moment).ok());
        const MomentCut cut = container->hold_commits(moment).value();
        write(kName, "held");
        world.run_for(Container::kHoldMax - 1ms);
        EXPECT_EQ(container->committed(), cut.lsn);
        EXPECT_GT(log->next(), cut.end) << "the log does not pause";
        if (moment == 2) world.run_for(2ms);
        const MomentCut shown = world.run([&] { return container->release_commits(moment); }).value();
        EXPECT_EQ(shown.lsn == cut.lsn, moment == 1);
        EXPECT_EQ(container->committed(), container->admitted());
        EXPECT_FALSE(container->hold_commits(moment).ok()) << "a late copy of the request holds nothing";
    }
}

TEST_F(CompactionTest, AReleaseWaitsForTheProofOfOwnership) {
    close();
    disk.exclusive = false;
    ASSERT_TRUE(open().ok());
    const auto answers_without_proof = [this] {
        log->hold_confirmations(true);
        bool has_answered = false;
        world.spawn([&]() -> Task<void> { has_answered = (co_await container->release_commits(1)).ok(); });
        const bool is_early = world.run_until([&] { return has_answered; }, 5s);
        log->hold_confirmations(false);
        EXPECT_TRUE(world.run_until([&] { return has_answered; }, 1min));
        return is_early;
    };
    EXPECT_FALSE(answers_without_proof());
    const sim::ScopedMutant mutant{"moment.no_proof"};
    EXPECT_TRUE(answers_without_proof());
}

TEST_F(CompactionTest, APinKeepsDeletedEventsUntilItEndsOrAnErasureComes) {
    const auto pin_and_delete = [this](std::uint64_t moment) {
        write(kName, "secret");
        end_window();
        ASSERT_TRUE(container->prepare_moment(moment).ok());
        const MomentCut cut = container->hold_commits(moment).value();
        ASSERT_TRUE(world.run([&] { return container->read_tail(moment, cut.first, cut.end); }).ok());
        ASSERT_EQ(container->remove(kName).status, Status::kOk);
        end_window();
        world.run_for(1min);
        EXPECT_TRUE(storage_has("secret"));
        for (const ObjectId id : decode_anchor(cut.data.view())->objects())
            EXPECT_TRUE(storage.objects().contains(tiering::object_name(container->id(), id)));
    };
    const auto is_erased_within = [this](std::chrono::nanoseconds time) {
        return world.run_until([this] { return !storage_has("secret"); }, time);
    };
    pin_and_delete(1);
    container->end_moment(1);
    EXPECT_TRUE(is_erased_within(1s));
    pin_and_delete(2);
    EXPECT_TRUE(is_erased_within(options.tiering.grace));
    pin_and_delete(3);
    container->erase_now();
    EXPECT_TRUE(is_erased_within(1min));
    const sim::ScopedMutant mutant{"moment.pin_outlasts_erasure"};
    pin_and_delete(4);
    container->erase_now();
    EXPECT_FALSE(is_erased_within(1min));
}

TEST_F(CompactionTest, SnapshotsWaitForATailOnlyForAWhile) {
    write(kName, "event");
    ASSERT_TRUE(container->prepare_moment(1).ok());
    ASSERT_TRUE(commits(container->admitted()));
    const Ticket ticket = container->flush();
    world.run_for(tiering::Pins::kPauseMax - 1s);
    EXPECT_EQ(container->counts().snapshots, 0u);
    world.run_for(2s);
    EXPECT_EQ(container->missing(ticket), "");
}

TEST_F(CompactionTest, TheIntactExtentsOfADamagedObjectAreSaved) {
    for (const char* name : {"damaged", "deleted", "intact"}) write(name, std::string{name} + " event");
    end_window();
    const storage::ObjectName name = first_with(ObjectTable::Role::kData);
    ByteBuffer bytes;
    bytes.append(storage.objects().at(name).view());
    bytes[tiering::kObjectHeaderBytes] ^= std::byte{1};
    storage.put(name, Bytes{std::move(bytes)});
    ASSERT_EQ(container->remove("deleted").status, Status::kOk);
    restart();
    const Ticket ticket = container->erase_now();
    EXPECT_FALSE(completes(ticket));
    EXPECT_EQ(read(0, 100, "damaged").status, ReadStatus::kFailed);
    ASSERT_EQ(container->remove("damaged").status, Status::kOk);
    EXPECT_TRUE(completes(ticket));
    EXPECT_EQ(read_all(0, "intact"), "intact event");
}

TEST_F(CompactionTest, AnUnknownObjectIsNamedAndStays) {
    options.tiering.fan_in = 2;
    options.tiering.large_run_bytes = 1;
    restart();
    const storage::ObjectName foreign{container->id(), OwnerEpoch{77}, 1};
    storage.put(foreign, Bytes::copy_of(std::string(100, 'x')));
    for (int window = 0; window < 10; ++window) {
        write(kName, "event");
        end_window();
    }
    ASSERT_TRUE(completes(container->erase_now()));
    (void)first_with(ObjectTable::Role::kIndex);
    EXPECT_EQ(world.run([&] { return container->unknown_objects(); }).value(), std::vector{foreign});
}

// Seeds rarely find these races. Each runs twice: with the parameter set, a planted mistake must change the result.
class CompactionRace : public CompactionTest, public ::testing::WithParamInterface<bool> {
protected:
    void SetUp() override {
        CompactionTest::SetUp();
        options.storage = &slow;
        restart();
    }
    void TearDown() override {
        slow.release_read();
        storage.hold(false);
        ContainerTest::TearDown();
    }
    void plant(const char* mistake) {
        if (GetParam()) mutant.emplace(mistake);
    }

    SlowReadStorage slow{storage};
    std::optional<sim::ScopedMutant> mutant;
};
INSTANTIATE_TEST_SUITE_P(Planted, CompactionRace, ::testing::Bool());

TEST_P(CompactionRace, ASlowReaderFollowsBytesThatHaveMoved) {
    plant("compaction.reader_does_not_look_again");
    write("kept", "kept");
    write("deleted", "deleted");
    end_window();
    ASSERT_EQ(container->remove("deleted").status, Status::kOk);
    restart();
    slow.hold_next_read();
    const auto reading = start_read(0, "kept");
    ASSERT_TRUE(completes(container->erase_now()));
    slow.release_read();
    settle();
    ASSERT_TRUE(reading->outcome);
    EXPECT_EQ(as_text(reading->outcome->data.view()) == "kept", !GetParam());
}

TEST_P(CompactionRace, ASlowRecallDoesNotBringBackAnOldNumber) {
    plant("compaction.trust_stale_recall");
    const auto write_all = [this] {
        for (std::uint64_t writer = 0; writer < 100; ++writer) write(kName, "e", writer);
        world.run_for(11min);
    };
    write_all();
    slow.hold_next_read();
    ASSERT_EQ(recall(kName, numbered_writer(1)).error().code(), ErrorCode::kTimedOut);
    write_all();
    ASSERT_TRUE(container->find(kName)->attributes.empty());
    slow.release_read();
    settle();
    ASSERT_TRUE(recall(kName, numbered_writer(1)).ok());
    EXPECT_EQ(container->setup_append(kName, numbered_writer(1)).last_event_number, GetParam() ? 1 : 2);
}

TEST_P(CompactionRace, AnIndexIsAbandonedWhenAMergeTakesItsExtents) {
    plant("compaction.index_without_looking_again");
    options.tiering.large_run_bytes = 1;
    restart();
    for (int window = 0; window < 4; ++window) {
        write("target", "t");
        write("source", "s");
        end_window();
    }
    storage.hold(true);
    options.tiering.fan_in = 2;
    restart();
    ASSERT_TRUE(world.run_until([this] { return storage.held() == 1; }, 10min));
    ASSERT_EQ(container->merge("target", "source").status, Status::kOk);
    ASSERT_TRUE(commits(container->admitted()));
    container->tier_now();
    ASSERT_TRUE(world.run_until([this] { return container->segments().size() == 1; }, 1min));
    storage.hold(false);
    ASSERT_TRUE(world.run_until([this] { return container->counts().compactions > 0; }, 1h));
    EXPECT_EQ(check_references(*container).empty(), !GetParam());
    if (!GetParam()) EXPECT_EQ(read_all(0, "target"), "ttttssss");
}

TEST_P(CompactionRace, ASnapshotUnderWayKeepsTheOldPlaces) {
    plant("compaction.surprise_snapshot");
    DataCache cache{kKiB};
    SegmentTable table{cache};
    const ObjectId before{OwnerEpoch{1}, 1};
    const ObjectId after{OwnerEpoch{1}, 2};
    const auto segment = table.make("s", SegmentKey{1}, {});
    segment->committed = {.exists = true, .length = 10};
    segment->tiered.add({before, 0, 64, 10, 0});
    ASSERT_TRUE(table.restore(segment));
    table.objects().put({before, false, true, 1, Lsn{}});
    table.objects().plan_aside(after);
    tiering::SnapshotEncoder encoder{table, {}, kCompactedSnapshotVersion};
    table.begin_rearranging(5);
    table.relocate(*segment, std::vector<TieredExtent>{{after, 0, 64, 10, 0}});
    const Snapshot snapshot = decode_snapshot(encoder.next_piece(SIZE_MAX).view()).value();
    EXPECT_EQ(snapshot.segments.at(0).extents.at(0).object == before, !GetParam());
}

TEST_F(CompactionTest, CopyingKeepsItsRate) {
    options.tiering.compaction_bytes_per_second = 100 * kKiB;
    restart();
    write(kName, std::string(1000 * kKiB + 1, 'x'));
    end_window();
    ASSERT_EQ(container->truncate(kName, 1).status, Status::kOk);
    ASSERT_TRUE(commits(container->admitted()));
    const MonotonicTime began = world.clock().now();
    ASSERT_TRUE(completes(container->erase_now()));
    EXPECT_GE(world.clock().now() - began, 10s);
    EXPECT_LT(world.clock().now() - began, 11s);
}

}  // namespace
}  // namespace millrace::container
