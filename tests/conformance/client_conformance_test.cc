// SPDX-License-Identifier: Apache-2.0
//
// Goal: a program cannot tell the in-memory server from a real one. Method: these cases, and those of the other files
// with this fixture, use only the public headers, and run on both.
#include "tests/conformance/client_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

std::string next_text(EventReader& reader) { return std::string{as_text(reader.next(1min)->event.payload)}; }

TEST_P(ClientConformance, KeysStayInOrderThroughASplitAMergeAndARestart) {
    StreamManager& streams = client_->streams();
    const auto writer = client_->create_writer(stream_).value();
    const auto reader = client_->create_reader(stream_).value();
    const auto member = client_->groups().join(group_, {.takeover_timeout = 1h}).value();
    write_round(*writer);
    streams.scale(stream_, {SegmentId{0}}, {{0, 0.5}, {0.5, 1}}).value();
    write_round(*writer);
    stop_server();
    write_round(*writer);
    start_server();
    const auto halves = streams.describe(stream_)->segments;
    streams.scale(stream_, {halves.at(0).id, halves.at(1).id}, {{0, 1}}).value();
    write_round(*writer);
    writer->close().value();
    streams.seal(stream_).value();

    EXPECT_EQ(read_rounds(*reader), written_);
    EXPECT_EQ(read_rounds(*member), written_);
    EXPECT_EQ(streams.epochs(stream_)->size(), 3U);
    EXPECT_EQ(writer->stats().acknowledged_events, 1600U);
}

TEST_P(ClientConformance, ReadersResumeAtAPositionAndHearOfATruncation) {
    write(3);
    const auto reader = client_->create_reader(stream_).value();
    const Position head = reader->position();
    EXPECT_EQ(next_text(*reader), "0");
    const Position second = Position::parse(reader->position().to_string()).value();
    EXPECT_EQ(next_text(*client_->create_reader(stream_, {.position = second}).value()), "1");

    client_->streams().truncate(stream_, second).value();
    const auto late = client_->create_reader(stream_, {.position = head}).value();
    EXPECT_EQ(late->next(1min).error().code(), ErrorCode::kTruncated);
    EXPECT_EQ(next_text(*late), "1");
    const auto ranges = client_->batch_ranges(stream_).value();
    ASSERT_EQ(ranges.size(), 1U);
    EXPECT_EQ(next_text(*client_->create_batch_reader(ranges[0]).value()), "1");
}

TEST_P(ClientConformance, ALargeEventArrivesWhole) {
    const std::string large(9 << 20, 'x');
    client_->create_writer(stream_).value()->write_and_wait("key", large).value();
    EXPECT_TRUE(next_text(*client_->create_reader(stream_).value()) == large);
}

TEST_P(ClientConformance, ATopicKeepsKeysAndHeaders) {
    const StreamName topic{"s", "t"};
    client_->streams().create_topic("s", "t", {.partitions = 2}).value();
    const auto writer = client_->create_writer(topic).value();
    writer->write_record({.key = "ann", .value = "paid", .headers = {{"source", "till"}}, .timestamp_ms = 7}).value();
    const Event event = client_->create_reader(topic).value()->next(1min)->event;
    EXPECT_EQ(event.key, "ann");
    EXPECT_EQ(event.headers.size(), 1U);
    EXPECT_EQ(event.timestamp_ms, 7);
    EXPECT_EQ(as_text(event.payload), "paid");
}

TEST_P(ClientConformance, AGroupContinuesAfterItsCommitAndCanBeReset) {
    write(3);
    GroupManager& groups = client_->groups();
    auto reader = groups.join(group_).value();
    EXPECT_EQ(as_text(reader->next(1min)->event.payload), "0");
    reader->close().value();
    EXPECT_EQ(groups.describe(group_)->unread_bytes, 18);
    reader = groups.join(group_).value();
    EXPECT_EQ(as_text(reader->next(1min)->event.payload), "1");
    groups.reset(group_, {.streams = {{stream_}}, .checkpoint_interval = 0s}).value();
    while (reader->next(1min)->outcome != GroupReader::Outcome::kRejoined) continue;
    EXPECT_EQ(as_text(reader->next(1min)->event.payload), "0");
}

TEST_P(ClientConformance, OnlyCommittedTransactionsAppearEvenAfterARestart) {
    const auto writer = client_->create_transactional_writer(stream_).value();
    const auto aborted = writer->begin().value();
    const auto committed = writer->begin().value();
    aborted->write("key", "aborted").value();
    committed->write("key", "committed").value();
    committed->flush().value();
    aborted->abort().value();
    stop_server();
    start_server();
    EXPECT_EQ(committed->status().value(), TransactionStatus::kOpen);
    EXPECT_EQ(client_->streams().tail(stream_).value(), client_->streams().head(stream_).value());

    const auto bookmark = client_->open_bookmark({"s", "b"}).value();
    const Position head = client_->streams().head(stream_).value();
    bookmark->commit({committed.get()}, {head}).value();
    committed->wait_until_visible(1min).value();
    const auto reader = client_->create_reader(stream_, {.until = client_->streams().tail(stream_).value()}).value();
    EXPECT_EQ(next_text(*reader), "committed");
    EXPECT_EQ(reader->next(1min)->outcome, EventReader::Outcome::kEndOfStream);
    EXPECT_EQ(aborted->commit().error().code(), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(client_->open_bookmark({"s", "b"}).value()->position(stream_), head);
    EXPECT_EQ(bookmark->commit({}, {head}).error().code(), ErrorCode::kFenced);
}

TEST_P(ClientConformance, ATableChecksVersionsAndSurvivesARestart) {
    client_->tables().create({"s", "t"}).value();
    const auto table = client_->tables().open({"s", "t"}).value();
    const TableVersion first = table->put({"a"}, "1", TableVersion::absent()).value();
    table->put({"a"}, "2", first).value();
    table->put({"b"}, "3").value();
    table->put({"c"}, "4").value();
    table->remove({"b"}).value();
    stop_server();
    start_server();
    EXPECT_EQ(table->put({"a"}, "stale", first).error().code(), ErrorCode::kVersionMismatch);
    std::string values;
    const auto scan = table->scan().value();
    while (const auto row = scan->next().value()) values += row->value;
    EXPECT_EQ(values, "24");
}

TEST_P(ClientConformance, BytesAndSharedStatesReachAnotherClient) {
    struct Text : SharedState {
        Result<void> restore(std::string_view snapshot) override {
            text.clear();
            return apply(snapshot);
        }
        Result<void> apply(std::string_view update) override {
            text += update;
            return ok();
        }
        std::string snapshot() const override { return text; }
        std::string text;
    } ours, theirs;
    const auto other = connect().value();
    const StreamName shared{"s", "shared"};
    client_->streams().create_stream(shared, {}).value();
    client_->create_synchronizer(shared, ours).value()->update_unconditionally({"up", "date"}).value();
    other->create_synchronizer(shared, theirs).value();
    EXPECT_EQ(theirs.text, "update");

    const auto writer = client_->create_byte_writer(stream_).value();
    writer->write("bytes").value();
    writer->flush().value();
    EXPECT_EQ(as_text(other->create_byte_reader(stream_).value()->read(100, 1min)->bytes), "bytes");
}

TEST_P(ClientConformance, ErrorsHaveTheirCodes) {
    StreamManager& streams = client_->streams();
    EXPECT_FALSE(streams.create_stream(stream_, {}).value());
    EXPECT_EQ(streams.create_scope("no good").error().code(), ErrorCode::kInvalidArgument);
    EXPECT_EQ(streams.create_stream({"other", "a"}, {}).error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(client_->create_writer({"s", "b"}).error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(client_->groups().join({"s", "h"}).error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(client_->tables().open({"s", "t"}).error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(streams.remove(stream_).error().code(), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(connect({.connect_timeout = 0s}).error().code(), ErrorCode::kInvalidArgument);
    const auto writer = client_->create_writer(stream_).value();
    streams.seal(stream_).value();
    EXPECT_EQ(writer->write_and_wait("key", "late").error().code(), ErrorCode::kSealed);
    streams.delete_scope_recursive("s").value();
    EXPECT_TRUE(streams.list_scopes()->empty());

    const auto hasty = connect({.connect_timeout = 50ms}).value();
    stop_server();
    const Error away = hasty->streams().create_scope("t").error();
    EXPECT_EQ(away.code(), ErrorCode::kUnavailable);
    EXPECT_EQ(away.fate(), Fate::kNotApplied);
}

INSTANTIATE_TEST_SUITE_P(Servers, ClientConformance, ::testing::Values(ServerKind::kInMemory, ServerKind::kReal),
                         [](const auto& test) { return test.param == ServerKind::kReal ? "Real" : "InMemory"; });

}  // namespace
}  // namespace millrace::testing
