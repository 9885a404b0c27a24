// SPDX-License-Identifier: Apache-2.0
#include "cli/help_format.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>
#include <utility>

#include <CLI/CLI.hpp>

#include "cli/client_login.h"
#include "cli/command_tree.h"
#include "common/base/text.h"

namespace millrace::cli {
namespace {

constexpr auto kCommandHeadings = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"Write and read", "write read work transaction table"},
    {"Manage", "scope stream group bookmark schema flink export apply"},
    {"Run a server", "standalone node controller segmentstore"},
    {"Operate", "top cluster storage backup restore mirror user secrets settings metrics"},
    {"Diagnose", "admin bench"},
});

class HelpFormat final : public CLI::Formatter {
public:
    std::string make_help(const CLI::App* app, std::string name, CLI::AppFormatMode mode) const override {
        std::string own;
        std::string shared;
        for (const std::string& group : app->get_groups()) {
            const auto options = app->get_options(
                [&](const CLI::Option* option) { return option->get_group() == group && option->nonpositional(); });
            if (group.empty() || options.empty()) continue;
            (group == kCommonGroup || group == kLoginGroup ? shared : own) += make_group(group, false, options);
        }
        const std::string commands = app->get_parent() == nullptr ? headed_commands(*app) : make_subcommands(app, mode);
        return make_description(app) + make_usage(app, std::move(name)) + make_positionals(app) + commands + own +
               "\n" + make_footer(app) + shared;
    }

private:
    std::string headed_commands(const CLI::App& root) const {
        std::vector<std::string> others = command_names(root);
        std::string text;
        for (const auto& [heading, names] : kCommandHeadings) {
            text += "\n" + std::string{heading} + ":\n";
            for (const std::string_view name : split(names, " ")) {
                if (std::erase(others, name) > 0) text += make_subcommand(root.get_subcommand(std::string{name}));
            }
        }
        text += "\nOther:\n";
        for (const std::string& name : others) text += make_subcommand(root.get_subcommand(name));
        return text;
    }
};

}  // namespace

void set_help_format(CLI::App& root) { root.formatter(std::make_shared<HelpFormat>()); }

}  // namespace millrace::cli
