// SPDX-License-Identifier: Apache-2.0
//
// All of Kafka's clients do this alike: find leaders and coordinators, keep a connection to each node, and drop it when
// a reply is late. Thread rule: one task at a time. Lifetime: close() must have completed before destruction.
#pragma once

#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/sim/world.h"
#include "server/kafka/testing/client.h"
#include "tests/endtoend/sim/kafka_checkers.h"

namespace millrace::testing {

// The clients of one simulated topic share this.
struct KafkaScene {
    static constexpr const char* kTopic = "orders";

    sim::World& world;
    const std::vector<std::string> nodes;
    const std::int32_t partitions;
    Violations violations{world.clock()};
    TopicChecker topic{violations, partitions};
    bool is_elastic = false;  // records have keys, and some of the partitions do not exist at first
    bool has_faults = false;  // the clients misbehave too
    bool is_writing = true;
    bool is_over = false;
};

class KafkaCaller {
public:
    using Client = kafka::testing::Client;

    KafkaCaller(KafkaScene& its_scene, sim::Node& its_host, std::string its_name,
                std::string its_topic = KafkaScene::kTopic);

    // Each of these three returns nothing if the connection fails or the time is up, and then forgets all routes.
    Task<Client*> connect(std::string node);
    // `held` is the time for which the server may hold the request.
    template <class Reply>
    Task<std::optional<Reply>> receive(std::string node, std::chrono::nanoseconds held = {}) {
        Client& client = *connections_.at(node);
        const std::shared_ptr<void> alarm = set_alarm(client, held);
        Result<Reply> reply = co_await client.receive<Reply>();
        if (reply) co_return std::move(reply).value();
        if (reply.error().is(ErrorCode::kBadRequest)) complain(node + " sent nonsense: " + reply.error().detail());
        co_await drop(node);
        co_return std::nullopt;
    }
    template <class Reply, class Message>
    Task<std::optional<Reply>> call(std::string node, Message request, std::chrono::nanoseconds held = {}) {
        Client* const client = co_await connect(node);
        if (client == nullptr) co_return std::nullopt;
        client->send(request);
        co_return co_await receive<Reply>(node, held);
    }
    Task<void> drop(std::string node);
    Task<void> close();

    // These two ask a random node after a pause, unless they know the answer. Empty: try again.
    Task<std::string> find_leader(std::int32_t partition);
    Task<std::string> find_coordinator(std::string key, kafka::KeyType type = kafka::KeyType::kGroup);
    bool leads(const std::string& node, std::int32_t partition) const;

    // Whether the code means success. A transient one clears the routes. Any other would end a real client, so it is a
    // violation.
    bool accepts(kafka::Call call, kafka::Code code, std::initializer_list<kafka::Code> transient);
    void complain(const std::string& what) { scene.violations.add(name, what); }
    Task<void> pause(std::uint64_t least_ms, std::uint64_t most_ms);
    std::int32_t any_partition() { return static_cast<std::int32_t>(random.between(0, scene.partitions)); }
    const std::string& any_node() { return scene.nodes[random.between(0, scene.nodes.size())]; }

    KafkaScene& scene;
    sim::Node& host;
    const std::string name;
    const std::string topic;  // of its leaders
    SeededRandom random;

private:
    // Breaks the connection when the time is up, unless the result has been released.
    std::shared_ptr<void> set_alarm(Client& client, std::chrono::nanoseconds held);
    void forget_routes();

    const Runtime runtime_;
    const std::chrono::milliseconds patience_;
    std::map<std::string, std::unique_ptr<Client>> connections_;
    std::map<std::int32_t, std::string> leaders_;
    std::string coordinator_;  // a caller has one group or transactional id
};

}  // namespace millrace::testing
