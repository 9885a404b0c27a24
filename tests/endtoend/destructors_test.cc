// SPDX-License-Identifier: Apache-2.0
//
// Destroys writers and their client without a flush, in each order and on each thread.
#include <future>

#include "tests/endtoend/one_stream.h"

namespace millrace {
namespace {

class Destructors : public testing::OneStream {
protected:
    static constexpr std::int64_t kEvents = 1000;

    std::unique_ptr<Client> connect(std::chrono::milliseconds timeout = kMaxWait) {
        return Client::create({.controller = cluster_.controller(), .connect_timeout = timeout}).value();
    }
    static void fill(EventWriter& writer) {
        for (int i = 0; i < kEvents; ++i) writer.write("key", "xy").value();
    }
    std::int64_t stored() { return streams().tail(stream_)->offsets.begin()->second / (8 + 2); }
};

TEST_F(Destructors, OfAClientFlushTheWritersThatOutliveIt) {
    const StreamName file{stream_.scope, "file"};
    streams().create_stream(file, {}).value();
    auto client = connect();
    const auto writer = client->create_writer(stream_).value();
    const auto bytes = client->create_byte_writer(file).value();
    const auto transaction = client->create_transactional_writer(stream_).value()->begin().value();
    fill(*writer);
    fill(transaction->events());
    bytes->write("bytes").value();
    client.reset();
    EXPECT_EQ(stored(), kEvents);
    EXPECT_EQ(streams().tail(file)->offsets.begin()->second, 5);
    EXPECT_TRUE(fails(writer->write("key", "late"), ErrorCode::kClosed));
    EXPECT_TRUE(fails(bytes->write("late"), ErrorCode::kClosed));
    EXPECT_TRUE(writer->close() && bytes->flush());
    EXPECT_FALSE(transaction->commit());
}

TEST_F(Destructors, OfATransactionFlushAndNeverCommit) {
    const auto writer = client_->create_transactional_writer(stream_).value();
    auto transaction = writer->begin().value();
    const TransactionId id = transaction->id();
    fill(transaction->events());
    transaction.reset();
    EXPECT_EQ(writer->status(id).value(), TransactionStatus::kOpen);
    transaction = writer->resume(id).value();
    transaction->commit().value();
    transaction->wait_until_visible(kMaxWait).value();
    EXPECT_EQ(stored(), kEvents);
}

TEST_F(Destructors, RunInACallbackWithoutADeadlock) {
    auto client = connect();
    auto writer = client->create_writer(stream_).value();
    std::promise<void> has_written;
    const auto last = std::make_shared<std::promise<bool>>();
    const auto destroy = [&](const Result<void>&) {
        has_written.get_future().wait();
        fill(*writer);
        writer->write("key", "xy", [last](const Result<void>& outcome) { last->set_value(outcome.ok()); }).value();
        client.reset();
        writer.reset();
    };
    writer->write("key", "xy", destroy).value();
    has_written.set_value();
    EXPECT_TRUE(last->get_future().get());
    EXPECT_EQ(stored(), kEvents + 2);
}

// Each of these writers also tries to leave the watermarks.
TEST_F(Destructors, TakeOneTimeoutTogetherWhileTheServerIsAway) {
    constexpr std::chrono::seconds kTimeout{1};
    auto client = connect(kTimeout);
    std::vector<std::unique_ptr<EventWriter>> writers;
    while (writers.size() < 100) {
        // A busy machine can exceed so short a timeout.
        if (auto made = client->create_writer(stream_); made && (*made)->note_time(1))
            writers.push_back(std::move(*made));
    }
    cluster_.stop();
    for (std::size_t i = 1; i < writers.size(); i += 2) writers[i]->write("key", "xy").value();
    const auto begin = std::chrono::steady_clock::now();
    writers.clear();
    client.reset();
    EXPECT_LT(std::chrono::steady_clock::now() - begin, 8 * kTimeout);
}

}  // namespace
}  // namespace millrace
