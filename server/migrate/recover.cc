// SPDX-License-Identifier: Apache-2.0
//
// A recovery only adds to the storage. The new cluster removes what it no longer needs, so a repeated recovery starts
// from the same objects and gives the same report.
#include "server/migrate/recover.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/cluster/settings.h"
#include "controller/backup/metadata_copy.h"
#include "server/migrate/metadata_copies.h"
#include "server/migrate/new_cluster.h"
#include "server/migrate/salvage.h"

namespace millrace::migrate {

namespace {

constexpr const char* kRecoverCommand = "admin recover";
// A dry run may read the storage of a running cluster, which replaces its snapshots meanwhile.
constexpr int kSalvageAttempts = 5;

class Recovery {
public:
    Recovery(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request)
        : runtime_{runtime}, request_{std::move(request)} {
        if (session != nullptr) cluster_.emplace(runtime, *session, request_.cluster.place);
    }

    Task<Result<void>> run() {
        MR_CO_TRY(storage_, co_await storage::open_storage(runtime_, request_.cluster.storage_root));
        MR_CO_TRY(copies_, co_await list_copies(*storage_));
        source_ = to_hex(storage_->id());
        if (!copies_.empty()) base_ = copies_.back().generation;
        if (cluster_) MR_CO_TRY_VOID(co_await check_target_path());
        MR_CO_TRY_VOID(co_await read_copy());
        // Fence the old cluster before reading its objects, in case some of its nodes still run.
        if (cluster_) MR_CO_TRY_VOID(co_await take_storage());

        MR_CO_TRY(Listing listing, co_await list_objects(*storage_, old_.containers()));
        controller::backup::SegmentStates states;
        for (std::uint32_t number = 0; number < old_.containers(); ++number) {
            MR_CO_TRY_VOID(co_await salvage_container(ContainerId{number}, listing[number], states));
        }
        const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
        MR_CO_TRY(controller::backup::Reconciled reconciled, reconcile(copy_.nodes, states, runtime_.random, now_ms));
        report_.streams = std::move(reconciled.streams);
        std::ranges::move(reconciled.findings, std::back_inserter(report_.findings));
        if (!cluster_) {
            MR_CO_TRY_VOID(request_.report(report_));
            co_return ok();
        }

        const Generation generation = std::max(newest_generation(listing), copies_.back().generation) + 1;
        MR_CO_TRY(const std::vector<Bytes> anchors, co_await store_images(std::move(states), generation, now_ms));
        MR_CO_TRY_VOID(co_await cluster_->fill(std::move(reconciled.nodes), anchors, generation));
        const std::string document = "recoveries/" + std::to_string(generation);
        report_.stored_as = "meta/" + document;
        MR_CO_TRY(const std::string text, request_.report(report_));
        MR_CO_TRY_VOID(co_await storage_->create_document(document, Bytes::copy_of(text)));
        MR_CO_TRY_VOID(co_await cluster_->store_first_copy(*storage_, generation));
        co_return co_await cluster_->finish();
    }

private:
    Task<Result<void>> check_target_path() {
        MR_CO_TRY_VOID(co_await cluster_->look());
        if (cluster_->finished()) co_return cluster_->occupied();
        const std::optional<Attempt>& earlier = cluster_->unfinished();
        if (!earlier) co_return ok();
        const bool same_storage = earlier->source == source_ || earlier->settings.storage() == as_text(storage_->id());
        if (earlier->command != kRecoverCommand || !same_storage) co_return cluster_->occupied();
        base_ = earlier->generation;
        co_return ok();
    }

    Task<Result<void>> read_copy() {
        for (auto name = copies_.rbegin(); name != copies_.rend(); ++name) {
            if (name->generation > base_) continue;
            report_.copy = "meta/" + name->document();
            Result<controller::backup::MetadataCopy> copy = co_await load_copy(*storage_, *name);
            if (!copy && !copy.error().is(ErrorCode::kCorrupt)) {
                co_return std::move(copy).error().while_doing(report_.copy);
            }
            if (copy && old_.ParseFromString(copy->settings) && old_.containers() >= 1 &&
                old_.containers() <= kHashSlots) {
                copy_ = std::move(*copy);
                report_.copy_ms = copy_.taken_ms;
                co_return cluster::check_level(old_.version(), "the lost cluster");
            }
            report_.findings.push_back({"metadata", report_.copy + " is damaged, so an older copy is used: " +
                                                        (copy ? "its settings are invalid" : copy.error().detail())});
        }
        co_return Error{ErrorCode::kNotFound,
                        "'" + storage_->place() + "' has " +
                            (copies_.empty() ? "no copy of a cluster's metadata. A standalone server stores none"
                                             : "only damaged copies of the metadata, in meta/metadata")};
    }

    Task<Result<void>> take_storage() {
        server::ClusterRequest wanted = request_.cluster;
        wanted.containers = old_.containers();
        if (!wanted.copies_given) wanted.copies = old_.copies();
        if (!wanted.acks_given) wanted.acks = old_.acks();
        if (wanted.acks > wanted.copies) {
            co_return Error{ErrorCode::kFailedPrecondition, "the cluster would have --acks " +
                                                                std::to_string(wanted.acks) + " and --copies " +
                                                                std::to_string(wanted.copies) + ". Give both"};
        }
        storage::StorageId id = storage_->id();
        // The note must name the storage's id at every moment, so an attempt keeps one that an earlier attempt has set.
        const std::optional<Attempt>& earlier = cluster_->unfinished();
        if (!earlier || earlier->settings.storage() != as_text(id)) runtime_.random.fill(id);
        records::ClusterSettings settings;
        // Bookies may still have the old cluster's ledgers.
        do settings = server::new_cluster_settings(runtime_, wanted, id);
        while (settings.first_ledger() == old_.first_ledger());
        if (!request_.log_given) settings.set_log(old_.log());
        MR_CO_TRY_VOID(co_await cluster_->begin({kRecoverCommand, source_, base_, settings}));
        co_return co_await hand_storage_to(settings, *storage_);
    }

    Task<Result<void>> salvage_container(ContainerId id, std::vector<storage::ObjectName>& listed,
                                         controller::backup::SegmentStates& states) {
        const SalvageOptions options{base_, request_.verify};
        Result<SalvagedContainer> salvaged = co_await salvage(*storage_, id, listed, options);
        for (int attempt = 1; !salvaged && salvaged.error().is(ErrorCode::kNotFound) && attempt < kSalvageAttempts;
             ++attempt) {
            MR_CO_TRY(listed, co_await storage_->list(id));
            salvaged = co_await salvage(*storage_, id, listed, options);
        }
        if (!salvaged) co_return std::move(salvaged).error().while_doing("container " + to_string(id));
        report_.containers.push_back({salvaged->snapshot ? salvaged->snapshot->to_string() : "", salvaged->complete_ms,
                                      salvaged->states.size(), salvaged->lost_bytes});
        std::ranges::move(salvaged->findings, std::back_inserter(report_.findings));
        states.merge(salvaged->states);
        images_.push_back(std::move(salvaged->image));
        co_return ok();
    }

    Task<Result<std::vector<Bytes>>> store_images(controller::backup::SegmentStates states, Generation generation,
                                                  std::int64_t now_ms) {
        std::vector<controller::backup::SegmentStates> by_container(images_.size());
        while (!states.empty()) {
            auto state = states.extract(states.begin());
            const ContainerId id = container_of(state.key(), old_.containers());
            by_container[id.number()].insert(std::move(state));
        }
        std::vector<Bytes> anchors(images_.size());
        for (std::uint32_t number = 0; number < images_.size(); ++number) {
            apply_states(by_container[number], now_ms, images_[number]);
            const storage::ObjectName name{ContainerId{number}, first_epoch_of(generation), 1};
            MR_CO_TRY(anchors[number], co_await store_image(*storage_, name, images_[number]));
        }
        co_return anchors;
    }

    const Runtime runtime_;
    const RecoverRequest request_;
    std::optional<NewCluster> cluster_;  // empty in a dry run
    std::unique_ptr<storage::LongTermStorage> storage_;
    std::string source_;
    Generation base_ = 0;  // of the lost cluster
    std::vector<CopyName> copies_;
    controller::backup::MetadataCopy copy_;
    records::ClusterSettings old_;
    std::vector<ContainerImage> images_;
    RecoveryReport report_;
};

}  // namespace

Task<Result<void>> recover_cluster(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request) {
    Recovery recovery{runtime, session, std::move(request)};
    co_return co_await recovery.run();
}

}  // namespace millrace::migrate
