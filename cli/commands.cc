// SPDX-License-Identifier: Apache-2.0
//
// All commands, in the order of the reference page.
#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/commands/backup_command.h"
#include "cli/commands/recovery_commands.h"
#include "cli/commands/secrets_command.h"
#include "cli/commands/top_command.h"
#include "cli/commands/user_command.h"
#include "cli/help_format.h"
#include "server/frontend/version.h"

namespace millrace::cli {

void add_commands(CLI::App& root, CommandLine& line, std::string_view first_word) {
    root.description("Millrace: a durable, elastic stream store.");
    root.name("millrace");
    set_help_format(root);
    root.set_help_flag("-h,--help", "Print this help and exit");
    root.set_version_flag("--version", std::string{"millrace "} + server::kVersion);
    root.footer(
        "Begin with 'millrace standalone --data-dir DIR'; every command has a --help with examples, and\n"
        "'millrace help --markdown' prints all of it as one page. 'ls' is short for 'list'.\n"
        "Exit codes: 0 done, 1 refused or failed, 2 wrong usage.");
    root.require_subcommand(1);
    // Scripts run these in loops, and defining all commands would take a quarter of their CPU time.
    const std::pair<std::string_view, decltype(&add_read_command)> frequent[] = {
        {"read", add_read_command},    {"write", add_write_command},  {"stream", add_stream_commands},
        {"table", add_table_commands}, {"group", add_group_commands}, {"scope", add_scope_commands}};
    for (const auto& [name, add] : frequent) {
        if (name == first_word) return add(root, line);
    }
    add_standalone_command(root, line);
    add_node_commands(root, line);
    add_cluster_commands(root, line);
    add_top_command(root, line);
    add_import_commands(*root.get_subcommand("cluster"), line);
    add_backup_command(root, line);
    add_restore_command(root, line);
    add_scope_commands(root, line);
    add_stream_commands(root, line);
    add_write_command(root, line);
    add_read_command(root, line);
    add_work_command(root, line);
    add_schema_commands(root, line);
    add_group_commands(root, line);
    add_bookmark_commands(root, line);
    add_flink_commands(root, line);
    add_mirror_command(root, line);
    add_transaction_commands(root, line);
    add_table_commands(root, line);
    add_export_command(root, line);
    add_apply_command(root, line);
    add_user_commands(root, line);
    add_bench_commands(root, line);
    add_admin_commands(root, line);
    add_secrets_commands(root, line);
    add_settings_command(root, line);
    add_metrics_command(root, line);
    add_completion_command(root, line);
    add_version_command(root, line);
}

}  // namespace millrace::cli
