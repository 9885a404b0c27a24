// SPDX-License-Identifier: Apache-2.0
//
// Tests when the writers of a client share the answer to whether their stream is a topic.
#include "client/writer/staging.h"
#include "client/writer/testing/writer_fixture.h"
#include "common/model/routing_hash.h"

namespace millrace::client::testing {
namespace {

bool opens_as_topic(WriterWorld& w) { return w.open().value()->is_topic(); }

TEST(SharedTopicAnswer, SparesLaterWritersTheCall) {
    WriterWorld w{1, 2};
    for (int i = 0; i < 20; ++i) EXPECT_FALSE(opens_as_topic(w));
    EXPECT_EQ(w.cluster.config_calls, 1u);
}

TEST(SharedTopicAnswer, DoesNotHoldForAStreamThatIsMadeAgain) {
    WriterWorld w{1, 1};
    for (const bool as_topic : {true, false, true}) {
        w.cluster.make_anew(1);
        w.cluster.topic = as_topic ? "stream" : "";
        EXPECT_EQ(opens_as_topic(w), as_topic);
        EXPECT_EQ(opens_as_topic(w), as_topic);
    }
    EXPECT_EQ(w.cluster.config_calls, 4u);
}

TEST(SharedTopicAnswer, IsNotKeptFromTheMiddleOfAConversion) {
    WriterWorld w{1, 1};
    w.cluster.coming_topic = "stream";
    w.scale_to(1);
    EXPECT_FALSE(opens_as_topic(w));
    w.cluster.topic = std::exchange(w.cluster.coming_topic, "");
    EXPECT_TRUE(opens_as_topic(w));
}

TEST(SharedTopicAnswer, ExpiresBecauseANewServerRepeatsSegmentNumbers) {
    WriterWorld w{1, 1};
    for (const bool as_topic : {true, false}) {
        w.cluster.topic = as_topic ? "stream" : "";
        w.world.run([&] { return sleep_for(w.client.runtime.clock, std::chrono::seconds{1}); });
        EXPECT_EQ(opens_as_topic(w), as_topic);
    }
}

TEST(LargeEventOfATopic, IsRefusedAtOnceAndTheWriterGoesOn) {
    WriterWorld w{1, 1};
    w.cluster.make_anew(1);
    w.cluster.topic = "stream";
    const auto writer = w.open().value();
    const std::string large(8 * 1024 * 1024 + 1, 'x');
    EXPECT_TRUE(writer->write(std::nullopt, large, {}).error().is(ErrorCode::kTooLarge));
    EXPECT_TRUE(writer->write_record({"k", std::string_view{large}.substr(22)}, {}).error().is(ErrorCode::kTooLarge));
    EXPECT_TRUE(writer->write(std::nullopt, "small", {}).ok());
    EXPECT_TRUE(w.flush(*writer).ok());
}

TEST(LargeEventOfATopic, FailsAloneIfTheWriterTookItBeforeTheConversion) {
    for (const std::size_t bytes : {8 * 1024 * 1024 - 21, 9 * 1024 * 1024}) {
        WriterWorld w{1, 1};
        w.scale_to(1);
        w.cluster.topic = "stream";
        std::vector<bool> stored;
        const auto note = [&](const Result<void>& outcome) { stored.push_back(outcome.ok()); };
        ASSERT_TRUE(w.writer->write(0.5, "before", note).ok());
        ASSERT_TRUE(w.writer->write(0.5, std::string(bytes, 'x'), note, "k").ok());
        ASSERT_TRUE(w.writer->write(0.5, "after", note).ok());
        const Result<void> flushed = w.flush();
        ASSERT_FALSE(flushed.ok());
        EXPECT_TRUE(flushed.error().is(ErrorCode::kTooLarge)) << flushed.error().to_string();
        EXPECT_EQ(stored, (std::vector{true, false, true}));
    }
}

TEST(TopicRouting, IsKeptOnlyWhileEventsWaitForItsSegments) {
    const auto segment = [](int epoch) { return SegmentRange{SegmentId::of(epoch, StreamEpoch{epoch}), {0, 1}}; };
    Staging staging{1 << 20, 1, {segment(0)}};
    const auto grow = [&staging](int epoch) {
        const auto keys = std::make_shared<const KeyRouting>(KeyRouting{StreamEpoch{epoch}, {{0, 1}}});
        staging.follow_topic(keys, {});
        EXPECT_TRUE(staging.write(0.5, "value", {}, Staging::WhenFull::kWait, {}, "key").ok());
        return std::weak_ptr{keys};
    };
    const auto first = grow(0);
    const auto second = grow(1);
    EXPECT_FALSE(first.expired());
    staging.replace(segment(0).id, {}, {segment(1)});
    EXPECT_TRUE(first.expired());
    staging.settle(staging.surrender(segment(1).id), true);
    EXPECT_FALSE(grow(2).expired());
    EXPECT_TRUE(second.expired());
}

TEST(TopicRouting, MovesABinaryKeyOnlyBehindItsOlderEvents) {
    const std::string key = "\xff";
    const double before = routing_position(key);
    const double after = record_key_position(as_bytes(key));
    const double border = (before + after) / 2;
    const auto segment = [border](double position, int epoch) {
        const bool is_low = position < border;
        return SegmentRange{SegmentId::of(2 * epoch + (is_low ? 0 : 1), StreamEpoch{epoch}),
                            is_low ? KeyRange{0, border} : KeyRange{border, 1}};
    };
    Staging staging{1 << 20, 1, {segment(0, 0), segment(1, 0)}};
    const auto write = [&](double position) {
        return staging.write(position, "value", {}, Staging::WhenFull::kWait, {}, key).value().segment;
    };
    staging.follow_topic(nullptr, {});
    EXPECT_EQ(write(before), segment(before, 0).id);
    staging.follow_topic(std::make_shared<const KeyRouting>(KeyRouting{StreamEpoch{2}}), {});
    staging.replace(segment(after, 0).id, {}, {segment(after, 2)});
    EXPECT_EQ(write(after), segment(before, 0).id);
    staging.replace(segment(before, 0).id, {}, {segment(before, 2)});
    EXPECT_EQ(write(after), segment(after, 2).id);
    EXPECT_TRUE(staging.surrender(segment(before, 2).id).empty());
}

TEST(WriterOfAPlainStream, AsksNoMoreUntilItsSegmentsChange) {
    WriterWorld w{1, 1};
    const auto write_for_hours = [&w] {
        for (int hour = 0; hour < 4; ++hour) {
            w.write_round(1);
            ASSERT_TRUE(w.flush().ok());
            w.world.run_for(std::chrono::hours{1});
        }
    };
    write_for_hours();
    EXPECT_EQ(w.cluster.config_calls, 1u);
    w.cluster.coming_topic = "stream";
    w.scale_to(1);
    w.write_round(1);
    w.world.run_for(std::chrono::seconds{1});
    w.cluster.topic = std::exchange(w.cluster.coming_topic, "");
    write_for_hours();
    EXPECT_TRUE(w.writer->is_topic());
}

}  // namespace
}  // namespace millrace::client::testing
