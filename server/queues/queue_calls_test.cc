// SPDX-License-Identifier: Apache-2.0
//
// The calls of workers that are no members, and the operator's changes of their groups, through a whole server.
#include <set>

#include "client/queue/queue_calls.h"
#include "common/sim/probes.h"
#include "proto/controller/methods.h"
#include "proto/controller/queue_calls.h"
#include "proto/records/queue_calls.pb.h"
#include "server/kafka/testing/rig/sharer.h"
#include "server/kafka/testing/rig/stream_client.h"

namespace millrace::kafka::testing {
namespace {

using records::QueueReply;
using records::QueueRequest;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// The connection to a frozen node.
class SilentChannel final : public rpc::Channel {
public:
    explicit SilentChannel(Clock& clock) : clock_{clock} {}

    Task<Result<std::string>> call(std::string, std::string, Deadline deadline, rpc::Metadata) override {
        co_await closed_.wait_until(clock_, deadline.when());
        co_return Error{ErrorCode::kTimedOut, "no reply", Fate::kUnknown};
    }
    Task<void> close() override {
        closed_.notify_all();
        co_return;
    }

private:
    Clock& clock_;
    Signal closed_;
};

class WorkerCalls : public ::testing::Test, protected PortRig {
protected:
    WorkerCalls() : PortRig{3, 1} {
        options_.cluster = [this] {
            topic_service::ClusterMap map{"test", 7, {{7, {"server", 9092}}}, std::vector(kContainers, owner_)};
            if (owner_ != 7) map.nodes.push_back({owner_, {"other", 9092}});
            return map;
        };
        options_.channel = [this](Endpoint) { return std::make_unique<SilentChannel>(node_.runtime().clock); };
    }
    ~WorkerCalls() override { stop(); }

    void begin(Named settings = {}, std::int32_t partitions = 1) {
        start();
        client_ = &connect();
        ASSERT_EQ(create(*client_, "t", partitions).error_code, Code::kNone);
        settings.insert({"millrace.share.order", "key"});
        call_controller(group_call(GroupCall::CREATE_SHARE, settings)).value();
    }
    // A value's first letter is its key.
    void write(const Values& values, std::int32_t partition = 0) {
        for (const std::string& value : values)
            ASSERT_EQ(produce(*client_, "t", batch_of({value}, {}, value.substr(0, 1)), partition).error_code,
                      Code::kNone);
    }
    static rpc::Request to_call(QueueRequest request, QueueRequest::Action action) {
        request.set_action(action);
        request.set_scope("kafka");
        request.set_group("g");
        request.set_limit(10);
        return {std::string{proto::kKafkaQueuesMethod}, request.SerializeAsString(), {}, {}};
    }
    QueueReply ask(QueueRequest::Action action, QueueRequest request = {}) {
        QueueReply reply;
        EXPECT_TRUE(reply.ParseFromString(call_controller(to_call(std::move(request), action)).value()));
        return reply;
    }
    // Returns each value with its count, and keeps the receipts.
    Values take(QueueRequest request = {}) {
        taken_ = ask(QueueRequest::TAKE, std::move(request));
        Values values;
        for (const QueueReply::Record& one : taken_.records())
            values.push_back(one.frame().substr(one.frame().size() - 2) + "#" + std::to_string(one.deliveries()));
        return values;
    }
    QueueRequest verdicts(Verdict verdict) const {
        QueueRequest request;
        for (const QueueReply::Record& one : taken_.records()) {
            QueueRequest::Item& item = *request.add_items();
            item.set_receipt(one.receipt());
            item.set_verdict(verdict);
        }
        return request;
    }
    Result<records::KafkaGroups> administer(GroupCall::Action action, bool is_forced = false) {
        GroupCall request;
        rpc::Request call = group_call(action);
        request.ParseFromString(call.body);
        request.set_force(is_forced);
        call.body = request.SerializeAsString();
        MR_TRY(const std::string bytes, call_controller(call));
        records::KafkaGroups reply;
        EXPECT_TRUE(reply.ParseFromString(bytes));
        return reply;
    }
    records::KafkaGroup describe() { return administer(GroupCall::DESCRIBE).value().groups(0); }
    // How often the server visits a queue for 20 takes and their verdicts.
    std::uint64_t cost_of_a_record(std::int32_t partitions) {
        begin({}, partitions);
        write(Values(22, "a1"), partitions / 2);
        while (take().empty()) world_.run_for(100ms);
        world_.run_for(2s);
        const std::uint64_t before = sim::probe_count("queues.visited");
        for (int turn = 0; turn < 20; ++turn) {
            ask(QueueRequest::SETTLE, verdicts(kAccept));
            EXPECT_THAT(take(), ElementsAre("a1#1"));
        }
        const std::uint64_t visits = sim::probe_count("queues.visited") - before;
        EXPECT_TRUE(administer(GroupCall::DELETE, true));
        EXPECT_EQ(call<DeleteTopicsResponse>(*client_, delete_topic()).responses.at(0).error_code, Code::kNone);
        stop();
        return visits;
    }
    static DeleteTopicsRequest delete_topic() { return {.timeout_ms = 600'000, .topics = {{"t"}}}; }

    // Runs a coroutine that takes the C++ client's queue.
    template <class T>
    static Task<Result<T>> result_of(std::function<void(Completion<T>)> start) {
        std::optional<Result<T>> result;
        Signal ended;
        start([&](Result<T> value) {
            result = std::move(value);
            ended.notify_all();
        });
        while (!result) co_await ended.wait();
        co_return std::move(*result);
    }
    void with_queue(std::function<Task<void>(Queue&)> work) {
        StreamClient{world_, client_node_}
            .run([&](client::ClientCore& core) -> Task<Result<void>> {
                co_await work(*client::make_queue(core, {"kafka", "g"}));
                co_return ok();
            })
            .value();
    }

    std::int32_t owner_ = 7;
    Client* client_ = nullptr;
    QueueReply taken_;
};

TEST_F(WorkerCalls, FindTheQueueThatHasTheMemoryForItsLargeRecord) {
    options_.memory_bytes = 1 << 20;
    begin({}, 24);
    for (std::int32_t index = 0; index < 24; ++index) write({std::string(50'000, 'a')}, index);
    const MonotonicTime until = world_.now() + 6s;
    for (std::size_t taken = 0; taken < 24; taken += take().size()) {
        ASSERT_LT(world_.now(), until) << taken;
        world_.run_for(10ms);
    }
}

TEST_F(WorkerCalls, ReturnARecordWithoutCountingIt) {
    begin({{"share.delivery.count.limit", "1"}});
    write({"a1"});
    for (int turn = 0; turn < 3; ++turn) {
        ASSERT_THAT(take(), ElementsAre("a1#1"));
        EXPECT_EQ(taken_.delivery_limit(), 1);
        QueueRequest request = verdicts(kRelease);
        request.mutable_items(0)->set_is_uncounted(true);
        request.mutable_items(0)->set_pause_ms(50'000);
        EXPECT_THAT(ask(QueueRequest::SETTLE, request).outcomes(), ElementsAre(QueueReply::DONE));
        world_.run_for(45s);
        EXPECT_THAT(take(), IsEmpty());
        world_.run_for(6s);
    }
}

TEST_F(WorkerCalls, LeaveAFailedRecordToAWorkerThatWaits) {
    begin();
    QueueRequest broken;
    broken.set_worker(1);
    QueueRequest healthy;
    healthy.set_worker(2);
    healthy.set_wait_ms(60'000);
    bool waits = true;
    world_.spawn([&]() -> Task<void> {
        while (waits) (void)co_await controller_call(to_call(healthy, QueueRequest::WAIT));
    });
    write({"a1"});
    world_.run_for(5s);
    ASSERT_THAT(take(broken), ElementsAre("a1#1"));
    QueueRequest request = verdicts(kRelease);
    request.mutable_items(0)->set_is_uncounted(true);
    request.mutable_items(0)->set_pause_ms(600'000);
    request.mutable_items(0)->set_passes_on(true);
    ask(QueueRequest::SETTLE, request);
    world_.run_for(5s);
    EXPECT_THAT(take(broken), IsEmpty());
    ASSERT_THAT(take(healthy), ElementsAre("a1#1"));
    ask(QueueRequest::SETTLE, verdicts(kRelease));
    ASSERT_THAT(take(broken), ElementsAre("a1#2"));
    ask(QueueRequest::SETTLE, verdicts(kRelease));
    waits = false;
    world_.run_for(3s);
    EXPECT_THAT(take(broken), ElementsAre("a1#3"));
}

TEST_F(WorkerCalls, PassARecordFromOneQueueOfTheClientToAnother) {
    begin();
    write({"a1"});
    std::vector<QueueRecord> taken;
    StreamClient client{world_, client_node_};
    const auto as_worker = [&](std::uint64_t worker, std::function<void(Queue&)> call) {
        const auto run = [&](client::ClientCore& core) -> Task<Result<void>> {
            call(*client::make_queue(core, {"kafka", "g"}, worker));
            co_return ok();
        };
        client.run(run).value();
        world_.run_for(5s);
    };
    const auto take = [&](Queue& queue) {
        queue.take_async(1, 20s, [&](auto result) { taken.push_back(result.value().at(0)); });
    };
    as_worker(1, take);
    as_worker(2, take);
    ASSERT_EQ(taken.size(), 1u);
    as_worker(1, [&](Queue& queue) {
        queue.settle_async({{taken[0].receipt, Queue::Verdict::kReturn, 10min, true}}, 5s, [](auto) {});
    });
    EXPECT_EQ(taken.size(), 2u);
}

TEST_F(WorkerCalls, GetOnlyTheTopicsThatAUserHasNamed) {
    begin();
    ASSERT_EQ(create(*client_, "other", 1).error_code, Code::kNone);
    ASSERT_EQ(produce(*client_, "other", batch_of({"x1"})).error_code, Code::kNone);
    const auto join = [&](const std::string& member, std::vector<std::string> topics, const char* group = "g") {
        ShareGroupHeartbeatRequest request{.group_id = group, .member_id = member};
        request.subscribed_topic_names = std::move(topics);
        return call<ShareGroupHeartbeatResponse>(*client_, request);
    };
    const auto change = [&](GroupCall::Action action, const std::string& topic) {
        GroupCall request;
        rpc::Request call = group_call(action);
        request.ParseFromString(call.body);
        request.add_topics()->set_name(topic);
        call.body = request.SerializeAsString();
        const auto reply = call_controller(call);
        return reply ? "" : reply.error().detail();
    };
    EXPECT_EQ(join("good", {"t"}).error_code, Code::kNone);
    node_.crash();
    stop();
    start();
    client_ = &connect();
    for (const std::string topic : {"other", "missing"})
        EXPECT_THAT(join("stray", {"t", topic}).error_message.value_or(""), HasSubstr(topic));
    EXPECT_EQ(describe().member_count(), 1);
    EXPECT_THAT(take(), IsEmpty());
    for (const std::string topic : {"t", "other"}) EXPECT_EQ(join("one", {topic}, "own").error_code, Code::kNone);

    // The member can stay while a topic comes and goes.
    EXPECT_THAT(change(GroupCall::RESET, "t"), HasSubstr("has members"));
    EXPECT_EQ(change(GroupCall::RESET, "other"), "");
    world_.run_for(11s);
    EXPECT_THAT(take(), ElementsAre("x1#1"));
    EXPECT_THAT(change(GroupCall::REMOVE_TOPICS, "t"), HasSubstr("subscribes"));
    EXPECT_THAT(change(GroupCall::REMOVE_TOPICS, "other"), HasSubstr("workers hold 1 record"));
    ask(QueueRequest::SETTLE, verdicts(kRelease));
    EXPECT_EQ(change(GroupCall::REMOVE_TOPICS, "other"), "");
    EXPECT_THAT(take(), IsEmpty());
    EXPECT_EQ(describe().topics_size(), 1);
    world_.run_for(1min);
    EXPECT_THAT(change(GroupCall::REMOVE_TOPICS, "t"), HasSubstr("needs a topic"));
}

TEST_F(WorkerCalls, AbandonOnlyTheTakeWhoseReplyWasLost) {
    begin({}, 8);
    write({"a1"}, 5);
    EXPECT_THAT(take(), ElementsAre("a1#1"));
    write({"b1"}, 6);
    QueueRequest request;
    request.set_holder(5);
    EXPECT_THAT(take(request), ElementsAre("b1#1"));
    EXPECT_EQ(ask(QueueRequest::ABANDON, request).trouble(), "");
    EXPECT_THAT(take(), ElementsAre("b1#1"));
    EXPECT_THAT(take(), IsEmpty());
}

TEST_F(WorkerCalls, SettleAndTakeTogether) {
    begin();
    write({"a1", "b1", "c1", "a2", "b2", "c2"});
    ASSERT_THAT(take(), ElementsAre("a1#1", "b1#1", "c1#1"));
    const QueueRequest all = verdicts(kAccept);
    QueueRequest middle;
    *middle.add_items() = all.items(1);
    ask(QueueRequest::SETTLE, middle);
    EXPECT_THAT(take(all), ElementsAre("a2#1", "b2#1", "c2#1"));
    EXPECT_THAT(taken_.outcomes(), ElementsAre(QueueReply::DONE, QueueReply::LOST, QueueReply::DONE));
}

TEST_F(WorkerCalls, TakeAndSettleRuns) {
    begin();
    write({"a1", "b1", "c1", "a2", "d1", "e1"});
    QueueRequest request;
    request.set_takes_runs(true);
    ASSERT_THAT(take(request), ElementsAre("c1#1", "e1#1"));
    request = verdicts(kAccept);
    // The offsets 0 to 3 include one without a lock, so only the first is settled.
    request.mutable_items(0)->set_following(3);
    request.mutable_items(1)->set_following(1);
    EXPECT_THAT(ask(QueueRequest::SETTLE, request).outcomes(), ElementsAre(QueueReply::DONE, QueueReply::RUN_DONE));
    EXPECT_EQ(describe().queue().locked(), 2);
    for (const auto& [following, refusal] : {std::pair{4u, "receipt 6 repeats"}, {UINT32_MAX, "at most 2,000"}}) {
        request.mutable_items(0)->set_following(following);
        EXPECT_THAT(call_controller(to_call(request, QueueRequest::SETTLE)).error().detail(), HasSubstr(refusal));
    }
}

TEST_F(WorkerCalls, GiveEachRecordOfARunItsOwnReceiptAndOutcome) {
    begin({{"millrace.share.order", "none"}, {"millrace.share.retry.ms", "0"}});
    Values values;
    for (int offset = 0; offset < 120; ++offset) values.push_back(std::to_string(offset));
    produce(*client_, "t", batch_of(values));
    with_queue([&](Queue& queue) -> Task<void> {
        std::vector<Queue::Settlement> all;
        const auto records =
            co_await result_of<std::vector<QueueRecord>>([&](auto done) { queue.take_async(120, 5s, done); });
        for (const QueueRecord& record : records.value()) {
            EXPECT_EQ(record.offset, std::ssize(all));
            EXPECT_EQ(as_text(record.event.payload), values.at(all.size()));
            EXPECT_THAT(record.receipt, HasSubstr("1:t:0:" + values.at(all.size()) + ":"));
            all.push_back({record.receipt});
        }
        const auto settle = [&queue](const std::vector<Queue::Settlement>& some) {
            return result_of<std::vector<Queue::Outcome>>([&](auto done) { queue.settle_async(some, 5s, done); });
        };
        std::vector<Queue::Outcome> expected(120, Queue::Outcome::kDone);
        all.at(10).verdict = all.at(11).verdict = Queue::Verdict::kRelease;
        for (const std::size_t early : {0u, 100u}) {
            const std::vector<Queue::Settlement> one{all.at(early)};
            EXPECT_THAT((co_await settle(one)).value(), ElementsAre(Queue::Outcome::kDone));
            expected[early] = Queue::Outcome::kLost;
        }
        EXPECT_EQ((co_await settle(all)).value(), expected);
    });
    produce(*client_, "t", batch_of({"n1"}));
    EXPECT_THAT(take(), ::testing::IsSupersetOf({"10#2", "11#2"}));
    EXPECT_EQ(describe().lag(), 3);
}

TEST_F(WorkerCalls, CompleteAfterTheirQueueIsGone) {
    begin();
    std::optional<Result<std::vector<QueueRecord>>> taken;
    std::optional<Result<std::vector<Queue::Outcome>>> settled;
    StreamClient worker{world_, client_node_};
    const auto start = [&](std::function<void(Queue&)> call) {
        worker
            .run([&](client::ClientCore& core) -> Task<Result<void>> {
                call(*client::make_queue(core, {"kafka", "g"}));
                co_return ok();
            })
            .value();
    };
    start([&](Queue& queue) { queue.take_async(1, 1min, [&](auto result) { taken = std::move(result); }); });
    world_.run_for(5s);
    EXPECT_FALSE(taken);
    write({"a1"});
    ASSERT_TRUE(world_.run_until([&] { return taken.has_value(); }, 1s));
    const auto settle = [&](const std::string& receipt) {
        start([&](Queue& queue) {
            queue.settle_async({{receipt}}, 5s, [&](auto result) { settled = std::move(result); });
        });
        EXPECT_TRUE(world_.run_until([&] { return settled.has_value(); }, 10s));
        return std::exchange(settled, std::nullopt).value();
    };
    EXPECT_EQ(settle("damaged").error().code(), ErrorCode::kInvalidArgument);
    EXPECT_THAT(settle(taken->value().at(0).receipt).value(), ElementsAre(Queue::Outcome::kDone));
    EXPECT_EQ(describe().lag(), 0);

    // An interruption ends a take that waits.
    taken.reset();
    start([&](Queue& queue) {
        queue.take_async(1, 1min, [&](auto result) { taken = std::move(result); });
        queue.interrupt();
    });
    ASSERT_TRUE(world_.run_until([&] { return taken.has_value(); }, 1500ms));
    EXPECT_THAT(taken->value(), IsEmpty());
}

TEST_F(WorkerCalls, WakeAWorkerAndTakeFromEachPartitionInTurn) {
    begin({{"millrace.share.order", "none"}}, 12);
    for (std::int32_t partition = 0; partition < 12; ++partition) {
        QueueRequest request;
        request.set_wait_ms(1000);
        std::optional<MonotonicTime> woken;
        world_.run_for(partition == 6 ? 100s : 1100ms);
        world_.spawn([&]() -> Task<void> {
            (void)co_await controller_call(to_call(request, QueueRequest::WAIT));
            woken = world_.now();
        });
        world_.run_for(200ms);
        EXPECT_FALSE(woken);
        write({"a1"}, partition);
        ASSERT_TRUE(world_.run_until([&] { return woken.has_value(); }, 300ms));
        EXPECT_THAT(take(), ElementsAre("a1#1"));
        ask(QueueRequest::SETTLE, verdicts(kAccept));
    }
    for (std::int32_t partition = 0; partition < 12; ++partition)
        produce(*client_, "t", batch_of(Values(1000, "b1")), partition);
    std::set<std::int32_t> served;
    for (int turn = 0; turn < 60; ++turn) {
        ASSERT_EQ(take().size(), 10u);
        served.insert(taken_.records(0).partition());
    }
    EXPECT_EQ(served.size(), 12u);
}

TEST_F(WorkerCalls, CostNoMoreOnManyPartitions) {
    const std::uint64_t few = cost_of_a_record(40);
    EXPECT_GE(few, 40u);
    EXPECT_LE(cost_of_a_record(4000), 2 * few);
}

TEST_F(WorkerCalls, MoveOnWhenTheMapNamesAnotherOwner) {
    begin();
    write({"a1"});
    QueueRequest request;
    request.set_holder(5);
    // This stands for a take whose owner has frozen before its reply.
    EXPECT_THAT(take(request), ElementsAre("a1#1"));
    const std::function<void()> calls[] = {
        [&] { EXPECT_EQ(describe().queue().locked(), 1); },
        [&] { EXPECT_THAT(ask(QueueRequest::SETTLE, verdicts(kRenew)).outcomes(), ElementsAre(QueueReply::UNKNOWN)); },
        [&] { EXPECT_THAT(take(request), IsEmpty()); }};
    for (const auto& one : calls) {
        owner_ = 8;
        const MonotonicTime began = world_.now();
        world_.clock().schedule(began + 2s, world_.executor(), [this] { owner_ = 7; });
        one();
        EXPECT_GE(world_.now(), began + 2s);
        EXPECT_LT(world_.now(), began + 2500ms);
    }
    world_.run_for(1s);
    EXPECT_THAT(take(), ElementsAre("a1#1"));
}

TEST_F(WorkerCalls, RefuseAResetAndADeletionWhileALockHolds) {
    begin({}, 4);
    write({"a1", "a2"}, 3);
    EXPECT_THAT(take(), ElementsAre("a1#1"));
    for (const GroupCall::Action action : {GroupCall::RESET, GroupCall::DELETE})
        EXPECT_THAT(administer(action).error().detail(), HasSubstr("workers hold 1 record"));
    EXPECT_EQ(call<DeleteGroupsResponse>(*client_, DeleteGroupsRequest{{"g"}}).results.at(0).error_code,
              Code::kNonEmptyGroup);
    EXPECT_EQ(call<DeleteShareGroupOffsetsResponse>(*client_, DeleteShareGroupOffsetsRequest{"g", {{"t"}}}).error_code,
              Code::kNonEmptyGroup);
    EXPECT_EQ(call<AlterShareGroupOffsetsResponse>(*client_, AlterShareGroupOffsetsRequest{"g", {{"t", {{3, 0}}}}})
                  .error_code,
              Code::kNonEmptyGroup);
    // A refusal leaves the queues at work.
    EXPECT_THAT(take(verdicts(kAccept)), ElementsAre("a2#1"));

    // A restart hides no lock.
    node_.crash();
    stop();
    start();
    EXPECT_FALSE(administer(GroupCall::RESET));
    EXPECT_TRUE(administer(GroupCall::RESET, true));
    EXPECT_THAT(take(verdicts(kAccept)), ElementsAre("a1#1"));
    ask(QueueRequest::SETTLE, verdicts(kAccept));
    EXPECT_TRUE(administer(GroupCall::RESET));
    EXPECT_THAT(take(), ElementsAre("a1#1"));
    world_.run_for(31s);
    EXPECT_TRUE(administer(GroupCall::DELETE));
}

TEST_F(WorkerCalls, GetNoLockBetweenAResetsCheckAndItsEffect) {
    begin();
    write({"a1"});
    for (int delay = 0; delay < 20; ++delay) {
        std::optional<bool> is_reset;
        world_.spawn([&]() -> Task<void> { is_reset = (co_await controller_call(group_call(GroupCall::RESET))).ok(); });
        world_.run_for(delay * delay * 50us);
        const bool has_record = !take().empty();
        ASSERT_TRUE(world_.run_until([&] { return is_reset.has_value(); }, 1min));
        if (has_record)
            EXPECT_THAT(ask(QueueRequest::SETTLE, verdicts(kRelease)).outcomes(), ElementsAre(QueueReply::DONE));
        ASSERT_TRUE(administer(GroupCall::RESET));
    }
}

TEST_F(WorkerCalls, ReadATopicThatIsCreatedAgain) {
    begin({{"share.auto.offset.reset", "latest"}});
    for (const std::string value : {"a1", "b1"}) {
        EXPECT_THAT(take(), IsEmpty());
        ASSERT_EQ(call<DeleteTopicsResponse>(*client_, delete_topic()).responses.at(0).error_code, Code::kNone);
        world_.run_for(1min);
        EXPECT_THAT(describe().topics(), IsEmpty());
        ASSERT_EQ(create(*client_, "t", 2).error_code, Code::kNone);
        write({value}, 1);
        EXPECT_EQ(describe().lag(), 1);
        EXPECT_EQ(administer(GroupCall::LIST).value().groups(0).lag(), 1);
        ShareGroupHeartbeatRequest join{.group_id = "g", .member_id = value};
        join.subscribed_topic_names = {{"t"}};
        EXPECT_EQ(call<ShareGroupHeartbeatResponse>(*client_, join).error_code, Code::kNone);
        world_.run_for(1min);
        EXPECT_THAT(take(), ElementsAre(value + "#1"));
        ask(QueueRequest::SETTLE, verdicts(kAccept));
    }
    EXPECT_TRUE(administer(GroupCall::RESET));
    world_.run_for(1min);
    EXPECT_EQ(describe().topics_size(), 1);
    EXPECT_THAT(take(), ElementsAre("b1#1"));
}

TEST_F(WorkerCalls, RetryDeadRecordsOnce) {
    begin({{"share.delivery.count.limit", "1"}}, 2);
    write({"a1", "a2"}, 1);
    EXPECT_THAT(take(), ElementsAre("a1#1"));
    const std::string frame = taken_.records(0).frame();
    EXPECT_THAT(take(verdicts(kRelease)), ElementsAre("a2#1"));
    EXPECT_THAT(take(verdicts(kAccept)), IsEmpty());
    EXPECT_EQ(describe().queue().unreported(), 1);
    ask(QueueRequest::REPORT);
    EXPECT_EQ(describe().queue().unreported(), 0);
    EXPECT_EQ(administer(GroupCall::RETRY).value().retried(), 1);
    EXPECT_EQ(administer(GroupCall::RETRY).value().retried(), 0);
    ASSERT_THAT(take(), ElementsAre("a1#1"));
    EXPECT_EQ(taken_.records(0).frame(), frame);
    EXPECT_THAT(take(verdicts(kAccept)), IsEmpty());
    EXPECT_EQ(describe().lag(), 0);
}

}  // namespace
}  // namespace millrace::kafka::testing
