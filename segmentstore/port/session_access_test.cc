// SPDX-License-Identifier: Apache-2.0
//
// Tests the ownership checks of replaceable owners.
#include "common/wire/segment_list.h"
#include "segmentstore/port/testing/session_fixture.h"

namespace millrace::segmentstore {
namespace {

// Sessions on a container whose log another owner may take over.
class SharedSessionTest : public SessionTest {
protected:
    SharedSessionTest() : SessionTest{false} {}
};

TEST_F(SharedSessionTest, TellsFactsOnceTheyAreProven) {
    create_segment();
    Connected& c = connect();
    set_up(c);
    log_.hold_confirmations(true);
    send(c, wire::GetStreamSegmentInfo{kRequest, kSegment, ""});
    send(c, read(0, 8, "s/t/9.#epoch.0"));
    EXPECT_TRUE(taken(c).empty());
    log_.hold_confirmations(false);
    const auto messages = taken(c);
    ASSERT_EQ(messages.size(), 2u);
    EXPECT_TRUE(std::holds_alternative<wire::StreamSegmentInfo>(messages[0]));
    EXPECT_TRUE(std::holds_alternative<wire::NoSuchSegment>(messages[1]));
}

// A replaced owner's lengths would let a worker's timers pass events.
TEST_F(SharedSessionTest, ListsOnlyProvenLengths) {
    create_segment();
    Connected& c = connect();
    set_up(c);
    send(c, append(1, "hello"));
    (void)take_one<wire::DataAppended>(c);
    ByteBuffer request;
    wire::encode_with_suffix(wire::GetStreamSegmentInfo{kRequest, kSegment, ""},
                             wire::segment_list_suffix(std::vector{SegmentId{0}, SegmentId{9}}), request);
    for (const bool is_proven : {true, false}) {
        log_.hold_confirmations(true);
        c.peer->arrive(request.view());
        EXPECT_TRUE(taken(c).empty());
        if (!is_proven) world_.run_for(1s);
        log_.hold_confirmations(false);
        const std::vector<wire::SegmentInfo> found = take_one<wire::SegmentInfos>(c).segments;
        ASSERT_EQ(found.size(), is_proven ? 2U : 0U);
        if (is_proven) EXPECT_TRUE(found[0].exists && found[0].write_offset == 5 && !found[1].exists);
    }
}

TEST_F(SharedSessionTest, AcknowledgesAndServesBytesWithoutProof) {
    create_segment();
    Connected& c = connect();
    set_up(c);
    log_.set_unproven(true);
    send(c, append(1, "hello"));
    (void)take_one<wire::DataAppended>(c);
    send(c, read(0, 8));
    EXPECT_EQ(take_one<wire::SegmentRead>(c).data, Bytes::copy_of("hello"));
}

TEST_F(SharedSessionTest, AReplacedOwnerAnswersNothingMore) {
    create_segment();
    Connected& c = connect();
    log_.set_fenced(true);
    send(c, wire::GetStreamSegmentInfo{kRequest, "s/t/9.#epoch.0", ""});
    send(c, read(0, 8, "s/t/9.#epoch.0"));
    send(c, setup(kWriter, "s/t/9.#epoch.0"));
    EXPECT_TRUE(taken(c).empty());
    EXPECT_TRUE(c.ended);
}

}  // namespace
}  // namespace millrace::segmentstore
