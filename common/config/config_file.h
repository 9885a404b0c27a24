// SPDX-License-Identifier: Apache-2.0
//
// Parses a config file: "name = value" lines, blank lines and comments. A comment starts with '#' at the start of a
// line or after whitespace, and runs to the end of the line. A value may be double-quoted, with the escapes \" and \\.
// Pure functions; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace millrace::config {

struct FileEntry {
    std::string name;
    std::string value;
    std::size_t line = 0;  // counted from 1
    bool quoted = false;
};

// Returns the entries in file order, each name once. Errors begin with "path:line: " and say what was expected.
Result<std::vector<FileEntry>> parse_config_file(const std::string& path, std::string_view contents);

}  // namespace millrace::config
