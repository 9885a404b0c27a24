// SPDX-License-Identifier: Apache-2.0
//
// Queues through the port of a whole server. window_sim_test.cc checks their rules in more depth.
#include <set>

#include "common/telemetry/metrics.h"
#include "proto/controller/methods.h"
#include "server/kafka/testing/rig/queue_rig.h"
#include "server/kafka/testing/transactor.h"
#include "server/queues/queue_service.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class KafkaQueues : public ::testing::Test, protected QueueRig {
protected:
    KafkaQueues() : QueueRig{3, 1} {}

    // Whether an acknowledgement is answered while the disk stalls.
    bool answers_without_disk() {
        begin({});
        write({"a1"});
        Sharer ann = worker("ann");
        EXPECT_THAT(take(ann), ElementsAre("a1#1"));
        const MonotonicTime began = world_.now();
        node_.disk().stall(2s);
        EXPECT_EQ(settle(ann, 0, kAccept), Code::kNone);
        return world_.now() < began + 2s;
    }
    // Whether a quick worker of several partitions loses a lock, while single syncs take longer than that.
    bool loses_a_lock_to_other_partitions() {
        begin({kByKey, {"share.record.lock.duration.ms", "1000"}, {"share.renew.acknowledge.enable", "false"}}, 4);
        for (std::int32_t index = 0; index < 3; ++index)
            produce(*client_, "t", batch_of(Values(60, "a1"), {}, "a"), index);
        Sharer ann = worker("ann");
        EXPECT_THAT(take(ann), ElementsAre("a1#1"));
        for (std::int32_t index = 0; index < 3; ++index) {
            ann.judge(index, 0, kRenew);
            EXPECT_EQ(send(ann, ann.acknowledge()), Code::kInvalidRecordState);
        }
        ann.reconnect(connect());
        node_.disk().faults().stall_one_in = 4;
        node_.disk().faults().stall_max = 2s;
        std::size_t taken = 0;
        for (int turn = 0; turn < 50; ++turn) {
            for (const Delivery& one : deliveries_of(call<ShareFetchResponse>(*ann.client, ann.fetch(4)))) {
                if (one.count > 1) return true;
                ann.judge(one.partition, one.offset, kAccept);
                ++taken;
            }
        }
        EXPECT_GT(taken, 100u);
        return false;
    }
    // Whether a second worker gets a locked key. The change goes straight to the coordinator, as if the queue had
    // given the lock after its suspension had ended.
    bool gives_a_locked_key_after(GroupCall::Action action, bool fails_over) {
        Sharer ann = worker("ann");
        EXPECT_THAT(take(ann), ElementsAre("a1#1"));
        GroupCall change;
        EXPECT_TRUE(change.ParseFromString(group_call(action).body));
        change.set_forwarded(true);
        *change.add_topics() = describe().topics(0);
        call_controller({std::string{proto::kKafkaGroupsMethod}, change.SerializeAsString(), {}, {}}).value();
        if (fails_over) crash();
        (void)call_controller(group_call(GroupCall::REFRESH_QUEUES));
        if (action == GroupCall::DELETE) call_controller(group_call(GroupCall::CREATE_SHARE, {kByKey})).value();
        Sharer bob = worker("bob");
        if (!take(bob).empty()) return true;
        ann.reconnect(connect());
        EXPECT_THAT(take(ann), ElementsAre("a1#1"));
        EXPECT_EQ(settle(ann, 0, kAccept), Code::kNone);
        world_.run_for(1s);
        EXPECT_EQ(status().waiting(), 2);
        return false;
    }
    static double memory_of_groups() {
        return telemetry::gauge("millrace_kafka_groups_memory_bytes",
                                "Estimated memory of the Kafka groups on this node")
            .value();
    }
};

TEST_F(KafkaQueues, AnswerAfterTheSync) { EXPECT_FALSE(answers_without_disk()); }

TEST_F(KafkaQueues, NoticeAReplyBeforeTheSync) {
    const sim::ScopedMutant mutant{"queues.reply_before_sync"};
    EXPECT_TRUE(answers_without_disk());
}

TEST_F(KafkaQueues, KeepAKeyWithItsWorkerThroughACrash) {
    begin({kByKey});
    write({"a1", "a2", "a3", "b1"});
    Sharer ann = worker("ann");
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    world_.run_for(20s);
    crash();
    Sharer bob = worker("bob");
    EXPECT_THAT(take(bob, kAccept), ElementsAre("b1#1"));
    world_.run_for(20s);
    EXPECT_THAT(take(bob), IsEmpty());
    EXPECT_EQ(settle(bob, 0, kAccept), Code::kInvalidRecordState);
    const records::KafkaQueue held = status();
    EXPECT_THAT((std::array{held.waiting(), held.locked(), held.workable(), held.blocking_offset(), held.blocked()}),
                ElementsAre(2, 1, 1, 0, 2));
    EXPECT_GT(held.oldest_age_ms(), 40'000);

    ann.reconnect(connect());
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    world_.run_for(20s);
    EXPECT_EQ(settle(ann, 0, kRenew), Code::kNone);
    world_.run([&] { return ann.client->close(); });
    world_.run_for(25s);
    EXPECT_THAT(take(bob), IsEmpty());
    world_.run_for(5s);
    EXPECT_THAT(take(bob, kAccept), ElementsAre("a1#2"));
    EXPECT_THAT(take(bob), ElementsAre("a2#1"));
    bob.epoch = -1;
    EXPECT_EQ(send(bob, bob.acknowledge()), Code::kNone);
    EXPECT_EQ(status().locked(), 0);
}

TEST_F(KafkaQueues, TakeNoAcknowledgementOfAnOlderCopyOfARecord) {
    begin({kByKey, {"share.record.lock.duration.ms", "3600000"}});
    write({"a1", "a2"});
    Sharer ann = worker("ann");
    for (const bool fetches_ahead : {true, false}) {
        EXPECT_THAT(take(ann), ElementsAre("a1#1"));
        for (const bool serves : {false, true}) {
            for (std::uint32_t number = 0; number < kContainers; ++number) store().serve(ContainerId{number}, serves);
            world_.run_for(5s);
        }
        if (fetches_ahead) EXPECT_THAT(take(ann), IsEmpty());
        EXPECT_EQ(settle(ann, 0, kAccept), Code::kShareSessionNotFound);
        ann.reconnect(*ann.client);
    }
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    Sharer reconnected = worker("ann");
    EXPECT_THAT(take(reconnected, kAccept), ElementsAre("a1#1"));
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kShareSessionNotFound);
    EXPECT_THAT(take(reconnected), ElementsAre("a2#1"));
}

TEST_F(KafkaQueues, CountALockFromItsSync) {
    begin({kByKey, {"share.record.lock.duration.ms", "1000"}});
    write({"a1"});
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    node_.disk().stall(2s);
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    for (int turn = 0; turn < 2; ++turn) EXPECT_THAT(take(bob), IsEmpty());
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kNone);
}

TEST_F(KafkaQueues, KeepALockWhileItsReplyWaits) { EXPECT_FALSE(loses_a_lock_to_other_partitions()); }

TEST_F(KafkaQueues, NoticeALockThatEndsBeforeItsReply) {
    const sim::ScopedMutant mutant{"queues.lock_runs_before_reply"};
    EXPECT_TRUE(loses_a_lock_to_other_partitions());
}

TEST_F(KafkaQueues, NeverGoBackToAnAbortedRecord) {
    begin({kByKey, {"share.isolation.level", "read_committed"}});
    write({"a1"});
    Transactor writer{"id"};
    ASSERT_EQ(writer.accept(call<InitProducerIdResponse>(*client_, writer.init())), Code::kNone);
    call<AddPartitionsToTxnResponse>(*client_, writer.add("t", {0}));
    client_->send(writer.produce("t", 0, {"b1"}));
    ASSERT_EQ(acknowledgement(*client_).error_code, Code::kNone);
    call<EndTxnResponse>(*client_, writer.end(false));
    write({"a2", "b2"});
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    EXPECT_THAT(take(bob, kAccept), ElementsAre("b2#1"));
    EXPECT_THAT(take(bob), IsEmpty());
    EXPECT_EQ(settle(ann, 0, kRelease), Code::kNone);
    call_controller(group_call(GroupCall::CONFIGURE, {{"share.isolation.level", "read_uncommitted"}})).value();
    EXPECT_THAT(take(ann), ElementsAre("a1#2"));
    EXPECT_THAT(take(bob), IsEmpty());
}

TEST_F(KafkaQueues, FreeTheLocksOfALostConnectionWithoutOrder) {
    begin({});
    write({"a1"});
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    world_.run([&] { return ann.client->close(); });
    EXPECT_THAT(take(bob), ElementsAre("a1#2"));
}

TEST_F(KafkaQueues, WakeAWaitingWorkerOnEachLoop) {
    begin({}, 8);
    Sharer ann = worker("ann");
    for (std::int32_t partition = 0; partition < 8; ++partition) {
        ann.client->send(ann.fetch(8, 50'000));
        world_.run_for(1300ms);
        const MonotonicTime began = world_.now();
        write({"a1"}, partition);
        EXPECT_EQ(deliveries_of(receive<ShareFetchResponse>(*ann.client)).at(0).partition, partition);
        EXPECT_LT(world_.now() - began, 300ms);
        ann.judge(partition, 0, kAccept);
    }
}

TEST_F(KafkaQueues, LeaveAReleasedRecordToAMemberThatWaits) {
    begin({});
    write({"a1"});
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    EXPECT_THAT(take(ann, kRelease), ElementsAre("a1#1"));
    std::optional<std::size_t> bobs;
    world_.spawn([&]() -> Task<void> {
        bobs = deliveries_of((co_await bob.client->call<ShareFetchResponse>(bob.fetch(1, 5000))).value()).size();
    });
    EXPECT_THAT(take(ann), IsEmpty());
    ASSERT_TRUE(world_.run_until([&] { return bobs.has_value(); }, 100ms));
    EXPECT_EQ(bobs, 1u);
    bob.judge(0, 0, kRelease);
    EXPECT_THAT(take(bob), ElementsAre("a1#3"));
}

TEST_F(KafkaQueues, FindTheBadRecordOfAPollWithSeveralPartitions) {
    begin({{"millrace.share.retry.ms", "1000"}}, 3);
    for (std::int32_t index = 0; index < 3; ++index) produce(*client_, "t", batch_of(Values(150, "a1")), index);
    Sharer ann = worker("ann");
    const MonotonicTime until = world_.now() + 3s;
    for (std::size_t left = 449; left > 0;) {
        ASSERT_LT(world_.now(), until) << left;
        const std::vector<Delivery> poll = deliveries_of(call<ShareFetchResponse>(*ann.client, ann.fetch(3)));
        const bool fails = std::ranges::any_of(poll, [](auto& one) { return one.partition == 1 && one.offset == 50; });
        for (const Delivery& one : poll) ann.judge(one.partition, one.offset, fails ? kRelease : kAccept);
        left -= fails ? 0 : poll.size();
    }
}

TEST_F(KafkaQueues, SettleNothingOnBadInput) {
    begin({});
    write({"a1"});
    Sharer ann = worker("ann");
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kInvalidShareSessionEpoch);
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kShareSessionNotFound);
    ann.epoch = 0;
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    for (const AcknowledgementBatch& bad : std::vector<AcknowledgementBatch>{
             {0, 0, {1}}, {2, 1, {1}}, {1, 3, {1, 1}}, {1, 1, {}}, {1, 1, {4}}, {1, 1, {-1}}, {1, INT64_MAX, {1}}}) {
        EXPECT_EQ(send(ann, {"g", "ann", ann.epoch++, false, {{topic_, {{0, {{0, 0, {kAccept}}, bad}}}}}}),
                  Code::kInvalidRequest);
    }
    EXPECT_EQ(send(ann, {"g", "ann", ann.epoch++, false, {{topic_, {{7, {{0, 0, {kAccept}}}}}}}}),
              Code::kUnknownTopicOrPartition);
    EXPECT_EQ(send(ann, {"g", "ann", ann.epoch++, false, {{{}, {{0, {{0, 0, {kAccept}}}}}}}}), Code::kUnknownTopicId);
    ++ann.epoch;
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kInvalidShareSessionEpoch);
    EXPECT_EQ(status().locked(), 1);

    Sharer stranger{"bob", topic_, &connect(), "none"};
    EXPECT_THAT(take(stranger), IsEmpty());
    EXPECT_EQ(code_, Code::kUnknownTopicOrPartition);
}

TEST_F(KafkaQueues, KeepADyingRecordUntilItsLetterIsWritten) {
    begin({kByKey,
           {groups::kDeadLettersSetting, "dead"},
           {"errors.deadletterqueue.copy.record.enable", "true"},
           {"share.delivery.count.limit", "2"},
           {"millrace.share.retry.ms", "3000"}});
    const auto set_target = [this](const char* value, const char* name = groups::kTakesDeadLettersSetting) {
        const IncrementalAlterConfigsRequest request{
            {{ResourceType::kTopic, "dead", {{name, ConfigOperation::kSet, value}}}}};
        EXPECT_EQ(call<IncrementalAlterConfigsResponse>(*client_, request).responses.at(0).error_code, Code::kNone);
        world_.run_for(12s);
    };
    const std::string large = "a1" + std::string(5000, '.');
    write({large, "a2"});
    set_target("false");
    Sharer ann = worker("ann");
    EXPECT_THAT(take(ann, kRelease), ElementsAre("a1#1"));
    EXPECT_THAT(take(ann), IsEmpty());
    world_.run_for(3s);
    EXPECT_THAT(take(ann, kRelease), ElementsAre("a1#2"));
    EXPECT_THAT(take(ann), IsEmpty());
    EXPECT_EQ(status().dying(), 1);
    EXPECT_THAT(status().trouble(), HasSubstr(groups::kTakesDeadLettersSetting));
    crash();
    set_target("compact", "cleanup.policy");
    set_target("true");
    EXPECT_THAT(status().trouble(), HasSubstr("compaction"));
    set_target("delete", "cleanup.policy");
    EXPECT_THAT(read_all(*client_, "dead"), ElementsAre(large));
    ann.reconnect(connect());
    EXPECT_THAT(take(ann, kReject), ElementsAre("a2#1"));
    EXPECT_THAT(take(ann), IsEmpty());
    world_.run_for(1s);
    EXPECT_THAT(read_all(*client_, "dead"), ElementsAre(large, "a2"));
    EXPECT_EQ(status().dead(), 2);
}

TEST_F(KafkaQueues, NeitherLockNorExpireOnAFullDisk) {
    begin({});
    write({"a1", "b1"});
    Sharer ann = worker("ann");
    ann.records_max = 1;
    EXPECT_THAT(take(ann), ElementsAre("a1#1"));
    // Otherwise tiering would free the journal.
    node_.disk().faults().unreachable = "/data/storage/";
    node_.disk().fill_up();
    ProduceRequest filler = produce_request("t", 0, batch_of({std::string(1'000'000, 'c')}));
    filler.timeout_ms = 2000;
    do client_->send(filler);
    while (acknowledgement(*client_).error_code == Code::kNone);
    world_.run_for(60s);
    Sharer bob = worker("bob");
    bob.records_max = 1;
    EXPECT_THAT(take(bob), IsEmpty());
    EXPECT_EQ(code_, Code::kKafkaStorageError);
    node_.disk().make_room();
    node_.disk().faults().unreachable.clear();
    world_.run_for(15s);
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kNone);
    EXPECT_THAT(take(bob), ElementsAre("b1#1"));
}

TEST_F(KafkaQueues, FollowTheirGroupAndTopic) {
    begin({});
    write({"a1", "b1"});
    Sharer ann = worker("ann");
    ann.records_max = 1;
    EXPECT_THAT(take(ann, kAccept), ElementsAre("a1#1"));
    EXPECT_THAT(take(ann), ElementsAre("b1#1"));
    rpc::Request reset = group_call(GroupCall::RESET);
    GroupCall forced;
    forced.set_force(true);
    reset.body += forced.SerializeAsString();
    call_controller(reset).value();
    EXPECT_EQ(settle(ann, 1, kAccept), Code::kInvalidRecordState);
    EXPECT_EQ(describe().lag(), 2);
    call_controller(group_call(GroupCall::DELETE)).value();
    EXPECT_THAT(take(ann), IsEmpty());
    world_.run_for(30s);
    EXPECT_EQ(memory_of_groups(), 0);

    call_controller(group_call(GroupCall::CREATE_SHARE)).value();
    ann.records_max = 500;
    EXPECT_THAT(take(ann), ElementsAre("a1#1", "b1#1"));
    call<DeleteTopicsResponse>(*client_, DeleteTopicsRequest{{"t"}, 30'000});
    crash();
    call_controller(group_call(GroupCall::DELETE)).value();
    world_.run_for(30s);
    EXPECT_EQ(memory_of_groups(), 0);
}

TEST_F(KafkaQueues, FollowAResetOrADeletionOnlyOnceTheirLocksHaveEnded) {
    begin({kByKey});
    write({"a1", "a2"});
    for (const GroupCall::Action action : {GroupCall::RESET, GroupCall::DELETE}) {
        for (const bool fails_over : {false, true}) EXPECT_FALSE(gives_a_locked_key_after(action, fails_over));
    }
    const sim::ScopedMutant mutant{"queues.reset_ends_locks"};
    EXPECT_TRUE(gives_a_locked_key_after(GroupCall::RESET, false));
}

TEST_F(KafkaQueues, ShareTheirMemory) {
    options_.memory_bytes = 32 << 20;
    begin({});
    for (int batch = 0; batch < 8; ++batch) produce(*client_, "t", batch_of(Values(50, std::string(10'000, 'v'))));
    std::vector<Sharer> workers;
    for (int group = 0; group < 20; ++group) {
        Sharer& one = workers.emplace_back("ann", topic_, &connect(), std::to_string(group));
        call_controller(group_call(GroupCall::CREATE_SHARE, {}, one.group)).value();
        one.records_max = 1;
        EXPECT_EQ(take(one, kAccept).size(), 1u);
    }
    const queue_service::QueueMetrics metrics;
    world_.run_for(11s);
    EXPECT_GT(metrics.memory.value(), 3 << 20);
    EXPECT_LT(metrics.memory.value(), (32 << 20) / 3);
    std::size_t taken = 1;
    workers[0].records_max = 500;
    for (int turn = 0; turn < 60; ++turn) taken += take(workers[0], kAccept).size();
    EXPECT_EQ(taken, 400u);
    world_.run_for(60s);
    EXPECT_LT(metrics.memory.value(), 3 << 20);
}

TEST_F(KafkaQueues, NameANodeThatCannotRunThemAndStaySilentInLists) {
    options_.cluster = [] { return topic_service::ClusterMap{"test", 7, {{7}}, std::vector(kContainers, 8)}; };
    start();
    const Error refused = call_controller(group_call(GroupCall::CREATE_SHARE)).error();
    EXPECT_EQ(refused.code(), ErrorCode::kFailedPrecondition);
    EXPECT_THAT(refused.detail(), ::testing::HasSubstr("node 8 serves"));
    records::KafkaGroups list;
    ASSERT_TRUE(list.ParseFromString(call_controller(group_call(GroupCall::LIST)).value()));
    EXPECT_THAT(list.troubles(), IsEmpty());
}

TEST_F(KafkaQueues, NeedReadOnTheTopic) {
    set_users({"ann:prn::*,READ_UPDATE", "bob:prn::/scope:kafka/reader-group:g,READ_UPDATE"});
    start();
    Client& client = connect();
    log_in(client, "ann");
    create(client, "t");
    topic_ = look_up(client, "t").topic_id;
    Sharer bob = worker("bob");
    log_in(*bob.client, "bob");
    EXPECT_THAT(take(bob), IsEmpty());
    EXPECT_EQ(code_, Code::kTopicAuthorizationFailed);
    EXPECT_EQ(settle(bob, 0, kAccept), Code::kTopicAuthorizationFailed);
}

// Goal: no key is at two workers or out of order, and no accepted record comes again, while the server fails.
// Method: like Kafka's clients, the workers drop their acknowledgements with a session. Some records take long.
// In some seeds the workers release whole polls, or one of them fails on every record.
class QueueFaults : public sim::SeededTest, protected QueueRig {
protected:
    static constexpr int kRecords = 25;  // of each key
    struct Key {
        std::string worker;
        int delivered = -1;
        int judged = -1;
        int confirmed = -1;
    };

    QueueFaults() : QueueRig{1 + seed() % 3, seed()} {}

    Task<void> work(Sharer& sharer) {
        for (std::vector<Delivery> accepted; !is_done_;) {
            const auto response = co_await sharer.client->call<ShareFetchResponse>(sharer.fetch(2));
            if (!response || response->error_code == Code::kShareSessionNotFound) co_return;
            for (const auto& partition : response->responses.at(0).partitions) {
                EXPECT_NE(partition.acknowledge_error_code, Code::kInvalidRecordState);
                for (const Delivery& one : accepted) {
                    if (one.partition == partition.partition_index && partition.acknowledge_error_code == Code::kNone)
                        keys_[one.value[0]].confirmed = std::stoi(one.value.substr(1));
                }
            }
            accepted.clear();
            const std::vector<Delivery> taken = deliveries_of(*response);
            for (const Delivery& one : taken) {
                Key& key = keys_[one.value[0]];
                const int number = std::stoi(one.value.substr(1));
                EXPECT_EQ(std::exchange(key.worker, sharer.member), "") << one.value;
                EXPECT_GE(number, std::max(std::exchange(key.delivered, number), key.confirmed + 1)) << one.value;
                EXPECT_LE(number, key.judged + 1) << one.value;
            }
            co_await sleep_for(world_.clock(), world_.random().one_in(20) ? 1s : 10ms);
            const bool is_broken = seed() % 3 == 0 && sharer.member == "di";
            const bool poll_fails = world_.random().one_in(8);
            for (const Delivery& one : taken) {
                Key& key = keys_[one.value[0]];
                key.worker.clear();
                const bool accepts = !is_broken && !(seed() % 2 == 0 ? poll_fails : world_.random().one_in(8));
                sharer.judge(one.partition, one.offset, accepts ? kAccept : kRelease);
                if (accepts) key.judged = std::stoi(accepted.emplace_back(one).value.substr(1));
            }
        }
    }
    Task<void> keep_working(Sharer sharer) {
        ++running_;
        while (!is_done_) {
            co_await sleep_for(world_.clock(), 20ms);
            auto client = co_await Client::connect(client_node_.runtime(), {"server", 9092});
            if (!client) continue;
            const Clock::TimerId timeout = world_.clock().schedule(world_.now() + 1500ms, world_.executor(), [&client] {
                client.value()->connection().shut({ErrorCode::kTimedOut, "the client starts over"});
            });
            sharer.reconnect(**client);
            co_await work(sharer);
            world_.clock().cancel(timeout);
            co_await client.value()->close();
        }
        --running_;
    }

    std::map<char, Key> keys_;
    int running_ = 0;
    bool is_done_ = false;
};

TEST_P(QueueFaults, KeepEachKeyInOrder) {
    begin({kByKey, {"share.delivery.count.limit", "1000"}, {"share.record.lock.duration.ms", "3600000"}}, 2);
    for (const char key : {'a', 'b', 'c', 'd', 'e', 'f'}) {
        Values values;
        for (int number = 0; number < kRecords; ++number)
            values.push_back(key + std::to_string(number) + std::string(number % 3 * 600, ' '));
        produce(*client_, "t", batch_of(values, {}, std::string{key}), key % 2);
    }
    for (const char* name : {"ann", "bob", "cy", "di"})
        world_.spawn([this, name] { return keep_working({name, topic_}); });
    Random& random = world_.random();
    const auto wait = [&] { world_.run_for(std::chrono::microseconds{random.next() % 400'000}); };
    for (int fault = 0; fault < 8; ++fault) {
        wait();
        if (random.one_in(2)) node_.disk().stall(random.one_in(3) ? 2s : 300ms);
        wait();
        const ContainerId container{static_cast<std::uint32_t>(random.next() % kContainers)};
        if (random.one_in(3)) {
            crash();
            continue;
        }
        store().serve(container, false);
        wait();
        store().serve(container, true);
    }
    world_.run_for(40s);
    is_done_ = true;
    ASSERT_TRUE(world_.run_until([this] { return running_ == 0; }, 1min));
    EXPECT_EQ(keys_.size(), 6u);
    for (const auto& [name, key] : keys_) EXPECT_EQ(key.judged, kRecords - 1) << name;
    EXPECT_EQ(describe().lag(), 0);
}

INSTANTIATE_TEST_SUITE_P(Seeds, QueueFaults, sim::seeds(6), sim::seed_name);

}  // namespace
}  // namespace millrace::kafka::testing
