// SPDX-License-Identifier: Apache-2.0
//
// Compares a file with the server, and lists the changes that make them match. Planning changes nothing, and makes the
// checks that the changes would fail, so that a mistake stops the command before the first of them.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/apply/scope_file.h"
#include "cli/commands/confirmation.h"

namespace millrace::cli {

struct ApplyPlan {
    struct Change {
        std::string text;  // "create stream shop/clicks"
        std::function<Result<void>()> make;
    };
    std::vector<Change> changes;  // each comes after those that it needs
    Preview losses{{}, false};

    // `make` returns any Result. This never fails, so that a planner can end with it.
    Result<void> add(std::string text, auto make) {
        changes.push_back({std::move(text), [make]() -> Result<void> {
                               MR_TRY_VOID(make());
                               return ok();
                           }});
        return ok();
    }
};

// The arguments outlive the plan.
Result<ApplyPlan> plan_apply(const CommandLine& line, Client& client, const std::vector<ScopeSetup>& scopes);
Result<void> plan_schemas(const CommandLine& line, const ScopeSetup& scope, ApplyPlan& plan);

// Turns kNotFound into nothing.
template <class T>
Result<std::optional<T>> if_present(Result<T> result) {
    if (result) return std::optional{std::move(*result)};
    if (result.error().is(ErrorCode::kNotFound)) return std::optional<T>{};
    return result.error();
}

}  // namespace millrace::cli
