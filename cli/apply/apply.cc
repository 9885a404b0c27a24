// SPDX-License-Identifier: Apache-2.0
//
// millrace apply

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/commands.h"
#include "cli/terminal.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"

namespace millrace::cli {
namespace {

constexpr int kHasDrift = 3;

int apply_file(const CommandLine& line, const std::string& path, const Confirmation& confirmation) {
    const auto scopes = read_scope_file(line, path);
    if (!scopes) return fail(line, scopes.error()), kUsage;
    const auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const Result<ApplyPlan> plan = plan_apply(line, **client, *scopes);
    if (!plan) return fail(line, plan.error()), plan.error().is(ErrorCode::kInvalidArgument) ? kUsage : kFailed;

    std::vector<std::string> changes;
    for (const ApplyPlan::Change& change : plan->changes) changes.push_back(change.text);
    const std::string losses = join(plan->losses.lines, "\n");
    if (plan->losses.has_loss && !confirmation.is_dry_run && confirmation.asks()) {
        if (const auto agreed = ask_to_confirm(join(changes, "\n") + "\n\n" + losses + "\nContinue?"); !agreed)
            return fail(line, agreed.error());
    } else if (plan->losses.has_loss) {
        remark(line, losses);
        // Unlike another command's arguments, a file can ask for a loss by leaving a line out.
        if (!confirmation.is_dry_run && !confirmation.is_given)
            return fail(line, {ErrorCode::kFailedPrecondition, "nothing has changed. Add --yes to confirm"});
    }
    bool is_printed = true;
    for (const ApplyPlan::Change& change : plan->changes) {
        if (const auto made = confirmation.is_dry_run ? ok() : at_place(change.text, change.make()); !made)
            return fail(line, made.error());
        if (!line.json() && is_printed) is_printed = report_done(line, change.text) == kDone;
    }
    const std::string json = server::json_text(
        {{"dry_run", confirmation.is_dry_run}, {"changes", changes}, {"effects", plan->losses.lines}});
    if (line.json() || changes.empty()) is_printed = report_done(line, line.json() ? json : "no changes") == kDone;
    return !is_printed ? kFailed : confirmation.is_dry_run && !changes.empty() ? kHasDrift : kDone;
}

}  // namespace

void add_apply_command(CLI::App& root, CommandLine& line) {
    CLI::App* command = root.add_subcommand("apply", "Create and update what a YAML file describes");
    const auto path = std::make_shared<std::string>();
    const auto confirmation = std::make_shared<Confirmation>();
    command->add_option("FILE", *path, "A file as 'millrace export' prints it; '-' is stdin")->required();
    add_confirmation_options(*command, *confirmation);
    add_client_options(*command, line);
    command->footer(
        "The command checks the whole file first, and prints one line for each change. It deletes no object and\n"
        "merges no segments. With --dry-run, the exit code 3 means that the server differs from the file.\n"
        "Examples:\n  millrace apply shop.yaml --dry-run\n  millrace apply shop.yaml");
    command->callback([&line, path, confirmation] {
        line.action = [&line, path, confirmation] { return apply_file(line, *path, *confirmation); };
    });
}

}  // namespace millrace::cli
