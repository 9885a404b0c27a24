// SPDX-License-Identifier: Apache-2.0
#include "server/node/process/node_server.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "common/cluster/records.h"
#include "common/metadata/tree_rules.h"
#include "common/metadata/zookeeper/server_version.h"
#include "common/metadata/zookeeper/zookeeper_metadata_store.h"
#include "common/telemetry/log.h"
#include "controller/cluster/cluster_changes.h"
#include "controller/server/cluster_share.h"
#include "controller/store/bookmark_store.h"
#include "controller/users/follower.h"
#include "segmentstore/storage/history/storage_history.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/frontend/version.h"
#include "server/node/cluster_node.h"
#include "server/node/disk_guard.h"
#include "server/node/headroom.h"
#include "server/node/history_keeper.h"
#include "server/node/join.h"
#include "server/node/kafka/kafka_map.h"
#include "server/node/node_metrics.h"
#include "server/node/process/node_disk.h"
#include "server/node/raise_level.h"
#include "server/node/retry.h"
#include "server/os/files.h"
#include "server/os/storage_lock.h"
#include "server/process/server_process.h"
#include "server/recovery/copy_keeper.h"
#include "server/security/agreement.h"

namespace millrace::server {
namespace {

// Space reserved in long-term storage for operations that free space, as in a standalone server.
constexpr std::uint64_t kStorageReserve = 128 * 1024 * 1024;
constexpr std::uint64_t kStorageKeepFree = 64 * 1024 * 1024;
// After a crash, a takeover copies up to 4 MiB of each log into the bookies' reserves. The rest of a reserve is for the
// copies that another crash wastes, and for the entries that free space.
constexpr std::uint64_t kBookieReservePerLog = 4 * 1024 * 1024;
constexpr std::uint64_t kBookieReserveRest = 32 * 1024 * 1024;
constexpr std::chrono::seconds kReportClockEvery{10};
constexpr std::chrono::seconds kAskVersionsEvery{60};
constexpr const char* kOpenCluster =
    "this cluster began without a password, so everybody who reaches ZooKeeper can change its metadata. Protect it as "
    "operate/zookeeper.md describes";

segmentstore::ClusterStoreOptions store_options(const NodeSettings& settings, Cluster joined, std::uint32_t id) {
    const records::ClusterSettings& shared = joined.settings;
    const std::string cluster = to_hex(joined.id());
    // The store owns the storage, and outlives its checks.
    storage::LongTermStorage& storage = *joined.storage;
    segmentstore::SegmentStoreOptions store = settings.segment_store();
    const std::string& compression = settings.log_compression->word;
    store.compresses_log = compression == "on" || (compression == "auto" && !settings.zone->empty());
    return {.store = std::move(store),
            .records = {.cluster = cluster,
                        .owner = "node " + std::to_string(id) + " on " + settings.advertised(),
                        .first_ledger = ledger::LedgerId{static_cast<std::int64_t>(shared.first_ledger())},
                        .password = shared.ledger_password()},
            .logs = {.cluster = cluster, .copies = shared.copies(), .ack_quorum = shared.acks()},
            .storage = std::move(joined.storage),
            .check_storage = [&storage] { return storage.check_mark(); }};
}

NodeBookieOptions bookie_options(const NodeSettings& settings, const records::ClusterSettings& shared) {
    NodeBookieOptions options;
    options.store.directory = settings.data_dir->text + "/journal";
    options.store.file_bytes = settings.journal_file->bytes;
    options.store.quota_bytes = settings.journal_total->bytes;
    options.store.keep_free_bytes = settings.journal_keep_free->bytes;
    options.store.reserve_bytes = shared.containers() * kBookieReservePerLog + kBookieReserveRest;
    options.store.leave_free_bytes = Headroom::kLeftFree;
    options.store.gather_max = *settings.bookie_gather;
    options.store.memory_bytes = settings.memory_shares().bookie;
    options.listen = {*settings.bind, port_of(settings.ledger_port)};
    options.log = cluster::to_log_kind(shared.log());
    if (settings.log.given() && settings.log->word != to_string(options.log)) {
        MR_LOG_WARN("--log applies only to a new cluster; 'millrace cluster set log' changes this one",
                    {"log", to_string(options.log)});
    }
    return options;
}

class NodeServer final : public Assembly {
public:
    NodeServer(ServerProcess& process, const NodeSettings& settings) : process_{process}, settings_{settings} {}

    Task<Result<void>> serve() override;
    void end() override;
    bool can_end_start() const override { return true; }
    Task<void> close() override;
    void update_health() override;
    void sample() override;
    std::size_t controllers() const override;
    Task<bool> groups_may_have_changed() override;
    Endpoint address_inside(const Endpoint& store) const override;
    bool has_controller() const override { return settings_.is_controller; }
    kafka::topic_service::ClusterMap kafka_cluster() const override;

private:
    // Joins or creates the cluster and opens the ports. Waits for ZooKeeper.
    Task<Result<void>> start();
    Task<Result<std::shared_ptr<metadata::EnsembleStore>>> open_session(std::shared_ptr<metadata::Opening> opening);
    // Empty: the directory is new.
    Task<Result<std::optional<NodeIdentity>>> open_data_directory();
    Task<Result<Cluster>> join(std::optional<NodeIdentity> identity);
    // Returns the node's number, once the data directory may run under it.
    Task<Result<std::uint32_t>> identify(const Cluster& joined, std::optional<NodeIdentity> identity);
    // Replaces the storage of `joined` with a guarded one, once this node may use it.
    Task<Result<void>> guard_storage(Cluster& joined, std::uint32_t id);
    Task<Result<void>> start_roles(Cluster joined, std::uint32_t id);
    Task<void> keep_headroom();
    std::uint64_t place() const;
    void warn_of_plain_bookies();
    Task<void> report_clock();

    ServerProcess& process_;
    const NodeSettings& settings_;
    const Runtime runtime_ = process_.runtime();
    Security& security_ = process_.security();
    telemetry::Health& health_ = process_.health();
    metadata::ZooKeeperOptions zookeeper_;
    std::optional<metadata::ServerVersions> versions_;
    metadata::KeptSessions sessions_{runtime_, "ZooKeeper at " + *settings_.zookeeper,
                                     std::bind_front(&NodeServer::open_session, this)};
    Agreement agreement_{runtime_, sessions_, security_};
    controller::users::Follower* users_ = nullptr;
    std::string cluster_;  // its id in hex, once this node has joined
    std::uint64_t place_ = 0;
    std::optional<Headroom> headroom_;
    std::optional<DiskGuard> disk_;
    std::optional<storage::StorageHistory> history_;
    std::string awaits_storage_;  // why the start waits
    std::optional<ClusterNode> node_;
    std::optional<recovery::CopyKeeper> copy_keeper_;
    std::optional<controller::ClusterChanges> group_changes_;
    NodeProcessMetrics metrics_;
    bool shares_disk_ = false;  // the journal and long-term storage do
    bool ending_ = false;
};

Task<Result<void>> NodeServer::serve() {
    Result<void> result = co_await start();
    if (result) {
        // Report readiness before serving, so that waiting for bookies does not count as a failed start.
        process_.started();
        result = co_await node_->run([this] {
            health_.serving();
            const NodeBookie* const bookie = node_->bookie();
            process_.print_ready_line(node_->controller_address(), node_->store_address(),
                                      bookie != nullptr ? bookie->address() : std::nullopt);
        });
    }
    if (!result && node_ && node_->disk_failed()) {
        // The containers have moved.
        process_.exit_for_disk({ErrorCode::kIo, result.error().detail() + "; fix the disk, then restart the node"});
    }
    // kClosed: it was asked to stop while it started.
    if (!result && result.error().is(ErrorCode::kClosed)) co_return ok();
    co_return result;
}

Task<Result<void>> NodeServer::start() {
    std::optional<NodeIdentity> identity;
    if (settings_.is_store) {
        MR_CO_TRY(identity, co_await open_data_directory());
        // ZooKeeper may need the space in order to start.
        if (identity) co_await keep_headroom();
    }
    MR_CO_TRY(zookeeper_, settings_.zookeeper_options());
    zookeeper_.leaves_silent_servers = true;
    zookeeper_.hides_ledgers = [this] {
        return node_ && node_->view().state().settings.log == cluster::LogKind::kBuiltIn;
    };
    MR_CO_TRY_VOID(co_await process_.open_http());
    users_ = security_.stored_users();

    MR_CO_TRY_VOID(co_await sessions_.start());
    versions_.emplace(runtime_, zookeeper_.address.servers, zookeeper_.known_addresses);
    if (!settings_.is_store) health_.degraded("cluster", "waits for the first segment store to make the cluster");
    MR_CO_TRY(Cluster joined, co_await join(identity));
    cluster_ = to_hex(joined.id());
    process_.repeat(kAskVersionsEvery, [this] { return versions_->refresh(); });
    const auto known_id = identity ? identity->node : static_cast<std::uint32_t>(*settings_.chosen_id());
    MR_CO_TRY_VOID(co_await agreement_.check(known_id, *settings_.session));
    MR_CO_TRY_VOID(co_await raise_level(runtime_, sessions_, *settings_.session));
    MR_CO_TRY(const std::uint32_t id, co_await identify(joined, identity));
    co_await agreement_.start(id);
    if (users_ != nullptr) users_->start([this] { return sessions_.current(); }, id);
    MR_LOG_INFO("joined the cluster", {"zookeeper", *settings_.zookeeper}, {"node", id});
    if (joined.storage) {
        storage::limit_uploads(*joined.storage, settings_.memory_shares().uploads);
        const std::string objects{storage::directory_of_place(joined.storage->place())};
        shares_disk_ = co_await run_blocking(runtime_.blocking,
                                             [&] { return journal_shares_disk(settings_.data_dir->text, objects); });
        co_await joined.storage->keep_space(kStorageReserve, kStorageKeepFree, Headroom::kLeftFree);
        MR_CO_TRY_VOID(co_await guard_storage(joined, id));
    }
    if (ending_) co_return Error{ErrorCode::kClosed, "the node stops"};
    co_return co_await start_roles(std::move(joined), id);
}

// The servers' addresses may have passed to another ensemble, with another cluster at the same path.
Task<Result<std::shared_ptr<metadata::EnsembleStore>>> NodeServer::open_session(
    std::shared_ptr<metadata::Opening> opening) {
    MR_CO_TRY(
        std::shared_ptr<metadata::ZooKeeperMetadataStore> opened,
        co_await metadata::ZooKeeperMetadataStore::open(runtime_, zookeeper_, Deadline::never(), std::move(opening)));
    health_.warning("ZooKeeper's password", zookeeper_.password.empty() || opened->protects() ? "" : kOpenCluster);
    const std::shared_ptr<metadata::EnsembleStore> store = std::move(opened);
    if (cluster_.empty()) co_return store;
    const Result<metadata::Node> found = co_await store->get(std::string{cluster::kSettingsPath});
    if (!found && !found.error().is(ErrorCode::kNotFound)) {
        co_await store->close();
        co_return found.error();
    }
    records::ClusterSettings settings;
    // The disk's guard explains a ZooKeeper that has lost its data.
    if (!found || !settings.ParseFromString(found->value) || to_hex(as_bytes(settings.cluster())) == cluster_)
        co_return store;
    co_await store->close();
    const Error other{ErrorCode::kFailedPrecondition, "ZooKeeper at " + *settings_.zookeeper + " now holds cluster " +
                                                          to_hex(as_bytes(settings.cluster())) +
                                                          ", but this node belongs to cluster " + cluster_ +
                                                          ". Check the servers' names and addresses"};
    health_.stopping();
    if (node_) node_->abort(other);
    co_return other;
}

Task<Result<std::uint32_t>> NodeServer::identify(const Cluster& joined, std::optional<NodeIdentity> identity) {
    place_ = place();
    const auto wanted = static_cast<std::uint32_t>(*settings_.chosen_id());
    if (!settings_.is_store) co_return co_await new_node_number(runtime_, sessions_, wanted);
    DiskGuardOptions disk = disk_options(settings_);
    disk.is_dispensable = cluster::to_log_kind(joined.settings.log()) == cluster::LogKind::kBookKeeper;
    if (!identity && wanted == 0 && !disk.is_dispensable) {
        MR_CO_TRY_VOID(co_await refuse_known_address(runtime_, sessions_, disk.directory, disk.address));
    }
    std::uint32_t id = identity ? identity->node : 0;
    if (!identity) {
        MR_CO_TRY(id, co_await new_node_number(runtime_, sessions_, wanted));
    }
    disk.node = id;
    disk.logs = joined.settings.containers();
    disk.place = place_;
    disk.on_lost = [this](const Error& error) {
        health_.stopping();
        node_->abort(error);
    };
    disk_.emplace(runtime_, sessions_, std::move(disk));
    MR_CO_TRY_VOID(co_await disk_->admit());
    // Write these only now, so that a refused node leaves an empty mount point as it was.
    MR_CO_TRY_VOID(co_await security_.protect_directories());
    if (!identity) MR_CO_TRY_VOID(co_await write_identity(runtime_.disk, settings_.data_dir->text, {joined.id(), id}));
    if (!identity) co_await keep_headroom();
    co_return id;
}

Task<void> NodeServer::keep_headroom() {
    co_await headroom_.emplace(runtime_.disk, settings_.data_dir->text).start();
    process_.repeat(Headroom::kCheckEvery, [this] { return headroom_->check(); });
}

Task<Result<std::optional<NodeIdentity>>> NodeServer::open_data_directory() {
    const std::string& directory = settings_.data_dir->text;
    MR_CO_TRY_VOID(co_await process_.lock_data_directory());
    MR_CO_TRY(const std::optional<NodeIdentity> identity, co_await read_identity(runtime_.disk, directory));
    const auto& chosen = settings_.chosen_id();
    if (identity && *chosen != 0 && *chosen != identity->node) {
        co_return Error{ErrorCode::kFailedPrecondition, chosen.culprit() + ": the data directory '" + directory +
                                                            "' belongs to node " + std::to_string(identity->node) +
                                                            ". Use that number, or another directory"};
    }
    co_return identity;
}

Task<Result<Cluster>> NodeServer::join(std::optional<NodeIdentity> identity) {
    return join_cluster(runtime_, sessions_,
                        {.place = *settings_.zookeeper,
                         .data_directory = settings_.data_dir->text,
                         .identity = identity,
                         .storage_root = settings_.is_store ? settings_.storage_root() : "",
                         .containers = static_cast<std::uint32_t>(*settings_.containers),
                         .copies = static_cast<std::uint32_t>(*settings_.copies),
                         .acks = static_cast<std::uint32_t>(*settings_.acks),
                         .containers_given = settings_.containers.given(),
                         .copies_given = settings_.copies.given(),
                         .acks_given = settings_.acks.given(),
                         .log = cluster::parse_log_kind(settings_.log->word).value(),
                         .lacks_security_setting = !settings_.security.mode.given(),
                         .admit_new = [this] { return versions_->admit_new_cluster(); }});
}

Task<Result<void>> NodeServer::guard_storage(Cluster& joined, std::uint32_t id) {
    const std::string& data = settings_.data_dir->text;
    storage::HistoryOptions options{
        .name = "node " + std::to_string(id) + " at " + settings_.advertised() + " (" + describe_directory(data) + ")",
        .node = id,
        .place = history_place(data, settings_.storage_root(), runtime_.clock.boot_id()),
        .on_lost = [this](const Error& error) {
            health_.stopping();
            if (node_) node_->abort(error);
        }};
    options.may_rest = storage::directory_of_place(joined.storage->place()).empty();
    history_.emplace(runtime_, std::move(joined.storage),
                     keep_history_in_zookeeper([this] { return sessions_.current(); }), std::move(options));
    const auto attempt = [this](metadata::MetadataStore&) -> Task<Result<void>> {
        const Result<void> admitted = co_await history_->admit();
        if (admitted || !is_transient(admitted.error()) || ending_) co_return admitted;
        if (awaits_storage_.empty()) MR_LOG_WARN("this node waits before it serves", {"reason", admitted.error()});
        awaits_storage_ = admitted.error().detail();
        co_return admitted;
    };
    MR_CO_TRY_VOID(co_await retry_until_answered<void>(runtime_, sessions_, attempt, &ending_));
    health_.degraded("long-term storage", "");
    joined.storage = history_->guarded();
    co_return ok();
}

Task<Result<void>> NodeServer::start_roles(Cluster joined, std::uint32_t id) {
    process_.warn_of_advertised_ipv6();
    node_.emplace(security_.data_runtime(), sessions_, process_.rpc(),
                  ClusterNodeOptions{
                      .id = id,
                      .place = place_,
                      .containers = joined.settings.containers(),
                      .advertise = settings_.advertised(),
                      .advertise_inside = settings_.advertised_inside(),
                      .times = {.session_timeout = *settings_.session, .rebalance_after = *settings_.rebalance_after},
                      .stop_grace = *settings_.stop_grace,
                      .leave_time = *settings_.leave,
                      .software = kVersion,
                      .disk = disk_ ? &*disk_ : nullptr,
                      .cluster = cluster_,
                      .save_metadata = [this] { return copy_keeper_->save_now(); },
                      .zone = *settings_.zone,
                      .node_token = process_.controller_options().node_token,
                      .store_closed = [this]() -> Task<void> {
                          if (history_) co_await history_->record_stop();
                      }});
    if (settings_.is_store) {
        NodeBookieOptions bookie = bookie_options(settings_, joined.settings);
        bookie.store.shares_disk_with_storage = shares_disk_;
        bookie.before_serving = [this](bookie::Bookie& opened) { return disk_->claim(opened); };
        bookie.network = &security_.ledger_network();
        bookie.apache_network = &security_.apache_network(settings_.bookkeeper_tls->word == "on");
        segmentstore::ClusterStoreOptions store = store_options(settings_, std::move(joined), id);
        MR_CO_TRY(store.store, process_.complete(std::move(store.store), /*has_bookie=*/true));
        if (!settings_.is_controller) process_.repeat(kReportClockEvery, [this] { return report_clock(); });
        Result<void> started = co_await node_->start_store(std::move(store), std::move(bookie));
        if (!started) co_return process_.store_error(started.error());
        node_->set_kafka_address(process_.announce_kafka(node_->store()), process_.kafka_listeners());
        started = co_await node_->start_bookie();
        if (!started && started.error().is(ErrorCode::kCorrupt)) co_return damaged_journal(started.error(), id);
        if (!started) co_return port_error("built-in bookie", settings_.ledger_port, started.error());
        copy_keeper_.emplace(runtime_, process_.rpc(), node_->view(), id, history_->guarded(),
                             *settings_.metadata_copy);
    }
    if (settings_.is_controller) {
        const Result<void> started = co_await node_->start_controller(process_.controller_options());
        if (!started) co_return port_error("controller", settings_.controller_port, started.error());
        group_changes_.emplace(runtime_.clock, process_.rpc(), node_->view());
    }
    co_return ok();
}

// A controller shows the leader its wall clock in each round of retention.
Task<void> NodeServer::report_clock() {
    if (!ending_) (void)co_await controller::ask_age_clock(runtime_.clock, process_.rpc(), node_->view());
}

Endpoint NodeServer::address_inside(const Endpoint& store) const {
    if (!node_) return store;
    for (const auto& [id, member] : node_->view().state().members) {
        if (member.data == store) return member.data_inside;
    }
    return store;
}

kafka::topic_service::ClusterMap NodeServer::kafka_cluster() const {
    return kafka_map(node_->view().state(), cluster_, node_->id());
}

// Names something that only one living process can hold: a locked directory, or a port.
std::uint64_t NodeServer::place() const {
    const std::string boot = runtime_.clock.boot_id();
    if (boot.empty() || (!settings_.is_store && *settings_.controller_port == 0)) return runtime_.random.next();
    if (settings_.is_store) return place_of(settings_.data_dir->text, boot);
    return std::hash<std::string>{}(boot +
                                    Endpoint{settings_.advertised(), port_of(settings_.controller_port)}.to_string());
}

void NodeServer::end() {
    ending_ = true;
    health_.stopping();
    if (disk_) disk_->interrupt();
    if (history_) history_->interrupt();
    if (node_) return node_->end();
    // Nothing else ends the wait for ZooKeeper in start().
    process_.spawn([this] { return sessions_.close(); });
}

Task<void> NodeServer::close() {
    if (node_) co_await node_->close();
    co_await sessions_.close();
    co_await agreement_.close();
    if (users_ != nullptr) co_await users_->close();
    if (disk_) co_await disk_->close();
    if (copy_keeper_) co_await copy_keeper_->close();
    if (group_changes_) co_await group_changes_->close();
    if (history_) co_await history_->close();
}

void NodeServer::sample() {
    warn_of_plain_bookies();
    metrics_.zookeeper_connected.set(sessions_.trouble().empty() ? 1 : 0);
    const auto age = copy_keeper_ ? copy_keeper_->age() : std::nullopt;
    metrics_.metadata_copy_age.set(age ? std::chrono::duration<double>{*age}.count() : telemetry::Gauge::kNotKnown);
}

std::size_t NodeServer::controllers() const {
    if (!node_) return 1;
    const auto has_controller = [](const auto& one) { return one.second.controller.has_value(); };
    return static_cast<std::size_t>(
        std::max<std::ptrdiff_t>(1, std::ranges::count_if(node_->view().state().members, has_controller)));
}

Task<bool> NodeServer::groups_may_have_changed() {
    if (!group_changes_) co_return true;
    const controller::store::ChangedPaths paths = co_await group_changes_->poll();
    // Every reader group has a stream with this prefix. A bookmark comes and goes with a child that no commit touches.
    co_return !paths || std::ranges::any_of(*paths, [](const std::string& path) {
        return path.find("_RG") != path.npos || controller::store::bookmark_at(metadata::parent_of(path));
    });
}

// An operator can change the kind of log while the node runs.
void NodeServer::warn_of_plain_bookies() {
    if (!node_ || !settings_.is_store || !settings_.security.uses_tls() || settings_.bookkeeper_tls->word == "on")
        return;
    const cluster::Settings& shared = node_->view().state().settings;
    const bool uses_apache = shared.level != 0 && shared.log != cluster::LogKind::kBuiltIn;
    security_.warn("bookies",
                   uses_apache ? "events travel to Apache's bookies in plain text. Set bookkeeper-tls = on" : "");
}

void NodeServer::update_health() {
    if (health_.state() == telemetry::HealthState::kStopping) return;
    security_.report(health_);
    if (versions_) health_.warning("ZooKeeper's version", versions_->risk());
    health_.degraded("other nodes", agreement_.trouble());
    if (node_) {
        node_->report(health_);
        if (copy_keeper_) health_.degraded("metadata copy", copy_keeper_->trouble());
    } else {
        health_.degraded("ZooKeeper", sessions_.trouble());
        health_.degraded("long-term storage", awaits_storage_);
        if (disk_) health_.degraded("disk", disk_->troubles().front().sentence);
    }
}

}  // namespace

int run_node(const NodeSettings& settings, const std::function<void(const Error&)>& report) {
    return ServerProcess::run(
        settings, settings.advertised_inside(),
        [&](ServerProcess& process) { return std::make_unique<NodeServer>(process, settings); }, report);
}

}  // namespace millrace::server
