// SPDX-License-Identifier: Apache-2.0
//
// Reads the limits that the kernel's control groups, and so containers, put on this process. Tests pass another file
// system `root`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace millrace::cgroups {

struct Group {
    std::string directory;  // without the root
    bool unified = false;   // version 2
};
// The process's group and all its ancestors, in each hierarchy that may have `controller`.
std::vector<Group> of_this_process(std::string_view controller, const std::string& root);

// The CPU quota in cores, rounded up. Returns nothing if there is no quota.
std::optional<std::size_t> core_quota(const std::string& root = "");

// Returns an empty text if the file cannot be read.
std::string contents_of(const std::string& path);
// Parses the leading number. Returns nothing for "max" and for -1.
std::optional<std::uint64_t> number_in(std::string_view text);

}  // namespace millrace::cgroups
