// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/sim_nodes.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/cluster/levels.h"
#include "common/cluster/records.h"
#include "common/keyvalue/testing/fake_engine.h"
#include "common/model/segment_name.h"
#include "common/sim/sim_disk_image.h"
#include "controller/users/follower.h"
#include "proto/controller/methods.h"
#include "proto/controller/queue_calls.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/port/data_port.h"
#include "segmentstore/storage/history/storage_history.h"
#include "server/broker/broker.h"
#include "server/frontend/local_calls.h"
#include "server/node/disk_guard.h"
#include "server/node/history_keeper.h"
#include "server/node/kafka/kafka_map.h"
#include "server/node/retry.h"
#include "tests/endtoend/sim/sim_documents.h"
#include "tests/endtoend/sim/whole_logs.h"
#include "tests/sim/sim_loops.h"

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
        : runtime{host.runtime()},
          sessions{runtime, nodes.ensemble_},
          rpc{std::make_unique<sim::SimRpc>(nodes.world_, host, nodes.rpc_faults_)} {
        if (nodes.options_.serves_kafka) rpc = local_calls.attach(std::move(rpc));
    }

    void end() {
        ending = true;
        if (disk) disk->interrupt();
        if (history) history->interrupt();
        if (node) node->end();
    }

    const Runtime runtime;
    Sessions sessions;
    server::rest::LocalCalls local_calls;
    std::unique_ptr<rpc::Rpc> rpc;
    std::optional<sim::SimLoops> loops;
    std::optional<kafka::Broker> kafka;
    std::optional<server::DiskGuard> disk;
    std::optional<storage::StorageHistory> history;
    auth::Users users;
    auth::Directory directory{[this](auth::Users all) { users = std::move(all); }};
    controller::users::Follower follower{runtime, directory};
    std::optional<server::ClusterNode> node;
    storage::SharedStorage::Client* storage = nullptr;  // the node owns it
    bool ready = false;
    bool ending = false;
};

server::NodeBookieOptions SimNodes::small_bookie() {
    server::NodeBookieOptions options;
    options.store.directory = "/data/journal";
    options.store.file_bytes = 8 * 1024 * 1024;
    options.store.keep_free_bytes = 0;
    options.store.reserve_bytes = 4 * 1024 * 1024;
    options.store.gather_max = std::chrono::microseconds{2500};
    return options;
}

SimNodes::SimNodes(sim::World& world, Options options)
    : world_{world},
      options_{std::move(options)},
      random_{world.fork_seed()},
      ensemble_{
          world.executor(), world.clock(), world.fork_seed(), {.session_timeout = kSessionTimeout, .heartbeats = true}},
      storage_{world.fork_seed(), {}},
      own_sessions_{std::make_unique<Sessions>(world.add_node(host_name("operator")).runtime(), ensemble_)} {
    world_.network().options().scatter_one_in = 8;
    for (Roles roles : options_.machines) {
        const auto number = static_cast<std::uint32_t>(machines_.size() + 1);
        if (roles.id == cluster::kNoNode) roles.id = number;
        machines_.push_back({.host = &world_.add_node(host_name("node" + std::to_string(number))), .roles = roles});
        if (options_.image == nullptr || options_.image->disks.empty()) continue;
        machines_.back().host->crash();
        machines_.back().host->disk().load(*options_.image->disks.at(number - 1));
    }
    if (options_.guards_storage)
        documents_ = options_.original ? options_.original->documents_ : std::make_shared<SimDocuments>(world_);
    world_.run([this]() -> Task<void> {
        for (std::uint32_t number = 1; number <= kBookies; ++number) {
            const Endpoint address{host_name("bookie" + std::to_string(number)), 3181};
            sim::Node& host = world_.add_node(address.host);
            auto bookie =
                std::make_shared<ledger::testing::FakeBookie>(address.to_string(), world_.clock(), random_.next());
            bookies_.push_back(
                {&host, bookie, std::make_unique<ledger::testing::FakeBookieServer>(host.runtime(), bookie)});
            MR_CHECK((co_await bookies_.back().server->listen(address)).ok());
        }
        MR_CHECK((co_await own_sessions_->kept.start()).ok());
        if (options_.image != nullptr) co_return co_await load_tree(*options_.image);
        for (const char* path : {"/cluster", "/bookkeeper", "/bookkeeper/available"}) {
            MR_CHECK((co_await zookeeper().create(path, "")).ok());
        }
        co_await write_log(options_.log);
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
void SimNodes::garble_storage(std::uint32_t node, bool garbled) {
    machines_.at(node - 1).process->storage->set_garbled(garbled);
}

const server::ClusterNode* SimNodes::node(std::uint32_t node) const {
    const auto& process = machines_.at(node - 1).process;
    return process && process->node ? &*process->node : nullptr;
}

const auth::Users* SimNodes::users(std::uint32_t node) const {
    return runs(node) ? &machines_.at(node - 1).process->users : nullptr;
}

auth::Directory& SimNodes::directory(std::uint32_t node) { return machines_.at(node - 1).process->directory; }
const controller::users::Follower& SimNodes::follower(std::uint32_t node) const {
    return machines_.at(node - 1).process->follower;
}

bookie::Bookie* SimNodes::built_in(std::uint32_t number) const {
    const server::ClusterNode* const running = node(number);
    return running != nullptr && running->bookie() != nullptr ? running->bookie()->store() : nullptr;
}

SimNodes::Image SimNodes::image() const {
    Image image;
    for (const Machine& machine : machines_) image.disks.push_back(machine.host->disk().image());
    for (const std::string& path : ensemble_.paths()) image.tree[path] = *ensemble_.peek(path);
    return image;
}

void SimNodes::start_over(const Image& image, storage::SharedStorage::Objects objects) {
    for (std::uint32_t node = 1; node <= size(); ++node) kill(node, sim::Death::kPowerCut);
    MR_CHECK(world_.run_until([this] { return tasks_ == 1; }, 10min));
    world_.run_for(kSessionTimeout + 1s);
    for (Machine& machine : machines_) machine.host->disk().load({});
    storage_.go_back_to(std::move(objects));
    whole_logs_.reset();
    world_.run([&]() -> Task<void> {
        std::vector<std::string> paths = ensemble_.paths();
        std::erase_if(paths, [](const std::string& path) { return !path.starts_with("/c"); });
        std::ranges::sort(paths, std::greater{});
        for (const std::string& path : paths) MR_CHECK((co_await zookeeper().remove(path)).ok());
        co_await load_tree(image);
    });
    start();
}

// The sessions of the original end in the copy, and their nodes with them.
Task<void> SimNodes::load_tree(const Image& image) {
    for (const auto& [path, node] : image.tree) {
        if (node.stat.ephemeral_owner != metadata::SessionId{}) continue;
        MR_CHECK((co_await zookeeper().create(path, node.value)).ok());
        ensemble_.set_version(path, node.stat.version);
    }
}

Task<Result<void>> SimNodes::guard_storage(std::uint32_t node, Process& process,
                                           std::unique_ptr<storage::ObjectStorage>& storage) {
    const Runtime& runtime = process.runtime;
    const std::string host = machines_[node - 1].host->name();
    process.history.emplace(
        runtime, with_documents(documents_, runtime.clock, std::move(storage), process.sessions.dead, storage_changes_),
        server::keep_history_in_zookeeper([&process] { return process.sessions.kept.current(); }),
        storage::HistoryOptions{.name = host,
                                .node = machines_[node - 1].roles.id,
                                .place = crc32c(as_bytes(host + runtime.clock.boot_id())),
                                .on_lost = [&process](const Error& error) { process.node->abort(error); },
                                .may_rest = true});
    const auto attempt = [&process](metadata::MetadataStore&) { return process.history->admit(); };
    MR_CO_TRY_VOID(
        co_await server::retry_until_answered<void>(runtime, process.sessions.kept, attempt, &process.ending));
    storage = process.history->guarded();
    co_return ok();
}

segmentstore::Port SimNodes::open_kafka(Process& process, const std::string& host, const std::string& cluster) {
    kafka::topic_service::Options options;
    options.controller = [&process](rpc::Request request) { return process.local_calls.call(std::move(request)); };
    options.cluster = [&process, cluster] {
        return server::kafka_map(process.node->view().state(), cluster, process.node->id());
    };
    options.channel = [&process](Endpoint node) { return process.rpc->channel(std::move(node)); };
    process.kafka.emplace(process.runtime, std::move(options));
    process.local_calls.add(std::string{proto::kKafkaGroupsMethod}, process.kafka->group_calls());
    process.local_calls.add(std::string{proto::kKafkaQueuesMethod}, process.kafka->queue_calls());
    return process.kafka->kafka_port({host, kKafkaPort});
}

std::unique_ptr<storage::LongTermStorage> SimNodes::open_storage(Clock& clock, const bool& is_dead,
                                                                 std::uint64_t& changes) {
    return with_documents(documents_, clock, storage().open(clock), is_dead, changes);
}

void SimNodes::set_log(cluster::LogKind log) {
    world_.run([this, log] { return write_log(log); });
}

// While ZooKeeper fails, this may have no effect.
Task<void> SimNodes::write_log(cluster::LogKind log) {
    const std::string path{cluster::kSettingsPath};
    const metadata::Node before = *ensemble_.peek(path);
    records::ClusterSettings settings;
    MR_CHECK(settings.ParseFromString(before.value));
    if (before.value.empty()) {
        settings.set_version(kNewestLevel);
        settings.set_cluster(std::string(16, 'c'));
        settings.set_containers(options_.containers);
        settings.set_copies(3);
        settings.set_acks(2);
        if (documents_) settings.set_storage(std::string{as_text(documents_->id)});
    }
    settings.set_log(static_cast<records::LogKind>(log));
    const std::shared_ptr<metadata::MetadataStore> session = own_sessions_->newest;
    (void)co_await session->set(path, settings.SerializeAsString(), before.stat.version);
}

// The other copies hide a bookie's mistake unless several rare faults meet. So the simulation checks each bookie's
// promises itself. A fence counts as promised once the bookie has answered a fencing read.
Task<void> SimNodes::watch_promises(std::uint32_t node, std::shared_ptr<Process> process) {
    Machine& machine = machines_[node - 1];
    while (!process->ending) {
        if (process->node && process->node->bookie() != nullptr && process->node->bookie()->address()) {
            bookie::Bookie& store = *process->node->bookie()->store();
            const std::shared_ptr<ledger::BookieConnection> connection = store.connect();
            check_promises(node, store);
            const std::vector<bookie::HeldLedger> ledgers = machine.held;
            for (const bookie::HeldLedger& held : ledgers) {
                if (!held.fenced || !held.owner || machine.fenced.contains(held.id)) continue;
                const auto answer = co_await connection->read(held.id, ledger::kNoEntry, ledger::Fence::kYes);
                if (answer && !process->ending) machine.fenced.insert(held.id);
            }
            connection->close();
        }
        co_await sleep_for(process->runtime.clock, 500ms);
    }
    --tasks_;
}

// A replaced disk has broken promises, so the node must distrust it at its next start: that is the verdict. A ledger
// may then be missing altogether, because a takeover ignores a bookie without the ledger's header.
void SimNodes::check_promises(std::uint32_t node, const bookie::Bookie& store, bool is_verdict) {
    Machine& machine = machines_[node - 1];
    if (!options_.checks_promises || machine.awaits_verdict != is_verdict) return;
    machine.awaits_verdict = false;
    const std::vector<bookie::HeldLedger> earlier = std::exchange(machine.held, store.ledgers());
    for (const bookie::HeldLedger& was : earlier) {
        if (!was.owner || was.entries == 0) continue;
        const auto is = std::ranges::find(machine.held, was.id, &bookie::HeldLedger::id);
        std::string lost;
        if (is_verdict && (is == machine.held.end() || !is->owner)) continue;
        if (is == machine.held.end()) {
            lost = "all";
        } else if (!is->damaged && is->entries < was.entries) {
            lost = "entries";
        } else if (!is->damaged && !is->fenced && machine.fenced.contains(was.id)) {
            lost = "the fence";
        }
        if (lost.empty()) continue;
        const ledger::LogRecord record = log_record(was.owner->log).value();
        if (std::ranges::count(record.ledgers, was.id, &ledger::LedgerRun::id) == 0) continue;
        broken_promises_ += machine.host->name() + " lost " + lost + " of ledger " + to_string(was.id) + "; ";
    }
    if (is_verdict) machine.fenced.clear();
}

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
        if (own_faults_ && random_.one_in(20)) co_await cut_all_power();
        if (own_faults_ && options_.fills_disks && random_.one_in(6)) co_await fill_all_disks();
        if (options_.changes_log && !faults_ended_ && random_.one_in(10)) {
            MR_PROBE("endtoend.log_setting_changed");
            co_await write_log(static_cast<cluster::LogKind>(random_.between(0, 3)));
        }
        co_await register_bookies();
        co_await sleep_for(world_.clock(), std::chrono::milliseconds{random_.between(1, 2000)});
    }
    --tasks_;
}

// The workloads write too little to use up a journal's file. After a restart, the bookies have only their reserves.
Task<void> SimNodes::fill_all_disks() {
    MR_PROBE("endtoend.all_disks_full");
    for (Machine& machine : machines_) machine.host->disk().fill_up();
    storage().set_capacity(storage().used_bytes());
    co_await cut_all_power();
    const MonotonicTime end = world_.now() + std::chrono::milliseconds{random_.between(1, 15'000)};
    while (own_faults_ && !stopping_ && world_.now() < end) co_await sleep_for(world_.clock(), 100ms);
    for (Machine& machine : machines_) machine.host->disk().make_room();
    storage().set_capacity(UINT64_MAX);
}

// Copies do not help against this: only what the bookies have synced survives. The worst moment is right after a bookie
// has confirmed an entry, so the cut waits a little for one.
Task<void> SimNodes::cut_all_power() {
    const auto entries = [this] {
        std::uint64_t sum = 0;
        if (built_in(1) == nullptr) return sum;
        for (const bookie::HeldLedger& held : built_in(1)->ledgers()) sum += held.entries;
        return sum;
    };
    const std::uint64_t before = entries();
    const MonotonicTime latest = world_.now() + 200ms;
    while (before > 0 && entries() == before && world_.now() < latest) co_await sleep_for(world_.clock(), 100us);
    for (std::uint32_t node = 1; node <= machines_.size() && own_faults_; ++node) {
        if (machines_[node - 1].down) continue;
        kill(node, sim::Death::kPowerCut);
        start(node);
    }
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
    if (!options_.checks_promises) return;
    ++tasks_;
    world_.spawn_on(*machine.host, [this, node, process = machine.process] { return watch_promises(node, process); });
}

Task<void> SimNodes::live(std::uint32_t node, std::shared_ptr<Process> process) {
    const Result<void> served = co_await serve(node, *process);
    if (!process->ending && options_.may_refuse && served.error().is(ErrorCode::kFailedPrecondition)) {
        refusals_.push_back(served.error().detail());
        terminate(node);
    }
    // After a failure of its journal, the real process closes nothing, even if a signal had asked it to stop.
    const bool exits_at_once = !process->ending || (!served && process->node && process->node->disk_failed());
    if (!process->ending) {
        const Error& error = served.error();
        const bool is_disks_fault = error.is(ErrorCode::kIo) || error.is(ErrorCode::kNoSpace);
        if (!is_disks_fault) std::fprintf(stderr, "node %u ended by itself: %s\n", node, error.to_string().c_str());
        MR_CHECK(is_disks_fault);
        ++(process->node->disk_failed() ? counts_.fail_stops : counts_.failed_starts);
        process->end();
    }
    if (exits_at_once && machines_[node - 1].process == process) {
        // Its supervisor starts another one.
        const bool stays_down = machines_[node - 1].down;
        die(node, sim::Death::kKill);
        if (!stays_down) restart_soon(node);
    }
    if (process->node) co_await process->node->close();
    co_await process->sessions.kept.close();
    co_await process->follower.close();
    if (process->disk) co_await process->disk->close();
    if (process->history) co_await process->history->close();
    if (process->kafka) co_await process->kafka->close();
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
    records::ClusterSettings shared;
    MR_CHECK(shared.ParseFromString(ensemble_.peek(std::string{cluster::kSettingsPath})->value));
    if (documents_ && shared.storage() != as_text(documents_->id))
        co_return Error{ErrorCode::kFailedPrecondition, "the storage belongs to another cluster"};
    // A recovery knows the ledgers of a cluster by its id.
    const std::string id = documents_ ? to_hex(as_bytes(shared.cluster())) : "c1";
    if (machine.roles.store && (options_.log != cluster::LogKind::kBookKeeper || options_.changes_log)) {
        process.disk.emplace(process.runtime, process.sessions.kept,
                             server::DiskGuardOptions{
                                 .directory = "/data",
                                 .node = machine.roles.id,
                                 .place = node,
                                 .is_dispensable = true,
                                 .birth = [&machine] { return machine.birth; },
                                 .on_lost = [this](const Error& error) { broken_promises_ += error.detail() + "; "; }});
    }
    if (options_.stores_users) {
        process.directory.set_keys(auth::SealKeys::parse(std::string(64, 'k')).value());
        process.follower.start([&process] { return process.sessions.kept.current(); }, machine.roles.id);
    }
    process.node.emplace(process.runtime, process.sessions.kept, *process.rpc,
                         server::ClusterNodeOptions{.id = machine.roles.id,
                                                    .place = node,
                                                    .containers = options_.containers,
                                                    .advertise = host,
                                                    .advertise_inside = host,
                                                    .times = {kSessionTimeout, options_.rebalance_after},
                                                    .disk = process.disk ? &*process.disk : nullptr,
                                                    .cluster = id,
                                                    .zone = zone_of(node),
                                                    .store_closed = [&process]() -> Task<void> {
                                                        if (process.history) co_await process.history->record_stop();
                                                    }});
    if (process.disk) MR_CO_TRY_VOID(co_await process.disk->admit());
    if (machine.roles.store) {
        segmentstore::ClusterStoreOptions options;
        options.store.ports = {segmentstore::data_port({host, kStorePort})};
        if (options_.serves_kafka) {
            options.store.ports.push_back(open_kafka(process, host, id));
            options.store.ports.front() = process.kafka->data_port({host, kStorePort});
        }
        if (options_.serves_tables) options.store.table_engine = keyvalue::make_fake_engine();
        if (!whole_logs_) whole_logs_ = std::make_shared<WholeLogs>();
        whole_logs_->watch(options.store);
        options.store.cache_bytes = 8 * 1024 * 1024;
        if (world_.seed() % 3 == 0 || std::getenv("MILLRACE_SIM_LOOPS") != nullptr)
            options.store.loops = &process.loops.emplace(world_, process.runtime, 2, world_.fork_seed()).loops();
        options.store.tiering_window_bytes = options_.tiering_window_bytes;
        options.store.compresses_log = options_.zones > 0;
        options.records = {.cluster = id, .owner = host, .password = "secret"};
        options.logs.cluster = id;
        options.logs.ledger_bytes_max = options_.ledger_bytes_max;
        auto storage = this->storage().open(process.runtime.clock);
        process.storage = storage.get();
        options.storage = std::move(storage);
        if (documents_) MR_CO_TRY_VOID(co_await guard_storage(node, process, options.storage));
        options.check_storage = [this, &machine]() -> Task<Result<void>> {
            while (machine.mount == Mount::kHangs && !stopping_) co_await sleep_for(world_.clock(), 1s);
            if (machine.mount == Mount::kWorks) co_return ok();
            co_return Error{ErrorCode::kFailedPrecondition, "the storage is not mounted"};
        };
        server::NodeBookieOptions bookie = options_.bookie;
        bookie.listen = {host, 3181};
        bookie.log = state().settings.log;
        bookie.before_serving = [this, node, &process](bookie::Bookie& opened) -> Task<Result<void>> {
            if (!process.ending) check_promises(node, opened);
            if (process.disk) MR_CO_TRY_VOID(co_await process.disk->claim(opened));
            if (!process.ending) check_promises(node, opened, true);
            if (!options_.bookie.before_serving) co_return ok();
            co_return co_await options_.bookie.before_serving(opened);
        };
        MR_CO_TRY_VOID(co_await process.node->start_store(std::move(options), std::move(bookie)));
        if (options_.serves_kafka) process.node->set_kafka_address(Endpoint{host, kKafkaPort});
        MR_CO_TRY_VOID(co_await process.node->start_bookie());
    }
    if (machine.roles.controller) {
        controller::ControllerOptions control{.listen = {host, kControllerPort}};
        if (options_.stores_users) control.users = {&process.follower, true, 1};
        if (process.kafka) control.drop_groups = std::bind_front(&kafka::Broker::drop_scope, &*process.kafka);
        MR_CO_TRY_VOID(co_await process.node->start_controller(std::move(control)));
    }
    co_return co_await process.node->run([&process] { process.ready = true; });
}

void SimNodes::kill(std::uint32_t node, sim::Death death) {
    machines_.at(node - 1).down = true;
    ++(death == sim::Death::kKill ? counts_.kills : counts_.power_cuts);
    die(node, death);
}

void SimNodes::restart_soon(std::uint32_t node) {
    ++tasks_;
    world_.after(std::chrono::milliseconds{random_.between(10, 2000)}, [this, node] {
        if (!machines_[node - 1].down) start(node);
        --tasks_;
    });
}

void SimNodes::die(std::uint32_t node, sim::Death death) {
    Machine& machine = machines_.at(node - 1);
    if (built_in(node) != nullptr) check_promises(node, *built_in(node));
    death == sim::Death::kKill ? machine.host->kill() : machine.host->crash();
    const std::shared_ptr<Process> process = std::move(machine.process);
    if (!process) return;
    process->sessions.dead = true;
    if (process->sessions.newest) process->sessions.newest->die();
    if (process->storage != nullptr) process->storage->die();
    process->end();
}

void SimNodes::replace_disk(std::uint32_t node, const sim::SimDisk::Image& image, Copy copy) {
    Machine& machine = machines_.at(node - 1);
    die(node, sim::Death::kPowerCut);
    machine.host->disk().load(image);
    machine.was_replaced = machine.awaits_verdict = true;
    if (copy == Copy::kOfFiles) ++machine.birth;
    if (!machine.down) start(node);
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
    if (options_.log == cluster::LogKind::kBuiltIn && !options_.changes_log) return targets;
    for (const Bookie& one : bookies_) targets.push_back({one.host, {}, {}});
    return targets;
}

// Waiting tests call this after every simulation step, so it decodes only after a change.
const cluster::ClusterState& SimNodes::state() const {
    if (std::exchange(state_at_, ensemble_.last_change()) == ensemble_.last_change()) return state_;
    state_ = {};
    state_.map.assigned.resize(options_.containers);
    state_.settings = cluster::decode_settings(ensemble_.peek(std::string{cluster::kSettingsPath})->value).value();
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

std::optional<ledger::LogRecord> SimNodes::log_record(ContainerId log) const {
    const metadata::Node* const node =
        ensemble_.peek("/cluster/logs/" + std::to_string(log.number() / 256) + "/" + to_string(log));
    if (node == nullptr) return std::nullopt;
    return ledger::decode_record(log, node->value).value().record;
}

std::vector<ledger::LedgerRun> SimNodes::ledgers() const {
    std::vector<ledger::LedgerRun> all;
    for (std::uint32_t number = 0; number < options_.containers; ++number) {
        const ledger::LogRecord record = log_record(ContainerId{number}).value_or(ledger::LogRecord{});
        all.insert(all.end(), record.ledgers.begin(), record.ledgers.end());
    }
    return all;
}

records::DiskRecord SimNodes::disk_record(std::uint32_t node) const {
    records::DiskRecord record;
    if (const metadata::Node* const found = ensemble_.peek(server::disk_path(machines_.at(node - 1).roles.id)))
        MR_CHECK(record.ParseFromString(found->value));
    return record;
}

std::string SimNodes::audit() const {
    std::string text = broken_promises_ + storage_.violation();
    for (std::uint32_t node = 1; node <= size(); ++node) {
        if (!machines_[node - 1].was_replaced && disk_record(node).doubt() != 0)
            text += "node " + std::to_string(node) + " has doubted its disk without a reason; ";
    }
    std::set<ledger::LedgerId> named;
    const cluster::LogKind log = state().settings.log;
    for (const ledger::LedgerRun& run : ledgers()) {
        named.insert(run.id);
        std::map<std::string, std::size_t> copies_in;
        for (std::uint32_t node = 1; node <= size() && zones_ > 0 && log == cluster::LogKind::kBuiltIn; ++node) {
            if (std::ranges::count(run.members, server::built_in_bookie(machines_[node - 1].roles.id)) == 0) continue;
            if (++copies_in[zone_of(node)] > (run.members.size() + zones_ - 1) / zones_)
                text += "ledger " + to_string(run.id) + " has too many copies in zone " + zone_of(node) + "; ";
        }
        for (const ledger::BookieId& member : run.members) {
            const auto wrong = server::is_built_in(member) ? cluster::LogKind::kBookKeeper : cluster::LogKind::kBuiltIn;
            if (log == wrong) text += "ledger " + to_string(run.id) + " is still on bookie " + member + "; ";
        }
    }
    for (std::uint32_t number = 1; number <= machines_.size(); ++number) {
        if (built_in(number) == nullptr) continue;
        for (const bookie::HeldLedger& held : built_in(number)->ledgers()) {
            if (named.contains(held.id) && !held.damaged) continue;
            text += "node " + std::to_string(number) + " keeps ledger " + to_string(held.id) +
                    (held.damaged ? ", damaged," : "") +
                    (held.owner ? " of log " + to_string(held.owner->log) : " without a header") + "; ";
        }
    }
    return text;
}

std::string SimNodes::replay_logs() {
    return whole_logs_->problem(world_, [this](ContainerId id) -> segmentstore::SegmentStore* {
        if (!serving()) return nullptr;
        const Process& process = *machines_[state().assignee(id)->place - 1].process;
        return process.loops ? nullptr : &const_cast<segmentstore::SegmentStore&>(process.node->store());
    });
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
