// SPDX-License-Identifier: Apache-2.0
//
// The workloads for Kafka's clients share this: a cluster and its faults as the seed draws them, and the clients'
// machines. Thread rule: the world's thread. Lifetime: a workload calls stop() before its own members go.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "client/client_core.h"
#include "client/transaction/transaction_core.h"
#include "client/writer/writer_core.h"
#include "millrace/event_reader.h"
#include "tests/endtoend/sim/kafka_clients.h"
#include "tests/endtoend/sim/node_faults.h"

namespace millrace::testing {

class KafkaStage {
public:
    std::uint64_t digest() const { return world_.digest(); }
    bool disks_fail() const;

protected:
    using TakeEvent = std::function<void(const Position& start, const Event& event)>;

    static inline const StreamName kTopicStream{"kafka", KafkaScene::kTopic};
    // After the faults, the cluster must serve within the first time. The clients then have the second for each step,
    // which covers a few requests to a dead node and a rebalance.
    static constexpr std::chrono::seconds kServeWithin{40};
    static constexpr std::chrono::seconds kClientsWithin{120};

    explicit KafkaStage(std::uint64_t seed);
    void stop();

    // The steps with a result return false after a violation.
    bool start_cluster(std::function<Task<Result<void>>()> make_topics);
    void begin_faults();
    bool endure_faults();
    // Also waits for the writers.
    bool end_faults();
    bool cut_all_power();
    bool wait(const std::string& what, std::chrono::nanoseconds limit, UniqueFunction<bool()> done);

    // Starts a client on one of the machines that have faults, or on `host`.
    void start(const std::string& name, std::function<Task<void>(KafkaCaller&)> client, sim::Node* host = nullptr);
    Positions& start_consumer(const std::string& name, Positions from);
    void start_reader(const std::string& name, StreamName stream, TakeEvent take);
    Task<void> write_events(KafkaCaller& caller);
    // Returns once the outcome is known, and closes the transaction.
    Task<bool> commit_or_abort(KafkaCaller& caller, client::TransactionCore& transaction);
    // Returns an answer of each partition's leader.
    Positions offsets(std::int64_t which);

    sim::World world_;
    SeededRandom random_{world_.fork_seed()};
    const std::chrono::milliseconds trouble_time_;
    const sim::FaultPlan plan_;
    // NodeFaults cuts nodes off from the first machine only, and no fault concerns the third.
    sim::Node& client_host_ = world_.add_node("client");
    sim::Node& second_host_ = world_.add_node("second");
    sim::Node& calm_host_ = world_.add_node("calm");
    SimNodes nodes_;
    KafkaScene scene_;
    NetworkWithReplyFaults network_;
    sim::SimRpc rpc_{world_, client_host_, nodes_.shared_rpc_faults()};
    client::ClientCore client_;
    std::shared_ptr<client::WriterCore> writer_;
    std::optional<sim::FaultInjector> injector_;
    NodeFaults node_faults_{world_, nodes_};
    std::deque<Positions> positions_;
    bool allows_truncation_ = false;  // stream readers go on after that error
    std::size_t clients_ = 0;         // that still run
    std::size_t writers_ = 0;         // likewise

private:
    void heal();
    Task<Result<void>> read_events(StreamName stream, TakeEvent take);
};

}  // namespace millrace::testing
