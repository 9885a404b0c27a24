// SPDX-License-Identifier: Apache-2.0
//
// Transactions and large events in the simulator, one fault at a time.
#include "client/streams/stream_admin.h"
#include "client/transaction/transaction_core.h"
#include "client/writer/testing/writer_fixture.h"
#include "common/wire/frame.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

// Only `faulty_` loses the stores' replies. The fixture's own client observes and scales.
class WriterFaults : public NodesFixture {
protected:
    static constexpr std::int64_t kLarge = (8 << 20) + 1;

    void SetUp() override {
        start_with({});
        faulty_rpc_.emplace(world_, client_host_, nodes_->shared_rpc_faults());
        faulty_.emplace(with_network(runtime_, network_), client_->home, *faulty_rpc_, nodes_->controllers(),
                        client::Timeouts{.connect = 10s, .retry = 0s});
        world_.run([&] { return writer_->stop(); });
        writer_ = world_.run([&] { return client::WriterCore::open(*faulty_, stream_, {}); }).value();
    }
    void TearDown() override {
        if (transaction_) world_.run([&] { return transaction_->close(); });
        world_.run([&] { return writer_->stop(); });
        world_.run([&] { return faulty_->close(); });
        NodesFixture::TearDown();
    }

    void begin_with_one_byte(std::chrono::milliseconds lease) {
        world_.run([&]() -> Task<void> {
            const auto writer = co_await client::TransactionalWriterCore::open(*faulty_, stream_, {.lease = lease});
            transaction_ = (co_await writer.value()->begin()).value();
            transaction_->events()->write(0.5, "x", {}).value();
            (co_await transaction_->flush()).value();
        });
    }
    Result<void> commit() {
        return world_.run([&] { return transaction_->commit(); });
    }
    void expect_one_byte_visible() {
        world_.run([&] { return transaction_->wait_until_visible(MonotonicTime::max()); }).value();
        EXPECT_EQ(length(), 9);
    }

    // Writes a large and a one-byte event. From the first reply of this type on, all replies are lost until recover().
    void write_large_until(wire::FrameType type) {
        lost_ = false;
        replies_->lose_if = [this, type](ByteView frame) {
            return lost_ = lost_ || wire::read_frame_header(frame).type == type;
        };
        writer_->write(0.5, std::string(kLarge, 'x'), [this](const Result<void>& r) { large_outcome_ = r; }).value();
        writer_->write(0.5, "y", {}).value();
        ASSERT_TRUE(within(1min, [this] { return lost_; }));
    }
    Result<void> recover() {
        replies_->heal();
        return world_.run([&] { return writer_->flush(writer_->staging().begin_flush()); });
    }
    void replace_segment() {
        const SegmentId id = description().segments.at(0).id;
        world_.run([&] { return admin_->scale(stream_, {id}, {{0.0, 1.0}}); }).value();
    }
    Position tail() {
        return world_.run([&] { return admin_->tail(stream_); }).value();
    }
    // The length of the current segment, including 8 header bytes per event.
    std::int64_t length() { return tail().offsets.begin()->second; }

    const std::shared_ptr<ReplyFaults> replies_ = std::make_shared<ReplyFaults>();
    NetworkWithReplyFaults network_{runtime_.network, runtime_.clock, 1, replies_};
    std::optional<sim::SimRpc> faulty_rpc_;
    std::optional<client::ClientCore> faulty_;
    std::shared_ptr<client::TransactionCore> transaction_;
    bool lost_ = false;
    std::optional<Result<void>> large_outcome_;
};

TEST_F(WriterFaults, PingsKeepATransactionOpenAcrossARestart) {
    begin_with_one_byte(30s);
    world_.run_for(70s);
    restart_all();
    world_.run_for(70s);
    commit().value();
    expect_one_byte_visible();
}

TEST_F(WriterFaults, AnExpiredTransactionFailsForCertain) {
    begin_with_one_byte(10s);
    nodes_->rpc_faults().lose_request_one_in = 1;
    world_.run_for(40s);
    nodes_->rpc_faults().heal();
    ASSERT_TRUE(within(1min, [&] { return transaction_->events()->staging().failure().has_value(); }));
    const Error error = commit().error();
    EXPECT_TRUE(error.is(ErrorCode::kFailedPrecondition)) << error.to_string();
    EXPECT_EQ(error.fate(), Fate::kNotApplied);
    EXPECT_EQ(length(), 0);
}

TEST_F(WriterFaults, ACommitWithoutAReplyStaysUnknownUntilItIsRepeated) {
    begin_with_one_byte(60s);
    nodes_->rpc_faults().lose_reply_one_in = 1;
    EXPECT_EQ(commit().error().fate(), Fate::kUnknown);
    nodes_->rpc_faults().heal();
    EXPECT_EQ(length(), 9);
    // This attempt certainly has no effect, but the first attempt did.
    for (const std::uint32_t node : {1, 2, 3}) nodes_->kill(node);
    world_.run_for(5s);
    EXPECT_EQ(commit().error().fate(), Fate::kUnknown);
    for (const std::uint32_t node : {1, 2, 3}) nodes_->start(node);
    ASSERT_TRUE(within(1min, [&] { return nodes_->serving(); }));
    commit().value();
    expect_one_byte_visible();
}

TEST_F(WriterFaults, ALargeEventIsStoredOnceWhicheverReplyIsLost) {
    std::int64_t expected = 0;
    for (const auto type : {wire::FrameType::kDataAppended, wire::FrameType::kSegmentsMerged}) {
        write_large_until(type);
        restart_all();
        recover().value();
        EXPECT_EQ(length(), expected += kLarge + 17);
    }
}

TEST_F(WriterFaults, ALargeEventMovesToTheSuccessorOnlyIfItWasNotMerged) {
    write_large_until(wire::FrameType::kSegmentsMerged);
    EXPECT_EQ(length(), kLarge + 8);
    replace_segment();
    recover().value();
    EXPECT_EQ(length(), 9);
    write_large_until(wire::FrameType::kDataAppended);
    replace_segment();
    recover().value();
    EXPECT_EQ(length(), kLarge + 17);
}

TEST_F(WriterFaults, ALargeEventHasAnUnknownFateIfItsSegmentIsTruncatedAway) {
    write_large_until(wire::FrameType::kSegmentsMerged);
    replace_segment();
    const Position end = tail();
    world_.run([&] { return admin_->truncate(stream_, end); }).value();
    EXPECT_TRUE(recover().error().is(ErrorCode::kTruncated));
    EXPECT_EQ(large_outcome_.value().error().fate(), Fate::kUnknown);
    EXPECT_EQ(length(), 0);
}

TEST_F(WriterFaults, StoppingEndsAnUpload) {
    write_large_until(wire::FrameType::kDataAppended);
    world_.run([&] { return writer_->stop(); });
    EXPECT_TRUE(large_outcome_.value().error().is(ErrorCode::kClosed));
    EXPECT_EQ(length(), 0);
}

TEST(StuckScale, MakesTailFailInsteadOfOmittingEvents) {
    client::testing::WriterWorld w{1, 1};
    const SegmentId old = w.first();
    const SegmentId successor = w.cluster.scale({old}, {{0.0, 1.0}}).at(0);
    w.cluster.put(successor, "acknowledged");
    const auto tail_while_current = [&](SegmentId current) {
        for (const SegmentId id : {old, successor}) w.cluster.segment(id).current = id == current;
        client::StreamAdmin admin{w.client};
        return w.world.run([&] { return admin.tail(client::testing::kStream); });
    };
    EXPECT_TRUE(tail_while_current(old).error().is(ErrorCode::kUnavailable));
    EXPECT_EQ(tail_while_current(successor).value().offsets.at(successor), 20);
}

}  // namespace
}  // namespace millrace::testing
