// SPDX-License-Identifier: Apache-2.0
#include "server/node/join.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "common/cluster/levels.h"
#include "common/cluster/settings.h"
#include "common/metadata/settled_store.h"
#include "common/model/segment_name.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "server/node/retry.h"
#include "server/node/unfinished_cluster.h"

namespace millrace::server {
namespace {

using cluster::kSettingsPath;
using metadata::Create;
using metadata::Freshness;
using metadata::Operation;
using metadata::SettledStore;

constexpr std::string_view kFormingPath = "/forming";
constexpr std::string_view kNextNodePath = "/cluster/next-node";
constexpr std::string_view kBookKeeperRoot = "/bookkeeper";
constexpr std::chrono::milliseconds kFormingPause{200};
// Ledger ids are 2^62, 30 random bits for the cluster, and a counter of 32 bits.
constexpr std::uint64_t kLedgerIds = 1ull << 62;

Error refuse(std::string why) { return {ErrorCode::kFailedPrecondition, std::move(why)}; }

// A UUID of version 4.
std::string random_uuid(Random& random) {
    std::array<std::byte, 16> bytes{};
    random.fill(bytes);
    bytes[6] = (bytes[6] & std::byte{0x0f}) | std::byte{0x40};
    bytes[8] = (bytes[8] & std::byte{0x3f}) | std::byte{0x80};
    std::string text = to_hex(bytes);
    for (const std::size_t dash : {20, 16, 12, 8}) text.insert(dash, 1, '-');
    return text;
}

// One attempt in one session. kUnavailable, kClosed, kTimedOut: another one may succeed.
class Joining {
public:
    Joining(Runtime runtime, metadata::MetadataStore& session, const ClusterRequest& request)
        : runtime_{runtime}, store_{session, runtime.clock}, request_{request} {}

    Task<Result<Cluster>> run() {
        bool logged_waiting = false;
        bool has_asked = false;
        for (;;) {
            const std::string path{kSettingsPath};
            const Result<metadata::Node> node = co_await store_.get(path, Freshness::kLatest);
            if (node) co_return co_await join(node->value);
            if (!node.error().is(ErrorCode::kNotFound)) co_return node.error();
            if (request_.identity) {
                co_return refuse("ZooKeeper has no cluster at " + request_.place + ", but the data directory '" +
                                 request_.data_directory + "' belongs to one. Check the path in --zookeeper");
            }
            bool alone = false;
            if (!request_.storage_root.empty()) {
                if (request_.admit_new && !std::exchange(has_asked, true))
                    MR_CO_TRY_VOID(co_await request_.admit_new());
                MR_CO_TRY(alone, co_await begin_to_form());
            } else if (!std::exchange(logged_waiting, true)) {
                MR_LOG_INFO("waiting for the first segment store to make the cluster", {"zookeeper", request_.place});
            }
            if (alone)
                MR_CO_TRY_VOID(co_await form());
            else
                co_await sleep_for(runtime_.clock, kFormingPause);
        }
    }

    // Whether BookKeeper's root is there. kUnsupported: it keeps its ledgers in a way that we do not know.
    Task<Result<bool>> has_bookkeeper_root() {
        const std::string layout = std::string{kBookKeeperRoot} + std::string{bookkeeper::kLayoutPath};
        const Result<metadata::Node> found = co_await store_.get(layout, Freshness::kLatest);
        if (!found && found.error().is(ErrorCode::kNotFound)) co_return false;
        if (!found) co_return found.error();
        const auto known = bookkeeper::parse_layout(found->value);
        if (known) co_return true;
        co_return Error{known.error()}.while_doing("BookKeeper's ledgers in ZooKeeper");
    }

    Task<Result<void>> make_bookkeeper_root() {
        const std::string root{kBookKeeperRoot};
        const std::string layout = root + std::string{bookkeeper::kLayoutPath};
        const std::string available = root + std::string{bookkeeper::kAvailablePath};
        std::vector<Operation> operations;
        operations.emplace_back(Create{root, ""});
        operations.emplace_back(Create{available, ""});
        operations.emplace_back(Create{available + "/" + std::string{bookkeeper::kReadOnlyName}, ""});
        operations.emplace_back(Create{root + "/INSTANCEID", random_uuid(runtime_.random)});
        operations.emplace_back(Create{layout, "2\norg.apache.bookkeeper.meta.HierarchicalLedgerManagerFactory:1"});
        const Result<metadata::ChangeId> made = co_await store_.multi(std::move(operations));
        if (made) {
            MR_LOG_INFO("made the root of BookKeeper's ledgers; bookies can start now");
            co_return ok();
        }
        // Another program is making it, or has left it unfinished.
        if (made.error().is(ErrorCode::kAlreadyExists)) {
            MR_CO_TRY(const bool there, co_await has_bookkeeper_root());
            if (there) co_return ok();
            co_return refuse(
                "BookKeeper's root in ZooKeeper has no LAYOUT. Finish it with BookKeeper's own tools, or choose "
                "another place with --ledgers");
        }
        co_return Error{made.error()}.while_doing("make the root of BookKeeper's ledgers (--ledgers)");
    }

private:
    Task<Result<Cluster>> join(std::string value) {
        if (value.starts_with(kUnfinishedMark)) {
            const std::string command = value.substr(0, value.find('\n')).substr(kUnfinishedMark.size());
            co_return refuse("the cluster at " + request_.place + " is not ready, because 'millrace " + command +
                             "' has not finished. Wait for that command, or run it again");
        }
        Cluster cluster;
        records::ClusterSettings& settings = cluster.settings;
        if (!settings.ParseFromString(value) || settings.cluster().size() != ClusterId{}.size()) {
            co_return Error{ErrorCode::kCorrupt, "the settings of the cluster at " + request_.place + " are damaged"};
        }
        MR_CO_TRY_VOID(cluster::check_level(settings.version(), "the cluster at " + request_.place));
        if (request_.identity && request_.identity->cluster != cluster.id()) {
            co_return refuse("the data directory '" + request_.data_directory + "' does not belong to the cluster at " +
                             request_.place + ". Check --zookeeper, or use another data directory");
        }
        MR_CO_TRY_VOID(agree("containers", settings.containers(), request_.containers, request_.containers_given));
        MR_CO_TRY_VOID(agree("copies", settings.copies(), request_.copies, request_.copies_given));
        MR_CO_TRY_VOID(agree("acks", settings.acks(), request_.acks, request_.acks_given));
        if (request_.storage_root.empty()) co_return cluster;
        MR_CO_TRY(cluster.storage, co_await open_cluster_storage(runtime_, request_.storage_root, settings));
        co_return cluster;
    }

    Result<void> agree(const std::string& name, std::uint32_t has, std::uint32_t wanted, bool given) const {
        if (!given || has == wanted) return ok();
        return refuse("the cluster at " + request_.place + " was made with --" + name + " " + std::to_string(has) +
                      ", which cannot change; this node has --" + name + " " + std::to_string(wanted));
    }

    // Only one node may form the cluster at a time, or two would format storage in the same directory.
    Task<Result<bool>> begin_to_form() {
        const std::string path{kFormingPath};
        const Result<metadata::ChangeId> alone = co_await store_.create(path, "", metadata::Lifetime::kEphemeral);
        if (alone) {
            // Another node may have created the cluster since the first check.
            MR_CO_TRY(const auto made, co_await store_.stat(std::string{kSettingsPath}, Freshness::kLatest));
            if (!made) co_return true;
            MR_CO_TRY_VOID(co_await store_.remove(path));
            co_return false;
        }
        if (!alone.error().is(ErrorCode::kAlreadyExists)) co_return alone.error();
        // The lock may be ours, left by an attempt that ZooKeeper did not answer.
        MR_CO_TRY(const std::optional<metadata::Stat> forming, co_await store_.stat(path, Freshness::kLatest));
        co_return forming && forming->ephemeral_owner == store_.unsettled().session();
    }

    // Creates the storage, or adopts the one that an interrupted node created.
    Task<Result<storage::StorageId>> new_storage() {
        const std::string& root = request_.storage_root;
        MR_CO_TRY(const auto storage, co_await storage::open_storage(runtime_, root, storage::IfMissing::kFormat));
        MR_CO_TRY(const bool ours, co_await storage->claim_for_cluster(request_.place));
        if (ours) co_return storage->id();
        co_return refuse("'" + root +
                         "' is the long-term storage of another cluster or server; a new cluster needs an " +
                         (storage::directory_of_place(root).empty() ? "empty prefix" : "empty directory"));
    }

    Task<Result<void>> form() {
        const Result<storage::StorageId> storage = co_await new_storage();
        if (!storage) {
            // Release the lock, because another node may have usable storage.
            (void)co_await store_.remove(std::string{kFormingPath});
            co_return Error{storage.error()}.while_doing("the cluster's long-term storage");
        }
        const records::ClusterSettings settings = new_cluster_settings(runtime_, request_, *storage);
        std::vector<Operation> operations;
        operations.emplace_back(metadata::Remove{std::string{kFormingPath}});
        operations.emplace_back(Create{std::string{kSettingsPath}, settings.SerializeAsString()});
        MR_CO_TRY_VOID(co_await store_.multi(std::move(operations)));
        MR_LOG_INFO("made a new cluster", {"zookeeper", request_.place},
                    {"cluster", to_hex(as_bytes(settings.cluster()))}, {"containers", request_.containers},
                    {"storage", request_.storage_root});
        co_return ok();
    }

    const Runtime runtime_;
    SettledStore store_;
    const ClusterRequest& request_;
};

}  // namespace

Task<Result<std::unique_ptr<storage::LongTermStorage>>> open_cluster_storage(Runtime runtime, std::string root,
                                                                             const records::ClusterSettings& settings) {
    auto storage = co_await storage::open_storage(runtime, root);
    if (!storage && storage.error().is(ErrorCode::kNotFound)) {
        const bool in_s3 = storage::directory_of_place(root).empty();
        co_return refuse("'" + root + "' is not the long-term storage of the cluster: " +
                         (in_s3 ? "it has no object STORAGE. Check the prefix and the endpoint. "
                                : "it has no file STORAGE. Is it mounted? ") +
                         storage::kMarkRemedy);
    }
    if (!storage) co_return std::move(storage).error().while_doing("the cluster's long-term storage");
    if (as_text((*storage)->id()) == settings.storage()) co_return std::move(storage);
    co_return refuse("'" + root + "' is the long-term storage of another cluster or server");
}

records::ClusterSettings new_cluster_settings(Runtime runtime, const ClusterRequest& request,
                                              const storage::StorageId& storage) {
    Random& random = runtime.random;
    ClusterId id{};
    random.fill(id);
    std::array<std::byte, 16> password{};
    random.fill(password);
    records::ClusterSettings settings;
    settings.set_version(kNewestLevel);
    settings.set_cluster(std::string{as_text(id)});
    settings.set_created_ms(runtime.clock.wall_now().time_since_epoch().count());
    settings.set_containers(request.containers);
    settings.set_slots(kHashSlots);
    settings.set_storage(std::string{as_text(storage)});
    settings.set_copies(request.copies);
    settings.set_acks(request.acks);
    settings.set_log(static_cast<records::LogKind>(request.log));
    settings.set_first_ledger(kLedgerIds + (random.between(0, 1u << 30) << 32));
    settings.set_ledger_password(to_hex(password));
    return settings;
}

ClusterId Cluster::id() const {
    ClusterId id{};
    const ByteView bytes = as_bytes(settings.cluster());
    std::copy_n(bytes.begin(), std::min(bytes.size(), id.size()), id.begin());
    return id;
}

Task<Result<Cluster>> join_cluster(Runtime runtime, metadata::Sessions& sessions, ClusterRequest request) {
    co_return co_await retry_until_answered<Cluster>(
        runtime, sessions, [&](metadata::MetadataStore& session) -> Task<Result<Cluster>> {
            Joining joining{runtime, session, request};
            MR_CO_TRY(const bool ledgers, co_await joining.has_bookkeeper_root());
            MR_CO_TRY(Cluster cluster, co_await joining.run());
            if (cluster.settings.had_users() && request.lacks_security_setting) {
                co_return refuse(
                    "this cluster comes from a backup of a server with users, but the setting security is missing. Add "
                    "'--security on', or '--security off' to let everybody who reaches the ports read, write and "
                    "delete everything");
            }
            if (!ledgers && cluster.storage) MR_CO_TRY_VOID(co_await joining.make_bookkeeper_root());
            co_return cluster;
        });
}

Task<Result<std::uint32_t>> new_node_number(Runtime runtime, metadata::Sessions& sessions, std::uint32_t wanted) {
    co_return co_await retry_until_answered<std::uint32_t>(
        runtime, sessions, [&](metadata::MetadataStore& session) -> Task<Result<std::uint32_t>> {
            SettledStore store{session, runtime.clock};
            const std::string path{kNextNodePath};
            for (;;) {
                const Result<metadata::Node> node = co_await store.get(path, Freshness::kLatest);
                if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
                records::Counter counter;
                if (node && !counter.ParseFromString(node->value)) {
                    co_return Error{ErrorCode::kCorrupt, path + " in ZooKeeper is not a valid counter"};
                }
                if (wanted != 0 && wanted < counter.next()) co_return wanted;
                const auto number = static_cast<std::uint32_t>(std::max<std::uint64_t>({counter.next(), wanted, 1}));
                counter.set_version(1);
                counter.set_next(number + 1);
                Result<metadata::ChangeId> taken;
                if (node)
                    taken = co_await store.set(path, counter.SerializeAsString(), node->stat.version);
                else
                    taken = co_await store.create(path, counter.SerializeAsString());
                if (taken) co_return number;
                const bool other =
                    taken.error().is(ErrorCode::kVersionMismatch) || taken.error().is(ErrorCode::kAlreadyExists);
                if (!other) co_return taken.error();
            }
        });
}

}  // namespace millrace::server
