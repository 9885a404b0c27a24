// SPDX-License-Identifier: Apache-2.0
//
// The import first prepares everything, and leaves the source usable meanwhile. It then marks the directory as moved,
// gives the storage its new id, and opens the cluster. A repeated import prepares again unless it finds that mark.
#include "server/recovery/import.h"

#include <algorithm>
#include <utility>

#include "segmentstore/store/store_moved.h"
#include "server/recovery/export_container.h"
#include "server/recovery/metadata_copies.h"
#include "server/recovery/new_cluster.h"
#include "server/recovery/old_server.h"
#include "server/recovery/ownership.h"

namespace millrace::recovery {

namespace {

constexpr const char* kImportCommand = "cluster import";

Error refuse_import(std::string why) { return {ErrorCode::kFailedPrecondition, std::move(why)}; }

class Import {
public:
    Import(Runtime runtime, metadata::MetadataStore& session, ImportRequest request)
        : runtime_{runtime},
          request_{std::move(request)},
          directory_{request_.data_directory},
          cluster_{runtime, session, request_.cluster.place} {}

    Task<Result<bool>> run() {
        // Check first, so that a mistyped directory gets no lock file.
        MR_CO_TRY(const std::vector<std::string> names, co_await runtime_.disk.list(directory_));
        for (const std::string name : {"segmentstore.format", "metadata"}) {
            if (std::ranges::find(names, name) != names.end()) continue;
            co_return refuse_import("'" + directory_ +
                                    "' is not a data directory of 'millrace standalone': it has no '" + name + "'");
        }
        if (std::ranges::count(names, "restored") > 0) {
            co_return refuse_import("'" + directory_ +
                                    "' is restored. Start its server once before the import, so that topics skip the "
                                    "offsets of lost records");
        }
        const auto lock = co_await runtime_.disk.lock_directory(directory_);
        if (!lock && lock.error().is(ErrorCode::kInUse)) {
            co_return Error{ErrorCode::kInUse, lock.error().detail() + ". Stop the server before the import"};
        }
        if (!lock) co_return lock.error();
        MR_CO_TRY_VOID(co_await cluster_.look());
        MR_CO_TRY(const auto moved, co_await segmentstore::read_store_moved(runtime_, directory_));
        if (!moved) {
            MR_CO_TRY_VOID(co_await prepare());
        } else if (cluster_.finished() && cluster_.finished()->cluster() == as_text(moved->cluster)) {
            co_return false;
        } else {
            MR_CO_TRY_VOID(co_await resume(*moved));
        }
        MR_CO_TRY_VOID(co_await hand_storage_to(cluster_.unfinished()->settings, *target_));
        request_.progress("the storage belongs to the cluster");
        MR_CO_TRY_VOID(co_await cluster_.finish());
        co_return true;
    }

private:
    Task<Result<void>> resume(segmentstore::MovedStore moved) {
        const std::optional<Attempt>& attempt = cluster_.unfinished();
        if (!attempt || attempt->settings.cluster() != as_text(moved.cluster)) {
            co_return refuse_import(
                "'" + directory_ + "' was imported into a cluster that is not at " + request_.cluster.place +
                ". Check --zookeeper. If ZooKeeper has lost that cluster, use 'millrace admin recover'");
        }
        MR_CO_TRY(target_, co_await storage::open_storage(runtime_, request_.cluster.storage_root));
        if (as_text(target_->id()) == attempt->settings.storage()) co_return ok();
        // A copy of the source's storage has its id too, but only the right one has the cluster's first metadata.
        MR_CO_TRY(const std::vector<CopyName> copies, co_await list_copies(*target_));
        if (target_->id() == moved.storage && !copies.empty()) {
            MR_CO_TRY(const controller::backup::MetadataCopy newest, co_await load_copy(*target_, copies.back()));
            if (newest.settings == attempt->settings.SerializeAsString()) co_return ok();
        }
        co_return refuse_import("the unfinished import used a storage other than '" + target_->place() + "'");
    }

    Task<Result<void>> prepare() {
        MR_CO_TRY(format_, co_await segmentstore::read_store_format(runtime_, directory_));
        const std::optional<Attempt>& earlier = cluster_.unfinished();
        if (cluster_.finished() ||
            (earlier && (earlier->command != kImportCommand || earlier->source != to_hex(format_.storage)))) {
            co_return cluster_.occupied();
        }
        if (request_.cluster.admit_new) MR_CO_TRY_VOID(co_await request_.cluster.admit_new());
        MR_CO_TRY(controller::backup::Tree nodes, co_await read_server_metadata(runtime_, request_.engine, directory_));
        MR_CO_TRY(const inspect::StorePlace place, co_await find_source());
        MR_CO_TRY_VOID(co_await claim(place.storage()));
        MR_CO_TRY(const auto source, co_await inspect::StoreView::open(runtime_, place));
        const Result<void> filled = co_await fill_cluster(*source, std::move(nodes));
        co_await source->close();
        if (!filled) co_return filled;
        segmentstore::MovedStore moved{format_.storage, {}};
        std::ranges::copy(as_bytes(cluster_.unfinished()->settings.cluster()), moved.cluster.begin());
        MR_CO_TRY_VOID(co_await segmentstore::mark_store_moved(runtime_, directory_, moved));
        request_.progress("the data directory is marked as imported");
        co_return ok();
    }

    Task<Result<void>> claim(std::string place) {
        const std::string directory = storage::directory_of_place(place);
        if (directory.empty()) co_return ok();
        co_return co_await request_.claim_storage(directory);
    }

    Task<Result<inspect::StorePlace>> find_source() {
        inspect::StorePlace place{directory_, request_.source_storage};
        if (!request_.source_storage.empty()) co_return place;
        for (const std::string& candidate : {place.storage(), request_.cluster.storage_root}) {
            const auto storage = co_await storage::open_storage(runtime_, candidate);
            if (!storage && !storage.error().is(ErrorCode::kNotFound)) co_return storage.error();
            place.storage_directory = candidate;
            if (storage && (*storage)->id() == format_.storage) co_return place;
        }
        co_return refuse_import("the long-term storage of '" + directory_ +
                                "' is not inside it. Name it with --from-storage");
    }

    // Returns the id that the storage will have in the cluster.
    Task<Result<storage::StorageId>> open_target() {
        const std::string& place = request_.cluster.storage_root;
        MR_CO_TRY(target_, co_await storage::open_storage(runtime_, place, storage::IfMissing::kFormat));
        storage::StorageId id = target_->id();
        if (id == format_.storage) {
            MR_CO_TRY_VOID(co_await claim(place));
            MR_CO_TRY_VOID(
                co_await refuse_other_history(runtime_, directory_, place, request_.history_place(target_->place())));
            // Copies of the data directory know the old id, and must not write here either.
            runtime_.random.fill(id);
            co_return id;
        }
        if (cluster_.unfinished() && cluster_.unfinished()->settings.storage() == as_text(id)) co_return id;
        MR_CO_TRY(const bool ours, co_await target_->claim_for_cluster(request_.cluster.place));
        if (ours) co_return id;
        co_return refuse_import("'" + target_->place() +
                                "' is the long-term storage of another cluster or server. Name an empty one, or the "
                                "one of the imported server");
    }

    Task<Result<void>> fill_cluster(inspect::StoreView& source, controller::backup::Tree nodes) {
        const std::uint32_t containers = format_.containers;
        for (std::uint32_t number = 0; number < containers; ++number) {
            if (const auto& trouble = source.trouble(ContainerId{number})) co_return *trouble;
        }
        MR_CO_TRY(const storage::StorageId id, co_await open_target());
        server::ClusterRequest wanted = request_.cluster;
        wanted.containers = containers;
        MR_CO_TRY_VOID(co_await cluster_.begin(
            {kImportCommand, to_hex(format_.storage), 0, server::new_cluster_settings(runtime_, wanted, id)}));

        MR_CO_TRY(const Listing present, co_await list_objects(*target_, containers));
        // A server that comes from a recovery brings objects of its own generation.
        const log::DurableLog* const first = source.log(ContainerId{0});
        const Generation generation =
            std::max(newest_generation(present), first != nullptr ? generation_of(first->epoch()) : 0) + 1;
        const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
        std::vector<Bytes> anchors;
        for (std::uint32_t number = 0; number < containers; ++number) {
            MR_CO_TRY(const ExportedContainer exported, co_await export_container(source, ContainerId{number}, *target_,
                                                                                  present[number], generation, now_ms));
            anchors.push_back(exported.anchor);
            request_.progress("container " + std::to_string(number + 1) + " of " + std::to_string(containers) + ": " +
                              std::to_string(exported.segments) + " segments, " +
                              std::to_string(exported.written_bytes) + " bytes written");
        }
        MR_CO_TRY_VOID(co_await cluster_.fill(std::move(nodes), anchors, generation));
        request_.progress("the metadata is in ZooKeeper");
        co_return co_await cluster_.store_first_copy(*target_, generation);
    }

    const Runtime runtime_;
    const ImportRequest request_;
    const std::string directory_;
    NewCluster cluster_;
    segmentstore::StoreFormat format_;
    std::unique_ptr<storage::LongTermStorage> target_;
};

}  // namespace

Task<Result<bool>> import_directory(Runtime runtime, metadata::MetadataStore& session, ImportRequest request) {
    Import one{runtime, session, std::move(request)};
    co_return co_await one.run();
}

}  // namespace millrace::recovery
