// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/confirmation.h"

#include <iostream>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/terminal.h"
#include "client/core_of.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"
#include "server/os/files.h"

namespace millrace::cli {

bool Confirmation::asks() const {
    return !is_given && (is_required || (is_terminal(kStandardInput) && is_terminal(kStandardError)));
}

CLI::Option* add_confirmation_options(CLI::App& command, Confirmation& confirmation) {
    command.add_flag("--yes", confirmation.is_given, "Do not ask before a change that cannot be undone");
    return command.add_flag("--dry-run", confirmation.is_dry_run, "Print the effects, and change nothing");
}

Result<void> ask_to_confirm(const std::string& question) {
    if (!is_terminal(kStandardInput))
        return Error{ErrorCode::kFailedPrecondition, "nothing has changed. Add --yes to confirm"};
    std::cerr << question << " [y/N] " << std::flush;
    std::string answer;
    std::getline(std::cin, answer);
    answer = lower_case(trimmed(answer));
    if (answer == "y" || answer == "yes") return ok();
    return Error{ErrorCode::kFailedPrecondition, "nothing has changed"};
}

Result<Preview> preview_change(Client& client, const Change& change, std::string* token) {
    Review review{client::core_of(client), token != nullptr ? Review::Step::kPreview : Review::Step::kDryRun};
    MR_TRY_VOID(review.finish(change(review)));
    if (token != nullptr) *token = review.token();
    return review.preview;
}

Result<void> make_change(Client& client, const Change& change, std::string token) {
    Review review{client::core_of(client), Review::Step::kChange, std::move(token)};
    return review.finish(change(review));
}

Result<std::optional<int>> try_change(const CommandLine& line, Client& client, const Confirmation& confirmation,
                                      const Change& change) {
    std::string token;
    if (confirmation.is_dry_run || confirmation.asks()) {
        MR_TRY(const Preview effects, preview_change(client, change, confirmation.is_dry_run ? nullptr : &token));
        const std::string text = join(effects.lines, "\n");
        if (confirmation.is_dry_run) {
            const std::string json = server::json_text({{"dry_run", true}, {"effects", effects.lines}});
            return std::optional<int>{
                print_line(line, line.json() ? json : text + "\ndry run: nothing has changed") ? kDone : kFailed};
        }
        if (effects.has_loss) MR_TRY_VOID(ask_to_confirm(text + "\n" + confirmation.question));
    }
    MR_TRY_VOID(make_change(client, change, std::move(token)));
    return std::optional<int>{};
}

std::optional<int> confirm_change(const CommandLine& line, Client& client, const Confirmation& confirmation,
                                  const Change& change) {
    const Result<std::optional<int>> code = try_change(line, client, confirmation, change);
    return code ? *code : fail(line, code.error());
}

}  // namespace millrace::cli
