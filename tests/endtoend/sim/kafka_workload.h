// SPDX-License-Identifier: Apache-2.0
//
// One topic on the nodes of a cluster, by seed, with Kafka's clients and Millrace's own.
//
// 1. Two groups form. The members of one stay, and those of the other come and go.
// 2. Faults strike. Producers and a stream writer write; the groups, a consumer and a stream reader read; half of the
//    seeds delete records; and one more client for each node keeps asking it for offsets.
// 3. The faults end. All records must be acknowledged, read and committed in time.
// 4. All nodes lose power. New readers of both kinds must find the same records, and the groups their commits.
// Thread rule: the world's thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "client/client_core.h"
#include "client/reader/reader_core.h"
#include "client/writer/writer_core.h"
#include "tests/endtoend/sim/kafka_clients.h"
#include "tests/endtoend/sim/node_faults.h"

namespace millrace::testing {

class KafkaWorkload {
public:
    explicit KafkaWorkload(std::uint64_t seed);
    ~KafkaWorkload();

    // Returns a description of the violations, or an empty string.
    std::string run();

    std::uint64_t digest() const { return world_.digest(); }
    bool disks_fail() const;

private:
    // Each step returns false after a violation.
    bool set_up();
    bool make_trouble();
    bool settle();
    bool read_again();
    void heal();
    bool wait(const std::string& what, std::chrono::nanoseconds limit, UniqueFunction<bool()> done);

    Task<Result<void>> make_topic();
    // Starts a client on one of the machines that have faults, or on `host`.
    void start(const std::string& name, std::function<Task<void>(KafkaCaller&)> client, sim::Node* host = nullptr);
    void start_group(const std::string& id, std::chrono::milliseconds session, bool churns);
    Positions& start_consumer(const std::string& name, Positions from);
    Positions& start_stream_reader(const std::string& name, Positions from);
    Task<void> write_events(KafkaCaller& caller);
    Task<Result<void>> read_events(KafkaCaller& caller, Positions& positions);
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
    std::deque<KafkaGroup> groups_;
    std::deque<Positions> positions_;
    std::vector<const Positions*> followers_;  // they read every record
    std::size_t clients_ = 0;                  // that still run
    std::size_t writers_ = 0;                  // likewise
};

}  // namespace millrace::testing
