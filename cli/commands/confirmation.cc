// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/confirmation.h"

#include <iostream>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/terminal.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"
#include "server/os/files.h"

namespace millrace::cli {

bool Confirmation::asks() const { return !is_given && is_terminal(kStandardInput) && is_terminal(kStandardError); }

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

std::optional<int> confirm_loss(const CommandLine& line, const Confirmation& confirmation,
                                const std::function<Result<Preview>(Client&)>& preview) {
    if (!confirmation.is_dry_run && !confirmation.asks()) return std::nullopt;
    const auto client = connect(line);
    const Result<Preview> effects = client ? preview(**client) : client.error();
    if (!effects) return fail(line, effects.error());
    const std::string text = join(effects->lines, "\n");
    if (confirmation.is_dry_run) {
        const std::string json = server::json_text({{"dry_run", true}, {"effects", effects->lines}});
        return print_line(line, line.json() ? json : text + "\ndry run: nothing has changed") ? kDone : kFailed;
    }
    const Result<void> confirmed = effects->has_loss ? ask_to_confirm(text + "\nContinue?") : ok();
    return confirmed ? std::nullopt : std::optional{fail(line, confirmed.error())};
}

}  // namespace millrace::cli
