// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/cluster_changes.h"

#include <utility>

#include "common/cluster/records.h"
#include "common/load/load_report.h"
#include "common/runtime/at_once.h"
#include "proto/controller/methods.h"

namespace millrace::controller {

namespace {

constexpr std::chrono::seconds kChangesTimeout{2};

}  // namespace

Task<Result<std::string>> answer_changes(const store::ChangeLog& log, std::string request) {
    MR_CO_TRY(const auto seen, cluster::parse_record<records::MetadataChanges>(request, "the request for changes"));
    co_return log.since(seen).SerializeAsString();
}

Task<store::ChangedPaths> ClusterChanges::poll() {
    std::vector<std::string> paths;
    bool complete = false;
    if (!closed_ && view_.is_current()) {
        const bool skips = lag_ == Lag::kAllowed && ++polls_ % view_.state().pace() != 0;
        bool answered = true;
        if (!skips) answered = co_await ask_controllers(paths);
        const bool same_members = co_await has_same_members();
        complete = answered && same_members;
    }
    if (complete && clock_.now() < trusted_until_) co_return paths;
    trusted_until_ = clock_.now() + kTrustedFor;
    co_return std::nullopt;
}

Task<bool> ClusterChanges::ask_controllers(std::vector<std::string>& paths) {
    std::map<std::string, Source> gone = std::exchange(sources_, {});
    std::vector<std::string> addresses;
    for (const auto& [id, member] : view_.state().members) {
        if (!member.controller) continue;
        const Endpoint place = cluster::controller_inside(member);
        const std::string& address = addresses.emplace_back(place.to_string());
        sources_.insert(gone.extract(address));
        if (!sources_.contains(address)) sources_[address].channel = rpc_.channel(place);
    }
    for (const auto& [address, source] : gone) co_await source.channel->close();

    bool complete = true;
    (void)co_await for_each_at_once(std::move(addresses), [&](std::string address) -> Task<Result<void>> {
        Source& source = sources_.at(address);
        source.seen.set_version(cluster::kRecordVersion);
        const Result<std::string> reply =
            co_await source.channel->call(std::string{proto::kChangesMethod}, source.seen.SerializeAsString(),
                                          Deadline::after(clock_, kChangesTimeout));
        auto changes = cluster::parse_record<records::MetadataChanges>(reply ? *reply : "", "the list of changes");
        // After a failure, ask without a position. The list may have grown too long for a reply.
        source.seen = changes ? std::move(*changes) : records::MetadataChanges{};
        complete = complete && source.seen.complete();
        for (std::string& path : std::exchange(*source.seen.mutable_paths(), {})) paths.push_back(std::move(path));
        co_return ok();
    });
    co_return complete;
}

// The view would miss a controller that has come and gone between two polls, so this asks ZooKeeper.
Task<bool> ClusterChanges::has_same_members() {
    const std::shared_ptr<metadata::MetadataStore> session = view_.session();
    const auto stat = co_await session->stat(std::string{cluster::kNodesPath}, {metadata::Freshness::kLatest, {}});
    if (!stat || !*stat) co_return false;
    std::vector<cluster::NodeId> holders = cluster::holders_of(view_.state());
    const bool same = members_ == (*stat)->children_changed && holders_ == holders;
    members_ = (*stat)->children_changed;
    holders_ = std::move(holders);
    co_return same;
}

Task<void> ClusterChanges::close() {
    closed_ = true;
    // No further poll changes the map.
    for (const auto& [address, source] : sources_) co_await source.channel->close();
}

}  // namespace millrace::controller
