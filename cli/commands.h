// SPDX-License-Identifier: Apache-2.0
//
// The list of all commands.
#pragma once

#include <string_view>

#include "cli/command.h"

namespace millrace::cli {

// Adds all commands, and the help text and options of `root` itself. With the `first_word` of a command line, it may
// leave out the other commands.
void add_commands(CLI::App& root, CommandLine& line, std::string_view first_word = {});
// Each adds its commands to `root`; `line` outlives the parse and the action.
void add_standalone_command(CLI::App& root, CommandLine& line);
void add_node_commands(CLI::App& root, CommandLine& line);
void add_cluster_commands(CLI::App& root, CommandLine& line);
void add_settings_command(CLI::App& root, CommandLine& line);
void add_metrics_command(CLI::App& root, CommandLine& line);
void add_scope_commands(CLI::App& root, CommandLine& line);
void add_stream_commands(CLI::App& root, CommandLine& line);
void add_stream_epochs_command(CLI::App& stream, CommandLine& line);
void add_stream_heatmap_command(CLI::App& stream, CommandLine& line);
void add_stream_key_commands(CLI::App& stream, CommandLine& line);
void add_group_commands(CLI::App& root, CommandLine& line);
void add_group_erase_key_command(CLI::App& group, CommandLine& line);
void add_group_skip_command(CLI::App& group, CommandLine& line);
void add_bookmark_commands(CLI::App& root, CommandLine& line);
void add_flink_commands(CLI::App& root, CommandLine& line);
void add_mirror_command(CLI::App& root, CommandLine& line);
void add_table_commands(CLI::App& root, CommandLine& line);
void add_schema_commands(CLI::App& root, CommandLine& line);
void add_export_command(CLI::App& root, CommandLine& line);
void add_apply_command(CLI::App& root, CommandLine& line);
void add_write_command(CLI::App& root, CommandLine& line);
void add_transaction_commands(CLI::App& root, CommandLine& line);
void add_read_command(CLI::App& root, CommandLine& line);
void add_work_command(CLI::App& root, CommandLine& line);
void add_admin_commands(CLI::App& root, CommandLine& line);
void add_bench_commands(CLI::App& root, CommandLine& line);
void add_completion_command(CLI::App& root, CommandLine& line);
void add_version_command(CLI::App& root, CommandLine& line);

}  // namespace millrace::cli
