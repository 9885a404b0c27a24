// SPDX-License-Identifier: Apache-2.0
#include "cli/command.h"

#include <iostream>

#include <CLI/CLI.hpp>

#include "cli/client_login.h"
#include "cli/help_format.h"
#include "cli/settings_options.h"
#include "common/base/text.h"
#include "common/runtime/network.h"
#include "server/os/files.h"
#include "server/os/output.h"

namespace millrace::cli {
namespace {

// A user who has named a controller has a server already.
std::string controller_advice(const ControllersSetting& controller) {
    if (!controller.given()) {
        return "'millrace standalone --data-dir DIR' starts a server; --controller HOST:PORT or MILLRACE_CONTROLLER "
               "names another one.";
    }
    const bool by_flag = controller.origin() == config::Origin::kFlag;
    return "Check that the server runs, and that " + (by_flag ? controller.flag() : controller.origin_text()) +
           " has its address." +
           (controller.get().size() == 1 ? " For a cluster, list all nodes there, separated by commas." : "");
}

// Empty unless the error says that a scope is missing.
std::string scope_advice(const CommandLine& line, const Error& error) {
    const std::vector<std::string_view> words = split(error.detail(), " '");
    if (!error.is(ErrorCode::kNotFound) || words.size() != 5 || words[0] != "scope" ||
        !error.detail().ends_with(" does not exist")) {
        return "";
    }
    const std::string list = "'millrace scope list' shows the scopes.";
    if (line.command.ends_with("delete")) return list;
    return "'millrace scope create " + std::string{words[1]} + "' creates it; " + list;
}

}  // namespace

void add_output_option(CLI::App& command, CommandLine& line) { add_setting_flag(command, line, line.client.output); }

void add_client_options(CLI::App& command, CommandLine& line) {
    add_setting_flag(command, line, line.client.controller);
    add_output_option(command, line);
    add_setting_flag(command, line, line.client.timeout);
    add_setting_flag(command, line, line.client.config_file);
    for (const char* name : {"--controller", "--output", "--timeout", "--config"})
        command.get_option(name)->group(kCommonGroup);
    add_login_options(command, line);
}

CLI::Option* add_text_option(CLI::App& command, const char* name, std::optional<std::string>& value,
                             const char* about) {
    return command.add_option_function<std::string>(name, [&value](const std::string& text) { value = text; }, about);
}

void add_retry_option(CLI::App& command, CommandLine& line) {
    add_setting_flag(command, line, line.client.retry_timeout);
}

int fail(const CommandLine& line, const Error& error) {
    std::cerr << "millrace" << (line.command.empty() ? "" : " ") << line.command << ": " << error.detail() << std::endl;
    const bool asked_controller = line.settings == &line.client && error.detail().starts_with("controller");
    if (asked_controller && error.is(ErrorCode::kUnavailable)) {
        std::cerr << controller_advice(line.client.controller) << std::endl;
    }
    if (const std::string advice = scope_advice(line, error); !advice.empty()) std::cerr << advice << std::endl;
    if (const std::string advice = login_advice(line, error); !advice.empty()) std::cerr << advice << std::endl;
    return kFailed;
}

int fail_usage(const CommandLine& line, const Error& error) {
    std::cerr << "millrace " << line.command << ": " << error.detail() << "\nSee 'millrace " << line.command
              << " --help'." << std::endl;
    return kUsage;
}

void remark(const CommandLine& line, const std::string& sentence) {
    std::cerr << "millrace " + line.command + ": " + sentence + "\n" << std::flush;
}

Result<std::unique_ptr<Client>> connect(const CommandLine& line) { return Client::create(line.client.options); }

bool print_line(const CommandLine& line, std::string_view text) {
    auto written = write_all(kStandardOutput, std::string{text} + "\n");
    if (written) return true;
    if (!written.error().is(ErrorCode::kClosed)) fail(line, written.error());
    return false;
}

int report_done(const CommandLine& line, std::string_view text) {
    return standard_output_closed() || print_line(line, text) ? kDone : kFailed;
}

}  // namespace millrace::cli
