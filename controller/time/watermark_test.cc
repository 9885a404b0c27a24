// SPDX-License-Identifier: Apache-2.0
#include "controller/time/watermark.h"

#include <gtest/gtest.h>

#include "common/runtime/random.h"

namespace millrace::controller::time {
namespace {

TEST(WatermarkTest, HasTheBytesOfTheJavaClient) {
    const Watermark watermark{10, 20, {{{SegmentId{0}, {0, 1}}, 100}}};
    EXPECT_EQ(encode(watermark), from_hex("00000100 00000039 000000000000000a 0000000000000014 01"
                                          "00000100 00000018 0000000000000000 0000000000000000 3ff0000000000000"
                                          "0000000000000064"));
    for (const std::size_t segments : {1, 127, 128, 10'000}) {
        const Watermark wide{-1, 2, stream::Cut::before(stream::first_epoch(segments, 0, 0)).entries()};
        EXPECT_EQ(decode_watermark(encode(wide)).value(), wide);
    }
    SeededRandom random{1};
    for (int round = 0; round < 5000; ++round) {
        ByteBuffer bytes = encode(watermark);
        bytes[random.between(0, bytes.size())] = static_cast<std::byte>(random.next());
        if (random.one_in(4)) bytes.resize(random.between(0, bytes.size()));
        if (const auto decoded = decode_watermark(bytes)) ASSERT_EQ(encode(*decoded), bytes);
    }
}

TEST(WatermarkTest, LiesBehindEveryWriterAndTheLastMark) {
    const stream::Segment kept{SegmentId{1}, {0.5, 1}};
    const stream::Segment left{SegmentId::of(2, StreamEpoch{1}), {0, 0.25}};
    const stream::Segment right{SegmentId::of(3, StreamEpoch{1}), {0.25, 0.5}};
    WatermarkBuilder builder{Watermark{5, 6, {{{SegmentId{0}, {0, 0.5}}, 10}, {kept, 70}}}};
    EXPECT_FALSE(builder.is_ahead(5));
    EXPECT_TRUE(builder.empty());
    builder.add_time(9);
    builder.add_position(SegmentId{0}, 500);
    builder.add_position(kept.id, 60);
    builder.add_time(7);
    builder.add_position(left.id, 30);
    builder.add_position(right.id, -1);
    ASSERT_EQ(builder.epoch(), 1);
    EXPECT_EQ(builder.build({StreamEpoch{1}, StreamEpoch{1}, 0, {left, right, kept}}),
              (Watermark{7, 9, {{left, 30}, {right, 0}, {kept, 70}}}));
}

}  // namespace
}  // namespace millrace::controller::time
