// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/backup_manifest.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/cluster/settings.h"
#include "common/metadata/tree_rules.h"
#include "common/runtime/fresh_directory.h"
#include "proto/controller/moments.h"
#include "segmentstore/storage/open/open_storage.h"

namespace millrace::recovery {

namespace {

constexpr const char* kManifestsFolder = "backups";
constexpr const char* kSourceFolder = "backups-of";
// A manifest is a copy of the metadata with these further nodes.
constexpr const char* kGenerationNode = "/backup";
constexpr std::string_view kObjectNodes = "/backup/";
constexpr std::string_view kMomentNodes = "/moment/";

std::string manifest_document(std::uint64_t number) { return kManifestsFolder + ("/" + std::to_string(number)); }

Result<Manifest> decode_manifest(std::uint64_t number, ByteView bytes) {
    const Error malformed{ErrorCode::kCorrupt, "its list of objects is malformed"};
    Manifest manifest{.number = number, .metadata = {}, .objects = {}};
    MR_TRY(manifest.metadata, controller::backup::decode_copy(bytes));
    controller::backup::Tree& nodes = manifest.metadata.nodes;
    const std::optional<Generation> generation = parse_number<Generation>(nodes[kGenerationNode].value);
    if (!generation) return malformed;
    manifest.generation = *generation;
    auto node = nodes.erase(nodes.find(kGenerationNode));
    for (; node != nodes.end() && node->first.starts_with(kObjectNodes); node = nodes.erase(node)) {
        const auto name = storage::ObjectName::parse(node->first.substr(kObjectNodes.size()));
        const std::optional<std::uint64_t> size = parse_number<std::uint64_t>(node->second.value);
        if (!name || !size) return malformed;
        manifest.objects[*name] = *size;
    }
    node = nodes.lower_bound(std::string{kMomentNodes});
    for (; node != nodes.end() && node->first.starts_with(kMomentNodes); node = nodes.erase(node))
        manifest.moment += node->second.value;
    MR_TRY_VOID(manifest.containers());
    return manifest;
}

}  // namespace

std::uint64_t Manifest::bytes() const {
    std::uint64_t sum = 0;
    for (const auto& [name, size] : objects) sum += size;
    return sum;
}

bool Manifest::is_complete() const {
    records::ClusterSettings settings;
    if (moment.empty() && settings.ParseFromString(metadata.settings) && allows(settings.version(), proto::kMoments))
        return false;
    return std::ranges::none_of(objects, [](const auto& object) { return object.second == 0; });
}

Result<std::uint32_t> Manifest::containers() const {
    records::ClusterSettings settings;
    if (!settings.ParseFromString(metadata.settings) || settings.containers() < 1 || settings.containers() > kHashSlots)
        return Error{ErrorCode::kCorrupt, "its settings are invalid"};
    MR_TRY_VOID(cluster::check_level(settings.version(), "its cluster"));
    return settings.containers();
}

Task<Result<bool>> adopt_blank(Runtime runtime, storage::LongTermStorage& storage, std::string folder,
                               bool only_looks) {
    const std::string directory = storage::directory_of_place(storage.place());
    if (directory.empty() && !only_looks) {
        // In S3, only a claim of our own shows whether a server has claimed the storage.
        co_return co_await storage.claim_for_cluster(folder);
    }
    // A server that has tiered nothing has left its OWNER, CLUSTER or reserve.
    std::vector<std::string> names;
    if (!directory.empty()) {
        MR_CO_TRY(names, co_await runtime.remote_disk.list(directory));
    }
    std::erase_if(names, [](auto& it) {
        return it == "STORAGE" || it == "STORAGE.tmp" || it == "meta" || left_by_file_system(it);
    });
    MR_CO_TRY(std::vector<std::string> folders, co_await storage.list_documents(""));
    std::erase(folders, folder);
    MR_CO_TRY(const std::vector<std::string> documents, co_await storage.list_documents(folder));
    if (!names.empty() || !folders.empty() || !documents.empty()) co_return false;
    if (only_looks) co_return true;
    // A server that is in its first start has left none yet, and stops at another id.
    storage::StorageId id;
    runtime.random.fill(id);
    MR_CO_TRY_VOID(co_await storage.change_id(id));
    co_return true;
}

Task<Result<std::unique_ptr<storage::LongTermStorage>>> claim_backups(Runtime runtime, std::string place,
                                                                      storage::StorageId source,
                                                                      std::function<Task<Result<void>>()> approve) {
    auto opened = co_await storage::open_storage(runtime, place, storage::IfMissing::kOpenUnmarked);
    if (!opened) co_return opened;
    MR_CO_TRY(std::vector<std::string> sources, co_await (*opened)->list_documents(kSourceFolder));
    const bool lacks_mark = (*opened)->id() == storage::kUnmarked;
    if (lacks_mark && sources == std::vector{to_hex(source)}) {
        // Nothing refers to the id of a place for backups, so any other replaces a lost one.
        storage::StorageId id;
        runtime.random.fill(id);
        MR_CO_TRY_VOID(co_await (*opened)->change_id(id));
    }
    if (sources.empty()) {
        MR_CO_TRY_VOID(co_await approve());
        bool is_new = lacks_mark;
        if (is_new) {
            opened = co_await storage::open_storage(runtime, place, storage::IfMissing::kFormat);
            if (!opened) co_return opened;
        } else {
            MR_CO_TRY(is_new, co_await adopt_blank(runtime, **opened, kSourceFolder));
        }
        if (is_new) {
            MR_CO_TRY_VOID(
                co_await (*opened)->create_document(kSourceFolder + ("/" + to_hex(source)),
                                                    Bytes::copy_of("Use 'millrace restore' to read this place.\n")));
        }
        MR_CO_TRY(sources, co_await (*opened)->list_documents(kSourceFolder));
    }
    if (sources == std::vector{to_hex(source)}) co_return opened;
    co_return Error{ErrorCode::kFailedPrecondition,
                    "'" + (*opened)->place() +
                        (sources.empty() ? "' is a long-term storage, and no place for backups"
                                         : "' has the backups of another server or cluster, or those from before a "
                                           "restore, recovery or import") +
                        ". Name a new or empty place"};
}

Task<Result<std::unique_ptr<storage::LongTermStorage>>> open_backups(Runtime runtime, std::string place) {
    // The objects and the manifests have checksums of their own, so a lost mark must not prevent a restore.
    auto opened = co_await storage::open_storage(runtime, place, storage::IfMissing::kOpenUnmarked);
    if (!opened) co_return opened;
    MR_CO_TRY(const std::vector<std::uint64_t> numbers, co_await list_manifests(**opened));
    if (!numbers.empty()) co_return opened;
    co_return Error{ErrorCode::kNotFound, "'" + (*opened)->place() +
                                              "' has no finished backup. If it is a copy of long-term storage, use "
                                              "'millrace admin recover'"};
}

Task<Result<std::vector<std::uint64_t>>> list_manifests(storage::LongTermStorage& backups) {
    MR_CO_TRY(const std::vector<std::string> names, co_await backups.list_documents(kManifestsFolder));
    std::vector<std::uint64_t> numbers;
    for (std::string_view name : names) {
        if (name.ends_with(kSecondCopy)) name.remove_suffix(kSecondCopy.size());
        if (const auto number = parse_number<std::uint64_t>(name)) numbers.push_back(*number);
    }
    std::ranges::sort(numbers);
    numbers.erase(std::unique(numbers.begin(), numbers.end()), numbers.end());
    co_return numbers;
}

Task<Result<Manifest>> load_manifest(storage::LongTermStorage& backups, std::uint64_t number, PairCheck* both) {
    Manifest manifest;
    const auto decode = [&](const Bytes& bytes) -> Result<void> {
        MR_TRY(manifest, decode_manifest(number, bytes));
        return ok();
    };
    const Result<Bytes> read = co_await read_pair(backups, manifest_document(number), decode, both);
    if (read) co_return manifest;
    co_return Error{read.error()}.while_doing("the manifest of backup " + std::to_string(number));
}

Task<Result<void>> store_manifest(storage::LongTermStorage& backups, Manifest manifest) {
    controller::backup::Tree& nodes = manifest.metadata.nodes;
    nodes[kGenerationNode].value = std::to_string(manifest.generation);
    for (const auto& [name, size] : manifest.objects)
        nodes[std::string{kObjectNodes} + name.to_string()].value = std::to_string(size);
    for (std::size_t at = 0; at < manifest.moment.size(); at += metadata::kMaxValueBytes)
        nodes[std::string{kMomentNodes} + hex_digits(at, 8)].value =
            manifest.moment.substr(at, metadata::kMaxValueBytes);
    const Bytes bytes{controller::backup::encode_copy(manifest.metadata)};
    co_return co_await create_pair(backups, manifest_document(manifest.number), bytes);
}

Task<Result<void>> remove_manifest(storage::LongTermStorage& backups, std::uint64_t number) {
    return remove_pair(backups, manifest_document(number));
}

}  // namespace millrace::recovery
