// SPDX-License-Identifier: Apache-2.0
//
// Tests requests that need a writer's number or an attribute that only long-term storage has.
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/port/testing/session_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::segmentstore {
namespace {

// A base class, so that these outlive the container.
struct RecallStores {
    storage::FakeStorage storage_;
    log::FakeLogDisk tiered_disk_;
    log::FakeLog tiered_log_{tiered_disk_};
};

class SessionRecallTest : protected RecallStores, public SessionTest {
protected:
    // Both writers have written, left, and gone from memory.
    void SetUp() override {
        world_.run([this] { return container_->close(); });
        container::ContainerOptions options;
        options.storage = &storage_;
        options.tiering.past_bytes = 2;
        container_ = std::make_shared<container::Container>(world_.executor(), world_.clock(), tiered_log_, credits_,
                                                            cache_, options, nullptr);
        ASSERT_TRUE(world_.run([this] { return container_->recover(); }).ok());
        containers_.set_serving(ContainerId{0}, container_);
        create_segment();
        Connected& c = connect();
        send(c, setup(), append(7, "one"), setup(kOther), append(3, "two", kOther));
        settle();
        end_connections();
        world_.run_for(1h);
        ASSERT_TRUE(container_->find(kSegment)->attributes.empty());
    }
    void TearDown() override { storage_.hold_reads(false); }
};

TEST_F(SessionRecallTest, AReturningWriterLearnsItsNumberAndItsAppendsWaitForThat) {
    Connected& c = connect();
    storage_.hold_reads(true);
    send(c, setup(), append(8, "three"), setup(kOther));
    EXPECT_TRUE(taken(c).empty());
    EXPECT_EQ(storage_.reads_under_way(), 2u) << "the recalls overlap";
    storage_.hold_reads(false);
    const auto replies = taken(c);
    ASSERT_EQ(replies.size(), 3u);
    EXPECT_EQ(std::get<wire::AppendSetup>(replies[0]).last_event_number, 7);
    EXPECT_EQ(std::get<wire::AppendSetup>(replies[2]).last_event_number, 3);
    EXPECT_EQ(stored(), "onetwothree");
}

TEST_F(SessionRecallTest, AttributesAndTheConditionsOfMergesAreRecalled) {
    Connected& c = connect();
    const std::string source = std::string{kSegment} + "#transaction.00000000000000000000000000000001";
    create_segment(source);
    wire::MergeSegments merge;
    merge.target = kSegment;
    merge.source = source;
    merge.attribute_updates = {{{kOther.bytes}, 4, 4, 3}};
    send(c, merge);
    (void)take_one<wire::SegmentsMerged>(c);
    send(c, wire::UpdateSegmentAttribute{1, kSegment, {kWriter.bytes}, 9, 7, ""});
    EXPECT_TRUE(take_one<wire::SegmentAttributeUpdated>(c).success);
    world_.run_for(1h);
    ASSERT_TRUE(container_->find(kSegment)->attributes.empty());
    send(c, wire::GetSegmentAttribute{2, kSegment, {kOther.bytes}, ""});
    EXPECT_EQ(take_one<wire::SegmentAttribute>(c).value, 4);
}

TEST_F(SessionRecallTest, AHangingStorageHoldsUpOtherRequestsOnlyOnce) {
    Connected& c = connect();
    storage_.hold_reads(true);
    send(c, wire::UpdateSegmentAttribute{1, kSegment, {kWriter.bytes}, 9, 7, ""},
         wire::UpdateSegmentAttribute{2, kSegment, {kOther.bytes}, 9, 3, ""}, wire::SealSegment{3, kSegment, ""});
    world_.run_for(container::Recall::kWaitMax + 100ms);
    const auto replies = taken(c);
    ASSERT_EQ(replies.size(), 3u);
    EXPECT_TRUE(std::holds_alternative<wire::WrongHost>(replies[0]));
    EXPECT_TRUE(std::holds_alternative<wire::WrongHost>(replies[1]));
    EXPECT_TRUE(std::holds_alternative<wire::SegmentSealed>(replies[2]));
    EXPECT_EQ(storage_waits_, 1);
    EXPECT_TRUE(bad_reads_.empty()) << "nothing is lost";
}

TEST_F(SessionRecallTest, ARefusedWriterLearnsTheCauseAlsoOnAConnectionOfItsOwn) {
    Connected& c = connect();
    storage_.hold_reads(true);
    send(c, setup(), append(8, "three"));
    world_.run_for(container::Recall::kWaitMax + 100ms);
    EXPECT_TRUE(take_one<wire::WrongHost>(c).server_stack_trace.starts_with("long-term storage does not answer"));
    storage_.hold_reads(false);
    send(c, setup());
    EXPECT_EQ(take_one<wire::AppendSetup>(c).last_event_number, 7);
}

// The parameter is a planted mistake, or empty.
class SessionRecallOrder : public SessionRecallTest, public ::testing::WithParamInterface<std::string> {};
INSTANTIATE_TEST_SUITE_P(Mistakes, SessionRecallOrder,
                         ::testing::Values("", "port.recall_holds_all", "port.overtake_recall"));

TEST_P(SessionRecallOrder, OnlyItsOwnAppendsAndTheSegmentsSealWaitForAReturningWriter) {
    std::optional<sim::ScopedMutant> mutant;
    if (!GetParam().empty()) mutant.emplace(GetParam());
    WriterId fresh = kWriter;
    fresh.bytes[3] ^= std::byte{0x55};
    Connected& c = connect();
    storage_.hold_reads(true);
    wire::CreateSegment other;
    other.segment = "scope/other/0.#epoch.0";
    send(c, setup(), append(8, "three"), setup(fresh), append(1, "new", fresh), wire::SealSegment{3, kSegment, ""},
         other);
    settle();
    const bool others_went_on = container_->info(kSegment).length == 9 && container_->find(other.segment) != nullptr;
    storage_.hold_reads(false);
    (void)taken(c);
    const bool kept_order = container_->info(kSegment).length == 14 && container_->info(kSegment).sealed;
    EXPECT_EQ(others_went_on, GetParam() != "port.recall_holds_all");
    EXPECT_EQ(kept_order, GetParam() != "port.overtake_recall");
}

}  // namespace
}  // namespace millrace::segmentstore
