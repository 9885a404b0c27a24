// SPDX-License-Identifier: Apache-2.0
//
// Goal: the public classes work across threads, and store only positions that the application has flushed.
// Method: a real client against a server in this process.
#include <gtest/gtest.h>

#include <thread>

#include "millrace/client.h"
#include "tests/endtoend/local_cluster.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class GroupThreads : public ::testing::Test {
protected:
    void fill(int segments, int events) {
        cluster_.start();
        client_ = Client::create({.controller = cluster_.controller(), .connect_timeout = 1min}).value();
        client_->streams().create_scope("s").value();
        client_->streams().create_stream(stream_, {.min_segments = segments}).value();
        const auto writer = client_->create_writer(stream_).value();
        for (int i = 0; i < events; ++i) writer->write(std::to_string(i), std::to_string(i)).value();
        writer->close().value();
        client_->streams().seal(stream_).value();
        client_->groups().create(group_, {.streams = {{stream_}}, .checkpoint_interval = 0s}).value();
    }
    std::unique_ptr<GroupReader> join(std::function<Result<void>()> flush = {}) {
        return client_->groups()
            .join(group_, {.takeover_timeout = 1h, .store_interval = 1h, .flush = std::move(flush)})
            .value();
    }
    static std::string text(GroupReader& reader) { return std::string{as_text(reader.next(1min)->event.payload)}; }

    const StreamName stream_{"s", "a"};
    const GroupName group_{"s", "g"};
    LocalCluster cluster_;
    std::unique_ptr<Client> client_;
};

TEST_F(GroupThreads, StoresOnlyFlushedPositions) {
    fill(1, 10);
    Result<void> output = ok();
    auto reader = join([&] { return output; });
    EXPECT_EQ(text(*reader), "0");
    EXPECT_TRUE(reader->commit().ok());
    EXPECT_EQ(text(*reader), "1");
    output = Error{ErrorCode::kIo, "broken pipe"};
    EXPECT_EQ(reader->close().error().code(), ErrorCode::kIo);
    reader.reset();

    reader = join();
    EXPECT_EQ(text(*reader), "1");
    EXPECT_TRUE(reader->close().ok());
    EXPECT_EQ(reader->next(0s).error().code(), ErrorCode::kClosed);

    reader = join();
    EXPECT_EQ(text(*reader), "2");
    EXPECT_TRUE(client_->groups().reader_offline(group_, reader->name()).ok());
    EXPECT_EQ(reader->commit().error().code(), ErrorCode::kFenced);
    EXPECT_EQ(reader->next(1min)->outcome, GroupReader::Outcome::kRejoined);
    EXPECT_EQ(text(*reader), "2");
}

TEST_F(GroupThreads, ReadersThatComeAndGoGetEachEventOnce) {
    constexpr int kEvents = 6000;
    fill(8, kEvents);
    std::vector<std::atomic<int>> seen(kEvents);
    const auto read = [&] {
        for (bool ended = false; !ended;) {
            const auto reader = join();
            for (int i = 0; i < 500 && !ended; ++i) {
                const auto next = reader->next(1min).value();
                ASSERT_NE(next.outcome, GroupReader::Outcome::kTimedOut);
                if (next.outcome == GroupReader::Outcome::kEvent)
                    ++seen[std::stoul(std::string{as_text(next.event.payload)})];
                ended = next.outcome == GroupReader::Outcome::kEndOfStream;
            }
            EXPECT_TRUE(reader->close().ok());
        }
    };
    {
        const std::jthread threads[] = {std::jthread{read}, std::jthread{read}, std::jthread{read}};
        for (int i = 0; i < 5; ++i) EXPECT_TRUE(client_->groups().checkpoint(group_, "", 1min).ok());
    }
    EXPECT_EQ(std::count(seen.begin(), seen.end(), 1), kEvents);
}

}  // namespace
}  // namespace millrace::testing
