// SPDX-License-Identifier: Apache-2.0
#include "server/standalone/standalone_server.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "common/keyvalue/rocksdb/rocksdb_engine.h"
#include "common/metadata/embedded/embedded_metadata_store.h"
#include "controller/backup/restore.h"
#include "controller/server/controller.h"
#include "controller/users/follower.h"
#include "segmentstore/storage/history/history_file.h"
#include "segmentstore/storage/history/storage_history.h"
#include "segmentstore/storage/open/open_storage.h"
#include "segmentstore/store/guarded_start.h"
#include "segmentstore/store/load_reporter.h"
#include "segmentstore/store/segment_store.h"
#include "segmentstore/store/store_format.h"
#include "server/node/identity.h"
#include "server/os/storage_lock.h"
#include "server/process/server_process.h"
#include "server/recovery/copy_keeper.h"
#include "server/standalone/restore_watch.h"

namespace millrace::server {
namespace {

constexpr std::chrono::seconds kCheckSpaceEvery{1};
constexpr std::chrono::minutes kCopyMetadataEvery{5};
constexpr std::chrono::seconds kCopyMetadataRetry{1};

class StandaloneServer final : public Assembly {
public:
    StandaloneServer(ServerProcess& process, const ServerSettings& settings, ServerParts parts)
        : process_{process}, settings_{settings}, parts_{parts} {}

    Task<Result<void>> serve() override;
    void end() override { ended_.set(ok()); }
    bool can_end_start() const override { return false; }
    Task<void> close() override;
    void update_health() override;
    void sample() override {}
    // This machine may not reach the address that clients use.
    Endpoint address_inside(const Endpoint& store) const override {
        return {settings_.binds_all_addresses() ? "127.0.0.1" : *settings_.bind, store.port};
    }
    bool has_controller() const override { return parts_ == ServerParts::kAll; }
    kafka::topic_service::ClusterMap kafka_cluster() const override { return kafka_cluster_; }

private:
    Task<Result<void>> start();
    Task<Result<void>> claim_storage();
    Task<Result<std::unique_ptr<storage::LongTermStorage>>> guard(std::unique_ptr<storage::LongTermStorage> opened);
    Task<Result<void>> start_controller();
    Task<Result<void>> announce_kafka();
    cluster::ChoreStep begin_chore(cluster::Chore chore);
    Task<Result<void>> save_metadata();

    ServerProcess& process_;
    const ServerSettings& settings_;
    const ServerParts parts_;
    const Runtime runtime_ = process_.runtime();
    Security& security_ = process_.security();
    telemetry::Health& health_ = process_.health();
    const std::shared_ptr<keyvalue::Engine> engine_ = keyvalue::make_rocksdb_engine(settings_.engine());
    std::unique_ptr<metadata::EmbeddedMetadataStore> metadata_;
    std::optional<storage::StorageHistory> history_;  // empty if no copy of the directory can reach the storage
    RestoreWatch restore_{runtime_, settings_.data_dir->text};
    std::unique_ptr<segmentstore::SegmentStore> store_;
    std::optional<recovery::CopyKeeper> copy_keeper_;
    cluster::ChoreRunner chores_{runtime_, [this](cluster::Chore chore) { return begin_chore(chore); }};
    controller::users::Follower* users_ = nullptr;
    std::unique_ptr<controller::Controller> controller_;
    std::optional<segmentstore::LoadReporter> load_reporter_;
    kafka::topic_service::ClusterMap kafka_cluster_;
    OneShot<Result<void>> ended_;
};

Task<Result<void>> StandaloneServer::serve() {
    MR_CO_TRY_VOID(co_await start());
    const auto at = [this](const Endpoint& local) {
        return std::optional{Endpoint{settings_.advertised(), local.port}};
    };
    process_.print_ready_line(controller_ ? at(controller_->local()) : std::nullopt, at(store_->local()));
    const auto die = [this](const std::string& what, const Error& error) {
        process_.exit_for_disk(
            {error.code(), what + " failed: " + error.detail() + "; fix the disk, then restart the server"});
    };
    // These tasks end only if a write fails, so the process must not wait for them.
    spawn(runtime_.executor, [this, die]() -> Task<void> { die("the journal", co_await store_->failed()); });
    if (metadata_) {
        spawn(runtime_.executor,
              [this, die]() -> Task<void> { die("the metadata store", co_await metadata_->failed()); });
    }
    process_.started();
    co_return co_await ended_.wait();
}

Task<Result<void>> StandaloneServer::start() {
    const std::string& directory = settings_.data_dir->text;
    if (parts_ != ServerParts::kAll && settings_.kafka.listening_port()) {
        co_return Error{
            ErrorCode::kInvalidArgument,
            settings_.kafka.port.culprit() + ": the Kafka port needs a controller; run 'millrace standalone'"};
    }
    process_.measure(engine_);
    MR_CO_TRY_VOID(co_await process_.lock_data_directory());
    MR_CO_TRY_VOID(co_await refuse_nodes_directory(runtime_.disk, directory));
    MR_CO_TRY_VOID(co_await process_.open_http());
    if (has_controller()) users_ = security_.stored_users();
    MR_CO_TRY_VOID(co_await security_.protect_directories());

    if (parts_ == ServerParts::kAll) {
        // The metadata store is created before the journal. If only the journal exists, the stream metadata was lost.
        const auto used = co_await segmentstore::read_store_format(runtime_, directory);
        auto metadata = co_await metadata::EmbeddedMetadataStore::open(
            runtime_, engine_, {.directory = directory + "/metadata", .was_used = used && used->journal});
        if (!metadata) co_return std::move(metadata).error().while_doing("metadata store");
        metadata_ = std::move(metadata).value();
        // Poll, because the operating system sends no notification when other programs change the free space.
        process_.repeat(kCheckSpaceEvery, [this]() -> Task<void> { (void)co_await metadata_->check_free_space(); });
    }

    MR_CO_TRY_VOID(co_await claim_storage());
    MR_CO_TRY(segmentstore::SegmentStoreOptions store_options, process_.complete(settings_.segment_store()));
    if (parts_ == ServerParts::kAll) store_options.ask_coordinator = controller::ask_through(controller_);
    MR_CO_TRY(store_options.is_restored, co_await restore_.is_restored());
    if (store_options.is_restored && metadata_) {
        store_options.before_listening = [this](controller::backup::LengthOf length_of) {
            return controller::backup::note_restore(runtime_, *metadata_, std::move(length_of));
        };
    }
    auto store = co_await segmentstore::start_guarded(security_.data_runtime(), std::move(store_options),
                                                      std::bind_front(&StandaloneServer::guard, this));
    if (!store) co_return process_.store_error(std::move(store).error());
    store_ = std::move(store).value();
    co_await restore_.note_start(*store_, static_cast<std::uint32_t>(*settings_.containers));
    MR_CO_TRY_VOID(co_await claim_storage());  // a new storage directory exists only now
    if (parts_ == ServerParts::kAll) MR_CO_TRY_VOID(co_await start_controller());
    if (metadata_ && history_) {
        copy_keeper_.emplace(runtime_, *metadata_, static_cast<std::uint32_t>(*settings_.containers),
                             history_->guarded(), kCopyMetadataEvery);
    }
    MR_CO_TRY_VOID(co_await announce_kafka());
    health_.serving();
    co_return ok();
}

cluster::ChoreStep StandaloneServer::begin_chore(cluster::Chore chore) {
    cluster::ChoreStep step = store_->begin_chore(chore);
    if (chore != cluster::Chore::kFlush || !metadata_) return step;
    return [this, step](cluster::ChoreReport& report) -> Task<bool> {
        if (!co_await step(report)) co_return false;
        const Result<void> saved = co_await save_metadata();
        if (saved) co_return true;
        report.obstacle = "the metadata is not saved yet: " + saved.error().detail();
        co_await sleep_for(runtime_.clock, kCopyMetadataRetry);
        co_return false;
    };
}

// A storage inside the data directory is lost together with the metadata, so only a backup needs a copy there.
Task<Result<void>> StandaloneServer::save_metadata() {
    if (copy_keeper_) co_return co_await copy_keeper_->save_now();
    MR_CO_TRY(const auto storage,
              co_await storage::open_storage(runtime_, "file:" + settings_.data_dir->text + "/storage"));
    recovery::LastCopy last{.changes = controller::store::ChangeFeed::none(), .must_store = true};
    MR_CO_TRY_VOID(co_await recovery::save_server_metadata(runtime_, *metadata_, *storage,
                                                           static_cast<std::uint32_t>(*settings_.containers), &last));
    co_return ok();
}

// Groups, queues and Kafka's clients see a cluster of one node, which takes its id from the journal.
Task<Result<void>> StandaloneServer::announce_kafka() {
    constexpr std::int32_t kNode = 1;
    if (!has_controller()) co_return ok();
    const Endpoint address = process_.announce_kafka(*store_).value_or(Endpoint{});
    MR_CO_TRY(const auto format, co_await segmentstore::read_store_format(runtime_, settings_.data_dir->text));
    kafka_cluster_ = {.id = to_hex(format.journal.value()),
                      .self = kNode,
                      .nodes = {{.id = kNode, .address = address, .listeners = process_.kafka_listeners()}},
                      .servers = std::vector(format.containers, kNode)};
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

Task<Result<std::unique_ptr<storage::LongTermStorage>>> StandaloneServer::guard(
    std::unique_ptr<storage::LongTermStorage> opened) {
    const std::string& data = settings_.data_dir->text;
    const std::string& place = opened->place();
    storage::limit_uploads(*opened, settings_.memory_shares().uploads);
    // A setting that names the directory leads a copy of the server to it too.
    if (settings_.storage_root().empty()) {
        const bool is_inside = co_await run_blocking(runtime_.blocking, [&] { return lies_inside(place, data); });
        if (is_inside) co_return std::move(opened);
    }
    storage::HistoryOptions options{.name = "the server with " + describe_directory(data),
                                    .place = history_place(data, place, runtime_.clock.boot_id()),
                                    .is_known_alone = storage::directory_of_place(place).empty(),
                                    .on_lost = [this](const Error& error) { ended_.set(error); }};
    options.may_rest = storage::directory_of_place(place).empty();
    history_.emplace(runtime_, std::move(opened), storage::keep_history_in_file(runtime_.disk, data),
                     std::move(options));
    MR_CO_TRY_VOID(co_await history_->admit());
    co_return history_->guarded();
}

Task<Result<void>> StandaloneServer::start_controller() {
    process_.warn_of_advertised_ipv6();
    // A restore has suspended the stored users by now.
    if (users_ != nullptr) users_->start(controller::users::only(*metadata_));
    controller::ControllerOptions options = process_.controller_options();
    options.advertise = {.host = security_.host_for_clients(), .port = 0};
    options.segment_store = {.host = options.advertise.host, .port = store_->local().port};
    options.segment_store_internal = address_inside(options.segment_store);
    options.containers = static_cast<std::uint32_t>(*settings_.containers);
    options.chores = &chores_;
    auto controller = co_await controller::Controller::start(security_.controller_runtime(), process_.rpc(), *metadata_,
                                                             std::move(options));
    if (!controller) co_return port_error("controller", settings_.controller_port, std::move(controller).error());
    controller_ = std::move(controller).value();
    load_reporter_.emplace(runtime_, *store_,
                           [this](const cluster::LoadReport& report) { controller_->report_load(report); });
    co_return ok();
}

Task<void> StandaloneServer::close() {
    if (load_reporter_) co_await load_reporter_->close();
    if (controller_) co_await controller_->close(Deadline::after(runtime_.clock, *settings_.stop_grace));
    if (users_ != nullptr) co_await users_->close();
    co_await chores_.close();
    if (store_) {
        co_await store_->close();
        co_await restore_.note_stop();
    }
    if (history_) {
        co_await history_->record_stop();
        if (copy_keeper_) co_await copy_keeper_->close();
        co_await history_->close();
    }
    if (metadata_) co_await metadata_->close();
}

void StandaloneServer::update_health() {
    using State = telemetry::HealthState;
    security_.report(health_);
    const State now = health_.state();
    // The components may not exist yet during startup, and may be closed during shutdown.
    if (now != State::kServing && now != State::kDegraded) return;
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
    health_.degraded("disk speed", store_->journal_stall());
    if (copy_keeper_) health_.degraded("metadata copy", copy_keeper_->trouble());
    if (controller_) health_.degraded("retention", controller_->retention_trouble());
    if (metadata_) health_.degraded("metadata store", metadata_->lack_of_space());
    health_.degraded("long-term storage", store_->storage_trouble());
    health_.degraded("compaction in long-term storage", store_->compaction_trouble());
    health_.degraded("damage", store_->halted());
    health_.degraded("unreadable objects", store_->refusals());
    health_.warning("scrub", store_->scrub_stall());
    health_.warning("unknown objects", store_->unknown_objects());
}

}  // namespace

int run_standalone(const ServerSettings& settings, ServerParts parts, const std::function<void(const Error&)>& report) {
    return ServerProcess::run(
        settings, std::nullopt,
        [&](ServerProcess& process) { return std::make_unique<StandaloneServer>(process, settings, parts); }, report);
}

}  // namespace millrace::server
