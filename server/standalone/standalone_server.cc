// SPDX-License-Identifier: Apache-2.0
#include "server/standalone/standalone_server.h"

#include <utility>

#include "common/keyvalue/rocksdb/rocksdb_engine.h"
#include "common/telemetry/log.h"
#include "segmentstore/port/data_port.h"
#include "segmentstore/store/store_format.h"
#include "server/node/identity.h"
#include "server/os/machine.h"
#include "server/os/storage_lock.h"
#include "server/process/server_process.h"

namespace millrace::server {
namespace {

constexpr std::chrono::seconds kProcessSampleEvery{5};
constexpr std::chrono::seconds kCheckSpaceEvery{1};

}  // namespace

StandaloneServer::StandaloneServer(Runtime runtime, const ServerSettings& settings, ServerParts parts)
    : runtime_{runtime},
      settings_{settings},
      parts_{parts},
      security_{runtime, settings},
      engine_{keyvalue::make_rocksdb_engine(settings.engine())} {}

StandaloneServer::~StandaloneServer() = default;

Task<Result<void>> StandaloneServer::start() {
    const std::string& directory = settings_.data_dir->text;
    if (auto made = co_await runtime_.disk.create_directories(directory); !made) {
        co_return std::move(made).error().while_doing("data directory");
    }
    auto lock = co_await runtime_.disk.lock_directory(directory);
    if (!lock) co_return std::move(lock).error().while_doing("data directory");
    lock_ = std::move(lock).value();
    MR_CO_TRY_VOID(co_await refuse_nodes_directory(runtime_.disk, directory));
    MR_CO_TRY_VOID(co_await security_.start());
    rpc_ = security_.make_rpc(local_calls_);

    // Start HTTP first, so that health checks get an answer during a long replay.
    MR_CO_TRY_VOID(co_await start_http());

    if (parts_ == ServerParts::kAll) {
        // The metadata store is created before the journal. If only the journal exists, the stream metadata was lost.
        const auto used = co_await segmentstore::read_store_format(runtime_, directory);
        auto metadata = co_await metadata::EmbeddedMetadataStore::open(
            runtime_, engine_, {.directory = directory + "/metadata", .was_used = used && used->journal});
        if (!metadata) co_return std::move(metadata).error().while_doing("metadata store");
        metadata_ = std::move(metadata).value();
        gate_.spawn(runtime_.executor, [this]() -> Task<void> { co_await watch_metadata(); });
    }

    MR_CO_TRY_VOID(co_await claim_storage());
    segmentstore::SegmentStoreOptions store_options = security_.protect(settings_.segment_store());
    MR_CO_TRY(store_options.loops, loops_.start(runtime_.executor, settings_));
    auto store = co_await segmentstore::SegmentStore::start(security_.data_runtime(), std::move(store_options),
                                                            segmentstore::data_port);
    if (!store) co_return port_error("segment store", settings_.segmentstore_port, std::move(store).error());
    store_ = std::move(store).value();
    MR_CO_TRY_VOID(co_await claim_storage());  // a new storage directory exists only now
    if (parts_ == ServerParts::kAll) MR_CO_TRY_VOID(co_await start_controller());
    health_.serving();
    co_return ok();
}

Task<Result<void>> StandaloneServer::claim_storage() {
    const std::string& data = settings_.data_dir->text;
    const std::string named = settings_.storage_root();
    const std::string directory = named.empty() ? data + "/storage" : storage::directory_of_place(named);
    // The segment store claims a storage in S3 when it opens it.
    if (directory.empty()) co_return ok();
    co_return co_await run_blocking(runtime_.blocking,
                                    [data, storage = directory] { return millrace::claim_storage(storage, data); });
}

Task<Result<void>> StandaloneServer::start_controller() {
    const std::string advertise = security_.host_for_clients();
    if (advertise.find(':') != std::string::npos) {
        MR_LOG_WARN("clients in Rust and Python cannot use an IPv6 address; --advertise a name",
                    {"advertise", advertise});
    }
    auto controller = co_await controller::Controller::start(
        security_.controller_runtime(), *rpc_, *metadata_,
        security_.protect(controller::ControllerOptions{
            .listen = {.host = *settings_.bind, .port = port_of(settings_.controller_port)},
            .advertise = {.host = advertise, .port = 0},
            .segment_store = {.host = advertise, .port = store_->local().port},
            .segment_store_internal = {.host = own_host(), .port = store_->local().port},
            .containers = static_cast<std::uint32_t>(*settings_.containers),
            .retention_period = *settings_.retention_period,
            .watermark_period = *settings_.watermark_period,
            .transaction_lease_max = *settings_.transaction_lease_max,
            .scaling = settings_.scaling_options()}));
    if (!controller) co_return port_error("controller", settings_.controller_port, std::move(controller).error());
    controller_ = std::move(controller).value();
    load_reporter_.emplace(runtime_, *store_,
                           [this](const cluster::LoadReport& report) { controller_->report_load(report); });
    co_return ok();
}

Task<Result<void>> StandaloneServer::start_http() {
    gate_.spawn(runtime_.executor, [this]() -> Task<void> { co_await watch_process(); });
    const auto inside = [this](const Endpoint& store) { return Endpoint{own_host(), store.port}; };
    MR_CO_TRY(http_, co_await start_pages(
                         security_, settings_, [this]() -> const telemetry::Health& { return health(); }, local_calls_,
                         inside));
    co_return ok();
}

Task<void> StandaloneServer::stop() {
    health_.stopping();
    if (load_reporter_) co_await load_reporter_->close();
    if (controller_) co_await controller_->close(Deadline::after(runtime_.clock, *settings_.stop_grace));
    if (store_) co_await store_->close();
    if (metadata_) co_await metadata_->close();
    if (http_) co_await http_->close();
    co_await security_.close();
    gate_.shut();
    stopping_.notify_all();
    co_await gate_.close();
    controller_.reset();
    store_.reset();
    metadata_.reset();
    http_.reset();
    lock_.reset();
}

// Polls for free space, because the operating system sends no notification when other programs change it.
Task<void> StandaloneServer::watch_metadata() {
    while (!gate_.closed()) {
        (void)co_await metadata_->check_free_space();
        if (gate_.closed()) co_return;
        co_await stopping_.wait_until(runtime_.clock, runtime_.clock.now() + kCheckSpaceEvery);
    }
}

Task<void> StandaloneServer::watch_process() {
    while (!gate_.closed()) {
        process_metrics_.set(co_await run_blocking(runtime_.blocking, [] { return sample_process(); }));
        engine_metrics_.sample(*engine_);
        if (gate_.closed()) co_return;
        co_await stopping_.wait_until(runtime_.clock, runtime_.clock.now() + kProcessSampleEvery);
    }
}

const telemetry::Health& StandaloneServer::health() {
    using State = telemetry::HealthState;
    security_.report(health_);
    const State now = health_.state();
    // The components may not exist yet during startup, and may be closed during shutdown.
    if (now != State::kServing && now != State::kDegraded) return health_;
    if (metadata_ && metadata_->stopped())
        health_.failed("metadata store", "a write failed; fix the disk, then restart the server");
    using Store = segmentstore::SegmentStore::Health;
    const Store store = store_->health();
    if (store == Store::kFailed) health_.failed("journal", "a write failed; fix the disk, then restart the server");
    // Reads go on.
    health_.degraded("segment store",
                     store == Store::kFull ? "the disk is full; appends are refused until there is space"
                     : store == Store::kShort
                         ? "the journal has no room; appends wait until the disk or long-term storage has space: " +
                               store_->journal_trouble()
                         : "");
    if (metadata_) health_.degraded("metadata store", metadata_->lack_of_space());
    health_.degraded("long-term storage", store_->storage_trouble());
    health_.degraded("damage", store_->halted());
    return health_;
}

std::string StandaloneServer::ready_line() const {
    const auto at = [this](const Endpoint& local) {
        return Endpoint{.host = settings_.advertised(), .port = local.port}.to_string();
    };
    const std::string controller = controller_ ? " controller=" + at(controller_->local()) : std::string{};
    return "ready" + controller + " segmentstore=" + at(store_->local()) + " http=" + at(http_->local());
}

}  // namespace millrace::server
