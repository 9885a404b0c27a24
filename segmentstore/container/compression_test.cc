// SPDX-License-Identifier: Apache-2.0
//
// Tests when a container compresses its events, and what that costs in requests. The seeded workloads cover crashes.
#include <gtest/gtest.h>

#include "segmentstore/container/testing/compaction_checks.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"

namespace millrace::container {
namespace {

using tiering::Compression;

class CompressionTest : public ContainerTest {
protected:
    void SetUp() override {
        options.storage = &storage;
        options.tiering.fan_in = 2;
        options.tiering.large_run_bytes = 1;  // nothing is joined
        ASSERT_TRUE(open().ok());
        create();
    }
    void TearDown() override {
        storage.hold(false);
        EXPECT_EQ(check_references(*container), "");
        restart();
        EXPECT_TRUE(read_all() == written);
        ContainerTest::TearDown();
    }
    void restart(std::optional<Compression> compression = {}) {
        options.tiering.compression = compression.value_or(options.tiering.compression);
        ASSERT_TRUE(commits(container->admitted()));
        ASSERT_TRUE(crash().ok());
    }
    void write(std::size_t size, bool shrinks = true) {
        std::string data(size, 0);
        world.random().fill({reinterpret_cast<std::byte*>(data.data()), size});
        for (char& one : data) one = shrinks ? static_cast<char>('0' + (one & 1)) : one;
        SetupOutcome setup = container->setup_append(kName, writer_id(1));
        ASSERT_EQ(append(setup.handle, ++events, data).status, Status::kOk);
        container->release(setup.handle);
        ASSERT_TRUE(commits(container->admitted()));
        written += data;
    }
    void write_windows(int windows, std::size_t size, bool shrinks = true) {
        for (int i = 0; i < windows; ++i) {
            write(size, shrinks);
            flush();
        }
    }
    void flush() {
        const Ticket ticket = container->flush();
        ASSERT_TRUE(world.run_until([&] { return container->missing(ticket).empty(); }, 10min));
    }
    // The bytes in the storage for each written one. The container must report the same.
    double ratio() const {
        std::uint64_t bytes = 0;
        for (const auto& [name, object] : storage.objects()) {
            const auto trailer = tiering::decode_object_trailer(object.view().last(tiering::kObjectTrailerBytes));
            if (trailer) bytes += trailer->footer_begin - tiering::kObjectHeaderBytes;
        }
        EXPECT_EQ(container->stored_bytes().stored, bytes);
        EXPECT_EQ(container->stored_bytes().live, written.size());
        return static_cast<double>(bytes) / static_cast<double>(written.size());
    }
    bool has_index() const {
        return std::ranges::any_of(container->objects().objects(), [](const auto& one) {
            return one.second.in_use() && one.second.role == ObjectTable::Role::kIndex;
        });
    }

    storage::FakeStorage storage;
    std::string written;
    std::int64_t events = 0;
};

TEST_F(CompressionTest, AWindowIsWrittenOnceAndAReplayFetchesLittle) {
    restart(Compression::kOn);
    write_windows(1, 3'000'000);
    world.run_for(2h);
    EXPECT_LT(ratio(), 0.25);
    EXPECT_LT(storage.written(), written.size() / 4);
    restart();
    const std::size_t before = storage.bytes_read();
    EXPECT_TRUE(read_all() == written);
    EXPECT_LT(storage.bytes_read() - before, written.size() / 4);
}

TEST_F(CompressionTest, OldHistoryShrinksBehindItsIndexesAndThenRests) {
    write_windows(40, 20'000);
    world.run_for(1h);
    ASSERT_TRUE(has_index());
    EXPECT_EQ(ratio(), 1);
    restart(Compression::kOn);
    world.run_for(2h);
    EXPECT_LT(ratio(), 0.25);
    restart();
    const std::size_t before = storage.written();
    world.run_for(24h);
    EXPECT_EQ(storage.written(), before);
}

TEST_F(CompressionTest, HistoryThatWouldNotShrinkIsOnlySampledAndOnlyOnce) {
    write_windows(3, 2'000'000, false);
    restart(Compression::kOn);
    const std::size_t read = storage.bytes_read();
    const std::size_t stored = storage.written();
    world.run_for(2h);
    EXPECT_EQ(ratio(), 1);
    EXPECT_LT(storage.bytes_read() - read, 200'000u);
    EXPECT_LT(storage.written() - stored, 20'000u);
    const auto reads_after_restart = [this](Compression compression) {
        restart(compression);
        const std::size_t reads = storage.reads();
        world.run_for(2h);
        return storage.reads() - reads;
    };
    const std::size_t with_compression = reads_after_restart(Compression::kOn);
    EXPECT_EQ(with_compression, reads_after_restart(Compression::kOff));
}

TEST_F(CompressionTest, ABacklogIsStoredPlainAndCompressedLater) {
    restart(Compression::kOn);
    storage.hold(true);
    for (int i = 0; i < 9; ++i) write(1'000'000);
    storage.hold(false);
    flush();
    EXPECT_GT(ratio(), 0.5);
    world.run_for(2h);
    EXPECT_LT(ratio(), 0.25);
}

TEST_F(CompressionTest, HistoryWaitsForABackupAndForSpace) {
    write_windows(2, 100'000);
    restart(Compression::kOn);
    for (int i = 0; i < 10; ++i, world.run_for(10min)) flush();
    EXPECT_EQ(ratio(), 1);
    container->space_is_short(true);
    world.run_for(2h);
    EXPECT_EQ(ratio(), 1);
    container->space_is_short(false);
    world.run_for(2h);
    EXPECT_LT(ratio(), 0.25);
}

TEST_F(CompressionTest, AVersionedBucketIsRewrittenOnlyOnRequest) {
    write_windows(1, 100'000);
    storage.keep_versions();
    restart(Compression::kOn);
    world.run_for(2h);
    EXPECT_EQ(ratio(), 1);
    restart(Compression::kAll);
    world.run_for(2h);
    EXPECT_LT(ratio(), 0.25);
}

TEST_F(CompressionTest, CompressedLogEntriesAreReplayedAndReadBack) {
    options.tiering.compresses_log = true;
    restart();
    write(2'500'000);
    write(10);
    std::size_t logged = 0;
    for (const Bytes& entry : disk.entries) logged += entry.size();
    EXPECT_LT(logged, written.size() / 4);
    options.tiering.compresses_log = false;
    restart();
    EXPECT_TRUE(read_all() == written);
    flush();
}

TEST(CompressionFormats, HaveTheDocumentedBytes) {
    const Bytes plain = Bytes::copy_of(std::string(5'000, 'a'));
    const Bytes entry = compress_entry({&plain, 1});
    EXPECT_EQ(to_hex(entry.view().first(12)), "020000008813000028b52ffd");
    EXPECT_TRUE(expand_entry(entry).value() == plain);
    EXPECT_FALSE(expand_entry(entry.slice(0, entry.size() - 1)).ok());
    EXPECT_FALSE(expand_entry(Bytes{from_hex("02000000ffffffff28b52ffd")}).ok());

    const WindowTiered::Run run{SegmentKey{1}, 2, 64, 200, 0xAABBCCDD, false, 30};
    const Operation window{1, WindowTiered{{OwnerEpoch{3}, 1}, {log::Index{7}, Lsn{38}}, {run}, {}, true}};
    ByteBuffer bytes;
    encode_operation(window, {}, bytes);
    EXPECT_EQ(to_hex(bytes.view().first(5)) + to_hex(bytes.view().subspan(9)),
              "116b000000"
              "0100000000000000"
              "03000000000000000100000000000000"
              "00000000000000000000000000000000"
              "01"
              "0700000000000000"
              "2600000000000000"
              "01000000"
              "0100000000000000"
              "0200000000000000"
              "4000000000000000"
              "c8000000"
              "ddccbbaa"
              "00"
              "1e000000");
    EXPECT_EQ(decode_operation(bytes.view()).value().operation, window);
}

}  // namespace
}  // namespace millrace::container
