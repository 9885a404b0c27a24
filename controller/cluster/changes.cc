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

// Edits the stored record, which has more fields than cluster::Settings. kVersionMismatch: it is no longer `before`.
Task<Result<void>> write_settings(metadata::MetadataStore& session, cluster::Settings before, cluster::Settings after) {
    const std::string path{cluster::kSettingsPath};
    MR_CO_TRY(const metadata::Node node, co_await session.get(path));
    records::ClusterSettings record;
    if (!record.ParseFromString(node.value) || record.version() == 0) {
        co_return Error{ErrorCode::kCorrupt, "the settings of the cluster are damaged"};
    }
    if (cluster::to_settings(record) != before)
        co_return Error{ErrorCode::kVersionMismatch, "the settings have changed"};
    record.set_version(after.level);
    record.set_log(static_cast<records::LogKind>(after.log));
    record.set_roll_call(after.roll_call);
    record.set_trust_calls(after.trust_calls);
    cluster::set_chores(record, after.chores);
    MR_CO_TRY_VOID(co_await session.set(path, record.SerializeAsString(), node.stat.version));
    co_return ok();
}

Task<Result<void>> try_change(cluster::View& view, cluster::Change change) {
    const std::shared_ptr<metadata::MetadataStore> session = view.session();
    std::size_t apache_bookies = 0;
    if (change.kind == cluster::Change::Kind::kSetLog) {
        MR_CO_TRY(apache_bookies, co_await count_apache_bookies(*session));
    }
    MR_CO_TRY(const cluster::ClusterState next, cluster::apply_change(view.state(), change, apache_bookies));
    if (next.map != view.state().map) {
        MR_CO_TRY_VOID(co_await session->set(std::string{cluster::kMapPath}, encode(next.map), next.map_version));
    } else if (next.settings != view.state().settings) {
        MR_CO_TRY_VOID(co_await write_settings(*session, view.state().settings, next.settings));
    }
    co_return ok();
}

}  // namespace

Task<Result<std::string>> change_cluster(Clock& clock, cluster::View* view, std::string request) {
    MR_CO_TRY(const cluster::Change change, cluster::decode_change(request));
    if (view == nullptr) co_return Error{ErrorCode::kInvalidArgument, "this is a standalone server, not a cluster"};
    const Deadline deadline = Deadline::after(clock, kChangeTime);
    for (;;) {
        MR_CO_TRY_VOID(co_await view->refresh(deadline));
        const Result<void> changed = co_await try_change(*view, change);
        if (changed) break;
        if (!changed.error().is(ErrorCode::kVersionMismatch)) co_return changed.error();
    }
    if (change.kind != cluster::Change::Kind::kRollCall) {
        MR_LOG_INFO("an operator changed the cluster", {"change", cluster::describe(change)});
    }
    MR_CO_TRY_VOID(co_await view->refresh(deadline));
    co_return encode(cluster::status_of(view->state()));
}

}  // namespace millrace::controller
