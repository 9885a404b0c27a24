// SPDX-License-Identifier: Apache-2.0
#include "cli/settings_options.h"

#include <algorithm>
#include <filesystem>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/client_settings.h"
#include "cli/render/text_table.h"
#include "common/base/text_file.h"
#include "server/frontend/json_text.h"
#include "server/node/process/node_settings.h"
#include "server/os/files.h"
#include "server/os/machine.h"
#include "server/settings/server_settings.h"

namespace millrace::cli {
namespace {

bool path_exists(const std::string& path) {
    std::error_code ignored;
    return std::filesystem::exists(path, ignored);
}

}  // namespace

void add_setting_flag(CLI::App& command, CommandLine& line, const config::SettingBase& setting) {
    const std::string name = setting.name();
    const auto keep = [&line, name](const std::string& text) { line.flags.emplace_back(name, text); };
    CLI::Option* option =
        command.add_option_function<std::string>((&setting == &line.client.output ? "-o," : "") + setting.flag(), keep,
                                                 setting.about() + (setting.required() ? " (required)" : ""));
    option->type_name(setting.placeholder())->default_str(setting.default_text());
}

bool is_service_link(std::string_view variable, std::string_view value) {
    const bool to_address = value.starts_with("tcp://") || value.starts_with("udp://");
    return variable.ends_with("_SERVICE_HOST") || variable.ends_with("_SERVICE_PORT") ||
           variable.find("_SERVICE_PORT_") != std::string_view::npos ||
           (to_address && variable.find("_PORT") != std::string_view::npos) ||
           variable.find("_TCP_") != std::string_view::npos || variable.find("_UDP_") != std::string_view::npos;
}

config::Sources sources_for(const CommandLine& line, const config::SettingsSet& settings, bool allow_missing) {
    config::Sources sources;
    for (const auto& [name, text] : line.flags) {
        if (settings.find(name) != nullptr) sources.flags.emplace_back(name, text);
    }
    sources.environment = environment_variables();
    std::erase_if(sources.environment, [](const auto& entry) { return is_service_link(entry.first, entry.second); });
    sources.read_file = [](const std::string& path) { return load_text_file(path); };
    sources.exists = path_exists;
    const ClientSettings client;
    const server::ServerSettings server;
    const server::NodeSettings node;
    std::vector<const config::SettingsSet*> others{&client, &server};
    // A standalone server rejects cluster settings; ignoring them would let it be mistaken for a node.
    const bool is_server = dynamic_cast<const server::ServerSettings*>(&settings) != nullptr;
    const bool is_node = dynamic_cast<const server::NodeSettings*>(&settings) != nullptr;
    if (!is_server || is_node || allow_missing) others.push_back(&node);
    for (const config::SettingsSet* set : others) {
        for (const std::string& name : set->names()) sources.other_names.push_back(name);
    }
    // The test programs use these variables.
    sources.other_variables = {"MILLRACE_SEED",   "MILLRACE_SEEDS",     "MILLRACE_FIRST_SEED",
                               "MILLRACE_PROBES", "MILLRACE_SIM_TRACE", "MILLRACE_S3_KMS_KEY"};
    sources.allow_missing = allow_missing;
    return sources;
}

Result<void> load_settings(const CommandLine& line, config::SettingsSet& settings, bool allow_missing) {
    MR_TRY_VOID(settings.load(sources_for(line, settings, allow_missing)));
    for (const std::string& warning : settings.warnings()) remark(line, warning);
    return ok();
}

std::string with_home(const std::string& place) {
    const std::size_t path = place.starts_with("file:") ? place.find(':') + 1 : 0;
    const config::Sources sources{.environment = environment_variables(), .exists = path_exists};
    const auto meant = config::path_as_meant(place.substr(path), false, sources.surroundings());
    return meant ? place.substr(0, path) + meant->path : place;
}

std::string format_settings(const config::SettingsSet& settings, bool json) {
    if (json) {
        auto all = nlohmann::ordered_json::array();
        for (const config::SettingBase* setting : settings.all()) {
            all.push_back({{"name", setting->name()}, {"value", setting->text()}, {"source", setting->origin_text()}});
        }
        return server::json_text(all, 2);
    }
    std::vector<std::vector<std::string>> rows{{"NAME", "VALUE", "SOURCE"}};
    for (const config::SettingBase* setting : settings.all()) {
        rows.push_back({setting->name(), setting->text(), setting->origin_text()});
    }
    return format_table(rows);
}

}  // namespace millrace::cli
