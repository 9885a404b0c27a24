// SPDX-License-Identifier: Apache-2.0
//
// The sessions of share consumers, and the size of their polls.
#include "server/kafka/testing/rig/queue_rig.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class KafkaShares : public ::testing::Test, protected QueueRig {
protected:
    KafkaShares() : QueueRig{3, 1} {}

    // Records without a key are all ready at once, also in key order.
    void write_batches(int batches, std::size_t size) {
        for (int batch = 0; batch < batches; ++batch) produce(*client_, "t", batch_of(Values(size, "v")));
    }
    // Returns the size of each poll. The worker needs `fixed` for a poll, and `each` for a record.
    std::vector<std::size_t> work(Sharer& sharer, int polls, std::chrono::milliseconds fixed,
                                  std::chrono::milliseconds each = 0ms) {
        std::vector<std::size_t> sizes;
        for (int poll = 0; poll < polls; ++poll) {
            const auto records = deliveries_of(call<ShareFetchResponse>(*sharer.client, sharer.fetch(1, 5000)));
            for (const Delivery& one : records) sharer.judge(0, one.offset, kAccept);
            world_.run_for(fixed + each * std::ssize(records));
            sizes.push_back(records.size());
        }
        return sizes;
    }
    Code settle_on(Client& other, Sharer& sharer, std::int64_t offset) {
        Client* const own = std::exchange(sharer.client, &other);
        const Code code = settle(sharer, offset, kAccept);
        sharer.client = own;
        return code;
    }
    void hang_up(Client& client) {
        world_.run([&] { return client.close(); });
        world_.run_for(1s);
    }
};

TEST_F(KafkaShares, TakeVerdictsOnAnyConnection) {
    begin({kByKey});
    write({"a1", "a2", "a3", "a4"});
    Sharer ann = worker("ann");
    for (std::int64_t offset = 0; offset < 4; ++offset) {
        EXPECT_THAT(take(ann), ElementsAre("a" + std::to_string(offset + 1) + "#1"));
        Client& other = connect();
        EXPECT_EQ(settle_on(other, ann, offset), Code::kNone);
        hang_up(other);
    }
    EXPECT_EQ(describe().lag(), 0);
}

TEST_F(KafkaShares, TakeAVerdictWhileAFetchWaits) {
    begin({kByKey});
    write({"a1", "a2"});
    Sharer ann = worker("ann");
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    world_.run_for(20s);
    ann.client->send(ann.fetch(1, 5000));
    world_.run_for(1s);
    EXPECT_EQ(settle_on(connect(), ann, 0), Code::kNone);
    EXPECT_EQ(deliveries_of(receive<ShareFetchResponse>(*ann.client)).at(0).value, "a2");
}

TEST_F(KafkaShares, EndWithTheConnectionThatOpenedThem) {
    begin({});
    Sharer ann = worker("ann");
    Sharer bob{"bob", topic_, ann.client};
    write({"a1"});
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    write({"b1"});
    EXPECT_THAT(take(bob), ElementsAre("b1#1"));
    EXPECT_EQ(settle(ann, 0, kRenew), Code::kNone);
    hang_up(*ann.client);
    EXPECT_EQ(status().locked(), 0);
    EXPECT_EQ(settle_on(connect(), bob, 1), Code::kShareSessionNotFound);
}

TEST_F(KafkaShares, LockNothingForASessionThatAnotherConnectionHasClosed) {
    begin({});
    Sharer ann = worker("ann");
    ann.client->send(ann.fetch(1, 5000));
    world_.run_for(1s);
    EXPECT_EQ(call<ShareAcknowledgeResponse>(connect(), ShareAcknowledgeRequest{"g", "ann", -1}).error_code,
              Code::kNone);
    write({"a1"});
    EXPECT_THAT(deliveries_of(receive<ShareFetchResponse>(*ann.client)), IsEmpty());
    Sharer bob = worker("bob");
    EXPECT_THAT(take(bob), ElementsAre("a1#1"));
}

TEST_F(KafkaShares, TrustAnotherConnectionWithASecondCopyOnlyAfterARefusal) {
    begin({kByKey});
    write({"a1", "a2"});
    Sharer ann = worker("ann");
    Client& other = connect();
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    for (const Code code : {Code::kShareSessionNotFound, Code::kNone}) {
        ann.reconnect(*ann.client);
        EXPECT_THAT(take(ann), ElementsAre("a1#1"));
        EXPECT_EQ(settle_on(other, ann, 0), code);
    }
    EXPECT_THAT(take(ann), ElementsAre("a2#1"));
    EXPECT_EQ(settle_on(other, ann, 1), Code::kNone);
}

TEST_F(KafkaShares, BelongToTheirUser) {
    set_users({"ann:prn::*,READ_UPDATE", "bob:prn::*,READ_UPDATE"});
    start();
    const auto connect_as = [this](const std::string& user) -> Client& {
        Client& client = connect();
        log_in(client, user);
        return client;
    };
    client_ = &connect_as("ann");
    create(*client_, "t");
    call<AlterShareGroupOffsetsResponse>(*client_, AlterShareGroupOffsetsRequest{"g", {{"t", {{0, 0}}}}});
    write({"a1"});
    Sharer member{"member", look_up(*client_, "t").topic_id, client_};
    EXPECT_THAT(take(member), ElementsAre("a1#1"));
    EXPECT_EQ(settle_on(connect_as("bob"), member, 0), Code::kShareSessionNotFound);
    --member.epoch;
    EXPECT_EQ(settle_on(connect_as("ann"), member, 0), Code::kNone);
}

TEST_F(KafkaShares, GiveEachPollWhatItAsksForWithoutOrder) {
    begin({});
    write_batches(10, 250);
    Sharer ann = worker("ann");
    EXPECT_THAT(work(ann, 5, 1s), Each(500u));
}

TEST_F(KafkaShares, CompleteABatchUnlessTheLimitIsStrict) {
    begin({});
    write_batches(3, 40);
    Sharer ann = worker("ann");
    ann.records_max = 10;
    EXPECT_THAT(work(ann, 1, 0s), ElementsAre(10));
    ann.acquire_mode = 0;
    EXPECT_THAT(work(ann, 3, 0s), ElementsAre(30, 40, 40));
}

TEST_F(KafkaShares, DivideNothingAmongMembersWithoutOrder) {
    begin({});
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    EXPECT_THAT(take(bob), IsEmpty());
    write_batches(1, 5);
    EXPECT_THAT(work(ann, 1, 0s), ElementsAre(5));
}

TEST_F(KafkaShares, CountNoDeliveryWhoseReplyIsNotSent) {
    begin({{"share.delivery.count.limit", "1"}});
    write({"a1"});
    Sharer bob = worker("bob");
    // The sync outlasts first the connection, and then the server's own limit.
    for (const bool hangs_up : {true, false}) {
        Sharer ann = worker("ann");
        world_.run_for(1s);
        node_.disk().stall(hangs_up ? 3s : 15s);
        ann.client->send(ann.fetch());
        world_.run_for(1s);
        if (!hangs_up) EXPECT_THAT(deliveries_of(receive<ShareFetchResponse>(*ann.client)), IsEmpty());
        hang_up(*ann.client);
        world_.run_for(15s);
    }
    EXPECT_THAT(take(bob), ElementsAre("a1#1"));
}

TEST_F(KafkaShares, GiveAWorkerItsPartAtItsPaceInKeyOrder) {
    begin({kByKey});
    write_batches(1, 40);
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    EXPECT_EQ(take(bob).size(), 1u);
    for (const std::size_t count : {1u, 2u, 4u, 8u, 12u}) EXPECT_EQ(take(ann, kAccept).size(), count);
    world_.run_for(5s);
    EXPECT_EQ(take(ann).size(), 2u);
}

TEST_F(KafkaShares, RaiseThePaceUnlessAWorkersTimeGrowsWithItsRecords) {
    begin({kByKey});
    write_batches(4, 250);
    Sharer ann = worker("ann");
    ann.records_max = 100;
    EXPECT_THAT(work(ann, 1, 1ms), ElementsAre(1));
    EXPECT_THAT(work(ann, 10, 3s), ElementsAre(2, 1, 2, 4, 8, 16, 32, 64, 100, 100));
    EXPECT_LE(work(ann, 3, 0s, 200ms).back(), 60u);
    Sharer bob = worker("bob");
    EXPECT_THAT(work(bob, 6, 0s, 2s), Each(::testing::Le(4u)));
}

TEST_F(KafkaShares, IgnoreAVerdictBeforeTheStartWithoutOrder) {
    begin({});
    write({"a1", "b1", "c1"});
    Sharer ann = worker("ann");
    EXPECT_EQ(take(ann).size(), 3u);
    for (const std::int64_t offset : {0, 2}) EXPECT_EQ(settle(ann, offset, kAccept), Code::kNone);
    EXPECT_EQ(settle(ann, 0, kRelease), Code::kNone);
    EXPECT_EQ(settle(ann, 0, kRenew), Code::kInvalidRecordState);
    EXPECT_EQ(settle(ann, 2, kAccept), Code::kInvalidRecordState);
    EXPECT_THAT(take(ann), IsEmpty());
}

TEST_F(KafkaShares, NameADeletedTopicAsUnknownById) {
    begin({});
    write({"a1"});
    Sharer ann = worker("ann");
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    call<DeleteTopicsResponse>(*client_, DeleteTopicsRequest{{"t"}, 30'000});
    for (const auto pause : {1s, 60s}) {
        world_.run_for(pause);
        EXPECT_EQ(settle(ann, 0, kAccept), Code::kUnknownTopicId);
    }
}

TEST_F(KafkaShares, KeepALetterUntilItsTopicExistsAndStoreItWhole) {
    begin({{groups::kDeadLettersSetting, "later"}, {"errors.deadletterqueue.copy.record.enable", "true"}});
    const std::string large = "a1" + std::string(5000, '.');
    write({large});
    Sharer ann = worker("ann");
    EXPECT_THAT(take(ann, kReject), ElementsAre("a1#1"));
    EXPECT_THAT(take(ann), IsEmpty());
    EXPECT_EQ(status().dying(), 1);
    EXPECT_THAT(status().trouble(), HasSubstr("'later'"));
    create(*client_, "later", 1, {{groups::kTakesDeadLettersSetting, "true"}, {"max.message.bytes", "1000"}});
    world_.run_for(12s);
    EXPECT_THAT(read_all(*client_, "later"), ElementsAre(large));
}

TEST_F(KafkaShares, FollowTheServersDefaults) {
    const std::string limit = "share.delivery.count.limit";
    options_.group_defaults = {{limit, "2"}, {"share.record.lock.duration.ms", "1000"}};
    begin({{"share.record.lock.duration.ms", "5000"}});
    write({"a1"});
    Sharer ann = worker("ann");
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    world_.run_for(3s);
    EXPECT_EQ(settle(ann, 0, kRelease), Code::kNone);
    EXPECT_THAT(take(ann, kRelease), ElementsAre("a1#2"));
    EXPECT_THAT(take(ann), IsEmpty());
    EXPECT_EQ(status().dead(), 1);
    const DescribeConfigsRequest request{{{ResourceType::kGroup, "g", Values{limit}}}};
    const auto shown = call<DescribeConfigsResponse>(*client_, request).results.at(0).configs.at(0);
    EXPECT_EQ(shown.value, "2");
    EXPECT_EQ(shown.config_source, ConfigSource::kStaticBroker);
}

}  // namespace
}  // namespace millrace::kafka::testing
