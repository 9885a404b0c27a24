// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/run.h"

#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace millrace::mirror {
namespace {

// Checks the run's batches as a store does, and returns the offset and the timestamp of each record.
std::vector<std::pair<std::int64_t, std::int64_t>> unpacked(const Run& run) {
    std::vector<std::pair<std::int64_t, std::int64_t>> records;
    kafka::Decompressor decompressor;
    for (ByteView rest = run.batches.view(); !rest.empty();) {
        const kafka::BatchHeader header = kafka::read_batch_header(rest).value();
        EXPECT_TRUE(kafka::check_batch(rest.first(header.size), decompressor, {.stored = true}).ok());
        kafka::RecordWalk walk = kafka::RecordWalk::open(rest, decompressor).value();
        for (kafka::Record record; walk.next(record);)
            records.emplace_back(header.base_offset + record.offset_delta, record.timestamp);
        rest = rest.subspan(header.size);
    }
    return records;
}

TEST(RunPacker, KeepsOffsetsAndTimesAcrossAnyGap) {
    const std::string value(100'000, 'v');
    const std::vector<std::pair<std::int64_t, std::int64_t>> records{{5, -1},
                                                                     {6, 9},
                                                                     {8, 3},
                                                                     {9, 3},
                                                                     {9 + (std::int64_t{1} << 31), 4},
                                                                     {std::int64_t{1} << 50, 4},
                                                                     {(std::int64_t{1} << 50) + 1, 7}};
    for (const bool has_log_time : {false, true}) {
        RunPacker packer{5};
        for (const auto& [offset, time] : records)
            ASSERT_TRUE(packer.add(offset, {.timestamp = time, .value = as_bytes(value)}, has_log_time).ok());
        const mirror::Run run = packer.take();
        EXPECT_EQ(unpacked(run), records);
        EXPECT_LT(run.batches.size(), value.size());
        EXPECT_EQ(kafka::read_batch_header(run.batches.view()).value().compression, kafka::Compression::kGzip);
        EXPECT_TRUE(run.has_gap);
        EXPECT_EQ(run.last, Anchor::of(records.back().first, {.timestamp = 7, .value = as_bytes(value)}));

        ASSERT_TRUE(packer.add(run.end - 1, {}, false).ok());
        ASSERT_TRUE(packer.add(run.end, {}, false).ok());
        const mirror::Run next = packer.take();
        EXPECT_EQ(unpacked(next).size(), 1);
        EXPECT_FALSE(next.has_gap);
    }
}

TEST(MirrorNote, HasFixedBytesAndRefusesOthers) {
    const Note note{Anchor{258, 0x01020304}, 5, 6};
    const std::string bytes = note.encode();
    EXPECT_EQ(bytes, std::string("\2\0\0\0\0\0\0\1\2\1\2\3\4\0\0\0\0\0\0\0\5\0\0\0\0\0\0\0\6", 29));
    EXPECT_EQ(Note::decode("\1" + bytes.substr(1, 20)).value(), (Note{note.last, 5, Note::kForever}));
    EXPECT_EQ(Note::decode(bytes).value(), note);
    EXPECT_EQ(Note::decode(Note{}.encode()).value(), Note{});
    for (std::size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(Note::decode(bytes.substr(0, size)).ok());
    EXPECT_TRUE(Note::decode("\3" + bytes).error().is(ErrorCode::kUnsupported));
}

}  // namespace
}  // namespace millrace::mirror
