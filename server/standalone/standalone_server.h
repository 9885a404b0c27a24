// SPDX-License-Identifier: Apache-2.0
//
// Metadata store, segment store and controller in one process, with their page of health and metrics.
// Layout of the data directory: LOCK, metadata/, journal/, storage/, secrets/. The segment store may also be alone.
// Thread rule: the main loop. Lifetime: stop() must have completed before destruction.
#pragma once

#include <memory>
#include <string>

#include "common/base/result.h"
#include "common/http/health.h"
#include "common/http/http_server.h"
#include "common/keyvalue/keyvalue.h"
#include "common/metadata/embedded/embedded_metadata_store.h"
#include "common/rpc/rpc.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/telemetry/process_metrics.h"
#include "controller/server/controller.h"
#include "segmentstore/store/load_reporter.h"
#include "segmentstore/store/segment_store.h"
#include "server/process/event_loops.h"
#include "server/security/security.h"
#include "server/settings/server_settings.h"
#include "server/standalone/engine_metrics.h"

namespace millrace::server {

enum class ServerParts : std::uint8_t { kAll, kSegmentStore };

class StandaloneServer {
public:
    // `settings` are loaded and outlive the server.
    StandaloneServer(Runtime runtime, const ServerSettings& settings, ServerParts parts);
    ~StandaloneServer();

    // Starts health and metrics, then the other parts in dependency order. Call stop() even after a failure.
    Task<Result<void>> start();
    // Stops the parts in reverse order. REQUIRES: start() has ended.
    Task<void> stop();

    // Each completes if a write of its part fails; stop() abandons them. REQUIRES: the part has started.
    Task<Error> journal_failed() { return store_->failed(); }
    Task<Error> metadata_failed() { return metadata_->failed(); }

    // "ready controller=HOST:PORT segmentstore=HOST:PORT http=HOST:PORT", without the parts that are absent.
    std::string ready_line() const;

private:
    Task<Result<void>> start_http();
    Task<Result<void>> claim_storage();
    Task<Result<void>> start_controller();
    Task<void> watch_process();
    Task<void> watch_metadata();
    // The host of this server's own ports. This machine may not reach the address that clients use.
    std::string own_host() const { return settings_.binds_all_addresses() ? "127.0.0.1" : *settings_.bind; }
    // The current health of all parts.
    const telemetry::Health& health();

    const Runtime runtime_;
    const ServerSettings& settings_;
    const ServerParts parts_;
    Security security_;
    EventLoops loops_;
    rest::LocalCalls local_calls_;
    std::unique_ptr<rpc::Rpc> rpc_;
    const std::shared_ptr<keyvalue::Engine> engine_;
    telemetry::Health health_;
    telemetry::ProcessMetrics process_metrics_;
    EngineMetrics engine_metrics_;
    std::unique_ptr<DirectoryLock> lock_;
    std::unique_ptr<telemetry::HttpServer> http_;
    std::unique_ptr<metadata::EmbeddedMetadataStore> metadata_;
    std::unique_ptr<segmentstore::SegmentStore> store_;
    std::unique_ptr<controller::Controller> controller_;
    std::optional<segmentstore::LoadReporter> load_reporter_;
    Signal stopping_;
    Gate gate_;
};

}  // namespace millrace::server
