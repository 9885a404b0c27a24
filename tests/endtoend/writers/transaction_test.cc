// SPDX-License-Identifier: Apache-2.0
//
// Tests transactions and large events through the public headers.
#include <thread>

#include "common/runtime/random.h"
#include "tests/endtoend/one_stream.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using Payloads = std::vector<std::string>;

class Transactions : public OneStream {
protected:
    std::unique_ptr<Transaction> begin_with(const Payloads& events) {
        auto transaction = writer_->begin().value();
        for (const std::string& event : events) transaction->write("key", event).value();
        transaction->flush().value();
        return transaction;
    }
    static void publish(Transaction& transaction) {
        transaction.commit().value();
        transaction.wait_until_visible(kMaxWait).value();
    }
    void split_first() {
        const auto first = streams().describe(stream_).value().segments.front();
        const double middle = first.range.high / 2;
        streams().scale(stream_, {first.id}, {{0, middle}, {middle, first.range.high}}).value();
    }

    template <class Reader>
    static void drain(Reader& reader, Payloads& into) {
        while (true) {
            const auto next = reader.next(kMaxWait).value();
            ASSERT_NE(next.outcome, Reader::Outcome::kTimedOut);
            if (next.outcome == Reader::Outcome::kEndOfStream) return;
            if (next.outcome == Reader::Outcome::kEvent) into.emplace_back(as_text(next.event.payload));
        }
    }
    Payloads read() {
        Payloads events;
        drain(*client_->create_reader(stream_, {.until = streams().tail(stream_).value()}).value(), events);
        return events;
    }
    // Compares with ==, because a failure must not print large events.
    void expect_from_every_reader(const Payloads& expected) {
        EXPECT_TRUE(read() == expected);
        Payloads batched;
        const auto ranges = client_->batch_ranges(stream_).value();
        for (const BatchRange& range : ranges) drain(*client_->create_batch_reader(range).value(), batched);
        EXPECT_TRUE(batched == expected);
        const GroupName group{stream_.scope, "group"};
        client_->groups()
            .create(group, {.streams = {{.stream = stream_, .until = streams().tail(stream_).value()}}})
            .value();
        Payloads grouped;
        drain(*client_->groups().join(group, {.memory_bytes = 1 << 20}).value(), grouped);
        EXPECT_TRUE(grouped == expected);
    }

    const std::unique_ptr<TransactionalWriter> writer_ =
        client_->create_transactional_writer(stream_, {.lease = 10min}).value();
};

TEST_F(Transactions, AppearInCommitOrderAndEndOnlyOneWay) {
    const auto second = begin_with({"c"});
    const auto first = begin_with({"a", "b"});
    const auto dropped = begin_with({"x"});
    EXPECT_EQ(read(), Payloads{});
    EXPECT_EQ(first->status().value(), TransactionStatus::kOpen);
    EXPECT_TRUE(fails(first->wait_until_visible(1s), ErrorCode::kFailedPrecondition));
    EXPECT_TRUE(fails(first->events().note_time(1), ErrorCode::kFailedPrecondition));
    for (int repeat = 0; repeat < 2; ++repeat) {
        first->commit(17).value();
        dropped->abort().value();
        publish(*second);
        EXPECT_TRUE(fails(first->abort(), ErrorCode::kFailedPrecondition));
        EXPECT_TRUE(fails(dropped->commit(), ErrorCode::kFailedPrecondition));
    }
    EXPECT_EQ(dropped->commit().error().fate(), Fate::kNotApplied);
    EXPECT_TRUE(fails(first->write("key", "late"), ErrorCode::kFailedPrecondition));
    EXPECT_TRUE(fails(dropped->write("key", "late"), ErrorCode::kFailedPrecondition));
    EXPECT_EQ(read(), (Payloads{"a", "b", "c"}));
}

TEST_F(Transactions, ResumeAfterAScaleAndARestart) {
    // Most segments are older than the epoch of the transaction.
    recreate({.min_segments = 4});
    split_first();
    const std::string id = begin_with({"a"})->id().to_string();
    split_first();
    cluster_.stop();
    cluster_.start();
    const auto resumed = writer_->resume(TransactionId::parse(id).value()).value();
    for (int i = 0; i < 50; ++i) resumed->write(std::to_string(i), "a").value();
    publish(*resumed);
    const auto finished = writer_->resume(resumed->id()).value();
    EXPECT_TRUE(fails(finished->write("key", "late"), ErrorCode::kFailedPrecondition));
    publish(*finished);
    EXPECT_EQ(read(), Payloads(51, "a"));
}

TEST_F(Transactions, ReportEventsThatACommitElsewhereLeftOut) {
    const auto transaction = begin_with({"a"});
    publish(*writer_->resume(transaction->id()).value());
    transaction->write("key", "b").value();
    const auto committed = transaction->commit();
    ASSERT_TRUE(fails(committed, ErrorCode::kFailedPrecondition));
    EXPECT_EQ(committed.error().fate(), Fate::kUnknown);
    EXPECT_EQ(read(), Payloads{"a"});
}

TEST_F(Transactions, RefuseBadOptionsAndOtherStreams) {
    for (const TransactionOptions& bad :
         {TransactionOptions{.lease = 9s}, {.lease = 25h}, {.memory_bytes = 1}, {.writer_name = "\xff"}}) {
        EXPECT_TRUE(fails(client_->create_transactional_writer(stream_, bad), ErrorCode::kInvalidArgument));
    }
    const StreamName other{stream_.scope, "other"};
    EXPECT_TRUE(fails(client_->create_transactional_writer(other), ErrorCode::kNotFound));
    streams().create_stream(other, {}).value();
    const auto transaction = begin_with({"a"});
    EXPECT_TRUE(
        fails(client_->create_transactional_writer(other).value()->resume(transaction->id()), ErrorCode::kNotFound));
    streams().seal(stream_).value();
    EXPECT_TRUE(fails(writer_->begin(), ErrorCode::kSealed));
    EXPECT_TRUE(fails(transaction->commit(), ErrorCode::kFailedPrecondition));
    recreate();
    publish(*begin_with({"b"}));
    EXPECT_TRUE(fails(transaction->commit(), ErrorCode::kNotFound));
    EXPECT_EQ(read(), Payloads{"b"});
}

TEST_F(Transactions, OfManyThreadsDoNotInterleave) {
    std::vector<std::jthread> threads;
    for (int t = 0; t < 16; ++t) {
        threads.emplace_back([this, t] {
            for (int i = 0; i < 5; ++i) publish(*begin_with(Payloads(2, std::to_string(5 * t + i))));
        });
    }
    threads.clear();
    const Payloads events = read();
    ASSERT_EQ(events.size(), 160u);
    for (std::size_t i = 0; i < events.size(); i += 2) EXPECT_EQ(events[i], events[i + 1]);
}

TEST_F(Transactions, ReadersAndWritersFollowDuplicateEpochs) {
    const auto plain = client_->create_writer(stream_).value();
    const auto follower = client_->create_reader(stream_).value();
    Payloads expected;
    for (const std::string round : {"1", "2", "3"}) {
        const auto rolling = begin_with({"rolled" + round});
        split_first();
        const auto current = begin_with({"merged" + round});
        plain->write_and_wait("key", "before" + round).value();
        publish(*rolling);
        plain->write_and_wait("key", "after" + round).value();
        plain->note_time(std::stoi(round)).value();
        publish(*current);
        for (const char* event : {"before", "rolled", "after", "merged"}) expected.push_back(event + round);
    }
    EXPECT_EQ(streams().describe(stream_).value().epoch, StreamEpoch{9});
    expect_from_every_reader(expected);
    // Each position on the way works as a truncation point.
    while (!expected.empty()) {
        ASSERT_EQ(as_text(follower->next(kMaxWait).value().event.payload), expected.front());
        expected.erase(expected.begin());
        streams().truncate(stream_, follower->position()).value();
        ASSERT_EQ(read(), expected);
    }
}

TEST_F(Transactions, LargeEventsReachEveryReaderInOrder) {
    const Payloads events{"a", std::string((8 << 20) + 1, 'b'), "c", "d", std::string(9 << 20, 'e'), "f"};
    const auto plain = client_->create_writer(stream_, {.memory_bytes = 1 << 20}).value();
    for (std::size_t i = 0; i < 3; ++i) plain->write("key", events[i]).value();
    plain->flush().value();
    publish(*begin_with({events.begin() + 3, events.end()}));
    expect_from_every_reader(events);
}

TEST(TransactionIdText, RoundTripsAndSurvivesDamage) {
    EXPECT_EQ((TransactionId{(3LL << 32) + 1, 42}.to_string()), "00000003-0000-0001-0000-00000000002a");
    SeededRandom random{1};
    for (int i = 0; i < 5000; ++i) {
        const TransactionId id{static_cast<std::int64_t>(random.next()), static_cast<std::int64_t>(random.next())};
        std::string text = id.to_string();
        ASSERT_EQ(TransactionId::parse(text).value(), id);
        text.replace(random.next() % text.size(), random.next() % 3, random.next() % 3,
                     static_cast<char>(random.next()));
        if (const auto parsed = TransactionId::parse(text)) EXPECT_STRCASEEQ(parsed->to_string().c_str(), text.c_str());
    }
}

}  // namespace
}  // namespace millrace::testing
