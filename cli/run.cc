// SPDX-License-Identifier: Apache-2.0
//
// Turns arguments into an action. Reports unknown commands and options, and suggests the likely one.
#include <algorithm>
#include <iostream>
#include <map>
#include <optional>
#include <sstream>

#include <CLI/CLI.hpp>

#include "cli/client_login.h"
#include "cli/client_profile.h"
#include "cli/command_tree.h"
#include "cli/commands.h"
#include "cli/commands/name_completion.h"
#include "cli/input/json_record.h"
#include "cli/reference_page.h"
#include "cli/settings_options.h"
#include "common/base/text.h"
#include "common/config/nearest.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

// Knows the words of other stream stores' tools, which no spelling leads from.
std::string command_hint(const std::string& word, const std::vector<std::string>& known) {
    static const std::multimap<std::string, std::string> kMeant{{"produce", "write"},
                                                                {"publish", "write"},
                                                                {"pub", "write"},
                                                                {"consume", "read"},
                                                                {"subscribe", "read"},
                                                                {"sub", "read"},
                                                                {"tail", "read --last 10"},
                                                                {"topic", "stream"},
                                                                {"topics", "stream list"},
                                                                {"namespace", "scope"},
                                                                {"consumer", "group"},
                                                                {"kv", "table"},
                                                                {"status", "cluster status"},
                                                                {"status", "describe"},
                                                                {"info", "describe"},
                                                                {"rm", "delete"},
                                                                {"add", "create"},
                                                                {"ls", "stream list"},
                                                                {"list", "stream list"}};
    for (const auto& [typed, meant] : kMeant) {
        if (typed == word && std::ranges::count(known, meant.substr(0, meant.find(' '))) > 0)
            return " Did you mean '" + meant + "'?";
    }
    return config::hint_for(word, known);
}

// Checks the leading command words, spells "ls" out, and collects the valid words in `command`.
std::optional<std::string> check_command_words(const CLI::App& root, std::vector<std::string>& arguments,
                                               std::string& command) {
    const CLI::App* app = &root;
    for (std::string& word : arguments) {
        const std::vector<std::string> known = command_names(*app);
        if (known.empty()) return std::nullopt;
        if (word.starts_with('-')) {
            const std::vector<std::string> options = option_names(*app);
            if (word == "-h" || std::ranges::find(options, word) != options.end()) return std::nullopt;
            const std::string name = word.substr(0, word.find('='));
            return "unknown option '" + name + "'; options follow the command." + config::hint_for(name, options);
        }
        if (word == "ls" && std::ranges::count(known, "list") > 0) word = "list";
        if (std::ranges::find(known, word) == known.end()) {
            return "unknown command '" + word + "'." + command_hint(word, known) + " Commands: " + join(known, ", ") +
                   ".";
        }
        command += (command.empty() ? "" : " ") + word;
        app = app->get_subcommand(word);
    }
    const std::vector<std::string> known = command_names(*app);
    if (known.empty()) return std::nullopt;
    return "a command is missing. Commands: " + join(known, ", ") + ".";
}

const CLI::App& chosen(const CLI::App& root) {
    const CLI::App* app = &root;
    while (!app->get_subcommands().empty()) app = app->get_subcommands().back();
    return *app;
}

int complain(const std::string& command, const std::string& sentence) {
    const std::string words = command.empty() ? "millrace" : "millrace " + command;
    std::cerr << words << ": " << sentence << "\nSee '" << words << " --help'." << std::endl;
    return kUsage;
}

// Prints the contents of docs/cli-reference.md.
int print_reference() {
    CLI::App app;
    CommandLine line;
    add_commands(app, line);
    std::string page = reference_page(app);
    page.pop_back();  // print_line() adds the newline
    return print_line(line, page) ? kDone : kFailed;
}

// CLI11 takes a number with a leading zero for octal, so --skip 010 would skip eight lines.
void read_numbers_as_decimal(CLI::App& command) {
    const std::vector<std::string_view> numeric = split("N K W BYTES EVENTS_PER_S MIB PORT RATE SECONDS VERSION", " ");
    const auto without_zeros = [](std::string text) {
        if (text.empty() || text.find_first_not_of("0123456789") != text.npos) return text;
        return text.substr(std::min(text.find_first_not_of('0'), text.size() - 1));
    };
    for (CLI::Option* option : command.get_options()) {
        if (std::ranges::count(numeric, type_of(*option)) > 0) option->transform(without_zeros);
    }
    for (CLI::App* below : command.get_subcommands({})) read_numbers_as_decimal(*below);
}

}  // namespace

int run(const std::vector<std::string>& given) {
    ignore_broken_pipes();

    if (given == std::vector<std::string>{"help", "--markdown"}) return print_reference();
    // "millrace help stream scale" is "millrace stream scale --help".
    std::vector<std::string> arguments = given;
    if (!arguments.empty() && arguments.front() == "help") {
        std::rotate(arguments.begin(), arguments.begin() + 1, arguments.end());
        arguments.back() = "--help";
    }

    CLI::App app;
    CommandLine line;
    add_commands(app, line, arguments.empty() ? "" : arguments.front());

    if (!given.empty() && given.front() == "__complete")
        return complete_names(app, line, {given.begin() + 1, given.end()});

    // CLI11 would take a program's argument in brackets for a list.
    if (const auto end = std::ranges::find(arguments, "--"); end != arguments.end()) {
        const bool is_atomic = arguments.front() == "write" && std::find(arguments.begin(), end, "--atomic") != end;
        if (is_atomic || arguments.front() == "work") {
            line.program.assign(end + 1, arguments.end());
            arguments.erase(end, arguments.end());
            if (is_atomic && line.program.empty()) return complain("write", "name a program after --");
        }
    }
    spell_out_record_headers(arguments);
    read_numbers_as_decimal(app);
    if (auto problem = check_command_words(app, arguments, line.command)) return complain(line.command, *problem);
    try {
        std::vector<std::string> reversed{arguments.rbegin(), arguments.rend()};
        app.parse(reversed);
    } catch (const CLI::Success& success) {
        // The user asked for help or the version.
        std::ostringstream page;
        const int code = app.exit(success, page, std::cerr);
        std::string text = page.str();
        if (text.ends_with('\n')) text.pop_back();  // print_line() adds the newline
        return code == 0 && print_line(line, text) ? kDone : kFailed;
    } catch (const CLI::ParseError& error) {
        // The messages below might quote the secret.
        if (auto problem = secret_among(arguments)) return complain(line.command, *problem);
        const std::vector<std::string> extras = chosen(app).remaining();
        const auto option = std::ranges::find_if(extras, [](const std::string& e) { return e.starts_with('-'); });
        if (option != extras.end()) {
            const std::string name = option->substr(0, option->find('='));
            return complain(line.command,
                            "unknown option '" + name + "'." + config::hint_for(name, option_names(chosen(app))));
        }
        if (!extras.empty()) {
            return complain(line.command, "'" + extras.front() + "' is one argument too many.");
        }
        std::string sentence = error.what();
        if (!sentence.empty() && sentence.back() != '.') sentence += '.';
        return complain(line.command, sentence);
    }
    // Avoid CLI11's environment handling. It applies to the options of all commands, which share some names, and would
    // override the flags of the running command.
    if (line.settings == &line.client && takes_profile(chosen(app))) {
        Result<void> ready = load_client_settings(line);
        if (ready && chosen(app).get_option_no_throw("--controller") != nullptr)
            ready = prepare_connection(line.client);
        if (!ready) return complain(line.command, ready.error().detail());
    } else if (line.settings != nullptr) {
        if (auto loaded = load_settings(line, *line.settings, line.settings_may_be_missing); !loaded) {
            const std::string hint = line.settings_hint.empty() ? "" : "\n" + line.settings_hint;
            return complain(line.command, loaded.error().detail() + hint);
        }
    }
    return line.action();
}

}  // namespace millrace::cli
