// SPDX-License-Identifier: Apache-2.0
//
// millrace read --group: prints one member's share of a reader group's events.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cli/command.h"
#include "cli/input/stream_place.h"
#include "cli/render/event_printer.h"

namespace millrace::cli {

struct GroupRead {
    StreamName stream;
    GroupName group;
    std::string reader;               // empty: a random name
    std::optional<StreamPlace> from;  // applies only if the command creates the group
    bool follow = false;
    std::uint64_t count = 0;  // how many events to read; 0 means all
    EventFormat format = EventFormat::kLines;
    DecodedEvents* decoded = nullptr;  // if set, takes the place of the format
};

// "SCOPE/GROUP", or "GROUP" if there is a `default_scope`.
Result<GroupName> parse_group_name(const std::string& text, const std::string& default_scope = "");

// Returns the exit code.
int read_in_group(const CommandLine& line, const GroupRead& read);

}  // namespace millrace::cli
