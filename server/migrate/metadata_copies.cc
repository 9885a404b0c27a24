// SPDX-License-Identifier: Apache-2.0
#include "server/migrate/metadata_copies.h"

#include <algorithm>
#include <array>
#include <cinttypes>
#include <cstdio>
#include <utility>

#include "common/cluster/settings.h"
#include "controller/backup/metadata_copy.h"
#include "proto/records/cluster.pb.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"

namespace millrace::migrate {

namespace {

constexpr const char* kCopiesFolder = "metadata";

// All logs of a cluster are of one generation. Only the first generation can lack the record.
Task<Result<Generation>> read_generation(metadata::SettledStore& store) {
    const ContainerId first{0};
    const Result<metadata::Node> node = co_await store.get(ledger::record_path(first));
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return Generation{0};
    if (!node) co_return node.error();
    MR_CO_TRY(const ledger::StoredRecord stored, ledger::decode_record(first, node->value));
    co_return generation_of(stored.record.epoch);
}

}  // namespace

std::string CopyName::document() const {
    std::array<char, 32> name{};
    std::snprintf(name.data(), name.size(), "/%04" PRIu32 "-%010" PRIu64, generation, number);
    return kCopiesFolder + std::string{name.data()};
}

Task<Result<std::vector<CopyName>>> list_copies(storage::LongTermStorage& storage) {
    MR_CO_TRY(const std::vector<std::string> names, co_await storage.list_documents(kCopiesFolder));
    std::vector<CopyName> copies;
    for (const std::string& name : names) {
        CopyName copy;
        const bool parsed = std::sscanf(name.c_str(), "%9" SCNu32 "-%18" SCNu64, &copy.generation, &copy.number) == 2;
        if (parsed && copy.document() == kCopiesFolder + ("/" + name)) copies.push_back(copy);
    }
    std::ranges::sort(copies);
    co_return copies;
}

Task<Result<StoredCopy>> store_copy(Runtime runtime, metadata::SettledStore& store, std::string settings,
                                    Generation generation, storage::LongTermStorage& storage) {
    // List first: if another process stores a copy while we read, ours must not count as the newer one.
    MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(storage));
    controller::backup::MetadataCopy copy{runtime.clock.wall_now().time_since_epoch().count(), std::move(settings), {}};
    MR_CO_TRY(copy.nodes, co_await controller::backup::read_nodes_to_copy(store));
    // The executor also serves appends, and 100,000 streams take a while to encode.
    const Bytes fresh = co_await run_blocking(
        runtime.blocking, [copy = std::move(copy)] { return Bytes{controller::backup::encode_copy(copy)}; });
    if (!copies.empty() && copies.back().generation == generation) {
        const Result<Bytes> stored = co_await storage.read_document(copies.back().document());
        const bool same = stored && co_await run_blocking(runtime.blocking, [stored = *stored, fresh] {
                              return controller::backup::has_same_metadata(stored, fresh);
                          });
        if (same) co_return StoredCopy{copies.back(), false};
    }
    const CopyName name{generation, copies.empty() ? 1 : copies.back().number + 1};
    MR_CO_TRY_VOID(co_await storage.create_document(name.document(), fresh));
    co_return StoredCopy{name, true};
}

Task<Result<StoredCopy>> save_metadata(Runtime runtime, metadata::MetadataStore& session,
                                       storage::LongTermStorage& storage) {
    metadata::SettledStore store{session, runtime.clock};
    const Result<metadata::Node> node =
        co_await store.get(std::string{cluster::kSettingsPath}, metadata::Freshness::kLatest);
    if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
    records::ClusterSettings settings;
    if (!node || !settings.ParseFromString(node->value)) {
        co_return Error{ErrorCode::kFailedPrecondition, "ZooKeeper has no cluster at this path. Check --zookeeper"};
    }
    MR_CO_TRY_VOID(cluster::check_level(settings.version(), "the cluster"));
    if (settings.storage() != as_text(storage.id())) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "'" + storage.place() + "' is the long-term storage of another cluster or server"};
    }
    // The roll call changes whenever an operator waits for the nodes, which is no reason for another copy.
    settings.clear_roll_call();
    MR_CO_TRY(const Generation generation, co_await read_generation(store));
    Result<StoredCopy> stored = co_await store_copy(runtime, store, settings.SerializeAsString(), generation, storage);
    // Another process has stored a copy under this name, and that copy may predate this call.
    if (!stored && stored.error().is(ErrorCode::kAlreadyExists)) {
        stored = co_await store_copy(runtime, store, settings.SerializeAsString(), generation, storage);
    }
    if (!stored) co_return stored;
    MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(storage));
    for (std::size_t i = 0; i + kCopiesKept < copies.size(); ++i) {
        MR_CO_TRY_VOID(co_await storage.remove_document(copies[i].document()));
    }
    co_return stored;
}

}  // namespace millrace::migrate
