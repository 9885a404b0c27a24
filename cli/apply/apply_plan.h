// SPDX-License-Identifier: Apache-2.0
//
// Compares a file with the server, and lists the changes that make them match (docs/internals/decisions/apply.md).
// Planning changes nothing. It sends each change as a dry run, so that a refusal stops the command before the first.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "cli/apply/server_setup.h"
#include "cli/commands/confirmation.h"

namespace millrace::cli {

// Each kind of object compares an entry with the server, and adds to this. The arguments outlive it.
struct ApplyPlan {
    struct Entry {
        std::string text;  // "create stream shop/clicks"
        std::vector<std::function<Result<void>()>> steps{};
    };

    const CommandLine& line;
    Client& client;
    bool is_dry_run = false;

    std::vector<Entry> changes{};       // each comes after those that it needs
    std::vector<std::string> losses{};  // the effects that need a confirmation
    std::vector<std::string> kept{};    // the differences that stay

    ServerStreams server_streams{client};
    std::set<std::string> new_scopes{};
    std::map<StreamName, StreamSetup> streams_of_file{};  // as they will be

    // Sends the step as a dry run, and notes its losses. Returns the token that binds the step to what was shown.
    Result<std::string> check(const Change& step);
    // Adds a step to the last entry. The server cannot check a step that needs an earlier one of the plan.
    Result<void> add_step(Change step, bool can_check = true);

    void keep(const std::string& name, const std::string& what) { kept.push_back("keep " + name + ": " + what); }
    // The stream as it will be when the file's streams are done.
    Result<std::optional<StreamSetup>> future_stream(const StreamName& name) const;
    Result<bool> has_stream(const StreamName& name) const;  // now
};

Result<void> plan_apply(const FileSetup& file, ApplyPlan& plan);

// One for each kind.
Result<void> plan_streams(const ScopeSetup& scope, ApplyPlan& plan);
Result<void> plan_group(const GroupSetup& wanted, ApplyPlan& plan);
Result<void> plan_queue(const QueueSetup& wanted, ApplyPlan& plan);
Result<void> plan_schemas(const ScopeSetup& scope, ApplyPlan& plan);
Result<void> plan_users(const std::vector<UserSetup>& users, ApplyPlan& plan);

// Compares two results of keys_of(): "retention: 7d -> 30d, segments: 2 -> 4", or empty if they are equal.
std::string differences(nlohmann::ordered_json now, nlohmann::ordered_json wanted);

inline Error refused_change(std::string detail) { return {ErrorCode::kFailedPrecondition, std::move(detail)}; }
Error missing_stream(const StreamName& name);
Error changed_meanwhile(const std::string& name);

}  // namespace millrace::cli
