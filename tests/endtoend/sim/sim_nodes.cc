// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/sim_nodes.h"

#include <algorithm>
#include <cstdio>
#include <set>

#include "cli/node/cluster_node.h"
#include "common/model/segment_name.h"

namespace millrace::testing {

using namespace std::chrono_literals;

// One process's sessions with the ensemble.
struct SimNodes::Sessions {
    Sessions(Runtime runtime, metadata::SimulatedEnsemble& ensemble)
        : kept{runtime, "ZooKeeper",
               [this, runtime, &ensemble](std::shared_ptr<metadata::Opening> opening)
                   -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                   while (!dead && !opening->stopped()) {
                       auto opened = co_await ensemble.open(runtime);
                       if (!opened) continue;
                       newest = std::move(*opened);
                       if (dead) newest->die();
                       co_return newest;
                   }
                   co_return Error{ErrorCode::kClosed, "the process is dead"};
               }} {}

    std::shared_ptr<metadata::SimulatedMetadataStore> newest;
    bool dead = false;
    metadata::KeptSessions kept;
};

struct SimNodes::Process {
    Process(SimNodes& nodes, sim::Node& host)
        : runtime{host.runtime()}, sessions{runtime, nodes.ensemble_}, rpc{nodes.world_, host, nodes.rpc_faults_} {}

    void end() {
        ending = true;
        if (node) node->end();
    }

    const Runtime runtime;
    Sessions sessions;
    sim::SimRpc rpc;
    std::optional<cli::ClusterNode> node;
    storage::SharedStorage::Client* storage = nullptr;  // the node owns it
    bool ready = false;
    bool ending = false;
};

SimNodes::SimNodes(sim::World& world, Options options)
    : world_{world},
      options_{std::move(options)},
      random_{world.fork_seed()},
      ensemble_{
          world.executor(), world.clock(), world.fork_seed(), {.session_timeout = kSessionTimeout, .heartbeats = true}},
      storage_{world.fork_seed(), {}},
      own_sessions_{std::make_unique<Sessions>(world.add_node("operator").runtime(), ensemble_)} {
    for (Roles roles : options_.machines) {
        const auto number = static_cast<std::uint32_t>(machines_.size() + 1);
        if (roles.id == cluster::kNoNode) roles.id = number;
        machines_.push_back({.host = &world_.add_node("node" + std::to_string(number)), .roles = roles});
    }
    world_.run([this]() -> Task<void> {
        for (std::uint32_t number = 1; number <= kBookies; ++number) {
            const Endpoint address{"bookie" + std::to_string(number), 3181};
            sim::Node& host = world_.add_node(address.host);
            auto bookie =
                std::make_shared<ledger::testing::FakeBookie>(address.to_string(), world_.clock(), random_.next());
            bookies_.push_back(
                {&host, bookie, std::make_unique<ledger::testing::FakeBookieServer>(host.runtime(), bookie)});
            MR_CHECK((co_await bookies_.back().server->listen(address)).ok());
        }
        MR_CHECK((co_await own_sessions_->kept.start()).ok());
        for (const char* path : {"/cluster", "/bookkeeper", "/bookkeeper/available"}) {
            MR_CHECK((co_await zookeeper().create(path, "")).ok());
        }
        co_await register_bookies();
    });
    ++tasks_;
    world_.spawn([this] { return keep_house(); });
}

SimNodes::~SimNodes() { MR_CHECK(tasks_ == 0); }

metadata::MetadataStore& SimNodes::zookeeper() { return *own_sessions_->newest; }
sim::Node& SimNodes::machine(std::uint32_t node) { return *machines_.at(node - 1).host; }
bool SimNodes::runs(std::uint32_t node) const { return machines_.at(node - 1).process != nullptr; }
void SimNodes::set_mount(std::uint32_t node, Mount mount) { machines_.at(node - 1).mount = mount; }

Task<void> SimNodes::register_bookies() {
    const std::shared_ptr<metadata::MetadataStore> session = own_sessions_->newest;
    for (const Bookie& one : bookies_) {
        const std::string path = "/bookkeeper/available/" + one.bookie->id();
        const bool listed = ensemble_.peek(path) != nullptr;
        if (listed != one.bookie->is_registered())
            (void)co_await (listed ? session->remove(path) : session->create(path, ""));
    }
}

Task<void> SimNodes::keep_house() {
    while (!stopping_) {
        if (own_faults_ && random_.one_in(5)) strike();
        co_await register_bookies();
        co_await sleep_for(world_.clock(), std::chrono::milliseconds{random_.between(1, 2000)});
    }
    --tasks_;
}

void SimNodes::strike() {
    const auto node = static_cast<std::uint32_t>(random_.between(1, machines_.size() + 1));
    const std::chrono::milliseconds duration{random_.between(1, 15'000)};
    switch (random_.between(0, 4)) {
        case 0:
            return expire_session(node);
        case 1:
            return cut_from_zookeeper(node, duration);
        case 2:
            for (std::uint32_t each = 1; each <= machines_.size(); ++each) cut_from_zookeeper(each, duration);
            return;
        default:
            // The machine is not down, so the process starts again when it has ended.
            if (runs(node)) machines_[node - 1].process->end();
    }
}

void SimNodes::set_own_faults(bool on) {
    own_faults_ = on;
    if (!on) return ensemble_.calm();
    const auto chance = [this] { return random_.one_in(2) ? static_cast<std::uint32_t>(random_.between(20, 400)) : 0; };
    ensemble_.options().lag_one_in = chance();
    ensemble_.options().delay_one_in = chance();
    ensemble_.options().break_one_in = chance();
}

void SimNodes::cut_from_zookeeper(std::uint32_t node, std::chrono::nanoseconds duration) {
    const auto& process = machines_.at(node - 1).process;
    if (process && process->sessions.newest) ensemble_.disconnect(process->sessions.newest->session(), duration);
}

void SimNodes::expire_session(std::uint32_t node) {
    const auto& process = machines_.at(node - 1).process;
    if (process && process->sessions.newest) ensemble_.expire(process->sessions.newest->session());
}

void SimNodes::start() {
    for (std::uint32_t node = 1; node <= machines_.size(); ++node) start(node);
}

void SimNodes::start(std::uint32_t node) {
    Machine& machine = machines_.at(node - 1);
    machine.down = false;
    if (machine.process || stopping_) return;
    machine.process = std::make_shared<Process>(*this, *machine.host);
    ++tasks_;
    world_.spawn_on(
        *machine.host, [this, node, process = machine.process] { return live(node, process); }, machine.host->name());
}

Task<void> SimNodes::live(std::uint32_t node, std::shared_ptr<Process> process) {
    const Result<void> served = co_await serve(node, *process);
    if (!process->ending)
        std::fprintf(stderr, "node %u ended by itself: %s\n", node, served.error().to_string().c_str());
    MR_CHECK(process->ending);
    if (process->node) co_await process->node->close();
    co_await process->sessions.kept.close();
    process->node.reset();
    Machine& machine = machines_[node - 1];
    if (machine.process == process) {
        machine.process.reset();
        machine.host->kill();
        if (!machine.down) start(node);
    }
    --tasks_;
}

Task<Result<void>> SimNodes::serve(std::uint32_t node, Process& process) {
    const Machine& machine = machines_[node - 1];
    const std::string host = machine.host->name();
    MR_CO_TRY_VOID(co_await process.sessions.kept.start());
    if (process.ending) co_return ok();
    process.node.emplace(process.runtime, process.sessions.kept, process.rpc,
                         cli::ClusterNodeOptions{.id = machine.roles.id,
                                                 .place = node,
                                                 .containers = options_.containers,
                                                 .advertise = host,
                                                 .advertise_inside = host,
                                                 .times = {kSessionTimeout, options_.rebalance_after}});
    if (machine.roles.store) {
        segmentstore::ClusterStoreOptions options;
        options.store.listen = {host, kStorePort};
        options.store.cache_bytes = 8 * 1024 * 1024;
        options.store.tiering_window_bytes = options_.tiering_window_bytes;
        options.records = {.cluster = "c1", .owner = host, .password = "secret"};
        options.logs.cluster = "c1";
        auto storage = storage_.open(process.runtime.clock);
        process.storage = storage.get();
        options.storage = std::move(storage);
        options.check_storage = [this, &machine]() -> Task<Result<void>> {
            while (machine.mount == Mount::kHangs && !stopping_) co_await sleep_for(world_.clock(), 1s);
            if (machine.mount == Mount::kWorks) co_return ok();
            co_return Error{ErrorCode::kFailedPrecondition, "the storage is not mounted"};
        };
        MR_CO_TRY_VOID(co_await process.node->start_store(std::move(options)));
    }
    if (machine.roles.controller) {
        MR_CO_TRY_VOID(co_await process.node->start_controller({.listen = {host, kControllerPort}}));
    }
    co_return co_await process.node->run([&process] { process.ready = true; });
}

void SimNodes::kill(std::uint32_t node, sim::Death death) {
    Machine& machine = machines_.at(node - 1);
    machine.down = true;
    ++(death == sim::Death::kKill ? counts_.kills : counts_.power_cuts);
    death == sim::Death::kKill ? machine.host->kill() : machine.host->crash();
    const std::shared_ptr<Process> process = std::move(machine.process);
    if (!process) return;
    process->sessions.dead = true;
    if (process->sessions.newest) process->sessions.newest->die();
    if (process->storage != nullptr) process->storage->die();
    process->end();
}

void SimNodes::terminate(std::uint32_t node) {
    Machine& machine = machines_.at(node - 1);
    machine.down = true;
    if (machine.process) machine.process->end();
}

void SimNodes::stop() {
    stopping_ = true;
    for (std::uint32_t node = 1; node <= machines_.size(); ++node) terminate(node);
    const bool ended = world_.run_until([this] { return tasks_ == 0; }, 10min);
    if (!ended) std::fprintf(stderr, "does not end: %s, %s\n", describe().c_str(), world_.blocked_tasks().c_str());
    MR_CHECK(ended);
    world_.run([this]() -> Task<void> {
        for (const Bookie& one : bookies_) {
            MR_CHECK(one.bookie->rewritten() == 0);
            co_await one.server->close();
        }
        co_await own_sessions_->kept.close();
    });
}

std::vector<sim::FaultTarget> SimNodes::targets() {
    std::vector<sim::FaultTarget> targets;
    for (std::uint32_t node = 1; node <= machines_.size(); ++node) {
        // Often the whole machine dies, with its bookie.
        targets.push_back({machines_[node - 1].host,
                           [this, node](sim::Death death) {
                               kill(node, death);
                               if (node <= kBookies && random_.one_in(2)) bookie(node).stop();
                           },
                           [this, node] {
                               if (node <= kBookies && !bookie(node).is_running()) bookie(node).start();
                               start(node);
                           }});
    }
    for (const Bookie& one : bookies_) targets.push_back({one.host, {}, {}});
    return targets;
}

// Waiting tests call this after every simulation step, so it decodes only after a change.
const cluster::ClusterState& SimNodes::state() const {
    if (std::exchange(state_at_, ensemble_.last_change()) == ensemble_.last_change()) return state_;
    state_ = {};
    state_.map.assigned.resize(options_.containers);
    if (const metadata::Node* const node = ensemble_.peek(std::string{cluster::kMapPath})) {
        if (const auto map = cluster::decode_map(node->value, options_.containers)) state_.map = *map;
    }
    for (const Machine& machine : machines_) {
        if (const metadata::Node* const node = ensemble_.peek(cluster::registration_path(machine.roles.id))) {
            state_.members[machine.roles.id] = {cluster::decode_registration(node->value).value(), node->stat};
        }
    }
    return state_;
}

bool SimNodes::serving() const {
    const auto is_ready = [](const Machine& machine) {
        const auto& process = machine.process;
        return process && process->ready && !process->ending &&
               process->node->view().is_registered_here(machine.roles.id);
    };
    if (!std::ranges::all_of(machines_, [&](const Machine& machine) { return !machine.process || is_ready(machine); }))
        return false;
    for (std::uint32_t number = 0; number < options_.containers; ++number) {
        const ContainerId container{number};
        if (!state().is_in_place(container) || !is_ready(machines_[state().assignee(container)->place - 1]))
            return false;
    }
    return true;
}

bool SimNodes::at_rest() const {
    if (!serving()) return false;
    std::size_t least = options_.containers, most = 0, all = 0;
    for (const auto& [id, member] : state().members) {
        if (!member.data) continue;
        if (member.containers.under_replicated > 0) return false;
        least = std::min(least, member.containers.serving.size());
        most = std::max(most, member.containers.serving.size());
        all += member.containers.serving.size();
    }
    return most <= least + 1 && all == options_.containers;
}

std::vector<Endpoint> SimNodes::controllers() const {
    std::vector<Endpoint> all;
    for (const Machine& machine : machines_) {
        if (machine.roles.controller) all.push_back({machine.host->name(), kControllerPort});
    }
    return all;
}

Endpoint SimNodes::store_of(const std::string& segment) const {
    const cluster::Member* const assignee = state().assignee(container_of(segment, options_.containers));
    MR_CHECK(assignee != nullptr);
    return *assignee->data;
}

std::string SimNodes::health(std::uint32_t node) const {
    telemetry::Health health;
    const Process& process = *machines_.at(node - 1).process;
    if (process.ready) health.serving();
    if (process.node) process.node->report(health);
    return health.response().body;
}

std::string SimNodes::describe() const {
    std::string text = "map:";
    for (const cluster::NodeId node : state().map.assigned) text += " " + std::to_string(node);
    for (std::uint32_t node = 1; node <= machines_.size(); ++node) {
        text += "; node " + std::to_string(node) + ": " + (runs(node) ? health(node) : "down");
    }
    return text;
}

}  // namespace millrace::testing
