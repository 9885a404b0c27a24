// SPDX-License-Identifier: Apache-2.0
//
// A place in a stream, as given in a command-line option: head, tail, a position, @FILE or a time.
#pragma once

#include <optional>
#include <string>

#include "cli/command.h"
#include "server/os/wall_time.h"

namespace millrace::cli {

// At most one member is set; none means the head.
struct StreamPlace {
    bool tail = false;
    std::optional<Position> position{};
    std::optional<std::chrono::system_clock::time_point> time{};
};

// Errors begin with `option`. Both functions print a notice to stderr that names the zone of a local time, and another
// if the time is in the future.
Result<StreamPlace> parse_place(const CommandLine& line, const std::string& option, const std::string& text,
                                const std::optional<StreamName>& stream);
Result<std::chrono::system_clock::time_point> parse_time_option(const CommandLine& line, const std::string& option,
                                                                const std::string& text);

// Asks the server, unless the place already is a position.
Result<Position> locate(const StreamPlace& place, const StreamName& stream, StreamManager& streams);

}  // namespace millrace::cli
