// SPDX-License-Identifier: Apache-2.0
#include "server/process/server_process.h"
#include "server/frontend/group_notes.h"

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <utility>

#include "common/auth/auth_service.h"
#include "common/http/probe_pages.h"
#include "common/runtime/asio/server_loop.h"
#include "common/runtime/asio/thread_pool.h"
#include "common/telemetry/log.h"
#include "common/telemetry/log_writer.h"
#include "common/telemetry/metrics.h"
#include "common/telemetry/stray_clients.h"
#include "controller/server/controller.h"
#include "proto/controller/methods.h"
#include "proto/controller/queue_calls.h"
#include "server/os/exit_codes.h"
#include "server/os/files.h"
#include "server/os/machine.h"
#include "server/os/output.h"
#include "server/os/secret_files.h"
#include "server/os/signals.h"
#include "server/process/operator_metrics.h"
#include "server/rest/api.h"
#include "server/rest/node_record.h"
#include "server/security/http_guard.h"

// Null in a program without jemalloc.
extern "C" [[gnu::weak]] int mallctl(const char*, void*, std::size_t*, void*, std::size_t);

namespace millrace::server {
namespace {

// How long an exiting process waits for a slow stderr.
constexpr std::chrono::milliseconds kLogFlushTimeout{1000};
// How long a start may go on after a signal.
constexpr std::chrono::seconds kEndStartTimeout{5};
constexpr std::chrono::seconds kSampleEvery{5};
// Browsers block the default of http-port, which probes and scrapers rely on.
constexpr std::uint16_t kSecondHttpPort = 10090;

// The "bad ports" of https://fetch.spec.whatwg.org/#port-blocking.
bool browsers_block(std::uint16_t port) {
    constexpr auto kBlocked = std::to_array<std::uint16_t>(
        {1,    7,    9,    11,   13,   15,   17,   19,   20,   21,   22,   23,   25,   37,   42,   43,   53,
         69,   77,   79,   87,   95,   101,  102,  103,  104,  109,  110,  111,  113,  115,  117,  119,  123,
         135,  137,  139,  143,  161,  179,  389,  427,  465,  512,  513,  514,  515,  526,  530,  531,  532,
         540,  548,  554,  556,  563,  587,  601,  636,  989,  990,  993,  995,  1719, 1720, 1723, 2049, 3659,
         4045, 4190, 5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697, 10080});
    return std::ranges::binary_search(kBlocked, port);
}

// Without its own thread, jemalloc returns free memory to the system only while the program allocates, so a server
// would stay large after a burst. The server works without that thread, so errors do not matter.
void return_memory_in_background() {
    if (mallctl == nullptr) return;
    std::size_t threads = 1;
    bool is_on = true;
    (void)mallctl("max_background_threads", nullptr, nullptr, &threads, sizeof threads);
    (void)mallctl("background_thread", nullptr, nullptr, &is_on, sizeof is_on);
}

// jemalloc keeps free pages for ten seconds, so the bursts of different pools would add up beyond a budget.
void return_memory_soon() {
    if (mallctl == nullptr) return;
    std::ptrdiff_t milliseconds = 1000;
    // The first name applies to the arenas of later threads.
    for (const char* name : {"arenas.dirty_decay_ms", "arena.0.dirty_decay_ms"})
        (void)mallctl(name, nullptr, nullptr, &milliseconds, sizeof milliseconds);
}

std::size_t followers_max(const ServerSettings& settings) {
    return std::min<std::size_t>(settings.memory_shares().followers / MemoryShares::kFollowerBytes,
                                 descriptor_limit() / 2);
}

bool wants_second_http_port(const ServerSettings& settings) {
    // The HTTP ports open first, and must not take a port that the user has chosen for another part.
    const auto claims_it = [](const config::SettingBase* setting) {
        return setting->name().ends_with("-port") && setting->text() == std::to_string(kSecondHttpPort);
    };
    return !settings.http_port.given() && std::ranges::none_of(settings.all(), claims_it) &&
           settings.kafka.setting_with_port(kSecondHttpPort) == nullptr;
}

std::map<std::string, telemetry::HttpServer::Handler> health_pages(
    const std::function<const telemetry::Health&()>& health) {
    std::map<std::string, telemetry::HttpServer::Handler> pages;
    pages["/health"] = [health] { return health().response(); };
    telemetry::add_probe_pages(pages, health);
    return pages;
}

}  // namespace

ServerProcess::ServerProcess(Runtime runtime, const ServerSettings& settings,
                             const std::optional<std::string>& node_host, const Report& report)
    : runtime_{runtime}, settings_{settings}, report_{report}, security_{runtime, settings, node_host} {}

int ServerProcess::run(const ServerSettings& settings, const std::optional<std::string>& node_host,
                       const Assemble& assemble, const Report& report) {
    log_line::set_level(settings.level());
    const bool as_json = settings.log_format->word == "json";
    if (as_json) log_line::write_as_json();
    const Report report_as_json = [](const Error& error) {
        MR_LOG_ERROR("the server exits", {"reason", error});
        (void)log_line::flush(kLogFlushTimeout);
    };
    raise_descriptor_limit();
    return_memory_in_background();
    // Logging has its own thread, so that a slow stderr blocks nothing else.
    ThreadPool log_thread{"log", 1};
    log_line::write_in_background(log_thread);
    report_memory(settings, memory_limit());
    if (settings.memory_shares().budget) return_memory_soon();
    int code = kFailed;
    {
        AsioRuntimeOptions options;
        options.blocking_threads = 8;  // leaves threads for metadata while tables wait for RocksDB
        options.tune_loop = tune_server_loop;
        AsioRuntime runtime{options};
        code = runtime.run_main([&]() -> Task<int> {
            ServerProcess process{runtime.bundle(), settings, node_host, as_json ? report_as_json : report};
            co_return co_await process.serve(runtime, assemble);
        });
    }
    // Everything else has shut down cleanly. If nobody reads stderr, the log thread would block forever.
    if (!log_line::stop_background(kLogFlushTimeout)) exit_at_once(code);
    return code;
}

Task<int> ServerProcess::serve(AsioRuntime& asio, const Assemble& assemble) {
    signals_.emplace(asio);
    assembly_ = assemble(*this);
    Gate signal_gate;
    signal_gate.spawn(runtime_.executor, [this] { return end_on_signal(); });
    const Result<void> served = co_await assembly_->serve();
    start_ended_.set(true);
    if (!served) report_(served.error());
    if (signals_) signals_->cancel();
    co_await signal_gate.close();
    signals_.reset();
    co_await stop();
    co_return served ? kDone : kFailed;
}

Task<void> ServerProcess::end_on_signal() {
    if (!co_await signals_->wait()) co_return;
    // From now on the next signal ends the process at once, for users who do not want to wait.
    signals_.reset();
    if (start_ended_.is_set() || assembly_->can_end_start()) {
        notify_service_manager("STOPPING=1");
        assembly_->end();
        if (co_await start_ended_.wait_until(runtime_.clock, runtime_.clock.now() + kEndStartTimeout)) co_return;
    }
    // The start may be slow, or hang on the storage. A server survives a crash at any point, so it can exit here.
    MR_LOG_INFO("stopped while starting");
    (void)log_line::flush(kLogFlushTimeout);
    exit_at_once(kDone);
}

Task<Result<void>> ServerProcess::lock_data_directory() {
    const std::string& directory = settings_.data_dir->text;
    Result<void> made =
        co_await run_blocking(runtime_.blocking, [&directory] { return secrets::make_private_directory(directory); });
    // This also syncs the name of a directory whose creator has crashed.
    if (made) made = co_await runtime_.disk.create_directories(directory);
    if (!made) co_return std::move(made).error().while_doing("data directory");
    auto lock = co_await runtime_.disk.lock_directory(directory);
    if (!lock) co_return std::move(lock).error().while_doing("data directory");
    lock_ = std::move(lock).value();
    co_return ok();
}

Task<Result<void>> ServerProcess::open_http() {
    MR_CO_TRY_VOID(co_await security_.start());
    rpc_ = security_.make_rpc(local_calls_);
    repeat(kSampleEvery, [this]() -> Task<void> {
        metrics_.set(co_await run_blocking(runtime_.blocking, [] { return sample_process(); }));
        engine_metrics_.sample();
        if (!gate_.closed()) assembly_->sample();
    });
    publish_version();
    if (*settings_.sample_period > std::chrono::seconds{0}) start_sampler();
    co_return co_await start_pages();
}

void ServerProcess::start_sampler() {
    sampler_.emplace(
        security_.controller_runtime(), local_calls_,
        rest::SamplerOptions{.period = *settings_.sample_period,
                             .inside = [this](const Endpoint& store) { return assembly_->address_inside(store); },
                             .controllers = [this] { return assembly_->controllers(); },
                             .groups_may_have_changed = [this] { return assembly_->groups_may_have_changed(); },
                             .node_token = controller_options().node_token,
                             .certificate_name = security_.node_name()});
}

Task<Result<void>> ServerProcess::start_pages() {
    const auto health = [this]() -> const telemetry::Health& {
        assembly_->update_health();
        if (broker_) health_.degraded("Kafka's groups", broker_->trouble());
        return health_;
    };
    const auto metrics = [] {
        return telemetry::HttpResponse{.content_type = "text/plain; version=0.0.4; charset=utf-8",
                                       .body = telemetry::render()};
    };
    auto pages = health_pages(health);
    telemetry::HttpServerOptions options = settings_.http();
    options.kept_max = std::min(options.kept_max, descriptor_limit() / 16);
    const std::string storage = settings_.storage_root();
    const auto node = std::make_shared<rest::NodeRecord>(
        runtime_, settings_.data_dir->text, storage.starts_with("s3://") ? "" : storage, settings_.audit_dir->text);
    repeat(kSampleEvery, [node]() -> Task<void> {
        for (const rest::NodeRecord::Volume& volume : co_await node->volumes()) publish_space(volume.use, volume.space);
    });
    // Password checks for pages may take half of the connections, so an eighth remains for probes.
    if (settings_.http_api->word == "on") {
        repeat(kSampleEvery, [node]() -> Task<void> { co_return node->sample(); });
        options.service =
            rest::make_api(security_.controller_runtime(), local_calls_,
                           {.node = node,
                            .sampler = sampler_ ? &*sampler_ : nullptr,
                            .authenticator = security_.auth() != nullptr ? &security_.auth()->authenticator() : nullptr,
                            .uses_tls = security_.certificate() != nullptr,
                            .limits = security_.limits(),
                            .hosts = settings_.hosts(),
                            .inside = [this](const Endpoint& store) { return assembly_->address_inside(store); },
                            .requests_max = std::max<std::size_t>(1, options.connections_max * 3 / 8),
                            .admitted_max = std::min<std::size_t>(2048, descriptor_limit() / 4),
                            .memory_bytes = settings_.memory_shares().http,
                            .followers_max = followers_max(settings_),
                            .origins = settings_.origins()});
    }
    if (security_.auth() != nullptr) {
        options.hook =
            guard_pages(security_.auth()->authenticator(), std::move(pages), (options.connections_max + 1) / 2);
        pages = health_pages([health, shown = std::make_shared<telemetry::Health>()]() -> const telemetry::Health& {
            return *shown = health().without_details();
        });
    }
    pages["/metrics"] = metrics;
    // Some scrapers of stream stores expect this path.
    pages["/prometheus"] = metrics;
    // The ports share the hook and the service, and so their limits.
    const auto listen_at = [&](std::uint16_t port) {
        return telemetry::HttpServer::start(security_.http_runtime(), {*settings_.bind, port}, pages, options);
    };
    auto http = co_await listen_at(port_of(settings_.http_port));
    if (!http) co_return port_error("health and metrics", settings_.http_port, std::move(http).error());
    http_ = std::move(http).value();
    // All ports listen on the same address, and this one opens first.
    MR_CO_TRY_VOID(security_.listens_at(http_->local()));
    if (!wants_second_http_port(settings_)) co_return ok();
    if (auto second = co_await listen_at(kSecondHttpPort)) {
        second_http_ = std::move(second).value();
    } else {
        MR_LOG_WARN("the second HTTP port stays closed", {"reason", second.error()});
    }
    co_return ok();
}

void ServerProcess::log_browser_address(bool has_controller) const {
    const std::uint16_t port = (second_http_ ? second_http_ : http_)->local().port;
    const std::string url = (security_.certificate() != nullptr ? "https://" : "http://") +
                            Endpoint{security_.host_for_clients(), port}.to_string() + "/";
    if (browsers_block(port)) {
        MR_LOG_WARN("browsers block the only HTTP port; choose another with --http-port", {"port", port});
    } else if (has_controller && settings_.http_api->word == "on") {
        MR_LOG_INFO("the console is ready", {"url", url});
    } else if (second_http_) {
        MR_LOG_INFO("the second HTTP port is ready", {"url", url + "health"});
    }
}

Result<segmentstore::SegmentStoreOptions> ServerProcess::complete(segmentstore::SegmentStoreOptions options,
                                                                  bool has_bookie) {
    options = security_.protect(std::move(options));
    measure(options.table_engine);
    MR_TRY(options.loops, loops_.start(runtime_, settings_, has_bookie));
    if (!assembly_->has_controller()) return options;
    options.ports.front() = broker_.emplace(runtime_, broker_options()).data_port(options.ports.front().listen);
    local_calls_.add(std::string{proto::kKafkaGroupsMethod}, broker_->group_calls());
    local_calls_.add(std::string{proto::kKafkaQueuesMethod}, broker_->queue_calls());
    if (const auto port = settings_.kafka.listening_port()) {
        options.ports.push_back(broker_->kafka_port({*settings_.bind, *port}));
        for (const KafkaListener& listener : settings_.kafka.further_listeners())
            options.ports.push_back(broker_->kafka_port({*settings_.bind, listener.port}, listener.name));
    }
    return options;
}

kafka::topic_service::Options ServerProcess::broker_options() {
    const KafkaSettings& settings = settings_.kafka;
    auth::AuthService* const auth = security_.auth();
    // These calls stay in the process, so the name stands for the certificate that a node would show.
    const auto node_credentials = [auth, names = split_names(*settings_.security.tls_node_names)] {
        return auth::Credentials{auth->tokens().node_authorization(), names.empty() ? "" : names.front(),
                                 "127.0.0.1:0"};
    };
    const auto of_groups = settings.defaults_of_groups().value();
    const TopicSettings of_topics = settings.defaults_of_topics().value();
    TopicSettings notes = server::group_setting_notes({of_groups.begin(), of_groups.end()}, "");
    for (const auto& [name, value] : of_topics) notes[name] = setting_note(name, value);
    for (const auto& [name, note] : notes) {
        if (!note.empty()) MR_LOG_WARN("a default does not apply in full", {"setting", name}, {"note", note});
    }
    return {.scope = *settings.scope,
            .creates_topics = settings.create_topics->word == "on",
            .partitions = static_cast<std::int32_t>(*settings.partitions),
            .memory_bytes = settings_.memory_shares().kafka,
            .group_delay = std::chrono::ceil<std::chrono::milliseconds>(*settings.group_delay),
            .offset_retention = std::chrono::ceil<std::chrono::milliseconds>(*settings.offset_retention),
            .keeps_offsets = !settings.offset_retention.given(),
            .session_min = std::chrono::ceil<std::chrono::milliseconds>(*settings.session_min),
            .session_max = std::chrono::ceil<std::chrono::milliseconds>(*settings.session_max),
            .group_members_max = *settings.group_members_max,
            .group_defaults = of_groups,
            .topic_defaults = of_topics,
            .has_tls = security_.certificate() != nullptr,
            .controller = [this](rpc::Request request) { return local_calls_.call(std::move(request)); },
            .cluster = [this] { return assembly_->kafka_cluster(); },
            .channel = [this](Endpoint node) { return rpc().channel(std::move(node)); },
            .authenticator = auth != nullptr ? &auth->authenticator() : nullptr,
            .node_credentials = node_credentials,
            .node_token = [auth] { return auth != nullptr ? auth->tokens().node_token() : ""; },
            .login_life = *settings_.security.token_life,
            .store_network = &security_.controller_runtime().network,
            .inside = [this](const Endpoint& store) { return assembly_->address_inside(store); }};
}

Error ServerProcess::store_error(Error error) const {
    if (!settings_.kafka.listening_port() || !error.is(ErrorCode::kInUse))
        return port_error("segment store", settings_.segmentstore_port, std::move(error));
    for (const KafkaListener& listener : settings_.kafka.further_listeners()) {
        if (error.detail().find(":" + std::to_string(listener.port) + ":") != std::string::npos)
            return {error.code(), error.detail() + "; " + settings_.kafka.listeners.flag() + " chooses another"};
    }
    return {error.code(), error.detail() + "; " + settings_.segmentstore_port.flag() + " or " +
                              settings_.kafka.port.flag() + " chooses another (0: any free one)"};
}

std::optional<Endpoint> ServerProcess::announce_kafka(const segmentstore::SegmentStore& store) {
    if (!settings_.kafka.listening_port()) return std::nullopt;
    kafka_address_ = settings_.kafka.advertised({security_.host_for_clients(), store.local_of(1).port});
    std::string addresses = kafka_address_->to_string();
    for (const auto& [name, address] : kafka_listeners()) addresses += " or " + address.to_string() + " (" + name + ")";
    addresses += security_.auth() != nullptr ? ", with security.protocol=SASL_" : ", with security.protocol=";
    telemetry::set_kafka_addresses(addresses + (security_.certificate() != nullptr ? "SSL" : "PLAINTEXT"));
    return kafka_address_;
}

std::map<std::string, Endpoint> ServerProcess::kafka_listeners() const {
    std::map<std::string, Endpoint> addresses;
    for (const KafkaListener& listener : settings_.kafka.further_listeners())
        addresses[listener.name] = listener.advertised;
    return addresses;
}

controller::ControllerOptions ServerProcess::controller_options() {
    controller::ControllerOptions options = security_.protect(
        controller::ControllerOptions{.listen = {.host = *settings_.bind, .port = port_of(settings_.controller_port)},
                                      .retention_period = *settings_.retention_period,
                                      .watermark_period = *settings_.watermark_period,
                                      .transaction_lease_max = *settings_.transaction_lease_max,
                                      .scaling = settings_.scaling_options(),
                                      .epochs_before_head = *settings_.epochs_before_head});
    if (broker_) options.find_subscribers = std::bind_front(&kafka::Broker::find_subscribers, &*broker_);
    if (broker_) options.drop_groups = std::bind_front(&kafka::Broker::drop_scope, &*broker_);
    options.pauses_merges = [this](const StreamName& in) {
        return sampler_ && sampler_->has_readers_epochs_behind(in);
    };
    return options;
}

void ServerProcess::warn_of_advertised_ipv6() const {
    const std::string advertise = security_.host_for_clients();
    if (advertise.find(':') == std::string::npos) return;
    MR_LOG_WARN("clients in Rust and Python cannot use an IPv6 address; --advertise a name", {"advertise", advertise});
}

void ServerProcess::started() {
    start_ended_.set(true);
    notify_service_manager("READY=1");
}

void ServerProcess::print_ready_line(const std::optional<Endpoint>& controller, const std::optional<Endpoint>& store,
                                     const std::optional<Endpoint>& bookie) const {
    log_browser_address(controller.has_value());
    std::string line = "ready";
    if (controller) line += " controller=" + controller->to_string();
    if (store) line += " segmentstore=" + store->to_string();
    line += " http=" + Endpoint{settings_.advertised(), http_->local().port}.to_string();
    if (bookie) line += " bookie=" + bookie->to_string();
    if (kafka_address_) line += " kafka=" + kafka_address_->to_string();
    // Keep serving even if stdout is a broken pipe or a full disk.
    if (auto told = write_all(kStandardOutput, line + "\n"); !told) {
        MR_LOG_INFO("ready line not printed", {"line", line}, {"reason", told.error()});
    }
}

void ServerProcess::exit_for_disk(const Error& error) const {
    (void)log_line::flush(kLogFlushTimeout);
    report_(error);
    exit_at_once(kDiskFailed);
}

void ServerProcess::repeat(std::chrono::seconds pause, std::function<Task<void>()> step) {
    spawn([this, pause, step = std::move(step)]() -> Task<void> {
        while (!gate_.closed()) {
            co_await step();
            if (gate_.closed()) co_return;
            co_await stopping_.wait_until(runtime_.clock, runtime_.clock.now() + pause);
        }
    });
}

Task<void> ServerProcess::stop() {
    health_.stopping();
    if (sampler_) sampler_->stop();
    co_await assembly_->close();
    if (sampler_) co_await sampler_->close();
    if (broker_) co_await broker_->close();
    if (second_http_) co_await second_http_->close();
    if (http_) co_await http_->close();
    co_await security_.close();
    gate_.shut();
    stopping_.notify_all();
    co_await gate_.close();
    assembly_.reset();
    second_http_.reset();
    http_.reset();
    lock_.reset();
}

std::uint16_t port_of(const ServerSettings::Number& setting) { return static_cast<std::uint16_t>(*setting); }

Error port_error(std::string_view what, const config::SettingBase& setting, Error error) {
    const bool in_use = error.is(ErrorCode::kInUse);
    Error told = std::move(error).while_doing(what);
    if (!in_use) return told;
    return {told.code(), told.detail() + "; " + setting.flag() + " chooses another (0: any free one)"};
}

}  // namespace millrace::server
