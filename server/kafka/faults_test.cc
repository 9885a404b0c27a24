// SPDX-License-Identifier: Apache-2.0
//
// Goal: an idempotent producer loses and doubles nothing, and no offset ever names two records.
// Method: producers with five requests in flight and consumers at the tail run while the server loses power, dies,
// stalls and moves its containers. In the end, all that they were told must agree with the stored partitions.
#include <map>

#include "server/kafka/testing/rig/port_fixture.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::testing {
namespace {

class KafkaFaults : public sim::SeededTest, protected PortRig {
protected:
    static constexpr std::int32_t kPartitions = 3;
    static constexpr std::int32_t kProducers = 2 * kPartitions;

    KafkaFaults() : PortRig{1 + seed() % 3, seed()} {}

    static std::string value_of(std::int32_t producer, std::int32_t sequence) {
        return std::to_string(producer) + "/" + std::to_string(sequence);
    }
    void note(std::int32_t partition, std::int64_t offset, const std::string& value) {
        EXPECT_EQ(told_[partition].try_emplace(offset, value).first->second, value) << "at offset " << offset;
    }
    static void expect_transient(Code code) {
        EXPECT_THAT(code,
                    ::testing::AnyOf(Code::kNotLeaderOrFollower, Code::kRequestTimedOut, Code::kKafkaStorageError));
    }

    // Gives `use` one connection after another, until it returns true.
    Task<void> keep_connected(std::function<Task<bool>(Client&)> use) {
        for (bool is_done = false; !is_done;) {
            co_await sleep_for(world_.clock(), 20ms);
            auto client = co_await Client::connect(client_node_.runtime(), {"server", 9092});
            if (!client) continue;
            // A machine that has lost power does not close its connections.
            const Clock::TimerId timeout = world_.clock().schedule(world_.now() + 3s, world_.executor(), [&client] {
                client.value()->connection().shut({ErrorCode::kTimedOut, "the client starts over"});
            });
            is_done = co_await use(**client);
            world_.clock().cancel(timeout);
            co_await client.value()->close();
        }
        --running_;
    }

    Task<bool> produce_from(Client& client, std::int32_t producer, std::int64_t id) {
        std::int32_t& acknowledged = acknowledged_[producer];
        const std::int32_t partition = producer % kPartitions;
        for (std::int32_t sent = acknowledged; !is_healed_ || acknowledged < numbered_[producer];) {
            for (; sent < acknowledged + 5 && (!is_healed_ || sent < numbered_[producer]); ++sent) {
                const BatchHeader header{.producer_id = id, .producer_epoch = 0, .base_sequence = sent};
                client.send(produce_request("t", partition, batch_of({value_of(producer, sent)}, header)));
                numbered_[producer] = std::max(numbered_[producer], sent + 1);
            }
            const auto response = co_await client.receive<ProduceResponse>();
            if (!response) co_return false;
            const auto& answer = response->responses.at(0).partition_responses.at(0);
            if (answer.error_code != Code::kNone) {
                expect_transient(answer.error_code);
                co_return false;
            }
            note(partition, answer.base_offset, value_of(producer, acknowledged++));
            if (acknowledged % 5 == 0) co_await sleep_for(world_.clock(), 40ms);
        }
        co_return true;
    }

    Task<bool> consume(Client& client, std::int32_t partition) {
        std::int64_t& next = consumed_[partition];
        while (!is_healed_) {
            const auto response = co_await client.call<FetchResponse>(fetch_request("t", partition, next, 500));
            if (!response) co_return false;
            const auto& answer = response->responses.at(0).partitions.at(0);
            if (answer.error_code != Code::kNone) {
                expect_transient(answer.error_code);
                co_return false;
            }
            const std::vector<FetchedRecord> records = records_of(answer).value();
            for (const FetchedRecord& record : records) {
                EXPECT_EQ(record.offset, next++);
                note(partition, record.offset, record.value);
            }
        }
        co_return true;
    }

    void strike() {
        Random& random = world_.random();
        const ContainerId container{static_cast<std::uint32_t>(random.next() % kContainers)};
        const auto wait = [&] { world_.run_for(std::chrono::microseconds{random.next() % 200'000}); };
        wait();
        switch (const std::uint64_t fault = random.next() % 5) {
            case 0:
                store().set_paused(container, true);
                wait();
                store().set_paused(container, false);
                break;
            case 1:
                store().serve(container, false);
                wait();
                store().serve(container, true);
                break;
            default:
                // The stall leaves admitted batches without a sync.
                if (random.one_in(2)) node_.disk().stall(300ms);
                wait();
                if (fault == 2) node_.crash();
                if (fault == 3) node_.kill();
                stop();
                start();
        }
    }

    std::map<std::int32_t, std::map<std::int64_t, std::string>> told_;  // by partition and offset
    std::map<std::int32_t, std::int32_t> numbered_;                     // by producer
    std::map<std::int32_t, std::int32_t> acknowledged_;                 // by producer
    std::map<std::int32_t, std::int64_t> consumed_;                     // by partition
    int running_ = kProducers + kPartitions;
    bool is_healed_ = false;
};

TEST_P(KafkaFaults, StoresEachBatchOnceAtTheOffsetThatClientsWereTold) {
    world_.enable_rare();
    world_.network().options().scatter_one_in = 2;
    start();
    Client& admin = connect();
    ASSERT_EQ(create(admin, "t", kPartitions).error_code, Code::kNone);
    for (std::int32_t producer = 0; producer < kProducers; ++producer) {
        const std::int64_t id = call<InitProducerIdResponse>(admin, InitProducerIdRequest{}).producer_id;
        world_.spawn(
            [=, this] { return keep_connected([=, this](Client& c) { return produce_from(c, producer, id); }); });
    }
    for (std::int32_t partition = 0; partition < kPartitions; ++partition)
        world_.spawn([=, this] { return keep_connected([=, this](Client& c) { return consume(c, partition); }); });
    for (int round = 0; round < 8; ++round) strike();
    is_healed_ = true;
    ASSERT_TRUE(world_.run_until([this] { return running_ == 0; }, 2min));

    for (std::int32_t partition = 0; partition < kPartitions; ++partition) {
        const Values stored = read_all(connect(), "t", partition);
        Values told;
        for (const auto& [offset, value] : told_[partition]) {
            EXPECT_EQ(offset, std::ssize(told));
            told.push_back(value);
        }
        EXPECT_EQ(stored, told);
        std::map<std::int32_t, std::int32_t> counts;
        for (const std::string& value : stored) {
            const std::int32_t producer = std::stoi(value);
            EXPECT_EQ(value, value_of(producer, counts[producer]++));
        }
        for (const std::int32_t producer : {partition, partition + kPartitions})
            EXPECT_EQ(counts[producer], numbered_[producer]);
        EXPECT_FALSE(stored.empty());
    }
}

INSTANTIATE_TEST_SUITE_P(Seeds, KafkaFaults, sim::seeds(6), sim::seed_name);

}  // namespace
}  // namespace millrace::kafka::testing
