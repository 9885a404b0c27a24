// SPDX-License-Identifier: Apache-2.0
#include "server/process/server_process.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "common/auth/auth_service.h"
#include "common/http/probe_pages.h"
#include "common/runtime/asio/thread_pool.h"
#include "common/telemetry/log_writer.h"
#include "common/telemetry/metrics.h"
#include "server/os/exit_codes.h"
#include "server/os/machine.h"
#include "server/os/signals.h"
#include "server/process/memory_limit.h"
#include "server/rest/api.h"
#include "server/security/http_guard.h"

namespace millrace::server {
namespace {

std::map<std::string, telemetry::HttpServer::Handler> health_pages(
    const std::function<const telemetry::Health&()>& health) {
    std::map<std::string, telemetry::HttpServer::Handler> pages;
    pages["/health"] = [health] { return health().response(); };
    telemetry::add_probe_pages(pages, health);
    return pages;
}

}  // namespace

int run_server_process(const ServerSettings& settings, std::function<Task<int>(AsioRuntime&)> serve) {
    log_line::set_level(settings.level());
    raise_descriptor_limit();
    // Logging has its own thread, so that a slow stderr blocks nothing else.
    ThreadPool log_thread{"log", 1};
    log_line::write_in_background(log_thread);
    check_memory_settings(settings, memory_limit());
    int code = kFailed;
    {
        AsioRuntimeOptions options;
        options.blocking_threads = 8;  // leaves threads for metadata while tables wait for RocksDB
        AsioRuntime runtime{options};
        code = runtime.run_main([&]() -> Task<int> { return serve(runtime); });
    }
    // Everything else has shut down cleanly. If nobody reads stderr, the log thread would block forever.
    if (!log_line::stop_background(kLogFlushTimeout)) exit_at_once(code);
    return code;
}

std::uint16_t port_of(const ServerSettings::Number& setting) { return static_cast<std::uint16_t>(*setting); }

Error port_error(std::string_view what, const config::SettingBase& setting, Error error) {
    const bool in_use = error.is(ErrorCode::kInUse);
    Error told = std::move(error).while_doing(what);
    if (!in_use) return told;
    return {told.code(), told.detail() + "; " + setting.flag() + " chooses another (0: any free one)"};
}

Task<Result<std::unique_ptr<telemetry::HttpServer>>> start_pages(Security& security, const ServerSettings& settings,
                                                                 std::function<const telemetry::Health&()> health,
                                                                 rest::LocalCalls& calls,
                                                                 std::function<Endpoint(const Endpoint&)> inside) {
    const auto metrics = [] {
        return telemetry::HttpResponse{.content_type = "text/plain; version=0.0.4; charset=utf-8",
                                       .body = telemetry::render()};
    };
    auto pages = health_pages(health);
    telemetry::HttpServerOptions options = settings.http();
    // Password checks for pages may take half of the connections, so an eighth remains for probes.
    if (settings.http_api->word == "on") {
        options.service =
            rest::make_api(security.controller_runtime(), calls,
                           {.authenticator = security.auth() != nullptr ? &security.auth()->authenticator() : nullptr,
                            .uses_tls = security.certificate() != nullptr,
                            .advertised = settings.advertised(),
                            .inside = std::move(inside),
                            .requests_max = std::max<std::size_t>(1, options.connections_max * 3 / 8)});
    }
    if (security.auth() != nullptr) {
        options.hook =
            guard_pages(security.auth()->authenticator(), std::move(pages), (options.connections_max + 1) / 2);
        pages = health_pages([health, shown = std::make_shared<telemetry::Health>()]() -> const telemetry::Health& {
            return *shown = health().without_details();
        });
    }
    pages["/metrics"] = metrics;
    // Some scrapers of stream stores expect this path.
    pages["/prometheus"] = metrics;
    auto http = co_await telemetry::HttpServer::start(security.http_runtime(),
                                                      {.host = *settings.bind, .port = port_of(settings.http_port)},
                                                      std::move(pages), std::move(options));
    if (!http) co_return port_error("health and metrics", settings.http_port, std::move(http).error());
    // All ports listen on the same address, and this one opens first.
    security.listens_at((*http)->local());
    co_return std::move(http).value();
}

}  // namespace millrace::server
