// SPDX-License-Identifier: Apache-2.0
//
// Keys, headers and timestamps through the public C++ client.
#include <gmock/gmock.h>

#include "tests/endtoend/one_stream.h"

namespace millrace {
namespace {

class WholeRecords : public testing::OneStream {
protected:
    static constexpr std::size_t kRecordBytesMax = 8 * 1024 * 1024;

    void replace_by_topic() {
        streams().seal(stream_).value();
        streams().remove(stream_).value();
        streams().create_topic(stream_.scope, stream_.stream, {}).value();
    }

    template <class Reader>
    static std::vector<Event> take(Reader& reader, std::size_t count) {
        std::vector<Event> events;
        while (events.size() < count) {
            auto next = reader.next(kMaxWait).value();
            MR_CHECK(next.outcome == Reader::Outcome::kEvent);
            events.push_back(std::move(next.event));
        }
        return events;
    }
    std::vector<Event> read(std::size_t count) { return take(*client_->create_reader(stream_).value(), count); }

    static bool holds(const Event& event, const EventRecord& record) {
        return event.key == record.key && event.headers == record.headers && event.is_null == !record.value &&
               as_text(event.payload) == record.value.value_or("") && event.timestamp_ms == record.timestamp_ms;
    }

    static Result<void> commit_one(TransactionalWriter& writer, std::string_view payload) {
        MR_TRY(const auto transaction, writer.begin());
        MR_TRY_VOID(transaction->write("key", payload));
        MR_TRY_VOID(transaction->commit());
        return transaction->wait_until_visible(kMaxWait);
    }
};

TEST_F(WholeRecords, ReachEveryKindOfReaderAtEveryPosition) {
    replace_by_topic();
    const std::vector<EventRecord> records{
        {"ann", "paid", {{"source", "till"}, {"source"}, {"\xff", std::string{"\0", 1}}}, 1000},
        {"\xff\x80", std::nullopt, {}, kNoEventTimestamp},
        {std::nullopt, "", {{""}}, 0},
        {"", "last", {}, INT64_MAX}};
    const auto writer = client_->create_writer(stream_).value();
    for (const EventRecord& record : records) writer->write_record(record).value();
    writer->flush().value();
    const auto transaction = client_->create_transactional_writer(stream_).value()->begin().value();
    for (const EventRecord& record : records) transaction->events().write_record(record).value();
    transaction->commit().value();
    transaction->wait_until_visible(kMaxWait).value();
    cluster_.stop();
    cluster_.start();

    const GroupName group{stream_.scope, "group"};
    client_->groups().create(group, {{{stream_}}}).value();
    const std::vector<Event> of_group = take(*client_->groups().join(group).value(), 8);
    const auto reader = client_->create_reader(stream_).value();
    for (std::size_t i = 0; i < 8; ++i) {
        const Position before = reader->position();
        const Event event = take(*reader, 1).front();
        EXPECT_TRUE(holds(event, records[i % 4]) && holds(of_group[i], records[i % 4])) << i;
        EXPECT_EQ(event.offset, of_group[i].offset);
        const auto one = client_->create_reader(stream_, {.position = before, .until = reader->position()}).value();
        EXPECT_TRUE(holds(take(*one, 1).front(), records[i % 4])) << i;
        EXPECT_EQ(one->next(kMaxWait)->outcome, EventReader::Outcome::kEndOfStream);
    }
    EXPECT_EQ(reader->position(), *streams().tail(stream_));
}

TEST_F(WholeRecords, HaveUpTo8MiBAndTheWriterOutlastsALargerOne) {
    replace_by_topic();
    const std::string most(kRecordBytesMax - 21 - 1, 'v');
    const std::string more = most + "v";
    const auto writer = client_->create_writer(stream_).value();
    const EventRecord large_value{"k", most, {}, 1};
    const EventRecord large_key{most, "v", {}, 2};
    writer->write_record(large_value).value();
    writer->write_record(large_key).value();
    EXPECT_TRUE(fails(writer->write_record({"k", more, {}, 3}), ErrorCode::kTooLarge));
    EXPECT_TRUE(fails(writer->write_record({"k", "v", {}, -2}), ErrorCode::kInvalidArgument));
    const std::string huge(kRecordBytesMax + 1, 'w');
    EXPECT_TRUE(fails(writer->write("k", more), ErrorCode::kTooLarge));
    EXPECT_TRUE(fails(writer->try_write("k", more), ErrorCode::kTooLarge));
    EXPECT_TRUE(fails(writer->write_unkeyed(huge), ErrorCode::kTooLarge));
    const auto transaction = client_->create_transactional_writer(stream_).value()->begin().value();
    EXPECT_TRUE(fails(transaction->write("k", more), ErrorCode::kTooLarge));
    writer->write_unkeyed(huge.substr(1)).value();
    EXPECT_TRUE(writer->try_write("k", "small").value());
    writer->close().value();
    const std::vector<Event> events = read(4);
    EXPECT_TRUE(holds(events[0], large_value));
    EXPECT_TRUE(holds(events[1], large_key));
    EXPECT_TRUE(as_text(events[2].payload) == huge.substr(1));
    EXPECT_EQ(events[3].key, "k");
    EXPECT_GT(events[3].timestamp_ms, 0);
}

TEST_F(WholeRecords, AnIdleWriterLearnsOfTheConversionBeforeItTakesALargeEvent) {
    const std::string huge(kRecordBytesMax + 1, 'w');
    const auto writer = client_->create_writer(stream_).value();
    writer->write_and_wait("k", huge).value();
    streams().set_partitions(stream_, 1).value();
    EXPECT_TRUE(fails(writer->write("k", huge), ErrorCode::kTooLarge));
    writer->write_and_wait("k", "small").value();
    const std::vector<Event> events = read(2);
    EXPECT_TRUE(as_text(events[0].payload) == huge);
    EXPECT_EQ(events[1].key, "k");
}

TEST_F(WholeRecords, AreRefusedByAnotherStreamWhoseWriterGoesOn) {
    const auto writer = client_->create_writer(stream_).value();
    for (const EventRecord& record : {EventRecord{"k", "v", {{"a"}}}, EventRecord{"k", "v", {}, 1}, EventRecord{"k"}}) {
        const Result<void> refused = writer->write_record(record);
        ASSERT_TRUE(fails(refused, ErrorCode::kFailedPrecondition));
        EXPECT_THAT(refused.error().detail(), ::testing::HasSubstr("stream update my-scope/my-stream --partitions 1"));
    }
    writer->write_record({"k", "plain"}).value();
    writer->close().value();
    EXPECT_TRUE(holds(read(1).front(), {.value = "plain"}));
}

// A plain segment would store a record's frame unread, and other clients would stop there for ever.
TEST_F(WholeRecords, NeverReachAStreamThatHasReplacedATopic) {
    replace_by_topic();
    const auto writer = client_->create_transactional_writer(stream_).value();
    commit_one(*writer, "one").value();
    EXPECT_EQ(read(1).front().key, "key");
    recreate();
    commit_one(*writer, "two").value();
    EXPECT_EQ(streams().tail(stream_)->offsets.begin()->second, 8 + 3);
}

}  // namespace
}  // namespace millrace
