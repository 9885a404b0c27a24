// SPDX-License-Identifier: Apache-2.0
//
// A queue in key order on a topic that gains partitions, through the port of a whole server.
#include "server/kafka/testing/rig/sharer.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

class GrowingQueue : public ::testing::Test, protected PortRig {
protected:
    GrowingQueue() : PortRig{3, 1} {
        start();
        client_ = &connect();
        EXPECT_EQ(create(*client_, "t", 1).error_code, Code::kNone);
        worker_.topic = look_up(*client_, "t").topic_id;
        worker_.reconnect(connect());
        const Named settings{{"millrace.share.order", "key"},
                             {"share.isolation.level", "read_committed"},
                             {"share.record.lock.duration.ms", "3600000"}};
        call_controller(group_call(GroupCall::CREATE_SHARE, settings)).value();
    }

    // A value's first letter is its key.
    void write(std::int32_t partition, const Values& values) {
        for (const std::string& value : values)
            ASSERT_EQ(produce(*client_, "t", batch_of({value}, {}, value.substr(0, 1)), partition).error_code,
                      Code::kNone);
    }
    void grow() {
        const CreatePartitionsRequest request{{{"t", ++partitions_}}, 60'000};
        ASSERT_EQ(call<CreatePartitionsResponse>(*client_, request).results.at(0).error_code, Code::kNone);
        ASSERT_EQ(std::ssize(look_up(*client_, "t").partitions), partitions_);
    }
    // Returns all that comes within some seconds, and that the worker does not hold already.
    Values take() {
        Values values;
        for (int turn = 0; turn < 8; ++turn) {
            // A new worker gets one record for each fetch, which does not wait while the worker holds locks.
            world_.run_for(400ms);
            for (const Delivery& one :
                 deliveries_of(call<ShareFetchResponse>(*worker_.client, worker_.fetch(partitions_)))) {
                if (held_.emplace(one.value, one).second) values.push_back(one.value);
            }
        }
        return values;
    }
    void settle(const Values& values, Verdict verdict = kAccept) {
        for (const std::string& value : values) {
            const Delivery one = held_.extract(value).mapped();
            worker_.judge(one.partition, one.offset, verdict);
        }
        const auto response = call<ShareAcknowledgeResponse>(*worker_.client, worker_.acknowledge());
        for (const auto& partition : response.responses.at(0).partitions) EXPECT_EQ(partition.error_code, Code::kNone);
    }
    // The keys a and b move from the partition 0 to 1, and have one record in each.
    void move_two_keys() {
        write(0, {"a1", "b1"});
        grow();
        write(1, {"a2", "b2", "c1"});
    }
    // A running queue has not heard of the growth, and the key a moves into its partition.
    Values take_after_a_growth_unheard() {
        grow();
        write(1, {"a1"});
        EXPECT_THAT(take(), ElementsAre("a1"));
        grow();
        write(0, {"a2"});
        return take();
    }
    Values take_after_a_reset() {
        move_two_keys();
        for (int round = 0; round < 2; ++round) settle(take());

        call_controller(group_call(GroupCall::RESET)).value();
        return take();
    }

    Client* client_ = nullptr;
    Sharer worker_{"ann"};
    std::map<std::string, Delivery> held_;
    std::int32_t partitions_ = 1;
};

TEST_F(GrowingQueue, HoldsUpOnlyTheKeyOfAnOldRecordThatKeepsFailing) {
    move_two_keys();
    EXPECT_THAT(take(), UnorderedElementsAre("a1", "b1", "c1"));
    settle({"b1"});
    settle({"a1"}, kRelease);
    EXPECT_THAT(take(), UnorderedElementsAre("a1", "b2"));
    records::KafkaGroups status;
    ASSERT_TRUE(status.ParseFromString(call_controller(group_call(GroupCall::DESCRIBE)).value()));
    EXPECT_THAT(status.groups(0).topics(0).partitions(1).queue().trouble(), HasSubstr("gained partitions"));
    settle({"a1"});
    EXPECT_THAT(take(), ElementsAre("a2"));
}

TEST_F(GrowingQueue, WouldGiveAKeyOutTwiceWithoutTheOtherPartitions) {
    const sim::ScopedMutant mutant{"queues.ignores_growth"};
    move_two_keys();
    EXPECT_EQ(take().size(), 5u);
}

TEST_F(GrowingQueue, FollowsAKeyThroughSeveralGrowthsAndACrash) {
    write(0, {"a1"});
    grow();
    write(1, {"a2"});
    grow();
    write(0, {"a3"});
    grow();
    write(3, {"a4", "b1"});
    EXPECT_THAT(take(), UnorderedElementsAre("a1", "b1"));
    node_.crash();
    stop();
    start();
    worker_.reconnect(connect());
    for (const char* next : {"a2", "a3", "a4"}) {
        EXPECT_THAT(take(), IsEmpty());
        settle({held_.begin()->first});
        EXPECT_THAT(take(), ElementsAre(next));
    }
}

TEST_F(GrowingQueue, NoticesAGrowthWhileItRuns) { EXPECT_THAT(take_after_a_growth_unheard(), IsEmpty()); }

TEST_F(GrowingQueue, WouldMissAGrowthWithoutTheVersion) {
    const sim::ScopedMutant mutant{"queues.misses_a_growth"};
    EXPECT_THAT(take_after_a_growth_unheard(), ElementsAre("a2"));
}

TEST_F(GrowingQueue, WaitsAgainAfterAReset) {
    EXPECT_THAT(take_after_a_reset(), UnorderedElementsAre("a1", "b1", "c1"));
}

TEST_F(GrowingQueue, WouldNotWaitAgainWithTheOldAnswers) {
    const sim::ScopedMutant mutant{"queues.old_keys_outlive_a_reset"};
    EXPECT_EQ(take_after_a_reset().size(), 5u);
}

// The old partition cannot list the key until its window reaches the record.
TEST_F(GrowingQueue, WaitsForAKeyBehindMoreRecordsThanAWindowHolds) {
    for (int key = 0; key < 12; ++key)
        produce(*client_, "t", batch_of({std::to_string(key) + std::string(500'000, '.')}, {}, std::to_string(key)));
    write(0, {"a1"});
    grow();
    write(1, {"a2"});
    bool has_accepted_old = false;
    for (Values values = take(); !values.empty(); values = take()) {
        EXPECT_TRUE(has_accepted_old || !held_.contains("a2"));
        has_accepted_old = has_accepted_old || held_.contains("a1");
        if (held_.contains("a2")) return;
        settle(values);
    }
    FAIL() << "the new record never came";
}

TEST_F(GrowingQueue, IsNotHeldUpByTheBacklogsOfAFailingKey) {
    const auto write_backlog = [this](std::int32_t partition) {
        for (int batch = 0; batch < 12; ++batch)
            produce(*client_, "t", batch_of(Values(2000, "a" + std::to_string(partition)), {}, "a"), partition);
    };
    write_backlog(0);
    write(0, {"b1"});
    grow();
    write_backlog(1);
    write(1, {"b2"});
    EXPECT_THAT(take(), UnorderedElementsAre("a0", "b1"));
    settle({"b1"});
    EXPECT_THAT(take(), ElementsAre("b2"));
}

}  // namespace
}  // namespace millrace::kafka::testing
