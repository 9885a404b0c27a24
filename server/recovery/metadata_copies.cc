// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/metadata_copies.h"

#include <algorithm>
#include <array>
#include <cinttypes>
#include <cstdio>
#include <utility>

#include "common/base/text.h"
#include "common/cluster/levels.h"
#include "common/cluster/settings.h"
#include "common/model/routing_hash.h"
#include "proto/records/cluster.pb.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"
#include "server/node/join.h"

namespace millrace::recovery {

namespace {

using controller::backup::MetadataCopy;
using controller::backup::Tree;

constexpr const char* kCopiesFolder = "metadata";
constexpr const char* kPartsFolder = "metadata-parts";

// All logs of a cluster are of one generation. Only the first generation can lack the record.
Task<Result<Generation>> read_generation(metadata::SettledStore& store) {
    const ContainerId first{0};
    const Result<metadata::Node> node = co_await store.get(ledger::record_path(first));
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return Generation{0};
    if (!node) co_return node.error();
    MR_CO_TRY(const ledger::StoredRecord stored, ledger::decode_record(first, node->value));
    co_return generation_of(stored.record.epoch);
}

std::string digits_of(CopyName copy) {
    std::array<char, 32> name{};
    std::snprintf(name.data(), name.size(), "%04" PRIu32 "-%010" PRIu64, copy.generation, copy.number);
    return name.data();
}

Task<Result<MetadataCopy>> read_document(storage::LongTermStorage& storage, std::string document) {
    MR_CO_TRY(const Bytes bytes, co_await storage.read_document(std::move(document)));
    co_return controller::backup::decode_copy(bytes);
}

Task<Result<Tree>> read_part(storage::LongTermStorage& storage, std::string name) {
    Result<MetadataCopy> part = co_await read_document(storage, kPartsFolder + ("/" + name));
    if (part && !part->in_parts) co_return std::move(part->nodes);
    if (part) co_return Error{ErrorCode::kCorrupt, "its part " + name + " has parts itself"};
    const Error& error = part.error();
    const bool is_lost = error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kInvalidArgument);
    co_return Error{is_lost ? ErrorCode::kCorrupt : error.code(), "its part " + name + ": " + error.detail()};
}

std::size_t stored_bytes(const Tree::value_type& node) { return node.first.size() + node.second.value.size() + 9; }

std::size_t stored_bytes(const Tree& nodes) {
    std::size_t bytes = 0;
    for (const auto& node : nodes) bytes += stored_bytes(node);
    return bytes;
}

// A change with an empty value removes its node.
Tree with_changes(Tree nodes, Tree changes) {
    changes.merge(nodes);
    std::erase_if(changes, [](const auto& node) { return node.second.value.empty(); });
    return changes;
}

// Makes the list of parts for one new copy.
struct PartWriter {
    storage::LongTermStorage& storage;
    const CopyName copy;
    Tree parts{};

    Task<Result<void>> add(Tree nodes) {
        // Parts of equal size, so that a growing part does not shed a tiny one each time.
        const std::size_t total = stored_bytes(nodes);
        const std::size_t each = total / (total / kCopyPartBytes + 1);
        while (!nodes.empty()) {
            MetadataCopy part;
            for (std::size_t bytes = 0; bytes <= each && !nodes.empty();) {
                bytes += stored_bytes(*nodes.begin());
                part.nodes.insert(part.nodes.end(), nodes.extract(nodes.begin()));
            }
            const Bytes bytes{controller::backup::encode_copy(part)};
            // A repeated attempt finds its parts again, and two processes never use one name for different parts.
            const std::string name = digits_of(copy) + "-" + hex_digits(murmur3_x64_128(bytes, 0), 16);
            const Result<void> created = co_await storage.create_document(kPartsFolder + ("/" + name), bytes);
            if (!created && !created.error().is(ErrorCode::kAlreadyExists)) co_return created;
            parts[part.nodes.begin()->first].value = name;
        }
        co_return ok();
    }

    // `nodes` are all nodes, or else the changes since the parts `before`.
    Task<Result<void>> update(const Tree& before, Tree nodes, bool is_all) {
        for (auto part = before.begin(); part != before.end(); ++part) {
            const auto next = std::next(part);
            Tree now;
            while (!nodes.empty() && (next == before.end() || nodes.begin()->first < next->first))
                now.insert(now.end(), nodes.extract(nodes.begin()));
            bool is_same = !is_all && now.empty();
            if (!is_same) {
                const Result<Tree> old = co_await read_part(storage, part->second.value);
                if (!old && !(is_all && old.error().is(ErrorCode::kCorrupt))) co_return old.error();
                if (!is_all) now = with_changes(*old, std::move(now));
                is_same = old && controller::backup::has_same_nodes(*old, now);
            }
            if (is_same) {
                parts.insert(*part);
            } else {
                MR_CO_TRY_VOID(co_await add(std::move(now)));
            }
        }
        co_return co_await add(with_changes({}, std::move(nodes)));
    }
};

// Removes the parts that only removed copies have used. A part's name begins with that of its first copy, so the parts
// of a copy that another process is storing are newer than `kept`'s oldest.
Task<Result<void>> remove_unused_parts(storage::LongTermStorage& storage, std::vector<CopyName> kept) {
    MR_CO_TRY(const std::vector<std::string> names, co_await storage.list_documents(kPartsFolder));
    const std::string oldest = digits_of(kept.front());
    std::set<std::string> unused;
    for (const std::string& name : names) {
        if (name < oldest && name.size() == oldest.size() + 17) unused.insert(name);
    }
    for (std::size_t i = 0; i < kept.size() && !unused.empty(); ++i) {
        const Result<MetadataCopy> copy = co_await read_document(storage, kept[i].document());
        if (!copy && (copy.error().is(ErrorCode::kCorrupt) || copy.error().is(ErrorCode::kNotFound))) continue;
        if (!copy) co_return copy.error();
        if (!copy->in_parts) continue;
        for (const auto& [path, part] : copy->nodes) unused.erase(part.value);
    }
    for (const std::string& name : unused)
        MR_CO_TRY_VOID(co_await storage.remove_document(kPartsFolder + ("/" + name)));
    co_return ok();
}

// Stores `copy` as `name`, unless it equals `base`. Unless `is_all`, its nodes are the changes since `base`.
Task<Result<bool>> store_if_changed(Runtime runtime, storage::LongTermStorage& storage, CopyName name,
                                    MetadataCopy copy, bool is_all, const std::optional<MetadataCopy>& base) {
    PartWriter writer{storage, name};
    if (base && base->in_parts) {
        MR_CO_TRY_VOID(co_await writer.update(base->nodes, std::move(copy.nodes), is_all));
        copy.in_parts = true;
    } else {
        if (!is_all) copy.nodes = with_changes(base->nodes, std::move(copy.nodes));
        copy.in_parts = stored_bytes(copy.nodes) > kCopyPartBytes;
        if (copy.in_parts) MR_CO_TRY_VOID(co_await writer.add(std::move(copy.nodes)));
    }
    if (copy.in_parts) copy.nodes = std::move(writer.parts);
    // The executor also serves appends, and a copy in one piece may be large.
    const std::optional<Bytes> bytes = co_await run_blocking(runtime.blocking, [&]() -> std::optional<Bytes> {
        if (base && base->settings == copy.settings && controller::backup::has_same_nodes(base->nodes, copy.nodes))
            return std::nullopt;
        return Bytes{controller::backup::encode_copy(copy)};
    });
    if (bytes) MR_CO_TRY_VOID(co_await storage.create_document(name.document(), *bytes));
    co_return bytes.has_value();
}

Task<Result<StoredCopy>> store_and_prune(Runtime runtime, metadata::SettledStore& store, std::string settings,
                                         Generation generation, storage::LongTermStorage& storage, LastCopy* last) {
    Result<StoredCopy> stored = co_await store_copy(runtime, store, settings, generation, storage, last);
    // Another process has stored a copy under this name, and that copy may predate this call.
    if (!stored && stored.error().is(ErrorCode::kAlreadyExists)) {
        stored = co_await store_copy(runtime, store, settings, generation, storage, last);
    }
    if (!stored) co_return stored;
    MR_CO_TRY(std::vector<CopyName> copies, co_await list_copies(storage));
    if (copies.size() <= kCopiesKept) co_return stored;
    for (; copies.size() > kCopiesKept; copies.erase(copies.begin())) {
        MR_CO_TRY_VOID(co_await storage.remove_document(copies.front().document()));
    }
    MR_CO_TRY_VOID(co_await remove_unused_parts(storage, std::move(copies)));
    co_return stored;
}

}  // namespace

std::string CopyName::document() const { return kCopiesFolder + ("/" + digits_of(*this)); }

Task<Result<MetadataCopy>> load_copy(storage::LongTermStorage& storage, CopyName name) {
    MR_CO_TRY(MetadataCopy copy, co_await read_document(storage, name.document()));
    if (!std::exchange(copy.in_parts, false)) co_return copy;
    const Tree parts = std::exchange(copy.nodes, {});
    for (const auto& [path, part] : parts) {
        MR_CO_TRY(Tree nodes, co_await read_part(storage, part.value));
        copy.nodes.merge(nodes);
    }
    co_return copy;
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
                                    Generation generation, storage::LongTermStorage& storage, LastCopy* last) {
    LastCopy none{controller::store::ChangeFeed::none()};
    if (last == nullptr) last = &none;
    // List first: if another process stores a copy while we read, ours must not count as the newer one.
    MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(storage));
    const bool has_base = !copies.empty() && copies.back().generation == generation;
    MetadataCopy copy{runtime.clock.wall_now().time_since_epoch().count(), settings, {}};
    // After a failure, the next copy reads everything.
    const std::optional<CopyName> known = std::exchange(last->name, std::nullopt);
    const bool must_store = std::exchange(last->must_store, false);
    std::optional<Tree> changed;
    if (has_base && known == copies.back() && !must_store) {
        MR_CO_TRY(changed, co_await controller::backup::read_changed_nodes(store, last->changes, last->pending));
    } else {
        (void)co_await last->changes.poll();  // later polls continue from here
    }
    if (changed && changed->empty() && last->settings == settings) {
        last->name = known;
        co_return StoredCopy{*known, false};
    }

    std::optional<MetadataCopy> base;
    if (has_base) {
        const Result<Bytes> stored = co_await storage.read_document(copies.back().document());
        if (stored) {
            base = co_await run_blocking(runtime.blocking, [bytes = *stored]() -> std::optional<MetadataCopy> {
                Result<MetadataCopy> decoded = controller::backup::decode_copy(bytes);
                return decoded ? std::optional{std::move(*decoded)} : std::nullopt;
            });
        }
    }
    const bool is_all = !changed || !base;
    if (is_all) {
        last->pending.clear();
        MR_CO_TRY(copy.nodes, co_await controller::backup::read_nodes_to_copy(store));
    } else {
        copy.nodes = std::move(*changed);
    }
    const CopyName name{generation, copies.empty() ? 1 : copies.back().number + 1};
    if (must_store && base) base->settings.clear();  // the copy then counts as changed, but still shares its parts
    MR_CO_TRY(const bool is_new, co_await store_if_changed(runtime, storage, name, std::move(copy), is_all, base));
    last->name = is_new ? name : copies.back();
    last->settings = std::move(settings);
    co_return StoredCopy{*last->name, is_new};
}

Task<Result<std::string>> read_settings_for(metadata::SettledStore& store, const storage::LongTermStorage& storage) {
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
    // The roll call and the chores change whenever an operator waits for the nodes, which is no reason for another
    // copy.
    settings.clear_roll_call();
    settings.clear_chores();
    co_return settings.SerializeAsString();
}

Task<Result<StoredCopy>> save_metadata(Runtime runtime, metadata::MetadataStore& session,
                                       storage::LongTermStorage& storage, LastCopy* last) {
    metadata::SettledStore store{session, runtime.clock};
    MR_CO_TRY(const std::string settings, co_await read_settings_for(store, storage));
    MR_CO_TRY(const Generation generation, co_await read_generation(store));
    co_return co_await store_and_prune(runtime, store, settings, generation, storage, last);
}

records::ClusterSettings settings_of_server(std::uint32_t containers, const storage::StorageId& storage) {
    const server::ClusterRequest defaults;
    records::ClusterSettings settings;
    settings.set_version(kNewestLevel);
    settings.set_containers(containers);
    settings.set_storage(std::string{as_text(storage)});
    settings.set_copies(defaults.copies);
    settings.set_acks(defaults.acks);
    settings.set_log(static_cast<records::LogKind>(defaults.log));
    return settings;
}

Task<Result<StoredCopy>> save_server_metadata(Runtime runtime, metadata::MetadataStore& session,
                                              storage::LongTermStorage& storage, std::uint32_t containers,
                                              LastCopy* last) {
    metadata::SettledStore store{session, runtime.clock};
    MR_CO_TRY(const Generation generation, co_await read_generation(store));
    // The first copy of an abandoned import would count as the newest for ever.
    MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(storage));
    for (const CopyName& copy : copies) {
        if (copy.generation > generation) MR_CO_TRY_VOID(co_await storage.remove_document(copy.document()));
    }
    const std::string settings = settings_of_server(containers, storage.id()).SerializeAsString();
    co_return co_await store_and_prune(runtime, store, settings, generation, storage, last);
}

}  // namespace millrace::recovery
