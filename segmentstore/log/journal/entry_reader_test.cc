// SPDX-License-Identifier: Apache-2.0
//
// Tests how many disk reads the entries of a log cost, and that reading ahead hides no damage.
#include "segmentstore/log/journal/entry_reader.h"

#include <gtest/gtest.h>

#include "common/base/crc32c.h"
#include "common/sim/world.h"
#include "segmentstore/log/journal/format.h"

namespace millrace::log {
namespace {

// One file holds an entry in each block.
class EntryReaderTest : public ::testing::Test {
protected:
    static constexpr std::uint32_t kEntries = 1000;

    EntryReaderTest() {
        ByteBuffer contents;
        for (std::uint32_t number = 1; number <= kEntries; ++number) {
            const std::string body = body_of(number);
            entries_.push_back({1, static_cast<std::uint32_t>(contents.size()), static_cast<std::uint32_t>(body.size()),
                                crc32c(as_bytes(body))});
            contents.append(as_bytes(body + std::string(kBlockBytes - body.size(), '-')));
        }
        world_.run([&]() -> Task<void> {
            Disk& disk = node_.runtime().disk;
            EXPECT_TRUE(co_await disk.create_directories("/journal"));
            const auto file = co_await disk.open(path_, {.mode = OpenMode::kCreateNew});
            EXPECT_TRUE(co_await file.value()->write_and_sync(0, contents.view()));
        });
    }

    static std::string body_of(std::uint64_t number) { return "entry " + std::to_string(number); }
    Result<Bytes> read(std::uint64_t number) {
        return world_.run([&] { return reader_.read(entries_, Index{number}, 0, 100, sequence_); });
    }

    sim::World world_{1};
    sim::Node& node_ = world_.add_node("a");
    const std::string path_ = "/journal/" + file_name(1);
    EntryIndex entries_;
    EntryReader reader_{node_.runtime(), "/journal", true};
    EntryReader::Sequence sequence_;
};

TEST_F(EntryReaderTest, ReadsManySmallEntriesAtOnceIfTheyAreReadInOrder) {
    // The simulated disk takes time for each read, and nothing else does.
    std::size_t disk_reads = 0;
    for (std::uint64_t number = 1; number <= kEntries; ++number) {
        const MonotonicTime before = world_.now();
        EXPECT_EQ(as_text(read(number).value().view()), body_of(number));
        disk_reads += world_.now() != before ? 1 : 0;
    }
    EXPECT_GT(disk_reads, 0u);
    EXPECT_LT(disk_reads, kEntries / 50);
    EXPECT_EQ(sequence_.ahead, nullptr) << "the memory is free again";

    for (const std::uint64_t number : {500, 7, 900}) EXPECT_EQ(as_text(read(number).value().view()), body_of(number));
    EXPECT_EQ(sequence_.ahead, nullptr) << "reads out of order fetch nothing more";
}

TEST_F(EntryReaderTest, DamageAndFailedReadsConcernOnlyTheirOwnEntries) {
    node_.disk().flip(path_, entries_.at(Index{10}).offset, 1);
    for (std::uint64_t number = 1; number <= 200; ++number) {
        // The next read from the disk fetches many entries.
        if (number == 100) node_.disk().faults().fail_read_in = 1;
        const Result<Bytes> body = read(number);
        if (number == 10)
            EXPECT_TRUE(!body && body.error().is(ErrorCode::kCorrupt));
        else
            EXPECT_EQ(as_text(body.value().view()), body_of(number));
    }
}

}  // namespace
}  // namespace millrace::log
