// SPDX-License-Identifier: Apache-2.0
//
// A recovery only adds to the storage. The new cluster removes what it no longer needs, so a repeated recovery starts
// from the same objects and gives the same report.
#include "server/recovery/recover.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/cluster/settings.h"
#include "common/model/copy.h"
#include "common/model/offset_gap.h"
#include "common/runtime/mutant.h"
#include "controller/backup/metadata_copy.h"
#include "controller/retention/hold.h"
#include "controller/store/bookmark_store.h"
#include "controller/store/paths.h"
#include "controller/users/suspension.h"
#include "segmentstore/groups/group_log.h"
#include "server/recovery/export_container.h"
#include "server/recovery/leftovers.h"
#include "server/recovery/metadata_copies.h"
#include "server/recovery/moment.h"
#include "server/recovery/new_cluster.h"
#include "server/recovery/old_disks.h"
#include "server/recovery/old_server.h"
#include "server/recovery/ownership.h"
#include "server/recovery/salvage.h"

namespace millrace::recovery {

namespace {

constexpr const char* kRecoverCommand = "admin recover";
// A dry run may read the storage of a running cluster, which replaces its snapshots meanwhile.
constexpr int kSalvageAttempts = 5;

class Recovery {
public:
    Recovery(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request,
             std::unique_ptr<storage::LongTermStorage> storage)
        : runtime_{runtime}, request_{std::move(request)}, storage_{std::move(storage)} {
        if (session != nullptr) cluster_.emplace(runtime, *session, request_.cluster.place);
    }

    Task<Result<void>> run() {
        MR_CO_TRY(copies_, co_await list_copies(*storage_));
        source_ = to_hex(storage_->id());
        if (!copies_.empty()) base_ = copies_.back().generation;
        if (cluster_) MR_CO_TRY_VOID(co_await check_target_path());
        MR_CO_TRY_VOID(co_await open_sources());
        // Fence the old cluster before reading its objects, in case some of its nodes still run.
        if (cluster_) MR_CO_TRY_VOID(co_await take_storage());

        MR_CO_TRY(Listing listing, co_await list_objects(*storage_, old_.containers()));
        if (request_.moment != nullptr) {
            const Generation generation = next_generation(listing);
            MR_CO_TRY_VOID(co_await restore_moment(listing, generation));
            co_return co_await finish(generation);
        }
        for (std::uint32_t number = 0; number < old_.containers(); ++number) {
            MR_CO_TRY_VOID(co_await salvage_container(ContainerId{number}, listing[number]));
        }
        MR_CO_TRY(controller::backup::Tree nodes, co_await make_images(listing));
        if (!cluster_) {
            MR_CO_TRY_VOID(request_.report(report_));
            co_return ok();
        }

        const Generation generation = next_generation(listing);
        MR_CO_TRY(const std::vector<Bytes> anchors, co_await store_images(generation));
        MR_CO_TRY_VOID(co_await cluster_->fill(std::move(nodes), anchors, generation));
        co_return co_await finish(generation);
    }

private:
    Generation next_generation(const Listing& listing) const {
        return std::max(newest_generation(listing), copies_.empty() ? 0 : copies_.back().generation) + 1;
    }

    Task<Result<void>> finish(Generation generation) {
        const std::string document = "recoveries/" + std::to_string(generation);
        report_.stored_as = "meta/" + document;
        MR_CO_TRY(const std::string text, request_.report(report_));
        MR_CO_TRY_VOID(co_await storage_->create_document(document, Bytes::copy_of(text)));
        MR_CO_TRY_VOID(co_await cluster_->store_first_copy(*storage_, generation));
        co_return co_await cluster_->finish();
    }

    Task<Result<void>> check_target_path() {
        MR_CO_TRY_VOID(co_await cluster_->look());
        if (cluster_->finished()) co_return cluster_->occupied();
        const std::optional<Attempt>& earlier = cluster_->unfinished();
        if (!earlier) co_return ok();
        const bool same_storage = earlier->source == source_ || earlier->settings.storage() == as_text(storage_->id());
        if (earlier->command != kRecoverCommand || !same_storage) co_return cluster_->occupied();
        base_ = earlier->generation;
        source_ = earlier->source;
        co_return ok();
    }

    Task<Result<void>> open_sources() {
        const std::vector<std::string>& directories = request_.node_directories;
        report_.has_read_logs = !directories.empty();
        if (directories.size() == 1) {
            MR_CO_TRY(server_, co_await OldServer::open(runtime_, directories.front(), report_.findings));
        }
        if (server_) co_return co_await read_server(directories.front());
        MR_CO_TRY_VOID(co_await read_copy());
        MR_CO_TRY(disks_, co_await OldDisks::open(runtime_, directories, old_, report_.findings));
        co_return ok();
    }

    // The directory's metadata is newer than any copy, unless the directory itself is an older copy.
    Task<Result<void>> read_server(std::string directory) {
        if (to_hex(server_->format().storage) != source_) {
            co_return Error{ErrorCode::kFailedPrecondition, "'" + storage_->place() +
                                                                "' is not the long-term storage of '" + directory +
                                                                "'. Check --node-dir and --storage"};
        }
        const Result<void> copied = co_await read_copy();
        if (!copied && !copied.error().is(ErrorCode::kNotFound)) co_return copied;
        if (!copied) report_.copy = "none";
        old_ = settings_of_server(server_->format().containers, server_->format().storage);
        MR_CO_TRY(const bool is_outdated, co_await server_->is_outdated(*storage_));
        if (server_->generation()) base_ = *server_->generation();
        report_.has_read_logs = server_->generation() && !is_outdated;
        if (is_outdated) {
            report_.findings.push_back(
                {"directory " + directory, "it is older than the storage, so its journal is not used"});
            if (copied) co_return ok();
        }
        Result<controller::backup::Tree> nodes = co_await read_server_metadata(runtime_, request_.engine, directory);
        if (!nodes) {
            if (!nodes.error().is(ErrorCode::kCorrupt) && !nodes.error().is(ErrorCode::kNotFound))
                co_return nodes.error();
            report_.findings.push_back(
                {"directory " + directory, "its metadata is not used: " + nodes.error().detail()});
            co_return ok();
        }
        copy_.nodes = std::move(*nodes);
        std::erase_if(copy_.nodes, [](const auto& node) { return node.second.value.empty(); });
        report_.copy = directory + "/metadata";
        report_.copy_ms = 0;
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
            report_.has_damage = true;
            report_.findings.push_back({"metadata", report_.copy + " is damaged, so an older copy is used: " +
                                                        (copy ? "its settings are invalid" : copy.error().detail())});
        }
        co_return Error{ErrorCode::kNotFound,
                        "'" + storage_->place() + "' has " +
                            (copies_.empty() ? "no copy of a cluster's metadata. If it belongs to a standalone server, "
                                               "name that server's data directory with --node-dir"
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
        settings.set_had_users(old_.had_users());
        if (!request_.force) MR_CO_TRY_VOID(co_await refuse_living_cluster(runtime_, *storage_));
        MR_CO_TRY_VOID(co_await cluster_->begin({kRecoverCommand, source_, base_, settings}));
        co_return co_await hand_storage_to(settings, *storage_);
    }

    // The containers and the metadata fit each other, so only the time after the moment needs care.
    Task<Result<void>> restore_moment(const Listing& listing, Generation generation) {
        const records::Moment& moment = request_.moment->moment;
        const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
        report_.is_moment = true;
        report_.copy_ms = moment.taken_ms();
        std::map<std::string, std::pair<std::int64_t, std::int64_t>> bounds;  // each segment's start and length
        std::vector<Bytes> anchors;
        for (std::uint32_t number = 0; number < old_.containers(); ++number) {
            const ContainerId id{number};
            const auto store = [&](container::Container& container) -> Task<Result<void>> {
                for (const auto& segment : container.segments()) {
                    if (!segment->merged) bounds[segment->name] = {segment->visible_start(), segment->visible_length()};
                }
                MR_CO_TRY(ExportedImage exported, co_await export_image(&container, *storage_, id, *storage_,
                                                                        listing[number], generation, now_ms));
                report_.containers.push_back(
                    {exported.next.to_string(), moment.taken_ms(), exported.image.segments.size()});
                note_doubt(exported.image);
                if (!MR_MUTANT("restore.no_gap")) skip_offsets(exported.image, now_ms);
                MR_CO_TRY(Bytes anchor, co_await store_image(*storage_, exported.next, exported.image));
                anchors.push_back(std::move(anchor));
                co_return ok();
            };
            MR_CO_TRY_VOID(co_await request_.moment->visit(runtime_, id, *storage_, store));
        }
        report_skips();
        controller::backup::Tree nodes;
        for (const records::Moment::Node& node : moment.nodes()) {
            if (node.value().empty() && MR_MUTANT("moment.drops_empty_nodes")) continue;
            nodes[node.path()] = {node.value(), node.rewritten(), metadata::ChangeId{node.created()}};
        }
        hold_retention(nodes);
        suspend_users(nodes);
        MR_CO_TRY_VOID(co_await cluster_->fill(std::move(nodes), anchors, generation));

        const auto length_of = [&bounds](std::string segment) -> Task<std::optional<std::int64_t>> {
            co_return bounds.contains(segment) ? std::optional{bounds.at(segment).second} : std::nullopt;
        };
        const auto report_stream = [&](const StreamName& name, const controller::store::HistoryEnd& end) {
            if (name.stream.starts_with('_')) return;
            auto& stream = report_.streams.emplace_back(name, moment.taken_ms(), 0, end);
            const std::string prefix = name.to_string() + "/";
            for (auto one = bounds.lower_bound(prefix); one != bounds.end() && one->first.starts_with(prefix); ++one) {
                if (std::ranges::count(one->first, '#') == 1) stream.bytes += one->second.second - one->second.first;
            }
        };
        MR_CO_TRY_VOID(co_await cluster_->note_restore(length_of, {std::nullopt, report_stream}));
        std::ranges::sort(report_.streams, {}, &controller::backup::RecoveredStream::name);
        co_return ok();
    }

    Task<Result<void>> salvage_container(ContainerId id, std::vector<storage::ObjectName>& listed) {
        std::vector<Stretch> stretches = disks_.stretches_of(id);
        if (server_ && report_.has_read_logs) {
            MR_CO_TRY(stretches, co_await server_->stretches_of(id, report_.findings));
        }
        OldLog& log = logs_.emplace_back(std::move(stretches), server_ != nullptr);
        SalvageOptions options{base_, request_.verify, report_.has_read_logs ? &log : nullptr};
        options.now_ms = runtime_.clock.wall_now().time_since_epoch().count();
        Result<SalvagedContainer> salvaged = co_await salvage(*storage_, id, listed, options);
        for (int attempt = 1; !salvaged && salvaged.error().is(ErrorCode::kNotFound) && attempt < kSalvageAttempts;
             ++attempt) {
            MR_CO_TRY(listed, co_await storage_->list(id));
            salvaged = co_await salvage(*storage_, id, listed, options);
        }
        if (!salvaged) co_return std::move(salvaged).error().while_doing("container " + to_string(id));
        commits_.merge(salvaged->commits);
        decided_.merge(salvaged->decided);
        containers_.push_back(std::move(*salvaged));
        co_return ok();
    }

    // Completes the containers' images and the report, and returns the metadata that fits them.
    Task<Result<controller::backup::Tree>> make_images(const Listing& listing) {
        controller::backup::SegmentStates states;
        std::vector<controller::backup::LogCoverage> coverage;
        for (std::size_t number = 0; number < containers_.size(); ++number) {
            SalvagedContainer& one = containers_[number];
            const ContainerId id{static_cast<std::uint32_t>(number)};
            MR_CO_TRY_VOID(co_await finish_transactions(*storage_, id, decided_, one));
            finish_commits(commits_, one);
            MR_CO_TRY_VOID(co_await sort_leftovers(*storage_, listing[number], one));
            const bool lacks_snapshot =
                !one.snapshot && !listing[number].empty() && generation_of(listing[number].front().epoch) <= base_;
            if (lacks_snapshot)
                one.findings.push_back({"container " + to_string(id), "it has objects, but no intact snapshot"});
            report_.has_damage = report_.has_damage || one.is_damaged || one.has_bad_snapshot || lacks_snapshot;
            report_.containers.push_back(
                {one.snapshot ? one.snapshot->to_string() : "", one.complete_ms, one.states.size(), one.lost_bytes});
            std::ranges::move(one.findings, std::back_inserter(report_.findings));
            states.merge(one.states);
            coverage.push_back(one.coverage);
        }
        warn_of_kafka_groups();
        const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
        MR_CO_TRY(controller::backup::Reconciled reconciled,
                  reconcile(copy_.nodes, states, runtime_.random, now_ms, coverage));
        report_.streams = std::move(reconciled.streams);
        std::ranges::move(reconciled.findings, std::back_inserter(report_.findings));
        std::vector<controller::backup::SegmentStates> by_container(containers_.size());
        while (!states.empty()) {
            auto state = states.extract(states.begin());
            const ContainerId id = container_of(state.key(), old_.containers());
            by_container[id.number()].insert(std::move(state));
        }
        for (std::size_t number = 0; number < containers_.size(); ++number) {
            const ContainerId id{static_cast<std::uint32_t>(number)};
            MR_CO_TRY_VOID(co_await find_raised_starts(*storage_, id, by_container[number], containers_[number].image));
            apply_states(by_container[number], now_ms, containers_[number].image);
            note_doubt(containers_[number].image);
            if (containers_[number].image.first_new_offset == 0) skip_offsets(containers_[number].image, now_ms);
            report_leftovers(number, kept_leftovers(listing[number], containers_[number].image));
        }
        report_skips();
        hold_retention(reconciled.nodes);
        suspend_users(reconciled.nodes);
        // The copy of the metadata may lack a bookmark, so the wait does not depend on its contents.
        reconciled.nodes.try_emplace(std::string{controller::store::kBookmarksInDoubt});
        report_.findings.push_back({"bookmarks", controller::store::kDoubtReason});
        co_return std::move(reconciled.nodes);
    }

    static void note_doubt(ContainerImage& image) {
        std::erase_if(image.segments, [](const auto& row) { return row.name == container::kDoubtNote; });
        add_empty_row(container::kDoubtNote, image);
    }

    // A whole log does not prove that its offsets are the last: a cluster may have gone on from it, after an earlier
    // recovery or on other disks.
    void skip_offsets(ContainerImage& image, std::int64_t now_ms) {
        using Kind = container::PartitionChange::Kind;
        std::set<container::SegmentKey> copies;
        for (const container::SnapshotSegment& row : image.segments) {
            if (is_copy(row.policy)) copies.insert(row.key);
        }
        container::Partitions& partitions = image.topics.partitions;
        for (const auto& [name, partition] : partitions.all()) {
            if (partition.open.empty()) continue;
            // A mirror continues its copy at the source's offsets, so that gap waits for the finish.
            const bool waits = copies.contains(partition.open.front().key);
            if (!waits) ++skips_;
            partitions.change(name,
                              {.kind = waits ? Kind::kOweGap : Kind::kSkip,
                               .number = partition.changes,
                               .start = partition.end,
                               .end = container::RecordOffset{offset_behind_gap(partition.end.number(), now_ms)}},
                              now_ms);
        }
    }

    void report_skips() {
        if (skips_ == 0) return;
        report_.findings.push_back({"topics", "the offsets of " + counted(skips_, "partition") +
                                                  (report_.is_moment ? "" : " with whole logs") + " go on at least " +
                                                  std::to_string(kRecoveryOffsetGap) + " higher"});
    }

    void suspend_users(controller::backup::Tree& nodes) {
        const auto record = nodes.find(std::string{controller::store::kUsers});
        if (record == nodes.end()) return;
        record->second.value = controller::users::suspended(record->second.value);
        report_.findings.push_back({"users", controller::users::kSuspended});
    }

    void hold_retention(controller::backup::Tree& nodes) {
        using controller::retention::Hold;
        const auto has_policy = [](const auto& node) {
            return node.first.starts_with(controller::store::kRetention) && node.first.contains('+');
        };
        if (std::ranges::none_of(nodes, has_policy)) return;
        nodes.try_emplace(std::string{Hold::kPath});
        report_.findings.push_back({"retention", Hold::kReason});
    }

    // A group's container may have kept a commit, while another one has lost the output that came before it.
    void warn_of_kafka_groups() {
        const auto is_whole = [](const SalvagedContainer& one) {
            return one.coverage == controller::backup::LogCoverage::kWhole;
        };
        const auto has_groups = [](const SalvagedContainer& one) {
            return std::ranges::any_of(one.image.segments, [](const container::SnapshotSegment& segment) {
                return segment.name == kafka::groups::kGroupSegment && segment.length > segment.start_offset;
            });
        };
        if (std::ranges::all_of(containers_, is_whole) || std::ranges::none_of(containers_, has_groups)) return;
        report_.findings.push_back(
            {"Kafka's groups",
             "their offsets may be ahead of the recovered output of their programs, even with transactions. If a "
             "program writes to this cluster, reset its group to a time before the oldest input whose output is lost. "
             "Create each missing share group again"});
    }

    void report_leftovers(std::size_t container, const std::vector<storage::ObjectName>& kept) {
        if (kept.empty()) return;
        std::string names;
        for (const storage::ObjectName& name : kept) names += (names.empty() ? "" : ", ") + name.to_string();
        report_.findings.push_back({"container " + std::to_string(container),
                                    "the new cluster neither uses nor removes " + counted(kept.size(), "object") +
                                        " that may hold lost or deleted events: " + names +
                                        ". 'millrace storage unknown' can remove them"});
    }

    Task<Result<std::vector<Bytes>>> store_images(Generation generation) {
        std::vector<Bytes> anchors(containers_.size());
        for (std::uint32_t number = 0; number < containers_.size(); ++number) {
            ContainerImage& image = containers_[number].image;
            storage::ObjectName name{ContainerId{number}, first_epoch_of(generation), 1};
            MR_CO_TRY_VOID(co_await logs_[number].store_bytes(*storage_, name, image));
            MR_CO_TRY(anchors[number], co_await store_image(*storage_, name, image));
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
    OldDisks disks_;
    std::unique_ptr<OldServer> server_;
    std::vector<OldLog> logs_;
    std::vector<SalvagedContainer> containers_;
    Commits commits_;
    DecidedCommits decided_;
    std::size_t skips_ = 0;  // the partitions that skip_offsets() has given a gap
    RecoveryReport report_;
};

}  // namespace

Task<Result<void>> recover_cluster(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request) {
    MR_CO_TRY(auto storage, co_await storage::open_storage(runtime, request.cluster.storage_root));
    co_return co_await recover_cluster(runtime, session, std::move(request), std::move(storage));
}

Task<Result<void>> recover_cluster(Runtime runtime, metadata::MetadataStore* session, RecoverRequest request,
                                   std::unique_ptr<storage::LongTermStorage> storage) {
    Recovery recovery{runtime, session, std::move(request), std::move(storage)};
    co_return co_await recovery.run();
}

}  // namespace millrace::recovery
