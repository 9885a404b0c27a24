// SPDX-License-Identifier: Apache-2.0
//
// millrace apply

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/commands.h"
#include "cli/terminal.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"

namespace millrace::cli {
namespace {

constexpr int kHasDrift = 3;
constexpr int kPlansMax = 20;

struct ApplyRun {
    const CommandLine& line;
    const Confirmation& confirmation;
    std::vector<std::string> changes{};
    std::vector<std::string> effects{};
    bool has_asked = false;
    bool is_printed = true;

    void print(const std::string& text) { is_printed = is_printed && report_done(line, text) == kDone; }

    Result<void> confirm(const ApplyPlan& plan) {
        if (plan.losses.empty()) return ok();
        effects.insert(effects.end(), plan.losses.begin(), plan.losses.end());
        const std::string losses = join(plan.losses, "\n");
        if (!confirmation.is_dry_run && confirmation.asks()) {
            has_asked = true;
            std::string question;
            for (const ApplyPlan::Entry& change : plan.changes) question += change.text + "\n";
            return ask_to_confirm(question + "\n" + losses + "\nContinue?");
        }
        remark(line, losses);
        // Unlike another command's arguments, a file can ask for a loss by leaving a line out.
        if (confirmation.is_dry_run || confirmation.is_given) return ok();
        return refused_change((changes.empty() ? "nothing has changed" : "nothing more has changed") +
                              std::string{". Add --yes to confirm"});
    }

    Result<void> carry_out(const ApplyPlan& plan) {
        MR_TRY_VOID(confirm(plan));
        for (const ApplyPlan::Entry& change : plan.changes) {
            for (const auto& step : change.steps) {
                if (!confirmation.is_dry_run) MR_TRY_VOID(at_place(change.text, step()));
            }
            changes.push_back(change.text);
            if (!line.json()) print(change.text);
        }
        return ok();
    }

    int report(const std::vector<std::string>& kept) {
        if (line.json()) {
            print(server::json_text(
                {{"dry_run", confirmation.is_dry_run}, {"changes", changes}, {"effects", effects}, {"kept", kept}}));
        } else if (changes.empty() || !kept.empty()) {
            print(kept.empty() ? "no changes" : join(kept, "\n"));
        }
        return !is_printed ? kFailed : confirmation.is_dry_run && !changes.empty() ? kHasDrift : kDone;
    }
};

int apply_file(const CommandLine& line, const std::string& path, const Confirmation& confirmation) {
    const auto file = read_scope_file(line, path);
    if (!file) return fail(line, file.error()), kUsage;
    const auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    ApplyRun run{line, confirmation};
    for (int plans = 1;; ++plans) {
        ApplyPlan plan{line, **client, confirmation.is_dry_run};
        const Result<void> planned = plan_apply(*file, plan);
        const Result<void> done = planned ? run.carry_out(plan) : planned;
        if (done) return run.report(plan.kept);
        // Another run may apply the same file at this moment. An answer, however, holds only for the plan that it saw.
        if (done.error().is(ErrorReason::kChangedSincePreview) && !run.has_asked && plans < kPlansMax) continue;
        const bool is_mistake = done.error().is(ErrorCode::kInvalidArgument) || done.error().is(ErrorCode::kTooLarge);
        return fail(line, done.error()), !planned && is_mistake ? kUsage : kFailed;
    }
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
        "merges no segments. With --dry-run, the exit code 3 means that it would make changes.\n"
        "Examples:\n  millrace apply shop.yaml --dry-run\n  millrace apply shop.yaml");
    command->callback([&line, path, confirmation] {
        line.action = [&line, path, confirmation] { return apply_file(line, *path, *confirmation); };
    });
}

}  // namespace millrace::cli
