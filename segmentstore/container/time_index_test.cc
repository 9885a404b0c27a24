// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/time_index.h"

#include <gtest/gtest.h>

#include "common/runtime/random.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {
namespace {

constexpr std::int64_t kNoon = 1'800'000'000'000;
constexpr std::int64_t kDayMs = 86'400'000;

// Returns an index with 1,000 bytes per second, starting at noon.
TimeIndex steady_index(std::int64_t seconds) {
    TimeIndex index;
    for (std::int64_t i = 0; i < seconds; ++i) index.note(kNoon + 1000 * i + 500, 1000 * (i + 1));
    return index;
}

TEST(TimeIndexTest, IsExactToTheSecond) {
    TimeIndex index = steady_index(10);
    for (const auto& [ms, offset] :
         {std::pair{-5000, 0}, {0, 0}, {999, 0}, {1000, 1000}, {9999, 9000}, {60'000, 10'000}}) {
        EXPECT_EQ(index.offset_at(kNoon + ms, kNoon + kDayMs), offset) << ms;
    }
    EXPECT_EQ(index.offset_at(INT64_MAX, kNoon), 10'000);
    index.drop_before(4500);
    EXPECT_EQ(index.offset_at(kNoon + 4000, kNoon + kDayMs), 0);
    EXPECT_EQ(index.offset_at(kNoon + 5000, kNoon + kDayMs), 5000);
}

TEST(TimeIndexTest, AWrongDateSpoilsOnlyItsOwnBytes) {
    for (const std::int64_t wrong : {std::int64_t{0}, kNoon + 1000 * kDayMs}) {
        TimeIndex index = steady_index(2);
        index.note(wrong, 3000);
        index.note(kNoon + 3000, 4000);
        index.note(kNoon + 4000, 5000);
        EXPECT_EQ(index.offset_at(kNoon + 1000, kNoon + kDayMs), 1000);
        EXPECT_EQ(index.offset_at(kNoon + 2000, kNoon + kDayMs), 2000);
        EXPECT_EQ(index.offset_at(kNoon + 4000, kNoon + kDayMs), 4000);
    }
}

TEST(TimeIndexTest, AClockThatIsStillBehindDoesNotMakeRecentTimesTheFuture) {
    TimeIndex index = steady_index(5);
    index.note(kNoon - kDayMs, 6000);
    EXPECT_EQ(index.offset_at(kNoon + 2000, kNoon - kDayMs + 1000), 2000);
    EXPECT_EQ(index.offset_at(kNoon + 9000, kNoon - kDayMs + 1000), 5000);
    EXPECT_EQ(steady_index(5).offset_at(kNoon + 2000, kNoon - 20'000), 2000);
}

TEST(TimeIndexTest, AContainerThinsOldMarksToStayWithinItsLimit) {
    DataCache cache{8 << 20};
    SegmentTable table{cache};
    const TimeIndex day = steady_index(86'400);
    for (std::uint64_t key = 1; key <= 20; ++key) {
        const auto segment = table.make(std::to_string(key), SegmentKey{key}, {});
        segment->times = day;
        table.restore(segment);
    }
    ASSERT_GT(20 * day.bytes(), SegmentTable::kTimeIndexBytes);
    table.trim_time_indexes(kNoon + kDayMs);
    const TimeIndex& thinned = table.find("1")->times;
    EXPECT_LT(20 * thinned.bytes(), SegmentTable::kTimeIndexBytes);
    for (std::int64_t ms = 0; ms < kDayMs; ms += 3'601'000) {
        const std::int64_t early = ms - thinned.offset_at(kNoon + ms, kNoon + kDayMs);
        EXPECT_GE(early, 0);
        EXPECT_LE(early, (kDayMs - ms) / 8000);
    }
}

TEST(TimeIndexTest, HasOneEncoding) {
    TimeIndex index;
    index.note(100'000, 10);
    index.note(101'000, 310);
    // docs/formats/snapshot.md has this example.
    EXPECT_EQ(to_hex(as_bytes(index.encode())), "c8010a02ac02");
    EXPECT_EQ(TimeIndex::decode(index.encode(), 310), index);
    EXPECT_FALSE(TimeIndex::decode(index.encode(), 309));
    SeededRandom random{1};
    for (int round = 0; round < 20'000; ++round) {
        std::string bytes(random.between(0, 24), '\0');
        for (char& byte : bytes) byte = static_cast<char>(random.next() | (round % 2 == 0 ? 0 : random.next()));
        if (const auto decoded = TimeIndex::decode(bytes, INT64_MAX)) ASSERT_EQ(decoded->encode(), bytes);
    }
}

}  // namespace
}  // namespace millrace::container
