// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/name_completion.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>

#include <CLI/CLI.hpp>

#include "cli/client_login.h"
#include "cli/client_profile.h"
#include "cli/command_tree.h"
#include "cli/commands/scope_contents.h"
#include "common/base/text.h"
#include "common/model/topic.h"

namespace millrace::cli {
namespace {

// Returns what the next word names: "scope", "scope/stream", or "stream" for one in the scope of the first argument.
std::string expected_name(const CLI::App& command, const std::string& previous) {
    const CLI::Option* const option = previous.starts_with('-') ? command.get_option_no_throw(previous) : nullptr;
    if (option != nullptr && takes_value(*option)) return option->get_lnames().front();
    for (const CLI::Option* argument : positionals_of(command)) {
        if (argument->count() > 0 && argument->get_items_expected_max() == 1) continue;
        std::string name = lower_case(argument->get_name(true));
        std::erase_if(name, [](char c) { return c == '[' || c == ']'; });
        return name;
    }
    return "";
}

}  // namespace

int complete_names(CLI::App& root, CommandLine& line, std::vector<std::string> words) {
    if (words.size() < 2 || words.back().starts_with('-')) return kDone;
    const std::string typed = words.back();
    words.pop_back();
    try {
        root.parse(std::vector<std::string>{words.rbegin(), words.rend()});
    } catch (
        const CLI::Error&) {  // NOLINT(bugprone-empty-catch): the line is unfinished, but its options are known now
    }
    const CLI::App* command = &root;
    while (!command->get_subcommands().empty()) command = command->get_subcommands().back();
    if (!takes_profile(*command) || command->get_option_no_throw("--controller") == nullptr) return kDone;
    const std::string expected = expected_name(*command, words.back());
    const std::string kind = expected.substr(expected.find('/') + 1);
    const bool has_scope = expected.starts_with("scope");
    const std::vector<std::string> kinds{"scope", "stream", "group", "table", "bookmark"};
    if (std::ranges::count(kinds, kind) == 0 || (kind == "scope" && command->get_name() == "create")) return kDone;

    std::signal(SIGALRM, [](int) { ::_exit(kFailed); });
    ::alarm(2);
    if (!load_client_settings(line) || !prepare_connection(line.client)) return kFailed;
    const auto client = connect(line);
    if (!client) return kFailed;
    std::vector<std::string> names;
    const auto offer = [&](const std::string& before, const Result<std::vector<std::string>>& found,
                           const char* after) {
        for (const std::string& name : found ? *found : std::vector<std::string>{}) {
            // A queue's name may be any text, which the shell would run as a part of the line.
            const bool is_plain = !name.starts_with('_') && check_topic_name(name).ok();
            if (is_plain && (before + name + after).starts_with(typed)) names.push_back(before + name + after);
        }
    };
    const auto arguments = positionals_of(*command);
    const std::string path =
        has_scope || arguments.empty() || arguments[0]->count() == 0 ? typed : arguments[0]->results()[0];
    const std::string scope = path.substr(0, path.find('/'));
    if (has_scope && scope == typed) {
        offer("", (*client)->streams().list_scopes(), kind == "scope" ? "" : "/");
    } else if (kind != "scope" && !(has_scope && command->get_name() == "create")) {
        offer(has_scope ? scope + "/" : "", names_in_scope(line, **client, scope, kind), "");
        if (has_scope && kind == "group") offer(scope + "/", names_in_scope(line, **client, scope, "queue"), "");
    }
    return names.empty() || print_line(line, join(names, "\n")) ? kDone : kFailed;
}

}  // namespace millrace::cli
