// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/changes.h"

#include <algorithm>
#include <utility>

#include "common/cluster/records.h"
#include "common/cluster/status.h"
#include "common/telemetry/log.h"

namespace millrace::controller {
namespace {

constexpr std::chrono::seconds kChangeTime{5};

// BookKeeper lists its read-only bookies below "readonly", and built-in bookies register as mr-<node id>.
Task<Result<std::size_t>> count_apache_bookies(metadata::MetadataStore& session) {
    const std::string path = "/bookkeeper/available";
    const Result<std::vector<std::string>> names = co_await session.children(path);
    if (!names && names.error().is(ErrorCode::kNotFound)) co_return std::size_t{0};
    if (!names) co_return names.error();
    co_return static_cast<std::size_t>(std::ranges::count_if(*names, [](const std::string& name) {
        const bool is_built_in =
            name.starts_with("mr-") && name.find_first_not_of("0123456789", 3) == std::string::npos;
        return name != "readonly" && !is_built_in;
    }));
}

// The stored record has more fields than cluster::Settings.
void put_settings(records::ClusterSettings& record, const cluster::Settings& settings) {
    record.set_version(settings.level);
    record.set_log(static_cast<records::LogKind>(settings.log));
    record.set_roll_call(settings.roll_call);
    record.set_trust_calls(settings.trust_calls);
    cluster::set_chores(record, settings.chores);
}

// kVersionMismatch: the view is behind. The settings keep the tickets of all changes, also of those to the map.
Task<Result<void>> try_change(cluster::View& view, cluster::Change change, proto::Ticket ticket, bool is_dry_run) {
    const std::shared_ptr<metadata::MetadataStore> session = view.session();
    std::size_t apache_bookies = 0;
    if (change.kind == cluster::Change::Kind::kSetLog) {
        MR_CO_TRY(apache_bookies, co_await count_apache_bookies(*session));
    }
    const std::string path{cluster::kSettingsPath};
    MR_CO_TRY(const metadata::Node node, co_await session->get(path));
    records::ClusterSettings record;
    if (!record.ParseFromString(node.value) || record.version() == 0) {
        co_return Error{ErrorCode::kCorrupt, "the settings of the cluster are damaged"};
    }
    proto::drop_foreign_tickets(*record.mutable_tickets(), node.stat.changed.number());
    MR_CO_TRY(const bool is_repeat, proto::is_repeat(record.tickets(), ticket));
    if (is_repeat) co_return ok();
    if (cluster::to_settings(record) != view.state().settings)
        co_return Error{ErrorCode::kVersionMismatch, "the settings have changed"};

    MR_CO_TRY(const cluster::ClusterState next, cluster::apply_change(view.state(), change, apache_bookies));
    if (is_dry_run) co_return ok();
    std::vector<metadata::Operation> operations;
    if (next.map != view.state().map)
        operations.emplace_back(metadata::Set{std::string{cluster::kMapPath}, encode(next.map), next.map_version});
    const bool has_new_settings = next.settings != view.state().settings;
    if (has_new_settings) put_settings(record, next.settings);
    proto::note_ticket(*record.mutable_tickets(), ticket);
    if (has_new_settings || ticket != 0)
        operations.emplace_back(metadata::Set{path, record.SerializeAsString(), node.stat.version});
    MR_CO_TRY_VOID(co_await session->multi(std::move(operations)));
    co_return ok();
}

}  // namespace

Task<Result<std::string>> change_cluster(Clock& clock, cluster::View* view, cluster::Change change,
                                         proto::Ticket ticket, bool is_dry_run) {
    if (view == nullptr) co_return Error{ErrorCode::kInvalidArgument, "this is a standalone server, not a cluster"};
    const Deadline deadline = Deadline::after(clock, kChangeTime);
    for (;;) {
        MR_CO_TRY_VOID(co_await view->refresh(deadline));
        const Result<void> changed = co_await try_change(*view, change, ticket, is_dry_run);
        if (changed) break;
        if (!changed.error().is(ErrorCode::kVersionMismatch)) co_return changed.error();
    }
    if (change.kind != cluster::Change::Kind::kRollCall && !is_dry_run) {
        MR_LOG_INFO("an operator changed the cluster", {"change", cluster::describe(change)});
    }
    MR_CO_TRY_VOID(co_await view->refresh(deadline));
    co_return encode(cluster::status_of(view->state()));
}

}  // namespace millrace::controller
