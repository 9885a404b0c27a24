// SPDX-License-Identifier: Apache-2.0
//
// Tests what shelves promise, on simulated time and at two sizes. The seeded workloads cover crashes and races.
#include <gtest/gtest.h>

#include "segmentstore/container/testing/compaction_checks.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"

namespace millrace::container {
namespace {

class ShelfTest : public ContainerTest {
protected:
    static constexpr const char* kNeighbour = "scope/neighbour/0.#epoch.0";

    void SetUp() override {
        options.storage = &storage;
        ASSERT_TRUE(open().ok());
        create(kNeighbour);
    }
    void TearDown() override {
        storage.hold_reads(false);
        EXPECT_EQ(check_references(*container), "");
        ContainerTest::TearDown();
    }
    void restart() {
        ASSERT_TRUE(commits(container->admitted()));
        const Result<void> opened = crash();
        ASSERT_TRUE(opened.ok()) << opened.error().to_string();
    }

    static std::string name_of(int number) {
        return "scope/kept/" + std::to_string(number) + ".#epoch." + std::to_string(number / 3);
    }
    static std::string event_of(int number) { return "<event " + std::to_string(number) + ">"; }

    Result<void> recall(const std::string& name, const std::vector<AttributeId>& ids = {}) {
        while (container->must_recall(name, ids)) MR_TRY_VOID(world.run([&] { return container->recall(name, ids); }));
        return ok();
    }
    std::string recalled(int number) {
        EXPECT_TRUE(recall(name_of(number)).ok());
        return name_of(number);
    }
    void write(const std::string& name, std::string_view data, std::uint8_t writer = 1) {
        SetupOutcome setup = container->setup_append(name, writer_id(writer));
        const std::int64_t number = std::max<std::int64_t>(setup.last_event_number, 0) + 1;
        ASSERT_EQ(append(setup.handle, number, data).status, Status::kOk);
        container->release(setup.handle);
    }
    void add_sealed(std::uint8_t writers = 1) {
        const std::string name = name_of(sealed);
        ASSERT_EQ(container->create(name, {}).status, Status::kOk);
        write(name, event_of(sealed++));
        for (std::uint8_t writer = 2; writer <= writers; ++writer) write(name, "", writer);
        ASSERT_EQ(container->seal(name).status, Status::kOk);
    }
    // Each window has a scale of three segments, and an event of another stream.
    void run_windows(int windows, std::uint8_t writers = 1) {
        for (int window = 0; window < windows && !HasFailure(); ++window) {
            for (int i = 0; i < 3; ++i) add_sealed(writers);
            write(kNeighbour, "n");
            world.run_for(5min + 1s);
        }
    }
    // Leaves segments 0 to 85 on shelves, and in the anchored snapshot.
    void fill_shelves() {
        for (int i = 0; i < 150; ++i) add_sealed();
        write(kNeighbour, "n");
        world.run_for(1h);
        restart();
        ASSERT_EQ(container->shelves().segments(), 86u);
    }
    bool completes(const Ticket& ticket) {
        return world.run_until([&] { return container->missing(ticket).empty(); }, 10min);
    }
    Bytes snapshot() const { return storage.objects().at(name_in_storage(*container->anchored_snapshot())); }
    storage::ObjectName name_in_storage(ObjectId id) const { return tiering::object_name(container->id(), id); }
    bool storage_has(std::string_view text) const {
        return std::ranges::any_of(storage.objects(), [text](const auto& one) {
            return as_text(one.second.view()).find(text) != std::string_view::npos;
        });
    }
    storage::ObjectName copy_of_shelf(std::size_t copy) const {
        return name_in_storage(container->shelves().all().begin()->second.place.copies.at(copy));
    }
    Bytes lose(storage::ObjectName name) {
        const Bytes bytes = storage.objects().at(name);
        EXPECT_TRUE(world.run([&] { return storage.remove(name); }).ok());
        return bytes;
    }
    tiering::StorageFindings check() {
        return world.run([this] { return container->check_storage(); }).value();
    }

    // Means over 96 windows, because the objects that wait for a join come and go in such a cycle.
    struct Costs {
        std::size_t written = 0;
        std::size_t in_memory = 0;  // segments, their extents, and objects
        std::size_t snapshot = 0;
        std::size_t takeover_reads = 0;
    };
    Costs costs_up_to(int segments) {
        constexpr int kCycle = 96;
        run_windows((segments - sealed) / 3 - kCycle);
        Costs sum;
        const std::size_t written = storage.written();
        for (int i = 0; i < kCycle; ++i) {
            run_windows(1);
            sum.in_memory += container->shelves().lent() + container->objects().objects().size();
            for (const auto& segment : container->segments()) sum.in_memory += 1 + segment->tiered.extents().size();
            sum.snapshot += snapshot().size();
        }
        const Costs costs{(storage.written() - written) / kCycle, sum.in_memory / kCycle, sum.snapshot / kCycle};
        const std::size_t reads = storage.reads();
        restart();
        std::printf("%d sealed: %zu bytes a window, %zu entries in memory, a snapshot of %zu bytes\n", sealed,
                    costs.written, costs.in_memory, costs.snapshot);
        return {costs.written, costs.in_memory, costs.snapshot, storage.reads() - reads};
    }

    storage::FakeStorage storage;
    int sealed = 0;
};

TEST_F(ShelfTest, TenTimesTheSealedSegmentsCostAtMostHalfMore) {
    const Costs few = costs_up_to(600);
    const Costs many = costs_up_to(6000);
    EXPECT_LE(2 * many.written, 3 * few.written);
    EXPECT_LE(2 * many.in_memory, 3 * few.in_memory);
    EXPECT_LE(2 * many.snapshot, 3 * few.snapshot);
    EXPECT_LE(2 * many.takeover_reads, 3 * few.takeover_reads);
    EXPECT_EQ(container->counts().segments, 6001u);

    // A reader of the whole history neither fills the memory nor makes the container write.
    world.run_for(1h);
    const std::size_t written = storage.written();
    const std::size_t reads = storage.reads();
    for (int number = 0; number < sealed; ++number) ASSERT_EQ(read_all(0, recalled(number)), event_of(number));
    EXPECT_LE(storage.reads() - reads, 6000u + 200u);
    EXPECT_LE(container->shelves().lent(), 520u);
    world.run_for(15min);
    EXPECT_EQ(container->shelves().lent(), 0u);
    EXPECT_EQ(storage.written(), written);
    EXPECT_TRUE(check().unknown.empty());
}

TEST_F(ShelfTest, NoCallTakesAShelvedSegmentForAMissingOne) {
    fill_shelves();
    const std::string name = name_of(7);
    for (const Status status :
         {container->create(name, {}).status, container->seal(name).status, container->remove(name).status,
          container->info(name).status, container->truncate(name, 1).status, container->offset_at(name, 0).status,
          container->attribute(name, writer_id(1)).status, container->set_policy(name, {}).status,
          container->setup_append(name, writer_id(1)).status, container->merge(kNeighbour, name).status,
          container->merge(name, kNeighbour).status}) {
        EXPECT_EQ(status, Status::kNotRecalled);
    }
    EXPECT_EQ(read(0, 100, name).status, ReadStatus::kFailed);

    ASSERT_TRUE(recall(name).ok());
    EXPECT_EQ(container->create(name, {}).status, Status::kAlreadyExists);
    EXPECT_EQ(container->setup_append(name, writer_id(1)).last_event_number, 1);
    EXPECT_EQ(container->offset_at(name, 0).value, 0);
    const std::int64_t now_ms = world.clock().wall_now().time_since_epoch().count();
    EXPECT_EQ(container->offset_at(name, now_ms).value, std::ssize(event_of(7)));
    const std::string unknown = "scope/kept/7.#epoch.0";
    EXPECT_EQ(container->info(unknown).status, Status::kNotRecalled);
    ASSERT_TRUE(recall(unknown).ok());
    EXPECT_EQ(container->info(unknown).status, Status::kNoSuchSegment);
}

TEST_F(ShelfTest, ScalesTransactionsAndWritesNeedNoStorage) {
    fill_shelves();
    storage.away(true);
    storage.hold_reads(true);
    run_windows(10);
    const std::string transaction = name_of(7) + "#transaction.00000000000000000000000000000001";
    create(transaction);
    write(transaction, "t");
    EXPECT_EQ(container->merge(kNeighbour, transaction).status, Status::kOk);
    create("scope/new/0.#epoch.0");
    EXPECT_EQ(container->setup_append(name_of(149), writer_id(1)).last_event_number, 1);
    EXPECT_EQ(recall(name_of(7)).error().code(), ErrorCode::kTimedOut);
    EXPECT_EQ(container->info(name_of(7)).status, Status::kNotRecalled);
}

TEST_F(ShelfTest, AReplayedLogMayNameShelvedSegments) {
    fill_shelves();
    const ObjectId anchored = *container->anchored_snapshot();
    EXPECT_EQ(container->truncate(recalled(1), 3).status, Status::kOk);
    EXPECT_EQ(container->remove(recalled(2)).status, Status::kOk);
    EXPECT_EQ(container->merge(kNeighbour, recalled(3)).status, Status::kOk);
    EXPECT_EQ(container->remove(recalled(4)).status, Status::kOk);
    create(name_of(4));
    write(name_of(4), "again");
    // The first round replays these operations, and the second finds them in a snapshot.
    for (const bool is_replayed : {true, false}) {
        restart();
        EXPECT_EQ(container->anchored_snapshot() == anchored, is_replayed);
        EXPECT_EQ(container->info(recalled(1)).start_offset, 3);
        EXPECT_EQ(container->info(recalled(2)).status, Status::kNoSuchSegment);
        EXPECT_EQ(container->info(recalled(3)).status, Status::kNoSuchSegment);
        EXPECT_EQ(read_all(0, kNeighbour), "n" + event_of(3));
        EXPECT_EQ(read_all(0, recalled(4)), "again");
        world.run_for(24h);
    }
}

TEST_F(ShelfTest, AnErasureReachesEventsAndNamesOnShelves) {
    fill_shelves();
    EXPECT_EQ(container->remove(recalled(5)).status, Status::kOk);
    ASSERT_TRUE(commits(container->admitted()));
    ASSERT_TRUE(completes(container->erase_now()));
    EXPECT_FALSE(storage_has(event_of(5)));
    EXPECT_FALSE(storage_has(name_of(5)));

    // This time it is the neighbour's turn, and no command.
    write(kNeighbour, "a secret");
    for (int i = 0; i < 100; ++i) add_sealed();
    world.run_for(1h);
    EXPECT_EQ(container->remove(kNeighbour).status, Status::kOk);
    world.run_for(options.tiering.erase_within);
    EXPECT_FALSE(storage_has("a secret"));
    EXPECT_EQ(container->segments().size(), 64u);
    restart();
    for (int number = 6; number < sealed; ++number) ASSERT_EQ(read_all(0, recalled(number)), event_of(number));
}

TEST_F(ShelfTest, ADeletedStreamLeavesNothing) {
    run_windows(120);
    for (int number = 0; number < sealed; ++number) ASSERT_EQ(container->remove(recalled(number)).status, Status::kOk);
    world.run_for(24h);
    EXPECT_FALSE(storage_has("scope/kept"));
    EXPECT_TRUE(container->shelves().empty());
    EXPECT_FALSE(container->must_recall(name_of(0), {}));
    EXPECT_EQ(snapshot().view()[tiering::kObjectHeaderBytes], std::byte{3});
}

TEST_F(ShelfTest, ThePastWritersOfShelvedSegmentsShareFewObjects) {
    run_windows(200, 50);
    const auto is_past = [](const auto& one) { return one.second.role == ObjectTable::Role::kPast; };
    world.run_for(1h);
    EXPECT_LT(std::ranges::count_if(container->objects().objects(), is_past), 60);
    restart();
    for (int number = 0; number < sealed; number += 7) {
        ASSERT_TRUE(recall(name_of(number), {writer_id(33)}).ok());
        EXPECT_EQ(container->attribute(name_of(number), writer_id(33)).value, 1);
    }
}

TEST_F(ShelfTest, ALostOrDamagedCopyIsReplaced) {
    fill_shelves();
    for (const std::size_t copy : {0u, 1u}) {
        lose(copy_of_shelf(copy));
        EXPECT_TRUE(check().is_mending);
        world.run_for(1h);
        EXPECT_EQ(check().losses, "");
    }
    const storage::ObjectName damaged = copy_of_shelf(0);
    ByteBuffer bytes;
    bytes.append(storage.objects().at(damaged).view());
    bytes[100] ^= std::byte{1};
    storage.put(damaged, Bytes{std::move(bytes)});
    EXPECT_EQ(read_all(0, recalled(0)), event_of(0));
    world.run_for(1h);
    EXPECT_FALSE(storage.objects().contains(damaged));
    EXPECT_EQ(container->shelves().segments(), 86u);
}

TEST_F(ShelfTest, TheLossOfBothCopiesIsReportedAndDestroysNothing) {
    fill_shelves();
    const storage::ObjectName first = copy_of_shelf(0);
    const Bytes backup = lose(first);
    lose(copy_of_shelf(1));
    const Error error = recall(name_of(7)).error();
    EXPECT_EQ(error.code(), ErrorCode::kCorrupt);
    EXPECT_NE(error.detail().find(first.to_string()), std::string::npos) << error.detail();
    EXPECT_EQ(container->create(name_of(7), {}).status, Status::kNotRecalled);
    EXPECT_NE(check().losses, "");
    // The shared object now has dead bytes, and the stream goes on.
    EXPECT_EQ(container->truncate(kNeighbour, 1).status, Status::kOk);
    run_windows(200);
    EXPECT_EQ(read_all(0, recalled(200)), event_of(200));
    EXPECT_NE(container->compaction_trouble(), "");

    storage.put(first, backup);
    world.run_for(3h);
    EXPECT_EQ(check().losses, "");
    EXPECT_EQ(container->compaction_trouble(), "");
    for (int number = 0; number < sealed; ++number) ASSERT_EQ(read_all(0, recalled(number)), event_of(number));
}

TEST(ShelfFormat, HasTheBytesOfItsPage) {
    SnapshotSegment row;
    row.key = SegmentKey{5};
    row.name = "s/t/0.#epoch.0";
    row.sealed = true;
    row.length = row.tiered_end = 10;
    row.extents = {{{OwnerEpoch{3}, 1}, 0, 64, 10, 0xAABBCCDD}};
    const EncodedRow encoded = encode_shelf_row(row);
    const ShelfBody body = encode_shelf({&encoded, 1}, 100);
    EXPECT_EQ(
        to_hex(body.directory.view()),
        "010000000100000003000000000000000100000000000000010000008c00000030f386f5010000000500000000000000663b684e");
    const Bytes directory = Bytes::copy_of(as_text(body.directory.view()));
    EXPECT_EQ(ShelfDirectory::decode(directory)->find(row.name).at(0).key, row.key);
    EXPECT_EQ(decode_shelf_page(body.pages.view())->at(0).row, row);
    for (std::size_t size = 1; size < body.pages.size(); ++size)
        EXPECT_FALSE(decode_shelf_page(body.pages.view().first(size)).ok());
    for (std::size_t size = 0; size < directory.size(); ++size)
        EXPECT_FALSE(ShelfDirectory::decode(directory.slice(0, size)).ok());
}

TEST(ShelfFormat, ASnapshotWithAnUnknownPartIsTooNew) {
    for (const std::uint8_t type : {kShelvesPart, std::uint8_t{200}}) {
        ByteBuffer body;
        encode_snapshot_head({Lsn{1}, {}, 0, 0, 0, kPartedSnapshotVersion}, body);
        encode_snapshot_parts({{type, "bytes"}}, body);
        const Result<Snapshot> decoded = decode_snapshot(body.view());
        if (type == kShelvesPart)
            EXPECT_EQ(decoded->parts.at(0).bytes, "bytes");
        else
            EXPECT_EQ(decoded.error().code(), ErrorCode::kUnsupported);
    }
}

}  // namespace
}  // namespace millrace::container
