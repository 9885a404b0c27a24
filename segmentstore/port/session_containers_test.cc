// SPDX-License-Identifier: Apache-2.0
//
// Tests containers that open, close and stall while connections stay open. There are two containers with separate logs,
// and trouble with the second must not affect the first.
#include "segmentstore/port/testing/session_fixture.h"

namespace millrace::segmentstore {
namespace {

class TwoContainersTest : public SessionTest {
protected:
    TwoContainersTest() : SessionTest{true, 2, false} {
        open_second();
        create_segment(first_);
        EXPECT_EQ(second_container_->create(second_, {}).status, container::Status::kOk);
        settle();
    }
    ~TwoContainersTest() override {
        if (second_log_) second_log_->hold(false);
        end_connections();
        close_second();
    }

    void open_second() {
        second_log_ = std::make_unique<log::FakeLog>(second_disk_);
        second_container_ = open_container(ContainerId{1}, *second_log_);
        containers_.set_serving(ContainerId{1}, second_container_);
    }
    // Closes the second container as ContainerHost does, and destroys it and its log.
    void close_second() {
        if (!second_container_) return;
        containers_.set_away(ContainerId{1});
        world_.run([this] { return second_container_->close(); });
        for (Handler* const handler : shared_->handlers) handler->forget(*second_container_);
        second_container_.reset();
        second_log_.reset();
    }
    void expect_first_goes_on(Connected& c, std::int64_t number) {
        send(c, append(number, "x", kOther));
        const auto messages = taken(c);
        ASSERT_EQ(messages.size(), 1u);
        EXPECT_EQ(std::get<wire::DataAppended>(messages[0]).event_number, number);
        EXPECT_FALSE(c.ended);
    }
    // Returns the request ids of all replies, which must be WrongHost.
    std::vector<wire::RequestId> refused(Connected& c) {
        std::vector<wire::RequestId> requests;
        for (const auto& message : taken(c)) {
            const auto* wrong = std::get_if<wire::WrongHost>(&message);
            if (wrong != nullptr)
                requests.push_back(wrong->request_id);
            else
                ADD_FAILURE() << wire::to_string(wire::type_of(message));
        }
        return requests;
    }

    // Sends one request of each kind for the second container's segment, with ids 10 to 16.
    void send_one_of_each(Connected& c) {
        const AttributeId attribute{kOther.bytes};
        send(c, wire::GetStreamSegmentInfo{10, second_, ""}, wire::GetSegmentAttribute{11, second_, attribute, ""},
             wire::UpdateSegmentAttribute{12, second_, attribute, 5, container::kNoAttributeValue, ""},
             wire::TruncateSegment{13, second_, 0, ""}, wire::CreateSegment{14, second_, 0, 0, "", 0},
             wire::SealSegment{15, second_, ""}, wire::DeleteSegment{16, second_, ""});
    }

    const std::string first_ = name_in(0);
    const std::string second_ = name_in(1);
    log::FakeLogDisk second_disk_;
    std::unique_ptr<log::FakeLog> second_log_;
    ContainerHandle second_container_;
};

TEST_F(TwoContainersTest, RequestsWaitWhileTheirContainerOpens) {
    Connected& c = connect();
    send(c, setup(kOther, first_));
    (void)take_one<wire::AppendSetup>(c);
    close_second();
    containers_.set_opening(ContainerId{1});
    send(c, setup(kWriter, second_), append(1, "one"), read(0, 100, second_),
         wire::GetStreamSegmentInfo{5, second_, ""}, wire::SealSegment{6, second_, ""});
    expect_first_goes_on(c, 1);
    world_.run_for(20s);
    EXPECT_TRUE(taken(c).empty());
    open_second();
    const auto messages = taken(c);
    std::vector<std::string> kinds;
    for (const auto& message : messages) kinds.push_back(wire::to_string(wire::type_of(message)));
    EXPECT_THAT(kinds, ::testing::UnorderedElementsAre("AppendSetup", "DataAppended", "SegmentRead",
                                                       "StreamSegmentInfo", "SegmentSealed"));
    EXPECT_EQ(kinds.front(), "AppendSetup");
}

TEST_F(TwoContainersTest, RequestsForAContainerThatOpensForTooLongAreRefused) {
    Connected& c = connect();
    send(c, setup(kOther, first_));
    (void)take_one<wire::AppendSetup>(c);
    close_second();
    containers_.set_opening(ContainerId{1});
    wire::SetupAppend set_up = setup(kWriter, second_);
    set_up.request_id = 4;
    send(c, set_up, append(1, "one"), wire::GetStreamSegmentInfo{5, second_, ""});
    world_.run_for(29s);
    send(c, wire::GetStreamSegmentInfo{6, second_, ""});
    EXPECT_TRUE(taken(c).empty());
    world_.run_for(2s);
    EXPECT_THAT(refused(c), ::testing::ElementsAre(4, 5));
    expect_first_goes_on(c, 1);
    open_second();
    EXPECT_EQ(take_one<wire::StreamSegmentInfo>(c).request_id, 6);
    EXPECT_EQ(second_container_->info(second_).length, 0) << "an append of a writer that was refused";
}

TEST_F(TwoContainersTest, ALittleMemoryWaitsForAContainerThatOpens) {
    Connected& c = connect();
    close_second();
    containers_.set_opening(ContainerId{1});
    constexpr int kRequests = 20'000;
    ByteBuffer requests;
    for (int i = 0; i < kRequests; ++i) wire::encode(wire::GetStreamSegmentInfo{i, second_, ""}, requests);
    c.peer->arrive(requests.view());
    const std::size_t refused_at_once = refused(c).size();
    EXPECT_GT(refused_at_once, kRequests / 2u);
    EXPECT_LT(refused_at_once, kRequests - 1000u);
    // The per-connection limit drops when all connections together hold too much.
    pressure_.held_bytes += HeldRequests::kAllBytesMax;
    Connected& late = connect();
    late.peer->arrive(requests.view().first(requests.size() / 10));
    EXPECT_GT(refused(late).size(), kRequests / 10u - 200);
    pressure_.held_bytes -= HeldRequests::kAllBytesMax;
    open_second();
    EXPECT_EQ(taken(c).size() + refused_at_once, static_cast<std::size_t>(kRequests));
    EXPECT_EQ(pressure_.held_bytes, 0u);
}

TEST_F(TwoContainersTest, WhatWaitedForCommitsIsRefusedWhenTheLogIsTakenOver) {
    Connected& c = connect();
    send(c, setup(kOther, first_), setup(kWriter, second_));
    EXPECT_EQ(taken(c).size(), 2u);
    second_log_->hold(true);
    wire::SetupAppend late_set_up = setup(id_of("00000000000000000000000000000002"), second_);
    late_set_up.request_id = 8;
    send(c, append(1, "unknown"), wire::GetStreamSegmentInfo{5, second_, ""},
         wire::CreateSegment{6, second_, 0, 0, "", 0}, late_set_up, read(0, 100, first_));
    EXPECT_TRUE(taken(c).empty());
    second_log_->fail();
    world_.run_for(2s);
    EXPECT_THAT(refused(c), ::testing::UnorderedElementsAre(5, 6, 8, kRequest));
    EXPECT_EQ(shared_->waiting_reads, 1u);
    send(c, append(1, "x", kOther));
    EXPECT_EQ(taken(c).size(), 2u) << "the acknowledgement, and what the reader waited for";
    EXPECT_FALSE(c.ended);
}

TEST_F(TwoContainersTest, EveryRequestHasOneAnswerWhenItsContainerStops) {
    Connected& c = connect();
    send(c, setup(kOther, first_), setup(kWriter, second_));
    EXPECT_EQ(taken(c).size(), 2u);
    second_log_->hold(true);
    send(c, append(1, "everything after it depends on this"));
    send_one_of_each(c);
    EXPECT_TRUE(taken(c).empty());
    second_log_->fail();
    world_.run_for(2s);
    EXPECT_THAT(refused(c), ::testing::UnorderedElementsAre(10, 11, 12, 13, 14, 15, 16, kRequest));
    world_.run_for(1min);
    expect_first_goes_on(c, 1);
}

TEST_F(TwoContainersTest, EveryRequestHasOneAnswerWhenItsContainerDoesNotOpen) {
    Connected& c = connect();
    send(c, setup(kOther, first_));
    (void)take_one<wire::AppendSetup>(c);
    close_second();
    containers_.set_opening(ContainerId{1});
    send_one_of_each(c);
    wire::ReadSegment there = read(0, 100, second_);
    there.request_id = 17;
    send(c, there);
    EXPECT_TRUE(taken(c).empty());
    world_.run_for(15s);
    containers_.set_away(ContainerId{1});
    EXPECT_THAT(refused(c), ::testing::ElementsAre(10, 11, 12, 13, 14, 15, 16, 17));
    world_.run_for(1min);
    expect_first_goes_on(c, 1);
}

TEST_F(TwoContainersTest, ReadersAtTheEndOfAClosedContainerAreRefused) {
    Connected& c = connect();
    wire::ReadSegment there = read(0, 100, second_);
    there.request_id = 5;
    send(c, there, read(0, 100, first_));
    EXPECT_TRUE(taken(c).empty());
    close_second();
    EXPECT_TRUE(taken(c).empty());
    world_.run_for(2s);
    EXPECT_THAT(refused(c), ::testing::ElementsAre(5));
    EXPECT_EQ(shared_->waiting_reads, 1u);
    send(c, setup(kOther, first_), append(1, "x", kOther));
    EXPECT_EQ(taken(c).size(), 3u);
}

TEST_F(TwoContainersTest, AWriterFindsItsContainerAgain) {
    Connected& c = connect();
    send(c, setup(kOther, first_), setup(kWriter, second_), append(1, "before "));
    EXPECT_EQ(taken(c).size(), 3u);
    close_second();
    open_second();
    // The writer was set up with the previous owner, so it must set up again.
    send(c, append(2, "dropped"), append(3, "too"));
    world_.run_for(2s);
    EXPECT_THAT(refused(c), ::testing::ElementsAre(kRequest));
    send(c, setup(kWriter, second_));
    EXPECT_EQ(take_one<wire::AppendSetup>(c).last_event_number, 1);
    send(c, append(2, "after"));
    EXPECT_EQ(take_one<wire::DataAppended>(c).previous_event_number, 1);
    EXPECT_EQ(second_container_->info(second_).length, 12);
    expect_first_goes_on(c, 1);
}

TEST_F(TwoContainersTest, ALogThatCommitsNothingStopsItsOwnWritersOnly) {
    Connected& stalled = connect();
    Connected& shared = connect();
    send(stalled, setup(kWriter, second_));
    send(shared, setup(id_of("00000000000000000000000000000002"), second_), setup(kOther, first_));
    settle();
    (void)taken(stalled);
    (void)taken(shared);
    second_log_->hold(true);
    for (int i = 1; i <= 40; ++i) {
        send(stalled, append(i, std::string(100'000, 'x')));
        send(shared, append(i, std::string(100'000, 'x'), id_of("00000000000000000000000000000002")));
    }
    settle();
    EXPECT_TRUE(credits_.available());
    // The shared connection stalls for a few seconds. Then the second container's writer is turned away.
    world_.run_for(7s);
    EXPECT_THAT(refused(shared), ::testing::ElementsAre(kRequest));
    for (int i = 1; i <= 50; ++i) expect_first_goes_on(shared, i);
    world_.run_for(1min);
    EXPECT_LT(credits_.taken(), credits_.bytes_max());
    EXPECT_EQ(credits_.taken(), second_container_->uncommitted_bytes());
    second_log_->hold(false);
    world_.run_for(1s);
    EXPECT_EQ(credits_.taken(), 0u);
}

}  // namespace
}  // namespace millrace::segmentstore
