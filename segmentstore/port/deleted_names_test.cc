// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/deleted_names.h"
#include "common/model/copy.h"

#include "segmentstore/port/signed_tokens.h"
#include "segmentstore/port/testing/session_fixture.h"

namespace millrace::segmentstore {
namespace {

TEST_F(SessionTest, InAClusterACreationThatADeletionOvertookIsRefused) {
    shared_->deleted.emplace();
    Connected& slow = connect();
    Connected& fast = connect();
    const std::string transaction = "s/t/0.#epoch.0#transaction.00000000f29d2b4d695807000000000d";
    send(fast, wire::DeleteSegment{1, transaction, ""});
    take_one<wire::NoSuchSegment>(fast);
    send(slow, wire::CreateSegment{2, transaction, 0, 0, "", 0});
    EXPECT_EQ(take_one<wire::NoSuchSegment>(slow).request_id, 2);
    EXPECT_EQ(container_->info(transaction).status, container::Status::kNoSuchSegment);

    for (const std::string name : {"s/t/7.#epoch.3", "s/named-by-a-client"}) {
        create_segment(name);
        send(fast, wire::DeleteSegment{3, name, ""});
        take_one<wire::SegmentDeleted>(fast);
    }
    send(slow, wire::CreateSegment{4, "s/t/7.#epoch.3", 0, 0, "", 0});
    take_one<wire::NoSuchSegment>(slow);
    send(slow, wire::CreateSegment{5, "s/named-by-a-client", 0, 0, "", 0});
    take_one<wire::SegmentCreated>(slow);
}

TEST_F(SessionTest, ACopyAndItsRollsMayRepeatTheNamesOfADeletedStream) {
    shared_->deleted.emplace();
    Connected& c = connect();
    for (const char* name : {"s/t/0.#epoch.0", "s/t/0.#epoch.2"}) shared_->deleted->add(name);
    send(c, wire::CreateSegment{1, "s/t/0.#epoch.0", 0, kCopyScaleType, "", 0});
    take_one<wire::SegmentCreated>(c);
    send(c, wire::CreateSegment{2, "s/t/0.#epoch.2", 0, 0, "", 0});
    take_one<wire::SegmentCreated>(c);
}

TEST_F(SessionTest, AUsersDeletionBlocksNoCreation) {
    auth::TokenAuthority authority{node_.runtime().clock};
    ASSERT_TRUE(authority.load_keys(std::string(64, 'k')).ok());
    const auto verifier = signed_tokens(authority, node_.runtime().clock);
    options_.tokens = verifier.get();
    shared_->deleted.emplace();
    Connected& c = connect();
    const std::string users = authority.issue("ann", {{"s", "t", Permission::kReadUpdate}}).value();
    send(c, wire::DeleteSegment{1, "s/t/7.#epoch.3", users});
    take_one<wire::NoSuchSegment>(c);
    send(c, wire::CreateSegment{2, "s/t/7.#epoch.3", 0, 0, authority.node_token(), 0});
    take_one<wire::SegmentCreated>(c);

    send(c, wire::DeleteSegment{3, "s/t/8.#epoch.3", authority.node_token()});
    take_one<wire::NoSuchSegment>(c);
    send(c, wire::CreateSegment{4, "s/t/8.#epoch.3", 0, 0, authority.node_token(), 0});
    take_one<wire::NoSuchSegment>(c);
}

TEST(DeletedNames, ATicketHoldsOnlyWhileAllLaterDeletionsAreKnown) {
    const std::string name = "s/t/0.#epoch.0";
    const OwnerEpoch epoch{3};
    DeletedNames names;
    names.add(name);
    const std::int64_t first = names.ticket(epoch);
    EXPECT_TRUE(names.vouches_for(name, first, epoch));
    EXPECT_FALSE(names.vouches_for(name, first, OwnerEpoch{4}));
    names.add(name);
    names.free_all();
    const std::int64_t second = names.ticket(epoch);
    for (std::size_t i = 0; i <= DeletedNames::kRemembered; ++i) {
        ASSERT_FALSE(names.vouches_for(name, first, epoch)) << i;
        ASSERT_TRUE(names.vouches_for(name, second, epoch)) << i;
        names.add("s/other/0.#epoch.0");
    }
    EXPECT_FALSE(names.vouches_for(name, second, epoch));
}

TEST(DeletedNames, ForgetsTheOldestName) {
    const auto name = [](std::size_t number) { return "s/t/" + std::to_string(number) + ".#epoch.0"; };
    DeletedNames names;
    for (std::size_t number = 0; number <= DeletedNames::kRemembered; ++number) names.add(name(number));
    EXPECT_FALSE(names.contains(name(0)));
    EXPECT_TRUE(names.contains(name(1)));
    EXPECT_TRUE(names.contains(name(DeletedNames::kRemembered)));
}

}  // namespace
}  // namespace millrace::segmentstore
