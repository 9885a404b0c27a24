// SPDX-License-Identifier: Apache-2.0
//
// Runs the steps that standalone servers and nodes share: log, signals, systemd, the ready line, the lock of the
// data directory, security, the HTTP port, the order of stopping, and exit codes. An Assembly adds the parts that
// differ. Thread rule: the main loop.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/http/health.h"
#include "common/http/http_server.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "common/telemetry/process_metrics.h"
#include "server/broker/broker.h"
#include "server/process/engine_metrics.h"
#include "server/process/event_loops.h"
#include "server/rest/sampler.h"
#include "server/security/security.h"
#include "server/settings/server_settings.h"

namespace millrace::server {

// The parts of one kind of server.
class Assembly {
public:
    virtual ~Assembly() = default;

    // Starts the parts, calls ServerProcess::started(), and serves until end().
    virtual Task<Result<void>> serve() = 0;
    // Makes serve() return soon.
    virtual void end() = 0;
    // Whether end() also works before the parts have started. If not, a signal during the start ends the process at
    // once.
    virtual bool can_end_start() const = 0;
    // Closes the parts that exist. The HTTP port still answers meanwhile. REQUIRES: serve() has returned.
    virtual Task<void> close() = 0;

    // The process calls these from open_http() on.
    virtual void update_health() = 0;
    // Runs every few seconds.
    virtual void sample() = 0;
    // Turns a segment store's address for clients into one that this process reaches.
    virtual Endpoint address_inside(const Endpoint& store) const = 0;
    // The number of controllers in the cluster; at least 1.
    virtual std::size_t controllers() const { return 1; }
    // See rest::SamplerOptions.
    virtual Task<bool> groups_may_have_changed() { co_return true; }
    // Groups and queues need a controller beside the store.
    virtual bool has_controller() const = 0;
    // They and the Kafka port call this, perhaps before the parts have started.
    virtual kafka::topic_service::ClusterMap kafka_cluster() const = 0;
};

class ServerProcess {
public:
    using Assemble = std::function<std::unique_ptr<Assembly>(ServerProcess&)>;
    // Tells the user why the server ends.
    using Report = std::function<void(const Error&)>;

    // Runs a server until it has stopped, and returns its exit code. `settings` are loaded. In a cluster, `node_host`
    // is the host at which other nodes reach this one.
    static int run(const ServerSettings& settings, const std::optional<std::string>& node_host,
                   const Assemble& assemble, const Report& report);

    // ---- The steps of a start, in their order ----

    // Creates the data directory if it is missing, and keeps other servers off it.
    Task<Result<void>> lock_data_directory();
    // Starts security, and serves health, metrics, the REST API and the console. Call it before any slow step, so that
    // health checks get an answer meanwhile.
    Task<Result<void>> open_http();
    // Starts the other event loops, and adds them, the protection, the groups, the queues and the Kafka port to the
    // options. Call it at most once.
    Result<segmentstore::SegmentStoreOptions> complete(segmentstore::SegmentStoreOptions options,
                                                       bool has_bookie = false);
    // Describes a failed start of the segment store, and names the settings if one of its ports is in use.
    Error store_error(Error error) const;
    // Call this once the store listens. Returns the address for Kafka's clients, or nothing if that port is off.
    std::optional<Endpoint> announce_kafka(const segmentstore::SegmentStore& store);
    // The advertised addresses of the further listeners, by name.
    std::map<std::string, Endpoint> kafka_listeners() const;
    // Leaves the addresses of the segment store, and the containers, to the caller.
    controller::ControllerOptions controller_options();
    void warn_of_advertised_ipv6() const;
    // Tells systemd that the start has succeeded.
    void started();
    // Prints "ready controller=HOST:PORT segmentstore=HOST:PORT http=HOST:PORT bookie=HOST:PORT", without the ports
    // that are absent, and then "kafka=HOST:PORT" if that port is on. Logs the console's address: scripts match the
    // whole ready line, so it takes no new word by default.
    void print_ready_line(const std::optional<Endpoint>& controller, const std::optional<Endpoint>& store,
                          const std::optional<Endpoint>& bookie = std::nullopt) const;

    // Reports the error and exits with kDiskFailed. An orderly stop could hang on the same disk, or acknowledge what is
    // only in memory.
    [[noreturn]] void exit_for_disk(const Error& error) const;

    // Adds the engine's memory to the metrics.
    void measure(const std::shared_ptr<keyvalue::Engine>& engine) { engine_metrics_.engines.push_back(engine); }

    // The process waits for these tasks after Assembly::close(), and destroys the assembly only then.
    void spawn(UniqueFunction<Task<void>()> task) { gate_.spawn(runtime_.executor, std::move(task)); }
    void repeat(std::chrono::seconds pause, std::function<Task<void>()> step);

    const Runtime& runtime() const { return runtime_; }
    Security& security() { return security_; }
    telemetry::Health& health() { return health_; }
    // REQUIRES: open_http() has succeeded.
    rpc::Rpc& rpc() const { return *rpc_; }

private:
    ServerProcess(Runtime runtime, const ServerSettings& settings, const std::optional<std::string>& node_host,
                  const Report& report);

    Task<int> serve(AsioRuntime& asio, const Assemble& assemble);
    Task<void> end_on_signal();
    void start_sampler();
    Task<Result<void>> start_pages();
    kafka::topic_service::Options broker_options();
    void log_browser_address(bool has_controller) const;
    Task<void> stop();

    const Runtime runtime_;
    const ServerSettings& settings_;
    const Report& report_;
    std::optional<TerminationSignals> signals_;
    OneShot<bool> start_ended_;
    Security security_;
    EventLoops loops_;
    rest::LocalCalls local_calls_;
    std::unique_ptr<rpc::Rpc> rpc_;
    std::optional<rest::Sampler> sampler_;
    telemetry::Health health_;
    telemetry::ProcessMetrics metrics_;
    EngineMetrics engine_metrics_;
    std::unique_ptr<DirectoryLock> lock_;
    std::unique_ptr<telemetry::HttpServer> http_;
    std::unique_ptr<telemetry::HttpServer> second_http_;  // the same pages on a port that browsers allow; may be null
    std::optional<kafka::Broker> broker_;
    std::optional<Endpoint> kafka_address_;
    std::unique_ptr<Assembly> assembly_;
    Signal stopping_;
    Gate gate_;
};

// Describes a failed start, and names the setting if the port is in use.
Error port_error(std::string_view what, const config::SettingBase& setting, Error error);
std::uint16_t port_of(const ServerSettings::Number& setting);

}  // namespace millrace::server
