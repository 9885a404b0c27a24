// SPDX-License-Identifier: Apache-2.0
//
// Lists a scope's objects of any kind.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cli/command.h"

namespace millrace::cli {

// `kind` is stream, group, queue, table, bookmark, or schema for the subjects. Streams include those of topics.
Result<std::vector<std::string>> names_in_scope(const CommandLine& line, Client& client, const std::string& scope,
                                                std::string_view kind);

}  // namespace millrace::cli
