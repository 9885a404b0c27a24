// SPDX-License-Identifier: Apache-2.0
//
// proc(5): /proc/self/cgroup has a line "ID:CONTROLLERS:PATH" for each hierarchy, the unified one (version 2) as
// "0::PATH"; /proc/self/mountinfo says which part of a hierarchy is mounted where.
#include "cli/memory_limit.h"

#include <algorithm>
#include <charconv>
#include <sstream>
#include <string_view>
#include <vector>

#include "cli/machine.h"
#include "common/telemetry/log.h"

namespace millrace::cli {
namespace {

std::string contents_of(const std::string& path) {
    auto contents = read_small_file(path);
    return contents ? std::move(*contents) : std::string{};
}

// Parses the leading number. Returns nothing for "max".
std::optional<std::uint64_t> number_in(std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
    std::uint64_t number = 0;
    if (std::from_chars(text.data(), text.data() + text.size(), number).ec != std::errc{}) return std::nullopt;
    return number;
}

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
    const char* file() const { return unified ? "/memory.max" : "/memory.limit_in_bytes"; }
};

std::vector<Hierarchy> memory_hierarchies(const std::string& root) {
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
        if (type == "cgroup2" || (type == "cgroup" && lists(options, "memory"))) {
            found.push_back({type == "cgroup2", plain_path(shown), plain_path(mount)});
        }
    }
    return found;
}

// Returns this process's cgroup in the hierarchy.
std::string group_in(const Hierarchy& hierarchy, const std::string& groups) {
    std::istringstream lines{groups};
    for (std::string line; std::getline(lines, line);) {
        const std::size_t first = line.find(':');
        const std::size_t second = line.find(':', first + 1);
        if (second == std::string::npos) continue;
        const std::string_view controllers = std::string_view{line}.substr(first + 1, second - first - 1);
        if (hierarchy.unified ? controllers.empty() : lists(controllers, "memory")) return line.substr(second + 1);
    }
    return "/";
}

}  // namespace

std::optional<MemoryLimit> memory_limit(const std::string& root) {
    std::optional<MemoryLimit> least;
    const auto take = [&least](std::optional<std::uint64_t> bytes, const std::string& set_by) {
        if (bytes && (!least || *bytes < least->bytes)) least = MemoryLimit{*bytes, set_by};
    };
    const std::string meminfo = contents_of(root + "/proc/meminfo");
    if (const std::size_t at = meminfo.find("MemTotal:"); at != std::string::npos) {
        const auto kib = number_in(std::string_view{meminfo}.substr(at + 9));
        if (kib) take(*kib * 1024, "/proc/meminfo");
    }
    const std::string groups = contents_of(root + "/proc/self/cgroup");
    for (const Hierarchy& hierarchy : memory_hierarchies(root)) {
        // In a container, the path may be the host's while the mount shows only the container's own group.
        std::string below = group_in(hierarchy, groups);
        if (hierarchy.shown != "/") {
            const bool inside = below == hierarchy.shown || below.starts_with(hierarchy.shown + "/");
            below = inside ? below.substr(hierarchy.shown.size()) : std::string{};
        }
        // The limits of all ancestor groups apply too.
        for (;;) {
            while (below.ends_with('/')) below.pop_back();
            const std::string file = hierarchy.mount + below + hierarchy.file();
            take(number_in(contents_of(root + file)), file);
            if (below.empty()) break;
            below.erase(below.rfind('/'));
        }
    }
    return least;
}

void check_memory_settings(const ServerSettings& settings, const std::optional<MemoryLimit>& limit) {
    std::uint64_t sum = 0;
    std::string names;
    for (const ServerSettings::Bytes* bound : settings.memory_bounds()) {
        sum += (*bound)->bytes;
        names += (names.empty() ? "" : ", ") + bound->name() + " = " + bound->text();
    }
    if (!limit || sum <= limit->bytes) return;
    constexpr std::uint64_t kMiB = 1 << 20;
    MR_LOG_WARN("the settings allow more memory than is available; under load the kernel may kill the server",
                {"allowed_mib", sum / kMiB}, {"there_is_mib", limit->bytes / kMiB}, {"says", limit->set_by},
                {"settings", names});
}

}  // namespace millrace::cli
