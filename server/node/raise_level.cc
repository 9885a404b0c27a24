// SPDX-License-Identifier: Apache-2.0
#include "server/node/raise_level.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/cluster/migrations.h"
#include "common/cluster/state.h"
#include "common/metadata/settled_store.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "proto/records/cluster.pb.h"
#include "server/node/retry.h"

namespace millrace::server {
namespace {

constexpr std::chrono::milliseconds kOlderNodePoll{200};

Task<Result<std::optional<cluster::Registration>>> find_older_node(metadata::SettledStore& store) {
    const std::string folder{cluster::kNodesPath};
    const Result<std::vector<std::string>> names = co_await store.children(folder, metadata::Freshness::kLatest);
    if (!names && !names.error().is(ErrorCode::kNotFound)) co_return names.error();
    for (std::size_t i = 0; names && i < names->size(); ++i) {
        const Result<metadata::Node> node = co_await store.get(folder + "/" + (*names)[i]);
        if (!node && node.error().is(ErrorCode::kNotFound)) continue;
        if (!node) co_return node.error();
        const Result<cluster::Registration> found = cluster::decode_registration(node->value);
        if (found && found->report.level < kOldestLevel) co_return std::optional{*found};
    }
    co_return std::optional<cluster::Registration>{};
}

Error refusal_beside(const cluster::Registration& older) {
    const std::string release{cluster::kMigrations.back().release};
    return {ErrorCode::kFailedPrecondition,
            "node " + std::to_string(older.id) + " at " + older.address().to_string() + " runs Millrace " +
                older.report.software + ", and this version serves only beside " + release +
                " or later. Stop all older nodes before you start this one, or upgrade them to " + release + " first"};
}

Task<Result<void>> wait_for_older_nodes(Clock& clock, metadata::SettledStore& store, std::chrono::nanoseconds limit) {
    const Deadline deadline = Deadline::after(clock, limit);
    for (bool has_logged = false;; has_logged = true) {
        MR_CO_TRY(const std::optional<cluster::Registration> older, co_await find_older_node(store));
        if (!older) co_return ok();
        if (deadline.passed(clock)) co_return refusal_beside(*older);
        if (!has_logged)
            MR_LOG_WARN("waiting for an older node to leave", {"node", older->id}, {"version", older->report.software});
        co_await sleep_for(clock, kOlderNodePoll);
    }
}

void log_migrations(std::uint32_t from) {
    for (const cluster::Migration& step : cluster::kMigrations) {
        if (step.level > from) MR_LOG_INFO("raised the feature level", {"to", step.level}, {"effect", step.effect});
    }
}

// ZooKeeper cannot make a write depend on a list of children, so an older node may register just before the level
// rises. That node then sees the level and leaves. So the last look at the nodes must follow a read of the new level.
Task<Result<void>> raise_in_session(Clock& clock, metadata::MetadataStore& session, std::chrono::nanoseconds limit) {
    metadata::SettledStore store{session, clock};
    const std::string path{cluster::kSettingsPath};
    for (;;) {
        MR_CO_TRY(const metadata::Node node, co_await store.get(path, metadata::Freshness::kLatest));
        records::ClusterSettings settings;
        if (!settings.ParseFromString(node.value))
            co_return Error{ErrorCode::kCorrupt, "the settings of the cluster are damaged"};
        MR_CO_TRY_VOID(co_await wait_for_older_nodes(clock, store, limit));
        const std::uint32_t found = settings.version();
        if (found >= kOldestLevel) co_return ok();
        settings.set_version(kOldestLevel);
        const Result<metadata::ChangeId> raised =
            co_await store.set(path, settings.SerializeAsString(), node.stat.version);
        if (!raised && !raised.error().is(ErrorCode::kVersionMismatch)) co_return raised.error();
        if (raised) log_migrations(found);
        if (raised && MR_MUTANT("cluster.raises_without_second_look")) co_return ok();
    }
}

}  // namespace

Task<Result<void>> raise_level(Runtime runtime, metadata::Sessions& sessions,
                               std::chrono::nanoseconds session_timeout) {
    co_return co_await retry_until_answered<void>(runtime, sessions, [&](metadata::MetadataStore& session) {
        return raise_in_session(runtime.clock, session, 2 * session_timeout);
    });
}

}  // namespace millrace::server
