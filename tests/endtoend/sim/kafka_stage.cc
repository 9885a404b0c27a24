// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_stage.h"

#include <thread>

#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "common/model/routing_hash.h"
#include "tests/endtoend/sim/draws.h"

namespace millrace::testing {

using namespace std::chrono_literals;

namespace {

// Faults must outlast the nodes' sessions to cause failovers.
constexpr int kFaultStretch = 3;

SimNodes::Options with_kafka(SimNodes::Options options) {
    options.serves_kafka = true;
    return options;
}

std::vector<std::string> hosts_of(const SimNodes& nodes) {
    std::vector<std::string> hosts;
    for (const Endpoint& controller : nodes.controllers()) hosts.push_back(controller.host);
    return hosts;
}

}  // namespace

KafkaStage::KafkaStage(std::uint64_t seed)
    : world_{seed},
      trouble_time_{kFaultStretch * random_ms(random_, 3000, 20'000)},
      plan_{draw_plan(random_, std::nullopt, kFaultStretch)},
      nodes_{world_, with_kafka(draw_nodes(random_, seed, false))},
      scene_{world_, hosts_of(nodes_), static_cast<std::int32_t>(random_.between(1, 5))},
      network_{client_host_.runtime().network, client_host_.runtime().clock, random_.next(),
               nodes_.shared_reply_faults()},
      client_{with_network(client_host_.runtime(), network_),
              {client_host_.runtime().executor, std::this_thread::get_id()},
              rpc_,
              nodes_.controllers(),
              {.connect = trouble_time_ + kServeWithin, .retry = 0s}} {}

void KafkaStage::stop() {
    if (scene_.has_faults) heal();
    scene_.is_writing = false;
    scene_.is_over = true;
    if (writer_) world_.run([this] { return writer_->stop(); });
    MR_CHECK(world_.run_until([this] { return clients_ == 0; }, 10min));
    world_.run([this] { return client_.close(); });
    nodes_.stop();
}

bool KafkaStage::disks_fail() const { return plan_fails_disks(plan_); }

bool KafkaStage::wait(const std::string& what, std::chrono::nanoseconds limit, UniqueFunction<bool()> done) {
    if (!world_.run_until([&] { return !scene_.violations.empty() || done(); }, limit)) {
        scene_.violations.add("the workload", "waited in vain for " + what + "; cluster: " + nodes_.describe() +
                                                  "; tasks: " + world_.blocked_tasks());
    }
    return scene_.violations.empty();
}

void KafkaStage::start(const std::string& name, std::function<Task<void>(KafkaCaller&)> client, sim::Node* host) {
    if (host == nullptr) host = random_.one_in(2) ? &client_host_ : &second_host_;
    ++clients_;
    const auto live = [this, name, client = std::move(client), host]() -> Task<void> {
        KafkaCaller caller{scene_, *host, name};
        co_await client(caller);
        co_await caller.close();
        --clients_;
    };
    world_.spawn_on(*host, live, name);
}

Positions& KafkaStage::start_consumer(const std::string& name, Positions from) {
    Positions& positions = positions_.emplace_back(std::move(from));
    start(name, [&positions](KafkaCaller& caller) { return consume(caller, positions); });
    return positions;
}

void KafkaStage::start_reader(const std::string& name, StreamName stream, TakeEvent take) {
    const auto read = [this, stream, take](KafkaCaller& caller) -> Task<void> {
        if (const Result<void> done = co_await read_events(stream, take); !done)
            caller.complain(done.error().to_string());
    };
    start(name, read, &client_host_);
}

Task<Result<void>> KafkaStage::read_events(StreamName stream, TakeEvent take) {
    MR_CO_TRY(const auto reader, co_await client::ReaderCore::open(client_, stream, {}));
    const Position start = reader->start_position();
    client::Consumer consumer{reader->handover(), start, [reader] { reader->resume(); }};
    Result<void> outcome = ok();
    while (outcome && !scene_.is_over) {
        const auto next = consumer.poll();
        if (!next) {
            co_await reader->wait_arrived(client_.runtime.clock.now() + 1s);
        } else if (!*next) {
            if (!allows_truncation_ || !next->error().is(ErrorCode::kTruncated)) outcome = next->error();
        } else if ((*next)->outcome != EventReader::Outcome::kEvent) {
            outcome = Error{ErrorCode::kSealed, "the stream has ended"};
        } else {
            take(start, (*next)->event);
        }
    }
    co_await reader->stop();
    co_return outcome;
}

Task<void> KafkaStage::write_events(KafkaCaller& caller) {
    while (scene_.is_writing) {
        const std::string key = "key" + std::to_string(caller.random.between(0, 8));
        if (!writer_->write(routing_position(key), scene_.topic.next_value(key), {})) break;
        if (caller.random.one_in(3)) co_await caller.pause(0, 1000);
    }
    if (const Result<void> flushed = co_await writer_->flush(writer_->staging().begin_flush()); !flushed)
        caller.complain(flushed.error().to_string());
    --writers_;
}

Task<bool> KafkaStage::commit_or_abort(KafkaCaller& caller, client::TransactionCore& transaction) {
    bool has_committed = (co_await transaction.commit()).ok();
    while (!has_committed && !scene_.is_over) {
        (void)co_await transaction.abort();
        const Result<TransactionStatus> status = co_await transaction.status();
        if (status ? *status == TransactionStatus::kAborted : status.error().is(ErrorCode::kNotFound)) break;
        has_committed = status && *status == TransactionStatus::kCommitted;
        co_await caller.pause(100, 500);
    }
    co_await transaction.close();
    co_return has_committed;
}

Positions KafkaStage::offsets(std::int64_t which) {
    const auto found = std::make_shared<Positions>();
    start("the last asker", [this, found, which](KafkaCaller& caller) -> Task<void> {
        while (std::ssize(*found) < scene_.partitions && !scene_.is_over) {
            const auto partition = static_cast<std::int32_t>(found->size());
            const std::string node = co_await caller.find_leader(partition);
            if (node.empty()) continue;
            if (const auto offset = co_await list_offset(caller, node, partition, which)) (*found)[partition] = *offset;
        }
    });
    wait("the partitions' offsets", kClientsWithin, [&] { return std::ssize(*found) == scene_.partitions; });
    return *found;
}

bool KafkaStage::start_cluster(std::function<Task<Result<void>>()> make_topics) {
    world_.enable_rare();
    nodes_.start();
    if (!wait("the cluster's first start", 1min, [this] { return nodes_.serving(); })) return false;
    if (const Result<void> made = world_.run(make_topics); !made)
        scene_.violations.add("making the topic", made.error().to_string());
    return scene_.violations.empty();
}

void KafkaStage::begin_faults() {
    scene_.has_faults = true;
    std::vector<sim::FaultTarget> targets = nodes_.targets();
    for (sim::Node* const host : {&client_host_, &second_host_}) targets.push_back({host, {}, {}});
    injector_.emplace(world_, plan_, std::move(targets)).start();
    draw_faults(random_, nodes_.rpc_faults());
    draw_faults(random_, nodes_.reply_faults());
    nodes_.set_own_faults(random_.one_in(2));
    node_faults_.start();
}

bool KafkaStage::endure_faults() {
    return !world_.run_until([this] { return !scene_.violations.empty(); }, trouble_time_);
}

void KafkaStage::heal() {
    scene_.has_faults = false;
    injector_->heal();
    nodes_.rpc_faults().heal();
    nodes_.reply_faults().heal();
    nodes_.set_own_faults(false);
    nodes_.faults_have_ended();
    node_faults_.heal();
}

bool KafkaStage::end_faults() {
    heal();
    if (!wait("the cluster to serve again", kServeWithin, [this] { return nodes_.serving(); })) return false;
    scene_.is_writing = false;
    return wait("the writers", kClientsWithin, [this] { return writers_ == 0; });
}

bool KafkaStage::cut_all_power() {
    node_faults_.replace_dead();
    // Until then, a node with a new disk may leave a log with too few copies to survive the power cut.
    if (!wait("balance and all copies", 5min, [this] { return nodes_.at_rest(); })) return false;
    if (const std::string problem = nodes_.replay_logs(); !problem.empty()) scene_.violations.add("the logs", problem);
    for (std::uint32_t node = 1; node <= nodes_.size(); ++node) nodes_.kill(node, sim::Death::kPowerCut);
    nodes_.start();
    return wait("the cluster's last start", kServeWithin, [this] { return nodes_.serving(); });
}

}  // namespace millrace::testing
