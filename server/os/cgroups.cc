// SPDX-License-Identifier: Apache-2.0
//
// proc(5): /proc/self/cgroup has a line "ID:CONTROLLERS:PATH" for each hierarchy, the unified one (version 2) as
// "0::PATH"; /proc/self/mountinfo says which part of a hierarchy is mounted where.
#include "server/os/cgroups.h"

#include <algorithm>
#include <charconv>
#include <sstream>

#include "server/os/files.h"

namespace millrace::cgroups {
namespace {

bool lists(std::string_view words, std::string_view word) {
    return ("," + std::string{words} + ",").find("," + std::string{word} + ",") != std::string::npos;
}

// mountinfo escapes spaces and backslashes as \040 and \134.
std::string plain_path(std::string_view escaped) {
    std::string path;
    for (std::size_t i = 0; i < escaped.size(); ++i) {
        unsigned code = 0;
        const char* const digits = escaped.data() + i + 1;
        if (escaped[i] == '\\' && i + 3 < escaped.size() &&
            std::from_chars(digits, digits + 3, code, 8).ptr == digits + 3) {
            path += static_cast<char>(code);
            i += 3;
        } else {
            path += escaped[i];
        }
    }
    return path;
}

struct Hierarchy {
    bool unified = false;
    std::string shown;  // the group whose directory is mounted
    std::string mount;
};

std::vector<Hierarchy> hierarchies_with(std::string_view controller, const std::string& root) {
    std::vector<Hierarchy> found;
    std::istringstream lines{contents_of(root + "/proc/self/mountinfo")};
    for (std::string line; std::getline(lines, line);) {
        // 30 23 0:26 /GROUP /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate
        const std::size_t dash = line.find(" - ");
        if (dash == std::string::npos) continue;
        std::istringstream before{line.substr(0, dash)};
        std::istringstream after{line.substr(dash + 3)};
        std::string skipped, shown, mount, type, options;
        before >> skipped >> skipped >> skipped >> shown >> mount;
        after >> type >> skipped >> options;
        if (type == "cgroup2" || (type == "cgroup" && lists(options, controller))) {
            found.push_back({type == "cgroup2", plain_path(shown), plain_path(mount)});
        }
    }
    return found;
}

// Returns this process's cgroup in the hierarchy.
std::string group_in(const Hierarchy& hierarchy, std::string_view controller, const std::string& groups) {
    std::istringstream lines{groups};
    for (std::string line; std::getline(lines, line);) {
        const std::size_t first = line.find(':');
        const std::size_t second = line.find(':', first + 1);
        if (second == std::string::npos) continue;
        const std::string_view controllers = std::string_view{line}.substr(first + 1, second - first - 1);
        if (hierarchy.unified ? controllers.empty() : lists(controllers, controller)) return line.substr(second + 1);
    }
    return "/";
}

}  // namespace

std::vector<Group> of_this_process(std::string_view controller, const std::string& root) {
    std::vector<Group> found;
    const std::string groups = contents_of(root + "/proc/self/cgroup");
    for (const Hierarchy& hierarchy : hierarchies_with(controller, root)) {
        // In a container, the path may be the host's while the mount shows only the container's own group.
        std::string below = group_in(hierarchy, controller, groups);
        if (hierarchy.shown != "/") {
            const bool inside = below == hierarchy.shown || below.starts_with(hierarchy.shown + "/");
            below = inside ? below.substr(hierarchy.shown.size()) : std::string{};
        }
        for (;;) {
            while (below.ends_with('/')) below.pop_back();
            found.push_back({hierarchy.mount + below, hierarchy.unified});
            if (below.empty()) break;
            below.erase(below.rfind('/'));
        }
    }
    return found;
}

std::optional<std::size_t> core_quota(const std::string& root) {
    std::optional<std::size_t> least;
    for (const Group& group : of_this_process("cpu", root)) {
        const std::string directory = root + group.directory;
        // "QUOTA PERIOD", both in microseconds.
        const std::string both = group.unified ? contents_of(directory + "/cpu.max")
                                               : contents_of(directory + "/cpu.cfs_quota_us") + " " +
                                                     contents_of(directory + "/cpu.cfs_period_us");
        const auto quota = number_in(both);
        const auto period = number_in(both.substr(both.find(' ') + 1));
        if (quota.value_or(0) == 0 || period.value_or(0) == 0) continue;
        least = std::min(least.value_or(SIZE_MAX), (*quota + *period - 1) / *period);
    }
    return least;
}

std::string contents_of(const std::string& path) {
    auto contents = read_small_file(path);
    return contents ? std::move(*contents) : std::string{};
}

std::optional<std::uint64_t> number_in(std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
    std::uint64_t number = 0;
    if (std::from_chars(text.data(), text.data() + text.size(), number).ec != std::errc{}) return std::nullopt;
    return number;
}

}  // namespace millrace::cgroups
