// SPDX-License-Identifier: Apache-2.0
//
// Goal: each function of InMemoryServer has the effect that it promises, and loses nothing.
#include <filesystem>
#include <thread>

#include "tests/conformance/client_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class InMemory : public ClientFixture {
protected:
    InMemory() : ClientFixture{ServerKind::kInMemory} {}
};

TEST_F(InMemory, SplitsAndMergesBySegmentNumber) {
    in_memory_->split(stream_).value();
    in_memory_->split(stream_, 1).value();
    in_memory_->merge(stream_).value();
    const auto segments = client_->streams().describe(stream_)->segments;
    ASSERT_EQ(segments.size(), 2U);
    EXPECT_EQ(segments[0].range, (KeyRange{0, 0.75}));
    EXPECT_THAT(in_memory_->merge(stream_, 1).error().detail(), ::testing::HasSubstr("no current segment 2"));
    EXPECT_EQ(in_memory_->split(stream_, SIZE_MAX).error().code(), ErrorCode::kInvalidArgument);
    EXPECT_EQ(in_memory_->split({"s", "b"}).error().code(), ErrorCode::kNotFound);
}

TEST_F(InMemory, AWriterReconnectsAfterAMoveAndACut) {
    const auto writer = client_->create_writer(stream_).value();
    const auto reader = client_->create_reader(stream_).value();
    for (const auto fault : {&InMemoryServer::move_segments, &InMemoryServer::cut_connections}) {
        write_round(*writer);
        writer->flush().value();
        const std::uint64_t before = writer->stats().reconnects;
        write_round(*writer);
        std::invoke(fault, *in_memory_).value();
        write_round(*writer);
        writer->flush().value();
        EXPECT_GT(writer->stats().reconnects, before);
    }
    client_->streams().seal(stream_).value();
    EXPECT_EQ(read_rounds(*reader), written_);
}

TEST_F(InMemory, CallsFailWithTheChosenErrorUntilItHeals) {
    const auto writer = client_->create_writer(stream_).value();
    writer->write_and_wait("key", "before").value();
    in_memory_->fail_calls({ErrorCode::kPermissionDenied, "planted"}).value();
    EXPECT_EQ(writer->write_and_wait("key", "during").error().code(), ErrorCode::kPermissionDenied);
    EXPECT_EQ(client_->streams().create_scope("t").error().detail(), "planted");
    EXPECT_EQ(connect().value()->create_reader(stream_).error().code(), ErrorCode::kPermissionDenied);
    EXPECT_TRUE(in_memory_->split(stream_).ok());
    in_memory_->heal().value();
    EXPECT_TRUE(client_->streams().create_scope("t").value());
}

TEST_F(InMemory, TheSegmentsOfAnIsolatedReaderMoveToAnother) {
    write(1);
    const auto first = client_->groups().join(group_, {.takeover_timeout = 1s}).value();
    EXPECT_EQ(as_text(first->next(1min)->event.payload), "0");
    in_memory_->isolate(*client_).value();
    const auto other = connect().value();
    const auto second = other->groups().join(group_).value();
    EXPECT_EQ(as_text(second->next(1min)->event.payload), "0");
    in_memory_->heal().value();
    EXPECT_EQ(first->next(1min)->outcome, GroupReader::Outcome::kRejoined);
    EXPECT_EQ(InMemoryServer::create().value()->isolate(*other).error().code(), ErrorCode::kInvalidArgument);
}

TEST_F(InMemory, AQueueKeepsItsVerdictsThroughARestart) {
    client_->streams().create_topic("s", "jobs", {}).value();
    const auto writer = client_->create_writer({"s", "jobs"}).value();
    for (const char* job : {"first", "second"}) writer->write_and_wait("key", job).value();
    EXPECT_EQ(in_memory_->create_queue({"s", "q"}, "none").error().code(), ErrorCode::kNotFound);
    EXPECT_FALSE(in_memory_->create_queue({"s", "q"}, "jobs", {{"no.such.setting", "1"}}).ok());
    in_memory_->create_queue({"s", "q"}, "jobs").value();
    EXPECT_EQ(in_memory_->create_queue({"s", "q"}, "jobs").error().code(), ErrorCode::kAlreadyExists);

    const auto queue = client_->open_queue({"s", "q"}).value();
    const auto taken = queue->take(1, 1min).value();
    ASSERT_EQ(taken.size(), 1U);
    EXPECT_EQ(queue->settle({{taken[0].receipt}}, 1min)->at(0), Queue::Outcome::kDone);
    stop_server();
    start_server();
    EXPECT_EQ(as_text(queue->take(1, 1min)->at(0).event.payload), "second");
}

TEST_F(InMemory, OpensNoSocketAndNoFile) {
    const auto count = [] {
        int found = 0;
        for (const auto& entry : std::filesystem::directory_iterator{"/proc/self/fd"})
            found += std::filesystem::is_socket(entry) || std::filesystem::is_regular_file(entry) ? 1 : 0;
        return found;
    };
    const int before = count();
    const auto server = InMemoryServer::create().value();
    const auto client = server->create_client().value();
    EXPECT_TRUE(client->streams().create_scope("s").value()) << "servers share nothing";
    client->streams().create_stream(stream_, {}).value();
    const auto writer = client->create_writer(stream_).value();
    writer->write_and_wait("key", "event").value();
    EXPECT_LE(count(), before);
}

TEST_F(InMemory, ClientsAndWritersOutliveIt) {
    auto hasty = connect({.connect_timeout = 50ms}).value();
    const auto writer = client_->create_writer(stream_).value();
    writer->write_and_wait("key", "event").value();
    in_memory_->stop().value();
    EXPECT_EQ(in_memory_->move_segments().error().code(), ErrorCode::kFailedPrecondition);
    in_memory_.reset();
    EXPECT_EQ(hasty->streams().list_scopes().error().code(), ErrorCode::kUnavailable);
    hasty.reset();
    client_.reset();
    EXPECT_EQ(writer->write("key", "late").error().code(), ErrorCode::kClosed);
}

}  // namespace
}  // namespace millrace::testing
