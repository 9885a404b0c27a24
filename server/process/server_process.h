// SPDX-License-Identifier: Apache-2.0
//
// The parts that all server processes have in common: log, limits, the shard, and the pages on the HTTP port.
#pragma once

#include <chrono>
#include <functional>
#include <memory>

#include "common/base/result.h"
#include "common/http/health.h"
#include "common/http/http_server.h"
#include "common/runtime/asio/asio_runtime.h"
#include "server/security/security.h"
#include "server/settings/server_settings.h"

namespace millrace::server {

// How long an exiting process waits for a slow stderr.
inline constexpr std::chrono::milliseconds kLogFlushTimeout{1000};

// Runs `serve` on the process's shard and returns its exit code.
int run_server_process(const ServerSettings& settings, std::function<Task<int>(AsioRuntime&)> serve);

// Serves health, metrics, the REST API and the console. `health` returns the current state. `inside` turns a segment
// store's address for clients into one that this process reaches. All arguments must outlive the server.
Task<Result<std::unique_ptr<telemetry::HttpServer>>> start_pages(Security& security, const ServerSettings& settings,
                                                                 std::function<const telemetry::Health&()> health,
                                                                 rest::LocalCalls& calls,
                                                                 std::function<Endpoint(const Endpoint&)> inside);

// Describes a failed start, and names the setting if the port is in use.
Error port_error(std::string_view what, const config::SettingBase& setting, Error error);
std::uint16_t port_of(const ServerSettings::Number& setting);

}  // namespace millrace::server
