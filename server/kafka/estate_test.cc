// SPDX-License-Identifier: Apache-2.0
//
// Goal: what a change, a record or a lag costs does not grow with the topics, partitions and clients around it.
// Method: count requests and bytes at a size and at ten times that size.
#include <map>

#include "proto/controller/methods.h"
#include "proto/records/kafka_groups.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "server/kafka/testing/rig/port_fixture.h"
#include "server/topics/topic_cache.h"

namespace millrace::kafka::testing {
namespace {

class KafkaEstate : public PortTest {
protected:
    using Counts = std::map<std::int32_t, std::size_t>;

    KafkaEstate() {
        options_.memory_bytes = 32 << 20;
        restart();
    }
    void restart() {
        stop();
        start();
        client_ = &connect();
    }
    void create_up_to(int topics, std::int32_t partitions) {
        for (; topics_ < topics; ++topics_)
            ASSERT_EQ(create(*client_, "t" + std::to_string(topics_), partitions).error_code, Code::kNone);
    }
    void remove(const std::string& topic) {
        ASSERT_EQ(call<DeleteTopicsResponse>(*client_, DeleteTopicsRequest{{topic}}).responses.at(0).error_code,
                  Code::kNone);
    }
    // Lets so many clients ask for all topics at once, and returns the reads of the metadata store.
    std::uint64_t reads_of_lists(std::size_t count, int expected_topics) {
        while (crowd_.size() < count) crowd_.push_back(&connect());
        const std::uint64_t before = metadata_.gets();
        for (Client* const one : crowd_) one->send(MetadataRequest{std::nullopt});
        for (Client* const one : crowd_) EXPECT_EQ(std::ssize(receive<MetadataResponse>(*one).topics), expected_topics);
        return metadata_.gets() - before;
    }

    static FetchRequest fetch_of(const std::string& topic, std::int32_t partitions, std::int32_t epoch) {
        FetchRequest request = fetch_request(topic, 0, 0);
        request.session_epoch = epoch;
        for (std::int32_t i = 1; i < partitions; ++i)
            request.topics[0].partitions.push_back({.partition = i, .partition_max_bytes = 1 << 20});
        return request;
    }
    void open_session(const std::string& topic, std::int32_t partitions) {
        const auto reply = call<FetchResponse>(*client_, fetch_of(topic, partitions, 0));
        EXPECT_EQ(std::ssize(counts_of(reply)), partitions);
        EXPECT_NE(session_ = reply.session_id, 0);
        epoch_ = 0;
    }
    FetchRequest in_session(FetchRequest request = {.min_bytes = 1}) {
        request.session_id = session_;
        request.session_epoch = ++epoch_;
        return request;
    }
    // The records of each partition that the reply names.
    static Counts counts_of(const FetchResponse& reply) {
        EXPECT_EQ(reply.error_code, Code::kNone);
        Counts counts;
        for (const auto& topic : reply.responses) {
            for (const auto& one : topic.partitions) {
                EXPECT_EQ(one.error_code, Code::kNone);
                counts[one.partition_index] = records_of(one)->size();
            }
        }
        return counts;
    }
    Counts next(FetchRequest request = {.min_bytes = 1}) {
        return counts_of(call<FetchResponse>(*client_, in_session(std::move(request))));
    }
    void put(std::int32_t partition, std::size_t bytes = 100, const std::string& topic = "t0") {
        ASSERT_EQ(produce(connect(), topic, batch_of({std::string(bytes, 'v')}), partition).error_code, Code::kNone);
    }
    void cool_down() {
        for (std::uint32_t number = 0; number < kContainers; ++number) store().shorten_log(ContainerId{number});
        world_.run_for(10s);
        restart();
    }

    Client* client_ = nullptr;
    std::vector<Client*> crowd_;
    int topics_ = 0;
    std::int32_t session_ = 0;
    std::int32_t epoch_ = 0;
};

TEST_P(KafkaEstate, AChangeCostsTheSameAmongAnyNumberOfTopicsAndClients) {
    for (const int size : {8, 80}) {
        const auto clients = static_cast<std::size_t>(size / 2);
        create_up_to(size, 5);
        EXPECT_LT(reads_of_lists(clients, size), size + 5u);
        create(*client_, "new_one");
        EXPECT_LT(reads_of_lists(clients, size + 1), 5u);
        remove("new_one");
        EXPECT_LT(reads_of_lists(clients, size), 5u);
    }
    // The bytes that clients share follow a topic's growth.
    const CreatePartitionsRequest more{{{"t0", 7}}};
    ASSERT_EQ(call<CreatePartitionsResponse>(*client_, more).results.at(0).error_code, Code::kNone);
    for (const Version version : {Version{1}, kNewest})
        EXPECT_EQ(
            call<MetadataResponse>(*client_, MetadataRequest{std::nullopt}, version).topics.at(0).partitions.size(),
            7u);
}

TEST_P(KafkaEstate, ReadsAllTopicsOnceAfterAChangeWithoutAName) {
    create_up_to(20, 1);
    reads_of_lists(10, 20);
    // An older version writes this.
    ASSERT_TRUE(world_.run([this] { return metadata_.set("/controller/topics", "", metadata::kAnyVersion); }).ok());
    remove("t3");
    EXPECT_NEAR(static_cast<double>(reads_of_lists(10, 19)), 21, 2);
    EXPECT_EQ(look_up(*client_, "t3").error_code, Code::kUnknownTopicOrPartition);
}

TEST_P(KafkaEstate, ARefusalIsNotMuchLargerThanItsRequest) {
    DescribeProducersRequest request{{{std::string(240, 'x')}}};
    auto& indexes = request.topics[0].partition_indexes;
    for (const std::size_t size : {500u, 5000u}) {
        while (indexes.size() < size) indexes.push_back(static_cast<std::int32_t>(indexes.size()));
        const auto reply = call<DescribeProducersResponse>(*client_, request);
        EXPECT_EQ(reply.topics.at(0).partitions.at(size - 1).error_code, Code::kUnknownTopicOrPartition);
        EXPECT_THAT(reply.topics[0].partitions[0].error_message.value_or(""), ::testing::HasSubstr("no topic"));
        EXPECT_LT(encode_response(reply, 0, 0).size, 10 * size + 2000);
    }
    indexes.resize(300'000);
    client_->send(request);
    EXPECT_TRUE(ends(*client_));
}

TEST_P(KafkaEstate, ARecordCostsASessionTheSameAmongAnyNumberOfPartitions) {
    for (const std::int32_t size : {20, 200}) {
        const std::string topic = "t" + std::to_string(size);
        create(*client_, topic, size);
        open_session(topic, size);
        for (std::int64_t offset = 0; offset < 2; ++offset) {
            const FetchRequest request = in_session(fetch_request(topic, 7, offset, 50'000));
            client_->send(request);
            world_.run_for(10s);
            const MonotonicTime began = world_.now();
            put(7, 100, topic);
            const auto reply = receive<FetchResponse>(*client_);
            EXPECT_LT(world_.now() - began, 1s);
            EXPECT_EQ(counts_of(reply), (Counts{{7, 1}}));
            EXPECT_LT(encode_request(request, 12, 0).size + encode_response(reply, 12, 0).size, 400u);
        }
    }
}

TEST_P(KafkaEstate, ARecordEndsTheWaitsForItsPartitionAndNoOthers) {
    create_up_to(1, 130);
    const std::vector<std::int32_t> partitions{0, 1, 32, 63, 64, 65, 129};
    for (const std::int32_t partition : partitions)
        crowd_.emplace_back(&connect())->send(fetch_request("t0", partition, 0, 60'000));
    for (std::size_t i = 0; i < partitions.size(); ++i) {
        world_.run_for(7s);
        const MonotonicTime began = world_.now();
        put(partitions[i]);
        EXPECT_EQ(counts_of(receive<FetchResponse>(*crowd_[i])), (Counts{{partitions[i], 1}}));
        EXPECT_LT(world_.now() - began, 1s);
    }
}

TEST_P(KafkaEstate, ASessionRepeatsRecordsAndErrorsUntilTheClientMovesOn) {
    create_up_to(1, 4);
    open_session("t0", 3);
    EXPECT_EQ(next(), Counts{});
    put(1);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(next(), (Counts{{1, 1}}));
    EXPECT_EQ(next({.forgotten_topics_data = {{"t0", {1}}, {"other", {0}}}}), Counts{});
    EXPECT_EQ(next(fetch_request("t0", 3, 0)), (Counts{{3, 0}}));
    serve_containers(false);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(fetch(*client_, in_session()).error_code, Code::kNotLeaderOrFollower);
    serve_containers(true);
    put(2);
    EXPECT_EQ(next(), (Counts{{0, 0}, {2, 1}, {3, 0}}));
    remove("t0");
    FetchRequest request = in_session();
    EXPECT_EQ(fetch(*client_, request).error_code, Code::kUnknownTopicOrPartition);

    EXPECT_EQ(call<FetchResponse>(*client_, request).error_code, Code::kInvalidFetchSessionEpoch);
    // A proxy may send each request on another connection.
    for (int i = 0; i < 3; ++i) EXPECT_EQ(fetch(connect(), in_session()).error_code, Code::kUnknownTopicOrPartition);
    request.session_epoch = -1;
    EXPECT_EQ(call<FetchResponse>(*client_, request).session_id, 0);
    EXPECT_EQ(call<FetchResponse>(*client_, in_session()).error_code, Code::kFetchSessionIdNotFound);
    // This one exceeds the memory for sessions.
    const auto reply = call<FetchResponse>(*client_, fetch_of("t0", 30'000, 0));
    EXPECT_EQ(reply.session_id, 0);
    EXPECT_EQ(reply.responses.at(0).partitions.size(), 30'000u);
}

TEST_P(KafkaEstate, ASessionGivesEachPartitionItsTurn) {
    create_up_to(1, 8);
    open_session("t0", 8);
    for (std::int32_t partition = 0; partition < 8; ++partition) put(partition);
    Counts sums;
    for (int turn = 0; turn < 8; ++turn) {
        for (const auto& [partition, count] : next({.max_bytes = 10})) sums[partition] += count;
    }
    EXPECT_THAT(sums, ::testing::AllOf(::testing::SizeIs(8), ::testing::Each(::testing::Pair(::testing::_, 1))));
}

TEST_P(KafkaEstate, AFetchDoesNotWaitForTheMemoryOfItsOtherLoops) {
    create(*client_, "t0", 4, {{"max.message.bytes", "3000000"}});
    for (std::int32_t partition = 0; partition < 4; ++partition) put(partition, 2'200'000);
    const MonotonicTime began = world_.now();
    EXPECT_THAT(counts_of(call<FetchResponse>(*client_, fetch_of("t0", 4, -1))),
                ::testing::Contains(::testing::Pair(::testing::_, 1)));
    EXPECT_LT(world_.now() - began, 900ms);
}

TEST_P(KafkaEstate, IdleConsumersDelayNoProducer) {
    create_up_to(2, 1);
    FetchRequest idle = fetch_request("t0", 0, 0, 500);
    idle.topics[0].partitions.resize(2000, idle.topics[0].partitions[0]);
    ProduceRequest large = produce_request("t1", 0, batch_of({"v"}));
    large.topic_data[0].partition_data.resize(400, large.topic_data[0].partition_data[0]);
    while (crowd_.size() < 30) crowd_.push_back(&connect());
    for (Client* const one : crowd_) one->send(idle);
    world_.run_for(100ms);
    const MonotonicTime began = world_.now();
    client_->send(large);
    EXPECT_EQ(acknowledgement(*client_).error_code, Code::kNone);
    EXPECT_LT(world_.now() - began, 200ms);
    for (Client* const one : crowd_) EXPECT_EQ(counts_of(receive<FetchResponse>(*one)), (Counts{{0, 0}}));
}

TEST_P(KafkaEstate, ColdPartitionsNeitherDelayAFreshOneNorStarve) {
    for (const std::chrono::milliseconds pause : {100ms, 60'000ms}) {
        const std::string topic = "t" + std::to_string(pause.count());
        create(*client_, topic, 8);
        // A Fetch from the middle of a partition needs a lookup first.
        for (std::int32_t partition = 0; partition < 4; ++partition) put(partition, 20'000, topic);
        for (std::int32_t partition = 0; partition < 7; ++partition) put(partition, 20'000, topic);
        cool_down();
        put(7, 100, topic);
        FetchRequest request = fetch_of(topic, 8, -1);
        for (auto& one : request.topics[0].partitions) one.fetch_offset = one.partition < 4 ? 1 : 0;
        fetch(*client_, fetch_request(topic, 7, 0));
        world_.run_for(pause);
        node_.disk().stall(3s);
        const MonotonicTime began = world_.now();
        Counts counts = counts_of(call<FetchResponse>(*client_, request));
        EXPECT_LT(world_.now() - began, 200ms);
        EXPECT_EQ(counts[7], 1u);
        EXPECT_EQ(counts[0], 0u);
        world_.run_for(3s);
        // Each reply has the fresh record again, so none needs to wait.
        std::size_t cold = 0;
        for (int turn = 0; turn < 20 && cold < 7; ++turn) {
            world_.run_for(pause);
            for (const auto& [partition, count] : counts_of(call<FetchResponse>(*client_, request))) {
                if (partition == 7) continue;
                cold += count;
                request.topics[0].partitions[static_cast<std::size_t>(partition)].fetch_offset +=
                    static_cast<std::int64_t>(count);
            }
        }
        EXPECT_EQ(cold, 7u) << pause.count();
    }
}

TEST_P(KafkaEstate, ARecordOnAnyLoopEndsTheWaitForAColdPartition) {
    create_up_to(1, 4);
    put(0, 20'000);
    cool_down();
    world_.run_for(10s);
    // Only the read of the first partition stalls.
    node_.disk().faults().stall_max = 10min;
    node_.disk().faults().stall_one_in = 1;
    FetchRequest request = fetch_of("t0", 4, -1);
    for (std::int32_t partition = 1; partition < 4; ++partition) {
        client_->send(request);
        world_.run_for(100ms);
        node_.disk().faults().stall_one_in = 0;
        const MonotonicTime began = world_.now();
        put(partition);
        Counts counts = counts_of(receive<FetchResponse>(*client_));
        EXPECT_LT(world_.now() - began, 200ms);
        EXPECT_EQ(counts[partition], 1u);
        EXPECT_EQ(counts[0], 0u);
        request.topics[0].partitions[static_cast<std::size_t>(partition)].fetch_offset = 1;
    }
    world_.run_for(10min);
}

TEST_P(KafkaEstate, TheLagNeedsNoRequestForEachTopic) {
    for (const int size : {3, 30}) {
        while (topics_ < size) {
            const std::string name = "t" + std::to_string(topics_);
            create_up_to(topics_ + 1, 2);
            put(1, 1, name);
            const OffsetCommitRequest commit{.group_id = name, .topics = {{name, {{0, 0}, {1, 0}}}}};
            ASSERT_EQ(call<OffsetCommitResponse>(*client_, commit).topics.at(0).partitions.at(1).error_code,
                      Code::kNone);
        }
        const std::uint64_t before = metadata_.gets();
        records::KafkaGroups reply;
        ASSERT_TRUE(reply.ParseFromString(
            call_controller({std::string{proto::kKafkaGroupsMethod}, "", {}, "10.0.0.1:1"}).value()));
        EXPECT_LT(metadata_.gets() - before, 3u);
        EXPECT_EQ(reply.groups_size(), size);
        for (const records::KafkaGroup& group : reply.groups()) EXPECT_TRUE(group.lag() == 1 && !group.lag_unknown());
    }
}

TEST_P(KafkaEstate, FetchedBytesCountAsLoad) {
    create_up_to(1, 1);
    put(0, 102'400);
    std::uint64_t kib = 0;
    const auto add = [&kib](std::string_view, const container::SegmentLoad& load) { kib += load.read_kib; };
    world_.run([&] { return store().take_load(false, add); });
    for (int i = 0; i < 3; ++i) read_all(*client_, "t0");
    world_.run([&] { return store().take_load(false, add); });
    EXPECT_EQ(kib, 300u);
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaEstate, ::testing::Values(1, 3));

// Only with one loop can the limit on unsent bytes be smaller than a reply.
class KafkaCrowd : public ::testing::Test, protected PortRig {
protected:
    KafkaCrowd() : PortRig{1, 1} {}
};

TEST_F(KafkaCrowd, ListsReserveTheirEncodedSizeAndOutwaitASlowReader) {
    // Ten encoded lists fit into the replies' part of this memory.
    constexpr std::int32_t kPartitions = 1000;
    options_.memory_bytes = 32 << 20;
    store_options_.unsent_bytes_max = 1000;
    store_options_.stall_limit = 10min;
    // A request asks for the cluster's map once it has its memory.
    const auto admitted = std::make_shared<int>();
    options_.cluster = [admitted, map = options_.cluster()] {
        ++*admitted;
        return map;
    };
    start();
    std::vector<Client*> crowd;
    while (crowd.size() < 16) crowd.push_back(&connect());
    for (const char* topic : {"a", "b", "c"}) ASSERT_EQ(create(*crowd[0], topic, kPartitions).error_code, Code::kNone);

    // All requests begin before the first reply, which then holds up the others because nobody reads it.
    node_.pause();
    *admitted = 0;
    for (Client* const one : crowd) one->send(MetadataRequest{std::nullopt}, Version{8});
    world_.run_for(100ms);
    node_.resume();
    world_.run_for(2s);
    EXPECT_GE(*admitted, 10);
    EXPECT_LT(*admitted, std::ssize(crowd));

    // librdkafka waits for a minute.
    world_.run_for(90s);
    int answered = 0;
    world_.run([&]() -> Task<void> {
        Gate readers;
        for (Client* const one : crowd) {
            readers.spawn(client_node_.runtime().executor, [&answered, one]() -> Task<void> {
                const auto reply = co_await one->receive<MetadataResponse>();
                answered += reply && std::ssize(reply->topics.at(2).partitions) == kPartitions;
            });
        }
        co_await readers.close();
    });
    EXPECT_EQ(answered, std::ssize(crowd));
}

TEST(KafkaTopicCache, AnswersAsSoonAsTheControllerHasStarted) {
    sim::World world{1};
    bool has_started = false;
    topic_service::Options options;
    options.controller = [&](rpc::Request) -> Task<Result<std::string>> {
        if (!has_started) co_return Error{ErrorCode::kUnavailable, "the controller is starting"};
        co_return std::string{};
    };
    const Runtime runtime = world.add_node("server").runtime();
    topic_service::Control control{runtime, options};
    topic_service::TopicCache cache{runtime, control};
    for (const bool state : {false, true}) {
        has_started = state;
        world.run([&] { return cache.refresh(); });
        EXPECT_EQ(world.run([&] { return cache.list("kafka"); }).ok(), has_started);
    }
    world.run([&] { return cache.close(); });
    world.run([&] { return control.close(); });
}

TEST(KafkaTopicCache, TheFirstListWaitsForASlowControllerButNotForEver) {
    sim::World world{1};
    const Runtime runtime = world.add_node("server").runtime();
    std::chrono::seconds delay = 10 * topic_service::TopicCache::kPageLimit;
    topic_service::Options options;
    options.controller = [&](rpc::Request) -> Task<Result<std::string>> {
        co_await sleep_for(runtime.clock, delay);
        records::Topics page;
        page.add_topics()->set_name("t");
        co_return page.SerializeAsString();
    };
    topic_service::Control control{runtime, options};
    topic_service::TopicCache cache{runtime, control};
    const auto list = [&] { return cache.list("kafka"); };
    const auto hung = world.run(list, 10min);
    EXPECT_TRUE(!hung && hung.error().is(ErrorCode::kTimedOut));
    delay = 4 * topic_service::TopicCache::kPageLimit;
    const auto slow = world.run(list, 10min);
    EXPECT_TRUE(slow && (*slow)->size() == 1);
    world.run([&] { return cache.close(); });
    world.run([&] { return control.close(); }, 10min);
}

}  // namespace
}  // namespace millrace::kafka::testing
