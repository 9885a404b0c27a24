// SPDX-License-Identifier: Apache-2.0
#include <random>

#include "tests/endtoend/one_stream.h"

namespace millrace {
namespace {

class Batches : public testing::OneStream {
protected:
    // An event's first character is its key.
    using ByKey = std::map<char, std::vector<std::string>>;

    // Writes events in each of several epochs whose segments overlap unevenly.
    ByKey write_and_scale() {
        ByKey written;
        const auto writer = client_->create_writer(stream_).value();
        for (const double border : {0.5, 0.3, 0.7}) {
            for (char key = 'a'; key <= 'l'; ++key) {
                writer->write(std::string{key}, written[key].emplace_back(key + std::to_string(border))).value();
            }
            writer->flush().value();
            const StreamDescription stream = streams().describe(stream_).value();
            std::vector<SegmentId> current;
            for (const SegmentDescription& segment : stream.segments) current.push_back(segment.id);
            streams().scale(stream_, current, {{0, border}, {border, 1}}).value();
        }
        return written;
    }

    static bool read_one(EventReader& reader, ByKey& events) {
        const auto next = reader.next(kMaxWait).value();
        const std::string payload{as_text(next.event.payload)};
        if (!payload.empty()) events[payload.front()].push_back(payload);
        return next.outcome == EventReader::Outcome::kEvent;
    }

    ByKey read(const BatchOptions& options, ByKey events = {}) {
        const auto ranges = client_->batch_ranges(stream_, options);
        if (!ranges) return {{'!', {ranges.error().to_string()}}};
        for (const BatchRange& range : *ranges) {
            const auto reader = client_->create_batch_reader(*BatchRange::parse(range.to_string())).value();
            while (read_one(*reader, events)) {
            }
        }
        return events;
    }
};

TEST_F(Batches, EveryReaderPositionDividesTheStream) {
    EXPECT_TRUE(client_->batch_ranges(stream_)->empty());
    const ByKey written = write_and_scale();
    ASSERT_TRUE(streams().seal(stream_));
    const auto reader = client_->create_reader(stream_).value();
    for (ByKey before; read_one(*reader, before);) {
        SCOPED_TRACE(reader->position().to_string());
        ASSERT_EQ(read({.until = reader->position()}), before);
        ASSERT_EQ(read({.from = reader->position()}, before), written);
    }
}

TEST_F(Batches, EveryReaderPositionWorksAsTheHead) {
    const ByKey written = write_and_scale();
    const auto reader = client_->create_reader(stream_, {.until = *streams().tail(stream_)}).value();
    std::vector<std::pair<Position, ByKey>> steps;
    for (ByKey before; read_one(*reader, before);) steps.emplace_back(reader->position(), before);
    for (const auto& [position, before] : steps) {
        ASSERT_TRUE(streams().truncate(stream_, position));
        ASSERT_EQ(read({}, before), written) << position.to_string();
    }
}

TEST_F(Batches, ReportMissingEvents) {
    const Position head = *streams().head(stream_);
    write_and_scale();
    const Position tail = *streams().tail(stream_);
    const BatchRange first = client_->batch_ranges(stream_)->front();
    EXPECT_TRUE(fails(client_->batch_ranges(stream_, {.from = tail, .until = head}), ErrorCode::kInvalidArgument));
    EXPECT_TRUE(
        fails(client_->create_batch_reader({stream_, first.segment, 1, first.end}), ErrorCode::kFailedPrecondition));
    ASSERT_TRUE(streams().truncate(stream_, tail));
    EXPECT_TRUE(fails(client_->batch_ranges(stream_, {.from = head}), ErrorCode::kTruncated));
    EXPECT_TRUE(fails(client_->create_batch_reader(first).value()->next(kMaxWait), ErrorCode::kTruncated));
    recreate();
    EXPECT_TRUE(fails(client_->create_batch_reader(first), ErrorCode::kFailedPrecondition));
}

TEST(BatchRangeText, FuzzedTextIsRejectedOrSurvivesARoundTrip) {
    std::mt19937 random{3};
    int accepted = 0;
    for (int i = 0; i < 5000; ++i) {
        std::string text = "a-b/c:1.22@300-9223372036854775807";
        for (auto edits = random() % 4; edits > 0; --edits)
            text.replace(random() % text.size(), random() % 4, 1, "09-@.,:/ "[random() % 10]);
        const auto range = BatchRange::parse(text);
        if (!range) continue;
        ++accepted;
        ASSERT_TRUE(0 <= range->begin && range->begin <= range->end) << text;
        ASSERT_EQ(*BatchRange::parse(range->to_string()), *range) << text;
    }
    EXPECT_GT(accepted, 1000);
    EXPECT_LT(accepted, 4000);
}

}  // namespace
}  // namespace millrace
