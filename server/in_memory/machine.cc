// SPDX-License-Identifier: Apache-2.0
#include "server/in_memory/machine.h"

#include <utility>

#include "common/keyvalue/testing/fake_engine.h"
#include "common/metadata/embedded/embedded_metadata_store.h"
#include "controller/server/controller.h"
#include "proto/controller/methods.h"
#include "proto/controller/queue_calls.h"
#include "segmentstore/store/load_reporter.h"
#include "segmentstore/store/segment_store.h"
#include "server/broker/broker.h"

namespace millrace::in_memory {
namespace {

constexpr std::uint16_t kStorePort = 6000;
// Enough to spread a stream's segments. Each costs time at the start.
constexpr std::uint32_t kContainers = 4;
constexpr std::int32_t kNode = 1;
constexpr const char* kDataDirectory = "/data";
constexpr std::size_t kSocketBytes = 1 << 20;
constexpr std::chrono::minutes kMoveLimit{1};

}  // namespace

struct Machine::Process {
    Process(sim::SimDisk& device, sim::NetworkFabric& fabric, const Runtime& real)
        : disk{device.attach()},
          host{fabric, real, kServerHost},
          runtime{real.executor, real.clock, *disk, *host.network, real.random, real.blocking, *disk} {}

    std::unique_ptr<sim::DiskSession> disk;
    Host host;
    Runtime runtime;
    std::unique_ptr<rpc::Rpc> rpc;
    std::unique_ptr<metadata::EmbeddedMetadataStore> metadata;
    std::optional<kafka::Broker> broker;
    std::unique_ptr<segmentstore::SegmentStore> store;
    std::unique_ptr<controller::Controller> controller;
    std::optional<segmentstore::LoadReporter> reporter;
};

Machine::Machine(decltype(ClientOptions::log) log)
    : thread_{"millrace-server", log ? std::move(log) : [](LogLevel, std::string_view) {}},
      disk_{{real_.clock, trace_, 0}, kServerHost, {.latency_min = {}, .latency_max = {}, .slow_one_in = 0}},
      fabric_{{real_.executor, real_.clock, trace_, 0}} {
    fabric_.options() = {.latency_min = {},
                         .latency_max = {},
                         .send_buffer_bytes = kSocketBytes,
                         .receive_buffer_bytes = kSocketBytes,
                         .scatter_one_in = 0};
    fabric_.message_options() = {.latency_min = {}, .latency_max = {}, .queue_max = 2 * rpc::kMaxRunningCalls};
}

Machine::~Machine() { thread_.stop(); }

Result<void> Machine::run(UniqueFunction<Task<Result<void>>()> step) {
    return client::block_on<void>(thread_.home(), [&]() -> Task<Result<void>> {
        const Permits::Permit turn = co_await steps_.take();
        co_return co_await step();
    });
}

Task<Result<void>> Machine::start() {
    if (process_) co_return ok();
    process_ = std::make_unique<Process>(disk_, fabric_, real_);
    const Result<void> started = co_await start_parts(*process_);
    if (!started) co_await stop();
    co_return started;
}

Task<Result<void>> Machine::start_parts(Process& process) {
    const Runtime& runtime = process.runtime;
    const auto engine = keyvalue::make_fake_engine({.flush_one_in = 0, .bugs = {}});
    MR_CO_TRY_VOID(co_await runtime.disk.create_directories(kDataDirectory));
    MR_CO_TRY(process.metadata, co_await metadata::EmbeddedMetadataStore::open(
                                    runtime, engine, {.directory = std::string{kDataDirectory} + "/metadata"}));

    const kafka::topic_service::ClusterMap cluster{
        .id = kServerHost, .self = kNode, .nodes = {{.id = kNode}}, .servers = std::vector(kContainers, kNode)};
    kafka::Broker& broker = process.broker.emplace(
        runtime, kafka::topic_service::Options{.controller = std::bind_front(&Machine::call_controller, this),
                                               .cluster = [cluster] { return cluster; },
                                               .channel = std::bind_front(&sim::SimRpc::channel, &process.host.rpc),
                                               .node_token = [] { return std::string{}; }});
    calls_.add(std::string{proto::kKafkaGroupsMethod}, broker.group_calls());
    calls_.add(std::string{proto::kKafkaQueuesMethod}, broker.queue_calls());

    segmentstore::SegmentStoreOptions store;
    store.data_directory = kDataDirectory;
    store.ports = {broker.data_port({kServerHost, kStorePort})};
    store.containers = kContainers;
    store.cache_bytes = *segmentstore::SegmentStoreOptions::kCacheBytes.min;
    store.journal.file_bytes = *log::JournalOptions::kFileBytes.min;
    store.container_changed = [this] { container_changed_.notify_all(); };
    store.ask_coordinator = controller::ask_through(process.controller);
    store.table_engine = engine;
    MR_CO_TRY(process.store, co_await segmentstore::SegmentStore::start(runtime, std::move(store)));

    process.rpc = calls_.attach(std::make_unique<sim::SimRpc>(process.host.rpc));
    controller::ControllerOptions options{
        .listen = {kServerHost, kControllerPort},
        .advertise = {kServerHost, kControllerPort},
        .segment_store = {kServerHost, kStorePort},
        .containers = kContainers,
        .drop_groups = std::bind_front(&kafka::Broker::drop_scope, &broker),
        .find_subscribers = std::bind_front(&kafka::Broker::find_subscribers, &broker)};
    MR_CO_TRY(process.controller,
              co_await controller::Controller::start(runtime, *process.rpc, *process.metadata, std::move(options)));
    process.reporter.emplace(runtime, *process.store,
                             std::bind_front(&controller::Controller::report_load, process.controller.get()));
    co_return ok();
}

Task<void> Machine::stop() {
    if (!process_) co_return;
    Process& process = *process_;
    // Without the cut, a connection of a dead process may stay silent for seconds.
    cut_connections();
    process.host.network->die(sim::Death::kKill);
    process.host.messages->die();
    if (process.reporter) co_await process.reporter->close();
    if (process.controller) co_await process.controller->close(Deadline{real_.clock.now()});
    if (process.store) co_await process.store->close();
    if (process.broker) co_await process.broker->close();
    if (process.metadata) co_await process.metadata->close();
    process_.reset();
}

Task<Result<void>> Machine::move_containers() {
    if (!process_) co_return Error{ErrorCode::kFailedPrecondition, "the in-memory server is stopped; call start()"};
    for (std::uint32_t number = 0; number < kContainers; ++number) process_->store->redirect(ContainerId{number});
    MR_CO_TRY_VOID(co_await wait_for_containers(false));
    for (std::uint32_t number = 0; number < kContainers; ++number) process_->store->serve(ContainerId{number}, true);
    co_return co_await wait_for_containers(true);
}

Task<Result<void>> Machine::wait_for_containers(bool are_serving) {
    const MonotonicTime end = real_.clock.now() + kMoveLimit;
    for (std::uint32_t number = 0; number < kContainers; ++number) {
        while (process_->store->status(ContainerId{number}).serving != are_serving) {
            if (!co_await container_changed_.wait_until(real_.clock, end))
                co_return Error{ErrorCode::kTimedOut, "a container has not moved; the server's log has the cause"};
        }
    }
    co_return ok();
}

Machine::Host& Machine::add_client(const std::string& name) {
    Host& host = clients_.try_emplace(name, fabric_, real_, name).first->second;
    if (name != kServerHost) host.failure = failure_;
    return host;
}

void Machine::cut_connections() {
    for (const auto& [name, host] : clients_) {
        if (name != kServerHost) fabric_.cut(name, kServerHost);
    }
}

void Machine::fail_calls(const std::optional<Error>& error) {
    failure_ = error;
    for (auto& [name, host] : clients_) {
        if (name != kServerHost) host.failure = error;
    }
    if (error) cut_connections();
}

void Machine::heal() {
    fail_calls(std::nullopt);
    fabric_.heal_all();
}

}  // namespace millrace::in_memory
