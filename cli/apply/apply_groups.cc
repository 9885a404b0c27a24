// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of a reader group.
#include <algorithm>

#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/apply/export.h"
#include "cli/commands/group_positions.h"
#include "client/core_of.h"
#include "client/group/skips.h"
#include "server/frontend/previews.h"

namespace millrace::cli {
namespace {

Result<void> check_skips(Client& client, const GroupName& name, const GroupDescription& group) {
    MR_TRY(const auto skips, client::call_core<client::group::PendingSkips>(client, [&](client::ClientCore& core) {
               return client::group::pending_skips(core, name, group);
           }));
    if (skips.empty()) return ok();
    return refused_change("group " + name.to_string() + " has yet to pass a skipped event of " +
                          skips.front().first.stream.to_string() +
                          ", and a change would forget the skip. Let its readers pass the event first");
}

// Gives `config` the file's values. Its present streams keep their positions.
Result<GroupConfig> with_entry(GroupConfig config, const GroupSetup& wanted, Client& client) {
    const std::vector<GroupStream> known = std::exchange(config.streams, wanted.config.streams);
    for (GroupStream& one : config.streams) {
        if (const auto old = std::ranges::find(known, one.stream, &GroupStream::stream); old != known.end()) {
            one = *old;
        } else if (wanted.from.tail || wanted.from.time) {
            MR_TRY(one.from, locate(wanted.from, one.stream, client.streams()));
        }
    }
    config.checkpoint_interval = wanted.config.checkpoint_interval;
    config.subscription = wanted.config.subscription;
    return config;
}

// Creates the group, or changes it if it is still as `planned` says.
Change group_change(Client& client, const GroupSetup& wanted, const std::optional<GroupSetup>& planned) {
    return [&client, wanted, planned](Review& review) -> Result<void> {
        const std::string name = "group " + wanted.name.to_string();
        if (!planned) {
            MR_TRY(const GroupConfig config, with_entry({}, wanted, client));
            MR_TRY(const bool is_new, client.groups().create(wanted.name, config));
            return is_new ? ok() : changed_meanwhile(name);
        }
        MR_TRY(const auto now, find_group(client, wanted.name));
        if (!now || keys_of(*now) != keys_of(*planned)) return changed_meanwhile(name);
        MR_TRY(const GroupDescription group, client.groups().describe(wanted.name));
        const bool has_workers = group.workers && !group.workers->ranges.empty();
        if (has_workers && !group.workers->refusal.empty()) return refused_change(name + ": " + group.workers->refusal);
        if (group.marked && !has_workers) {
            // The change is a reset, and a running reader's bookmark may be ahead of the group's stored position.
            if (!group.readers.empty())
                return refused_change(name +
                                      " has readers with bookmarks, which would repeat output. Stop them, and "
                                      "remove dead ones with 'millrace group remove-reader'");
            review.add("resets " + name + ", so a worker with state of version 0.7 would refuse its table");
        }
        MR_TRY_VOID(check_skips(client, wanted.name, group));
        if (review.is_preview() && wanted.config.streams.empty()) return ok();
        MR_TRY_VOID(client.groups().recover_readers(wanted.name));
        MR_TRY(const GroupConfig stored, config_at_stored_positions(client, wanted.name));
        MR_TRY(const GroupConfig config, with_entry(stored, wanted, client));
        return client.groups().reset_workers(wanted.name, config, {.keeps_position = true});
    };
}

Result<void> add_group_losses(const GroupSetup& now, const GroupSetup& wanted, ApplyPlan& plan) {
    using enum GroupConfig::Subscription;
    const auto add = [&](const std::string& loss, const StreamName* stream) -> Result<void> {
        const auto word = [&](client::ClientCore& core) -> Task<Result<std::string>> {
            co_return co_await server::group_with_lag(core, now.name, stream);
        };
        MR_TRY(const std::string group, client::call_core<std::string>(plan.client, word));
        plan.losses.push_back(loss + group);
        return ok();
    };
    for (const GroupStream& one : now.config.streams) {
        if (std::ranges::count(wanted.config.streams, one.stream, &GroupStream::stream) == 0)
            MR_TRY_VOID(add("takes " + one.stream.to_string() + " out of ", &one.stream));
    }
    if (now.config.subscription == kNone || now.config.subscription == wanted.config.subscription) return ok();
    if (wanted.config.subscription == kNone) return add("ends the wait of retention for ", nullptr);
    if (wanted.config.subscription == kManualRelease) return ok();
    return add("lets each checkpoint release the events of ", nullptr);
}

}  // namespace

Result<void> plan_group(const GroupSetup& wanted, ApplyPlan& plan) {
    const std::string name = "group " + wanted.name.to_string();
    const bool has_scope = !plan.new_scopes.contains(wanted.name.scope);
    std::optional<GroupSetup> now;
    if (has_scope) {
        MR_TRY(now, find_group(plan.client, wanted.name));
    }
    if (!now && wanted.config.streams.empty()) {
        plan.kept.push_back("skip " + name + ": all its streams were deleted");
        return ok();
    }
    GroupSetup next = wanted;
    std::erase_if(next.deleted, [&now](const StreamName& one) { return !now || !now->deleted.contains(one); });
    // The dry run leaves out the streams that the plan creates.
    GroupSetup trial = wanted;
    trial.config.streams.clear();
    std::vector<StreamName> missing;
    for (const GroupStream& one : wanted.config.streams) {
        MR_TRY(const bool exists, plan.has_stream(one.stream));
        if (exists) trial.config.streams.push_back(one);
        if (exists || plan.streams_of_file.contains(one.stream)) continue;
        if (!now || !now->deleted.contains(one.stream)) return missing_stream(one.stream);
        missing.push_back(one.stream);
        next.deleted.insert(one.stream);
        std::erase(next.config.streams, one);
    }
    const std::string changed = now ? differences(keys_of(*now), keys_of(next)) : "";
    if (now && changed.empty()) {
        for (const StreamName& one : missing)
            plan.keep(name, "it cannot read " + one.to_string() + ", which was deleted");
        return ok();
    }
    if (!missing.empty()) return missing_stream(missing.front());
    if (wanted.config.streams.empty()) return refused_change("a group needs streams, as in 'streams: [web]'");
    plan.changes.push_back({now ? "update " + name + ": " + changed : "create " + name});
    if (now) MR_TRY_VOID(add_group_losses(*now, wanted, plan));
    if (now && trial.config.streams.empty()) trial.config.streams = now->config.streams;
    if (now || (has_scope && !trial.config.streams.empty()))
        MR_TRY_VOID(plan.check(group_change(plan.client, trial, now)));
    return plan.add_step(group_change(plan.client, wanted, now), false);
}

}  // namespace millrace::cli
