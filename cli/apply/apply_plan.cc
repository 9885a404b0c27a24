// SPDX-License-Identifier: Apache-2.0
#include "cli/apply/apply_plan.h"

#include <array>

#include <nlohmann/json.hpp>

#include "cli/apply/export.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"

namespace millrace::cli {
namespace {

Result<void> plan_scope(const std::string& scope, ApplyPlan& plan) {
    const auto names = plan.server_streams.load(scope);
    // A user who owns only the names with a prefix may not list the scope.
    if (names || names.error().is(ErrorCode::kPermissionDenied)) return ok();
    if (!names.error().is(ErrorCode::kNotFound)) return names.error();
    plan.new_scopes.insert(scope);
    plan.changes.push_back({"create scope " + scope});
    return plan.add_step([&client = plan.client, scope](Review&) -> Result<void> {
        MR_TRY(const bool is_new, client.streams().create_scope(scope));
        return is_new ? ok() : changed_meanwhile("scope " + scope);
    });
}

Result<void> plan_table(const TableSetup& wanted, ApplyPlan& plan) {
    const std::string name = "table " + wanted.name.to_string();
    MR_TRY(const auto now, find_table(plan.client, wanted.name));
    if (now) {
        const std::string changed = differences(keys_of(*now), keys_of(wanted));
        return changed.empty() ? ok() : refused_change(name + " cannot change: " + changed);
    }
    plan.changes.push_back({"create " + name});
    const auto create = [&client = plan.client, &wanted, name](Review&) -> Result<void> {
        MR_TRY(const bool is_new, client.tables().create(wanted.name, wanted.config));
        return is_new ? ok() : changed_meanwhile(name);
    };
    return plan.add_step(create, !plan.new_scopes.contains(wanted.name.scope));
}

}  // namespace

Result<std::string> ApplyPlan::check(const Change& step) {
    std::string token;
    MR_TRY(const Preview preview, preview_change(client, step, is_dry_run ? nullptr : &token));
    if (preview.has_loss) losses.insert(losses.end(), preview.lines.begin(), preview.lines.end());
    return token;
}

Result<void> ApplyPlan::add_step(Change step, bool can_check) {
    MR_TRY(const std::string token, can_check ? check(step) : std::string{});
    changes.back().steps.emplace_back(
        [&client = client, step = std::move(step), token] { return make_change(client, step, token); });
    return ok();
}

Result<std::optional<StreamSetup>> ApplyPlan::future_stream(const StreamName& name) const {
    if (const auto listed = streams_of_file.find(name); listed != streams_of_file.end())
        return std::optional{listed->second};
    MR_TRY(const auto found, server_streams.find(name));
    return found ? std::optional{found->setup} : std::nullopt;
}

Result<bool> ApplyPlan::has_stream(const StreamName& name) const {
    MR_TRY(const auto found, server_streams.find(name));
    return found.has_value();
}

Error missing_stream(const StreamName& name) {
    return refused_change("neither the file nor the server has stream " + name.to_string());
}

Error changed_meanwhile(const std::string& name) {
    return refused_change(name + " has changed since the plan was made. Run the command again")
        .because(ErrorReason::kChangedSincePreview);
}

std::string differences(nlohmann::ordered_json now, nlohmann::ordered_json wanted) {
    std::map<std::string, std::array<std::string, 2>> values;
    for (std::size_t side = 0; side < 2; ++side) {
        nlohmann::ordered_json& keys = side == 0 ? now : wanted;
        if (keys.contains("settings")) keys.update(nlohmann::ordered_json(keys["settings"]));
        keys.erase("settings");
        for (const auto& one : keys.items()) {
            const std::string text = one.value().is_string() ? one.value().get<std::string>() : one.value().dump();
            values.try_emplace(one.key(), std::array<std::string, 2>{"default", "default"}).first->second[side] =
                text.empty() ? "''" : text;
        }
    }
    std::vector<std::string> parts;
    for (const auto& [key, both] : values) {
        if (both[0] != both[1]) parts.push_back(key + ": " + both[0] + " -> " + both[1]);
    }
    return join(parts, ", ");
}

Result<void> plan_apply(const FileSetup& file, ApplyPlan& plan) {
    const auto plan_each = [&plan](const auto& entries, auto plan_one) -> Result<void> {
        for (const auto& entry : entries) MR_TRY_VOID(at_place(entry.place, plan_one(entry, plan)));
        return ok();
    };
    // A group may read a stream of a later scope.
    for (const ScopeSetup& scope : file.scopes) {
        MR_TRY_VOID(at_place(scope.place, plan_scope(scope.name, plan)));
        MR_TRY_VOID(plan_streams(scope, plan));
    }
    for (const ScopeSetup& scope : file.scopes) {
        MR_TRY_VOID(plan_each(scope.groups, plan_group));
        MR_TRY_VOID(plan_each(scope.queues, plan_queue));
        MR_TRY_VOID(plan_each(scope.tables, plan_table));
        MR_TRY_VOID(plan_schemas(scope, plan));
    }
    return plan_users(file.users, plan);
}

}  // namespace millrace::cli
