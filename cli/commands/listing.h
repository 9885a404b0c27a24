// SPDX-License-Identifier: Apache-2.0
//
// `stream list`, `group list` and `table list` as tables with details.
#pragma once

#include <optional>
#include <string>

#include "cli/command.h"

namespace millrace::cli {

struct ListWords {
    std::optional<std::string> scope;
    bool is_long = false;

    // Scripts rely on getting only the names of a scope.
    bool wants_details(const CommandLine& line) const;
};

void add_long_flag(CLI::App& command, ListWords& words);

// Each returns the exit code, which is kFailed if a detail is missing because of an error.
int list_streams_in_detail(const CommandLine& line, const ListWords& words);
int list_groups_in_detail(const CommandLine& line, const ListWords& words);
int list_tables_in_detail(const CommandLine& line, const ListWords& words);

}  // namespace millrace::cli
