// SPDX-License-Identifier: Apache-2.0
//
// The bookie's port, frame by frame: the requests of BookKeeper's tools, bad input, and peers that stall.
#include "common/base/binary.h"
#include "segmentstore/log/bookie/testing/bookie_fixture.h"
#include "segmentstore/log/bookie_protocol/fields.h"
#include "segmentstore/log/bookie_protocol/messages.h"

namespace millrace::bookie::testing {
namespace {

using bookkeeper::Operation;
using bookkeeper::Status;

ByteBuffer joined(const std::vector<Bytes>& pieces) {
    ByteBuffer all;
    for (const Bytes& piece : pieces) all.append(piece);
    return all;
}

// A request whose own message, in `field`, is given in hex.
ByteBuffer query(int operation, std::uint32_t field, const std::string& message) {
    ByteBuffer header = from_hex("0803 1000 1801"), request, frame;
    header[3] = static_cast<std::byte>(operation);
    bookkeeper::FieldWriter{request}.bytes(1, header);
    bookkeeper::FieldWriter{request}.bytes(field, from_hex(message));
    BigEndianWriter{frame}.u32(static_cast<std::uint32_t>(request.size()));
    frame.append(request);
    return frame;
}

ByteBuffer add_frame(std::int64_t ledger, std::int64_t entry, const std::string& text, bool recovery = false) {
    const ByteBuffer body = joined(encoded_entry(ledger, entry, Bytes::copy_of(text)));
    ByteBuffer frame = bookkeeper::encode_head({Operation::kAddEntry,
                                                1,
                                                LedgerId{ledger},
                                                EntryId{entry},
                                                bookkeeper::master_key("secret"),
                                                false,
                                                recovery,
                                                {}},
                                               body.size());
    frame.append(body);
    return frame;
}

ByteBuffer read_frame(std::int64_t ledger, std::int64_t entry) {
    return bookkeeper::encode_head({Operation::kReadEntry, 1, LedgerId{ledger}, EntryId{entry}, {}, false, false, {}});
}

ByteBuffer lane_greeting() {
    return bookkeeper::encode_head(
        {Operation::kReadEntry, 1, LedgerId{-1}, EntryId{1}, bookkeeper::master_key("secret"), false, false, {}});
}

// The parameter says whether the bookie has several loops, and the connections are lanes.
class BookiePortTest : public BookieFixture, public ::testing::WithParamInterface<bool> {
protected:
    void SetUp() override {
        options.memory_bytes = 8 * kMiB;
        if (GetParam()) options.loops = &other_loops.loops();
        ASSERT_EQ(code(open()), "ok");
        ASSERT_TRUE(world.run([&] { return bookie->listen({"0.0.0.0", 3181}); }));
        create(1);
        stream = dial();
    }

    std::unique_ptr<ByteStream> dial() {
        auto made = dial_silently();
        if (GetParam()) {
            send(*made, lane_greeting());
            EXPECT_FALSE(receive(*made).empty());
        }
        return made;
    }
    std::unique_ptr<ByteStream> dial_silently() {
        return world.run([&] { return client.runtime().network.connect({"a", 3181}, Deadline::never()); }).value();
    }
    void send(ByteStream& to, ByteView bytes) {
        const std::array<ByteView, 1> pieces{bytes};
        (void)world.run([&] { return to.write(pieces); });
    }
    // The next frame without its length; empty if the connection ends first.
    ByteBuffer receive(ByteStream& from) {
        const auto fill = [&](ByteBuffer& into) {
            for (MutableByteView rest = into.mutable_view(); !rest.empty();) {
                const auto count = world.run([&] { return from.read_some(rest); });
                if (!count || *count == 0) return false;
                rest = rest.subspan(*count);
            }
            return true;
        };
        ByteBuffer length(4);
        if (!fill(length)) return {};
        ByteBuffer frame(BigEndianReader{length.view()}.u32());
        return fill(frame) ? frame : ByteBuffer{};
    }
    ByteBuffer ask(ByteView frame) {
        send(*stream, frame);
        return receive(*stream);
    }
    Status status_of(ByteView frame) { return bookkeeper::decode_response(Bytes{ask(frame)}).value().status; }
    // The operation's own message, in hex.
    static std::string message_in(const ByteBuffer& response, std::uint32_t field) {
        bookkeeper::FieldReader in{response};
        while (in.next()) {
            if (in.field() == field) return to_hex(in.bytes());
        }
        return "none";
    }
    std::string answer_to(int operation, std::uint32_t field, const std::string& message) {
        return message_in(ask(query(operation, field, message)), field);
    }
    static std::string hex(const std::string& digits) { return to_hex(from_hex(digits)); }

    sim::Node& client = world.add_node("client");
    std::unique_ptr<ByteStream> stream;
};

TEST_P(BookiePortTest, ARecoveryAddPassesAFenceAndKeepsTheFirstVersion) {
    ASSERT_EQ(fence(1), "m");
    EXPECT_EQ(status_of(add_frame(1, 2, "ordinary")), Status::kFenced);
    EXPECT_EQ(status_of(add_frame(1, 2, "first", true)), Status::kOk);
    EXPECT_EQ(status_of(add_frame(1, 2, "second", true)), Status::kOk);
    EXPECT_EQ(read(1, 2), "first");
    // A copy that a tool brings does not open the ledger to its writer.
    EXPECT_EQ(status_of(add_frame(2, 0, header("mr-2"), true)), Status::kOk);
    EXPECT_EQ(status_of(add_frame(2, 2, "ordinary")), Status::kFenced);
}

TEST_P(BookiePortTest, AnswersTheQueriesOfTools) {
    ASSERT_EQ(add(1, 5, "e"), "ok");
    EXPECT_EQ(answer_to(10, 107, "0801"), hex("0800 1001"));
    EXPECT_EQ(answer_to(11, 108, "0801"), hex("0800 1001 1a70 00000000 00000002" + std::string(112, '0') +
                                              "0000000000000000 0000000000000000 00000002 00000000"
                                              "0000000000000005 0000000000000005 00000001 00000000"));
    EXPECT_EQ(answer_to(11, 108, "0802"), hex("089203 1002"));
    const std::string key = to_hex(bookkeeper::master_key("secret"));
    EXPECT_EQ(answer_to(6, 103, "0801 1005 1a01ff 2202abcd"), hex("08f603 1001"));
    EXPECT_EQ(answer_to(6, 103, "0801 1005 1a14" + key + "2202abcd"), hex("0800 1001"));
    EXPECT_EQ(answer_to(7, 104, "0801"),
              hex("0800 1001 1a02abcd 2225") + to_hex(joined(encoded_entry(1, 5, Bytes::copy_of("e")))));

    world.run_for(2s);
    const BookieStatus status = bookie->status();
    ByteBuffer info = from_hex("0800");
    bookkeeper::FieldWriter{info}.number(2, static_cast<std::int64_t>(status.used_bytes + status.free_bytes));
    bookkeeper::FieldWriter{info}.number(3, static_cast<std::int64_t>(status.free_bytes));
    EXPECT_EQ(answer_to(8, 105, "0803"), to_hex(info));
}

TEST_P(BookiePortTest, ALongPollWaitsForTheNextConfirmation) {
    const std::string none = "ffffffffffffffffff01";
    const ByteBuffer poll = query(1, 100, "0801 10" + none + "2000 28904e");  // 10 s, for a LAC above 0
    MonotonicTime began = world.now();
    EXPECT_EQ(message_in(ask(poll), 100), hex("0800 1001 18" + none + "2800"));
    EXPECT_GE(world.now() - began, 10s);
    began = world.now();
    send(*stream, poll);
    world.run_for(1s);
    ASSERT_EQ(add(1, 2, "confirms entry 1"), "ok");
    EXPECT_EQ(message_in(receive(*stream), 100), hex("0800 1001 18" + none + "2801"));
    EXPECT_LT(world.now() - began, 2s);
}

TEST_P(BookiePortTest, RefusesBadRequestsAndGoesOn) {
    EXPECT_EQ(status_of(query(9, 106, "")), Status::kBadRequest);  // START_TLS
    EXPECT_EQ(status_of(query(99, 200, "")), Status::kBadRequest);
    ByteBuffer flipped = add_frame(1, 2, "payload");
    flipped.back() ^= std::byte{1};
    EXPECT_EQ(status_of(flipped), Status::kBadRequest);
    EXPECT_EQ(status_of(add_frame(1, 2, std::string(2 * kMiB, 'x'))), Status::kBadRequest);
    EXPECT_EQ(status_of(query(1, 100, "0801 1000 a00601")), Status::kUnauthorized);  // a fence without a key
    EXPECT_EQ(status_of(read_frame(1, 2)), Status::kNoEntry);
    EXPECT_EQ(status_of(read_frame(2, 2)), Status::kNoLedger);
    EXPECT_EQ(status_of(add_frame(1, 2, "payload")), Status::kOk);
}

TEST_P(BookiePortTest, ClosesConnectionsThatSpeakSomethingElse) {
    const std::vector<ByteBuffer> inputs{from_hex("00000014 02020000 0000000000000001 0000000000000000"),  // version 2
                                         from_hex("474554202f20485454502f312e310d0a0d0a"),                 // HTTP
                                         from_hex("00000000"), query(11, 108, "")};
    for (const ByteBuffer& input : inputs) {
        const auto other = dial();
        send(*other, input);
        EXPECT_TRUE(receive(*other).empty());
    }
    EXPECT_EQ(status_of(read_frame(1, 1)), Status::kOk);
}

TEST_P(BookiePortTest, TakesFramesInAnyPieces) {
    ByteBuffer frames;
    for (std::int64_t entry = 2; entry < 42; ++entry)
        frames.append(add_frame(1, entry, std::string(static_cast<std::size_t>(entry * entry * 20), 'x')));
    for (ByteView rest = frames.view(); !rest.empty();) {
        const std::size_t piece = std::min<std::size_t>(rest.size(), world.random().between(1, 5000));
        send(*stream, rest.first(piece));
        world.run_for(1ms);
        rest = rest.subspan(piece);
    }
    stream->end_writing();
    for (int i = 0; i < 40; ++i)
        EXPECT_EQ(bookkeeper::decode_response(Bytes{receive(*stream)}).value().status, Status::kOk);
    EXPECT_EQ(bookie->ledgers().at(0).entries, 42u);
}

TEST_P(BookiePortTest, APeerThatDoesNotReadHoldsOnlyItsShareAndNotForLong) {
    ASSERT_EQ(add(1, 2, std::string(200'000, 'x')), "ok");
    const auto deaf = dial();
    ByteBuffer requests;
    for (int i = 0; i < 500; ++i) requests.append(read_frame(1, 2));
    send(*deaf, requests);
    world.run_for(1s);
    const MonotonicTime began = world.now();
    EXPECT_EQ(status_of(read_frame(1, 2)), Status::kOk);
    EXPECT_LT(world.now() - began, 1s);
    world.run_for(15s);
    int answers = 0;
    while (!receive(*deaf).empty()) ++answers;
    EXPECT_LT(answers, 100);
}

TEST_P(BookiePortTest, PeersThatStopInsideARequestGiveTheirMemoryBack) {
    std::vector<std::unique_ptr<ByteStream>> stalled;
    for (int i = 0; i < 2; ++i) send(*stalled.emplace_back(dial()), from_hex("00400000 0a"));
    world.run_for(1s);
    // The two have claimed more than the budget, so this request has to wait.
    const MonotonicTime began = world.now();
    EXPECT_EQ(status_of(add_frame(1, 2, "waits")), Status::kOk);
    EXPECT_GT(world.now() - began, 5s);
    for (const auto& one : stalled) EXPECT_TRUE(receive(*one).empty());
}

INSTANTIATE_TEST_SUITE_P(Loops, BookiePortTest, ::testing::Bool());

// `stream` is on loop 1.
class BookieLoopsTest : public BookiePortTest {
protected:
    Status next_status(ByteStream& from) { return bookkeeper::decode_response(Bytes{receive(from)}).value().status; }

    sim::SimLoop& journal = other_loops.executor_of(5);
};

TEST_P(BookieLoopsTest, AStalledLoopDelaysNoOtherAndItsAddCannotPassAFence) {
    const auto second = dial();
    other_loops.executor_of(1).freeze();
    send(*stream, add_frame(1, 3, "late"));
    send(*second, add_frame(1, 2, "in time"));
    EXPECT_EQ(next_status(*second), Status::kOk);
    EXPECT_EQ(fence(1), "in time");
    other_loops.executor_of(1).thaw();
    EXPECT_EQ(next_status(*stream), Status::kFenced);
}

TEST_P(BookieLoopsTest, MovesOnlyLanesAndTakesTheirBytesAlong) {
    other_loops.executor_of(2).freeze();
    const auto plain = dial_silently(), lane = dial_silently();
    send(*plain, add_frame(1, 2, "stays"));
    EXPECT_EQ(next_status(*plain), Status::kOk);
    ByteBuffer frames = lane_greeting();
    frames.append(add_frame(1, 3, std::string(20'000, 'x')));
    send(*lane, frames);
    world.run_for(1s);
    EXPECT_EQ(bookie->ledgers().at(0).entries, 3u);
    other_loops.executor_of(2).thaw();
    for (int i = 0; i < 2; ++i) EXPECT_EQ(next_status(*lane), Status::kOk);
    EXPECT_EQ(read(1, 3), std::string(20'000, 'x'));
}

TEST_P(BookieLoopsTest, OnlyTheAppendWaitsForTheJournalsLoop) {
    journal.freeze();
    ByteBuffer frame = add_frame(1, 2, "payload");
    send(*stream, frame);
    world.run_for(1s);
    frame.back() ^= std::byte{1};
    EXPECT_EQ(status_of(frame), Status::kBadRequest);
    EXPECT_EQ(bookie->ledgers().at(0).entries, 2u);
    journal.thaw();
    EXPECT_EQ(next_status(*stream), Status::kOk);
}

TEST_P(BookieLoopsTest, ClosesWhileCallsAndConnectionsAreBetweenLoops) {
    journal.freeze();
    other_loops.executor_of(2).freeze();
    const auto second = dial_silently();
    send(*second, lane_greeting());
    send(*stream, add_frame(1, 2, "on its way"));
    world.run_for(1s);
    world.after(1s, [this] { journal.thaw(); });
    world.after(2s, [this] { other_loops.executor_of(2).thaw(); });
    const auto local = bookie->connect();
    close();
    EXPECT_TRUE(receive(*stream).empty());
    EXPECT_TRUE(receive(*second).empty());
    EXPECT_FALSE(world.run([&] { return local->read(LedgerId{1}, EntryId{1}, ledger::Fence::kNo); }));
}

TEST_P(BookieLoopsTest, AFailedSyncEndsTheConnectionsOfAllLoops) {
    const auto idle = dial();
    node.disk().faults().fail_sync_in = 1;
    EXPECT_TRUE(ask(add_frame(1, 2, "doubtful")).empty());
    EXPECT_TRUE(receive(*idle).empty());
}

TEST_P(BookieLoopsTest, AMachineThatFreezesInsideAnEntryOnEachLaneLeavesMemoryForOthers) {
    std::vector<std::unique_ptr<ByteStream>> frozen;
    for (int loop = 0; loop < 15; ++loop) {
        auto lane = dial_silently();
        send(*lane, lane_greeting());
        if (!receive(*lane).empty()) send(*frozen.emplace_back(std::move(lane)), from_hex("00100000 0a"));
    }
    EXPECT_EQ(frozen.size(), 2u);  // beside `stream`
    stream = dial_silently();
    world.run_for(1s);
    const MonotonicTime began = world.now();
    EXPECT_EQ(status_of(add_frame(1, 2, "does not wait")), Status::kOk);
    EXPECT_LT(world.now() - began, 1s);
    stream = dial();  // the first lane has made room
    EXPECT_EQ(status_of(read_frame(1, 2)), Status::kOk);
}

INSTANTIATE_TEST_SUITE_P(Loops, BookieLoopsTest, ::testing::Values(true));

}  // namespace
}  // namespace millrace::bookie::testing
