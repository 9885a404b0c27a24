// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_workload.h"

#include <algorithm>
#include <array>
#include <thread>

#include "client/reader/consumer.h"
#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "common/model/routing_hash.h"
#include "common/runtime/rare.h"
#include "tests/endtoend/sim/draws.h"

namespace millrace::testing {

using namespace std::chrono_literals;

namespace {

const StreamName kTopicStream{"kafka", KafkaScene::kTopic};
// Faults must outlast the nodes' sessions to cause failovers.
constexpr int kFaultStretch = 3;
// After the faults, the cluster must serve within the first time. The clients then have the second for each step, which
// covers a few requests to a dead node and a rebalance.
constexpr std::chrono::seconds kServeWithin{40};
constexpr std::chrono::seconds kClientsWithin{120};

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

KafkaWorkload::KafkaWorkload(std::uint64_t seed)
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

KafkaWorkload::~KafkaWorkload() {
    if (scene_.has_faults) heal();
    scene_.is_writing = false;
    scene_.is_over = true;
    if (writer_) world_.run([this] { return writer_->stop(); });
    MR_CHECK(world_.run_until([this] { return clients_ == 0; }, 10min));
    world_.run([this] { return client_.close(); });
    nodes_.stop();
}

bool KafkaWorkload::disks_fail() const { return plan_fails_disks(plan_); }

std::string KafkaWorkload::run() {
    if (set_up() && make_trouble() && settle() && read_again()) scene_.topic.check_order_and_losses();
    return scene_.violations.text();
}

bool KafkaWorkload::wait(const std::string& what, std::chrono::nanoseconds limit, UniqueFunction<bool()> done) {
    if (!world_.run_until([&] { return !scene_.violations.empty() || done(); }, limit)) {
        scene_.violations.add("the workload", "waited in vain for " + what + "; cluster: " + nodes_.describe() +
                                                  "; tasks: " + world_.blocked_tasks());
    }
    return scene_.violations.empty();
}

void KafkaWorkload::start(const std::string& name, std::function<Task<void>(KafkaCaller&)> client, sim::Node* host) {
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

Positions& KafkaWorkload::start_consumer(const std::string& name, Positions from) {
    Positions& positions = positions_.emplace_back(std::move(from));
    start(name, [&positions](KafkaCaller& caller) { return consume(caller, positions); });
    return positions;
}

void KafkaWorkload::start_group(const std::string& id, std::chrono::milliseconds session, bool churns) {
    groups_.push_back({id,
                       random_.between(churns ? 2 : 1, 4),
                       session,
                       churns,
                       {scene_.violations, world_.clock(), scene_.partitions}});
    KafkaGroup& group = groups_.back();
    for (std::size_t number = 0; number < group.members; ++number) {
        const std::string name = id + std::to_string(number);
        Positions& positions = start_consumer(name + "'s fetcher", {});
        start(name, [&group, &positions](KafkaCaller& caller) { return take_part(caller, group, positions); });
    }
}

Positions& KafkaWorkload::start_stream_reader(const std::string& name, Positions from) {
    Positions& positions = positions_.emplace_back(std::move(from));
    const auto read = [this, &positions](KafkaCaller& caller) -> Task<void> {
        if (const Result<void> done = co_await read_events(caller, positions); !done)
            caller.complain(done.error().to_string());
    };
    start(name, read, &client_host_);
    return positions;
}

// The segments have the order of their partitions, and each record is one event. So the reader can count the offsets.
Task<Result<void>> KafkaWorkload::read_events(KafkaCaller& caller, Positions& positions) {
    MR_CO_TRY(const auto reader, co_await client::ReaderCore::open(client_, kTopicStream, {}));
    client::Consumer consumer{reader->handover(), reader->start_position(), [reader] { reader->resume(); }};
    const auto segments = reader->start_position().offsets;
    Result<void> outcome = ok();
    while (outcome && !scene_.is_over) {
        const auto next = consumer.poll();
        if (!next) {
            co_await reader->wait_arrived(client_.runtime.clock.now() + 1s);
        } else if (!*next) {
            outcome = next->error();
        } else if ((*next)->outcome != EventReader::Outcome::kEvent) {
            outcome = Error{ErrorCode::kSealed, "the stream has ended"};
        } else {
            const Event& event = (*next)->event;
            const auto partition =
                static_cast<std::int32_t>(std::distance(segments.begin(), segments.find(event.segment)));
            scene_.topic.saw_record(caller.name, partition, positions.at(partition)++, as_text(event.payload));
        }
    }
    co_await reader->stop();
    co_return outcome;
}

Task<void> KafkaWorkload::write_events(KafkaCaller& caller) {
    while (scene_.is_writing) {
        const std::string key = "key" + std::to_string(caller.random.between(0, 8));
        if (!writer_->write(routing_position(key), scene_.topic.next_value(key), {})) break;
        if (caller.random.one_in(3)) co_await caller.pause(0, 1000);
    }
    if (const Result<void> flushed = co_await writer_->flush(writer_->staging().begin_flush()); !flushed)
        caller.complain(flushed.error().to_string());
    --writers_;
}

Task<Result<void>> KafkaWorkload::make_topic() {
    client::StreamAdmin admin{client_};
    MR_CO_TRY([[maybe_unused]] const bool scope, co_await admin.create_scope(kTopicStream.scope));
    // Retention follows the wall clock, which jumps by years.
    const TopicConfig config{scene_.partitions, {{"retention.ms", "-1"}}};
    MR_CO_TRY([[maybe_unused]] const bool topic,
              co_await client::create_topic(client_, kTopicStream.scope, KafkaScene::kTopic, config));
    MR_CO_TRY(writer_, co_await client::WriterCore::open(client_, kTopicStream, {}));
    co_return ok();
}

Positions KafkaWorkload::offsets(std::int64_t which) {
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

bool KafkaWorkload::set_up() {
    world_.enable_rare();
    nodes_.start();
    if (!wait("the cluster's first start", 1min, [this] { return nodes_.serving(); })) return false;
    if (const Result<void> made = world_.run([this] { return make_topic(); }); !made) {
        scene_.violations.add("making the topic", made.error().to_string());
        return false;
    }
    Positions zero;
    for (std::int32_t partition = 0; partition < scene_.partitions; ++partition) zero[partition] = 0;
    followers_ = {&start_consumer("the consumer", zero), &start_stream_reader("the stream reader", zero)};
    // No member misses the longest session, so nothing excuses a rebalance then.
    constexpr std::array kSessions{10s, 20s, 45s, 600s};
    start_group("steady", kSessions.at(random_.between(0, kSessions.size())), false);
    start_group("churning", random_ms(random_, 6000, 12'000), true);
    return wait("the groups to form", kClientsWithin, [this] {
        return std::ranges::all_of(groups_, [](const KafkaGroup& one) { return one.checker.is_formed(one.members); });
    });
}

bool KafkaWorkload::make_trouble() {
    groups_.front().checker.expect_no_rebalance(groups_.front().session);
    scene_.has_faults = true;
    std::vector<sim::FaultTarget> targets = nodes_.targets();
    for (sim::Node* const host : {&client_host_, &second_host_}) targets.push_back({host, {}, {}});
    injector_.emplace(world_, plan_, std::move(targets)).start();
    draw_faults(random_, nodes_.rpc_faults());
    draw_faults(random_, nodes_.reply_faults());
    nodes_.set_own_faults(random_.one_in(2));
    node_faults_.start();

    writers_ = random_.between(2, 5);
    start("the stream writer", [this](KafkaCaller& caller) { return write_events(caller); }, &client_host_);
    for (std::size_t number = 1; number < writers_; ++number) {
        start("producer" + std::to_string(number), [this](KafkaCaller& caller) -> Task<void> {
            co_await produce(caller);
            --writers_;
        });
    }
    if (random_.one_in(2))
        start("the deleter", [this](KafkaCaller& caller) { return delete_records(caller, followers_); });
    for (const std::string& node : scene_.nodes) {
        const auto ask = [this, node](KafkaCaller& caller) {
            return question(caller, node, {&groups_[0], &groups_[1]});
        };
        start("the asker of " + node, ask, &calm_host_);
    }
    return !world_.run_until([this] { return !scene_.violations.empty(); }, trouble_time_);
}

void KafkaWorkload::heal() {
    scene_.has_faults = false;
    injector_->heal();
    nodes_.rpc_faults().heal();
    nodes_.reply_faults().heal();
    nodes_.set_own_faults(false);
    nodes_.faults_have_ended();
    node_faults_.heal();
}

bool KafkaWorkload::settle() {
    heal();
    if (!wait("the cluster to serve again", kServeWithin, [this] { return nodes_.serving(); })) return false;
    scene_.is_writing = false;
    if (!wait("the writers", kClientsWithin, [this] { return writers_ == 0; })) return false;
    const Positions ends = offsets(kafka::kLatestOffset);
    const auto has_read_all = [&](const Positions* follower) { return *follower == ends; };
    const auto has_committed_all = [&](const KafkaGroup& group) {
        return std::ranges::all_of(ends,
                                   [&](const auto& end) { return group.checker.committed(end.first) == end.second; });
    };
    return wait("the readers", kClientsWithin, [&] { return std::ranges::all_of(followers_, has_read_all); }) &&
           wait("the groups' commits", kClientsWithin, [&] { return std::ranges::all_of(groups_, has_committed_all); });
}

bool KafkaWorkload::read_again() {
    node_faults_.replace_dead();
    // Until then, a node with a new disk may leave a log with too few copies to survive the power cut.
    if (!wait("balance and all copies", 5min, [this] { return nodes_.at_rest(); })) return false;
    for (std::uint32_t node = 1; node <= nodes_.size(); ++node) nodes_.kill(node, sim::Death::kPowerCut);
    nodes_.start();
    if (!wait("the cluster's last start", kServeWithin, [this] { return nodes_.serving(); })) return false;
    // A deletion without a reply may still be under way.
    world_.run_for(10s);
    const Positions starts = offsets(kafka::kEarliestOffset);
    const Positions ends = offsets(kafka::kLatestOffset);
    if (!scene_.violations.empty()) return false;
    const Positions& consumer = start_consumer("the last consumer", starts);
    const Positions& reader = start_stream_reader("the last stream reader", starts);
    const auto audited = std::make_shared<std::size_t>(0);
    for (KafkaGroup& group : groups_) {
        start("the auditor of " + group.id, [this, &group, audited](KafkaCaller& caller) -> Task<void> {
            while (!scene_.is_over) {
                const std::string node = co_await caller.find_coordinator(group.id);
                if (!node.empty() && co_await fetch_offsets(caller, node, group)) break;
            }
            ++*audited;
            if (group.checker.is_steady()) MR_PROBE("endtoend.group_never_rebalanced");
        });
    }
    return wait("the last readers", kClientsWithin, [&] {
        return consumer == ends && reader == ends && *audited == groups_.size() && *followers_.front() == ends;
    });
}

}  // namespace millrace::testing
