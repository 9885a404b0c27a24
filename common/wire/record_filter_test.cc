// SPDX-License-Identifier: Apache-2.0
#include "common/wire/record_filter.h"

#include <random>

#include <gtest/gtest.h>

#include "common/base/text.h"
#include "common/model/topic.h"
#include "common/wire/records.h"

namespace millrace::wire {
namespace {

// A record that the store drops although its worker wants it would be lost.
TEST(RecordFilter, AgreesWithTheRoutingAfterTheWire) {
    std::mt19937_64 random{1};
    for (const int partitions : {0, 1, 3, 12, kMaxPartitions}) {
        KeyRouting routing;
        for (int i = 0; i < partitions; ++i)
            routing.partitions.push_back({1.0 * i / partitions, (i + 1.0) / partitions});
        std::ranges::shuffle(routing.partitions, random);
        const auto any_range = [&] {
            const auto low = random() % 24;
            return KeyRange{double(low) / 24, double(low + 1 + random() % (24 - low)) / 24};
        };
        for (int round = 0; round < 30; ++round) {
            const KeyRange keys = any_range();
            const KeyRange placed = round % 2 == 0 ? KeyRange{} : any_range();
            ByteBuffer bytes;
            RecordFilter::of_range(routing, keys, placed).encode(bytes);
            EXPECT_LT(bytes.size(), 640U);
            const RecordFilter filter = RecordFilter::decode(bytes.view()).value();
            for (std::size_t i = 0; i < 200; ++i) {
                std::string key = i == 0 ? "" : "é" + std::to_string(random());
                if (i % 2 == 1) key += '\xff';
                const double position = routing.position_of(as_bytes(key));
                ASSERT_EQ(filter.keeps(key), keys.contains(position) || !placed.contains(position)) << key;
                ASSERT_TRUE(RecordFilter::of_key(key).keeps(key) && !RecordFilter::of_key(key).keeps(key + "x"));
            }
        }
    }
}

TEST(RecordFilter, HasTheDocumentedBytes) {
    const auto filter = RecordFilter::of_range({.partitions = {{0, 0.5}, {0.5, 1}}}, {0, 0.25}, {});
    const ByteBuffer bytes = from_hex(
        "4d52524501 0000 4d524b4601 01 0000000000000000 3fd0000000000000 0000000000000000 3ff0000000000000"
        "0002 02 01 0000 0000000000000000 3fe0000000000000");
    EXPECT_EQ(to_hex(read_suffix(ReadForm::kRecords, &filter).view()), to_hex(bytes.view()));
    for (std::size_t size = 0; size < bytes.size() - 7; ++size)
        EXPECT_FALSE(RecordFilter::decode(bytes.view().subspan(7, size))) << size;
}

TEST(RecordFilter, KeepsTheLastRecordOnlyOfAnEmptyReply) {
    const auto record = [](std::string_view key) {
        ByteBuffer frame;
        RecordHeadWriter{frame, 1, key}.finish(2);
        return std::string{as_text(frame.view())} + "vv";
    };
    const auto gap = [](std::int64_t positions) {
        ByteBuffer frame;
        put_gap(positions, frame);
        return std::string{as_text(frame.view())};
    };
    const std::string reply = gap(5) + record("a") + record("b") + gap(7);
    const auto filtered = [&](std::string_view key, bool keeps_last) {
        return std::string{as_text(RecordFilter::of_key(key, keeps_last).apply(as_bytes(reply)).value().frames.view())};
    };
    EXPECT_EQ(filtered("a", true), gap(5) + record("a") + gap(17));
    EXPECT_EQ(filtered("c", true), gap(15) + record("b") + gap(7));
    EXPECT_EQ(filtered("c", false), gap(32));
}

}  // namespace
}  // namespace millrace::wire
