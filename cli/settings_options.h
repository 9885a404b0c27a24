// SPDX-License-Identifier: Apache-2.0
//
// Exposes settings as CLI11 flags, and loads them from all their sources.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "cli/command.h"
#include "common/config/settings_set.h"

namespace millrace::cli {

// Adds --NAME for a setting. line.flags keeps the value until the command is known and load_settings() reads it.
void add_setting_flag(CLI::App& command, CommandLine& line, const config::SettingBase& setting);

// The flags, the environment and the names of other commands' settings, for loading `settings`.
config::Sources sources_for(const CommandLine& line, const config::SettingsSet& settings, bool allow_missing);

// Loads `settings` from the flags, the environment and the config file, and ignores the settings of other commands.
// Returns the errors of SettingsSet::load.
Result<void> load_settings(const CommandLine& line, config::SettingsSet& settings, bool allow_missing = false);

// Whether Kubernetes set this variable. If a service is named "millrace-...", Kubernetes injects such variables into
// every container in its namespace.
bool is_service_link(std::string_view variable, std::string_view value);

// Formats each setting's name, value and source as a table or as JSON.
std::string format_settings(const config::SettingsSet& settings, bool json);

// Expands the "~/" of a path or of "file:PATH", for options that are not settings. A shell leaves it alone inside a
// word.
std::string with_home(const std::string& place);

}  // namespace millrace::cli
