// SPDX-License-Identifier: Apache-2.0
//
// A store creates the segments of transactions at their first use. The tests play the coordinator.
#include "segmentstore/log/journal/journal_metrics.h"
#include "segmentstore/port/testing/tenant_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::segmentstore {
namespace {

class FirstUsesTest : public TenantTest {
protected:
    FirstUsesTest() {
        options_.ask_coordinator = [this](StreamName, std::vector<std::string> names) { return answer(names.size()); };
        start();
        create(parent_);
    }
    Task<Result<std::vector<bool>>> answer(std::size_t count) {
        questions_.push_back(count);
        const Result<bool> verdict = verdict_;
        co_await sleep_for(node_.runtime().clock, delay_);
        if (!verdict) co_return verdict.error();
        co_return std::vector<bool>(count, *verdict);
    }
    std::string segment(int number) const {
        return parent_ + "#transaction." + std::string(31, '0') + char('0' + number);
    }
    wire::SetupAppend set_up(int number) const { return {1, test_writer(number), segment(number), ""}; }
    bool exists(int number) {
        Peer& peer = connect();
        peer.send(wire::GetStreamSegmentInfo{1, segment(number), ""});
        world_.run_for(100ms);
        return std::holds_alternative<wire::StreamSegmentInfo>(peer.inbox.at(0));
    }

    const std::string parent_ = "s/t/0.#epoch.0";
    Result<bool> verdict_ = true;
    std::chrono::milliseconds delay_{0};
    std::vector<std::size_t> questions_;
};

TEST_P(FirstUsesTest, TheCreationSharesAWriteWithTheFirstAppend) {
    Peer& peer = connect();
    const log::JournalMetrics metrics;
    const std::uint64_t before = metrics.entries.value();
    EXPECT_EQ(call<wire::AppendSetup>(peer, set_up(1)).last_event_number, kNoEventNumber);
    call<wire::DataAppended>(peer, block(test_writer(1), 1, 1, "abc"));
    EXPECT_EQ(metrics.entries.value() - before, 1u);
    // A creation without an append does not wait for ever.
    call<wire::AppendSetup>(peer, set_up(2));
    EXPECT_TRUE(exists(2));
    stop();
    start();
    EXPECT_EQ(call<wire::AppendSetup>(connect(), set_up(1)).last_event_number, 1);
    EXPECT_EQ(questions_.size(), 2u);
}

TEST_P(FirstUsesTest, QuestionsShareCallsAndHoldUpNoOtherWriter) {
    Peer& peer = connect();
    delay_ = 1s;
    peer.send(set_up(1), set_up(2), set_up(3), wire::GetSegmentAttribute{2, segment(4), {}, ""});
    EXPECT_EQ(call<wire::AppendSetup>(peer, wire::SetupAppend{3, test_writer(9), parent_, ""}).segment, parent_);
    call<wire::DataAppended>(peer, block(test_writer(9), 1, 1, "abc"));
    for (int i = 0; i < 3; ++i) next<wire::AppendSetup>(peer);
    EXPECT_EQ(next<wire::SegmentAttribute>(peer).value, wire::kNoAttributeValue);
    EXPECT_LE(questions_.size(), 2u);
}

TEST_P(FirstUsesTest, OnlyARefusalTellsTheWriterThatTheTransactionIsOver) {
    Peer& peer = connect();
    call<wire::AppendSetup>(peer, wire::SetupAppend{3, test_writer(9), parent_, ""});
    verdict_ = Error{ErrorCode::kNotFound, "any error"};
    call<wire::WrongHost>(peer, set_up(1));
    call<wire::WrongHost>(peer, wire::GetSegmentAttribute{2, segment(1), {}, ""});
    verdict_ = false;
    call<wire::NoSuchSegment>(peer, set_up(1));
    call<wire::NoSuchSegment>(peer, wire::GetSegmentAttribute{2, segment(1), {}, ""});
    EXPECT_FALSE(exists(1));
    questions_.clear();
    for (const std::string& name : {parent_ + "0", parent_ + "#transaction.1", segment(1).substr(2)})
        call<wire::NoSuchSegment>(peer, wire::SetupAppend{1, test_writer(5), name, ""});
    EXPECT_TRUE(questions_.empty());
}

TEST_P(FirstUsesTest, AMergeOrADeletionOverrulesAPermissionOnItsWay) {
    delay_ = 1s;
    const auto leaks = [this](int number, bool commits) {
        connect().send(set_up(number));
        world_.run_for(500ms);
        if (commits)
            call<wire::SegmentsBatchMerged>(connect(), wire::MergeSegmentsBatch{1, parent_, {segment(number)}, ""});
        else
            call<wire::NoSuchSegment>(connect(), wire::DeleteSegment{1, segment(number), ""});
        world_.run_for(1s);
        return exists(number);
    };
    EXPECT_FALSE(leaks(1, true));
    EXPECT_FALSE(leaks(2, false));
    const sim::ScopedMutant mutant{"store.create_after_finish"};
    EXPECT_TRUE(leaks(3, true));
}

TEST_P(FirstUsesTest, AReaderCreatesNoSegment) {
    stop();
    start_secure();
    Peer& peer = connect();
    call<wire::NoSuchSegment>(peer, wire::GetSegmentAttribute{1, segment(1), {}, token("s", "t", Permission::kRead)});
    EXPECT_TRUE(questions_.empty());
    call<wire::SegmentAttribute>(peer, wire::GetSegmentAttribute{2, segment(1), {}, token("s", "t")});
}

// Another owner may have merged the segment meanwhile.
TEST_P(FirstUsesTest, APermissionEndsWithItsContainer) {
    delay_ = 3s;
    connect().send(set_up(1));
    for (const bool here : {false, true}) {
        world_.run_for(500ms);
        store_->serve(container_of(parent_, options_.containers), here);
    }
    world_.run_for(3s);
    EXPECT_EQ(questions_.size(), 1u);
    EXPECT_FALSE(exists(1));
}

TEST_P(FirstUsesTest, ARefusalBlamesTheControllerOnlyForItsOwnFailure) {
    Peer& peer = connect();
    verdict_ = Error{ErrorCode::kClosed, "it shuts down"};
    EXPECT_EQ(call<wire::WrongHost>(peer, wire::GetSegmentAttribute{1, segment(1), {}, ""}).server_stack_trace,
              "no controller has confirmed that the transaction is open: it shuts down");
    verdict_ = true;
    delay_ = 3s;
    peer.send(wire::GetSegmentAttribute{2, segment(1), {}, ""});
    for (const bool here : {false, true}) {
        world_.run_for(500ms);
        store_->serve(container_of(parent_, options_.containers), here);
    }
    world_.run_for(3s);
    const std::string why = next<wire::WrongHost>(peer).server_stack_trace;
    EXPECT_TRUE(why.starts_with("the segment's container has closed")) << why;
}

INSTANTIATE_TEST_SUITE_P(Loops, FirstUsesTest, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::segmentstore
