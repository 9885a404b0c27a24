// SPDX-License-Identifier: Apache-2.0
#include "cli/command.h"

#include <iostream>

#include <CLI/CLI.hpp>

#include "cli/client_login.h"
#include "cli/help_format.h"
#include "cli/settings_options.h"
#include "client/core_of.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/model/segment_words.h"
#include "common/model/topic.h"
#include "common/runtime/network.h"
#include "common/telemetry/log_format.h"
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

// Empty unless the error says that a scope, a stream, a table or a reader group is missing.
std::string missing_advice(const CommandLine& line, const Error& error) {
    const std::optional<Missing> missing = missing_in(error);
    if (!missing) return "";
    const std::string& name = missing->name;
    if (missing->kind != Missing::Kind::kScope) {
        const std::string kind = missing->kind == Missing::Kind::kStream  ? "stream"
                                 : missing->kind == Missing::Kind::kTable ? "table"
                                                                          : "group";
        const std::string list =
            "'millrace " + kind + " list " + name.substr(0, name.find('/')) + "' shows the scope's " + kind + "s.";
        return line.command == "write" && kind == "stream" ? "'millrace stream create " + name + "' creates it; " + list
                                                           : list;
    }
    const std::string list = "'millrace scope list' shows the scopes.";
    if (line.command.ends_with("delete")) return list;
    return "'millrace scope create " + name + "' creates it; " + list;
}

bool names_a_remedy(const std::string& detail) {
    for (const char* mark : {"'millrace ", " --", "/health", "docs/", "is it mounted?"}) {
        if (detail.find(mark) != std::string::npos) return true;
    }
    return false;
}

// Empty unless a server's own data is damaged or too new. A damaged input or event has other remedies.
// The advice continues the error's line, because the last line of a server's log should name the cause.
std::string data_advice(const CommandLine& line, const Error& error) {
    const std::string_view help = log_line::help_for(error.to_string());
    if (help.empty() || names_a_remedy(error.detail())) return "";
    const bool is_server = line.command == "standalone" || line.command == "node" || line.command == "segmentstore" ||
                           line.command == "controller";
    const bool is_servers_data = is_server || error.is(ErrorReason::kDamagedRecord);
    return is_servers_data || !error.is(ErrorCode::kCorrupt) ? "; " + std::string{help} : "";
}

// Empty unless the state of a node stands in the way of a change to the cluster.
std::string node_advice(const CommandLine&, const Error& error) {
    if (!error.is(ErrorReason::kNodeState) || names_a_remedy(error.detail())) return "";
    return "'millrace cluster status' shows the nodes and their states.";
}

// The commands for a server's own files take and print the stores' names.
std::string worded(const CommandLine& line, const std::string& text) {
    return line.settings == &line.client && !line.command.starts_with("admin") ? respell_segments(text) : text;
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

void add_setting_switch(CLI::App& command, CommandLine& line, const config::SettingBase& setting) {
    const auto turn_on = [&line, &setting] { line.flags.emplace_back(setting.name(), "true"); };
    command.add_flag_callback(setting.flag(), turn_on, setting.about());
}

void add_retry_option(CLI::App& command, CommandLine& line) {
    add_setting_flag(command, line, line.client.retry_timeout);
    add_setting_switch(command, line, line.client.compress);
}

int fail(const CommandLine& line, const Error& error) {
    std::cerr << "millrace" << (line.command.empty() ? "" : " ") << line.command << ": " << worded(line, error.detail())
              << data_advice(line, error) << std::endl;
    const bool asked_controller = line.settings == &line.client && error.is(ErrorReason::kControllerAway);
    if (asked_controller && error.is(ErrorCode::kUnavailable)) {
        std::cerr << controller_advice(line.client.controller) << std::endl;
    }
    for (const auto advise : {missing_advice, node_advice, login_advice}) {
        if (const std::string advice = advise(line, error); !advice.empty()) std::cerr << advice << std::endl;
    }
    return kFailed;
}

int fail_usage(const CommandLine& line, const Error& error) {
    // The lookup of a topic's name needs the server.
    if (error.is(ErrorReason::kControllerAway)) return fail(line, error);
    std::cerr << "millrace " << line.command << ": " << error.detail() << "\nSee 'millrace " << line.command
              << " --help'." << std::endl;
    return kUsage;
}

void remark(const CommandLine& line, const std::string& sentence) {
    std::cerr << "millrace " + line.command + ": " + worded(line, sentence) + "\n" << std::flush;
}

Result<std::unique_ptr<Client>> connect(const CommandLine& line) {
    MR_TRY(auto created, Client::create(line.client.options));
    client::core_of(*created).controller.controllers().share_mode(line.change_mode);
    return created;
}

Result<StreamName> parse_stream_name(const CommandLine& line, const std::string& text) {
    Result<StreamName> name = StreamName::parse(text);
    if (name || text.find('_') < text.find('/') || !StreamName::parse(stream_of_topic(text))) return name;
    MR_TRY(const auto client, connect(line));
    return client->streams().resolve(text);
}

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
