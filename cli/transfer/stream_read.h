// SPDX-License-Identifier: Apache-2.0
//
// What `millrace read` does once its options are parsed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cli/command.h"
#include "common/schema/events.h"

namespace millrace::cli {

struct ReadArguments {
    std::string stream;
    std::optional<std::string> from;
    std::optional<std::string> since;
    std::uint64_t last = 0;  // start this many events before the end; 0 means not given
    std::string until = "tail";
    bool follow = false;
    std::uint64_t count = 0;  // how many events to read; 0 means all
    std::optional<std::string> save_position;
    std::string framing = "lines";
    std::optional<std::string> group;
    std::string reader;
    std::optional<std::string> bookmark;
    std::optional<std::string> key;
    std::optional<std::string> segment;
    bool decode = false;
    std::optional<std::string> schema_version;
    schema::DecodeOptions decoding;
};

// Takes SCOPE/BOOKMARK, or BOOKMARK if there is a default scope.
Result<BookmarkName> parse_bookmark_name(const std::string& text, const std::string& default_scope);

// Returns the exit code.
int read_command(const CommandLine& line, const ReadArguments& arguments);

}  // namespace millrace::cli
