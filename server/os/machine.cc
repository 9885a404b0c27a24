// SPDX-License-Identifier: Apache-2.0
#include "server/os/machine.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <sstream>
#include <string_view>

#include "server/os/cgroups.h"

namespace millrace {

std::vector<std::pair<std::string, std::string>> environment_variables() {
    std::vector<std::pair<std::string, std::string>> variables;
    for (char** entry = ::environ; entry != nullptr && *entry != nullptr; ++entry) {
        const std::string_view text{*entry};
        const std::size_t equals = text.find('=');
        if (equals == std::string_view::npos) continue;
        variables.emplace_back(text.substr(0, equals), text.substr(equals + 1));
    }
    return variables;
}

namespace {

std::optional<double> count_descriptors(const std::string& directory, std::optional<double> most) {
    DIR* opened = ::opendir(directory.c_str());
    // EMFILE means that all descriptors are in use.
    if (opened == nullptr) return errno == EMFILE ? most : std::nullopt;
    int count = -1;  // excludes the descriptor of this listing
    while (const dirent* entry = ::readdir(opened)) {
        if (entry->d_name[0] != '.') ++count;
    }
    ::closedir(opened);
    return count;
}

}  // namespace

telemetry::ProcessSample sample_process(const std::string& proc) {
    telemetry::ProcessSample sample;
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) == 0) sample.descriptors_max = static_cast<double>(limit.rlim_cur);
    sample.open_descriptors = count_descriptors(proc + "/self/fd", sample.descriptors_max);
    // The second field is a name in parentheses that may contain anything, so search for the last ')'.
    const std::string stat = cgroups::contents_of(proc + "/self/stat");
    const std::size_t name_end = stat.rfind(')');
    if (name_end == std::string::npos || stat.size() <= name_end + 4) return sample;
    std::vector<double> fields(3);  // indexed from 1; the first three fields are not parsed
    std::istringstream rest{stat.substr(name_end + 4)};
    for (double field = 0; rest >> field;) fields.push_back(field);
    if (fields.size() < 24) return sample;
    const auto field = [&fields](std::size_t number) { return fields[number - 1]; };
    const auto ticks = static_cast<double>(::sysconf(_SC_CLK_TCK));
    sample.cpu_seconds = (field(14) + field(15)) / ticks;
    sample.threads = field(20);
    sample.virtual_bytes = field(23);
    sample.resident_bytes = field(24) * static_cast<double>(::sysconf(_SC_PAGESIZE));
    // Field 22 is the process's start time, in ticks since boot.
    const std::string boot = cgroups::contents_of(proc + "/stat");
    if (const std::size_t line = boot.find("\nbtime "); line != std::string::npos) {
        sample.start_time_seconds = std::strtod(boot.c_str() + line + 7, nullptr) + field(22) / ticks;
    }
    return sample;
}

std::optional<MemoryLimit> memory_limit(const std::string& root) {
    std::optional<MemoryLimit> least;
    const auto take = [&least](std::optional<std::uint64_t> bytes, const std::string& set_by) {
        if (bytes && (!least || *bytes < least->bytes)) least = MemoryLimit{*bytes, set_by};
    };
    const std::string meminfo = cgroups::contents_of(root + "/proc/meminfo");
    if (const std::size_t at = meminfo.find("MemTotal:"); at != std::string::npos) {
        const auto kib = cgroups::number_in(std::string_view{meminfo}.substr(at + 9));
        if (kib) take(*kib * 1024, kMachineMemory);
    }
    for (const cgroups::Group& group : cgroups::of_this_process("memory", root)) {
        const std::string file = group.directory + (group.unified ? "/memory.max" : "/memory.limit_in_bytes");
        take(cgroups::number_in(cgroups::contents_of(root + file)), file);
        // Above memory.high the kernel stalls the process. Version 1 also shows the limits of parents that are hidden.
        const std::string other = group.directory + (group.unified ? "/memory.high" : "/memory.stat");
        const std::string_view label = group.unified ? "" : "hierarchical_memory_limit";
        const std::string text = cgroups::contents_of(root + other);
        if (const std::size_t at = text.find(label); at != std::string::npos)
            take(cgroups::number_in(std::string_view{text}.substr(at + label.size())), other);
    }
    return least;
}

std::size_t usable_cores() {
    cpu_set_t allowed;
    // The call fails on a machine that has more cores than the set can hold.
    const long cores =
        ::sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : ::sysconf(_SC_NPROCESSORS_ONLN);
    return std::min(static_cast<std::size_t>(std::max(cores, 1L)), cgroups::core_quota().value_or(SIZE_MAX));
}

std::size_t descriptor_limit() {
    rlimit limit{};
    return ::getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : SIZE_MAX;
}

void raise_descriptor_limit() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
}

std::string host_name() {
    std::array<char, 256> buffer{};
    return ::gethostname(buffer.data(), buffer.size() - 1) == 0 ? buffer.data() : "";
}

bool is_wildcard_address(const std::string& address) {
    in_addr ipv4{};
    in6_addr ipv6{};
    if (::inet_aton(address.c_str(), &ipv4) != 0) return ipv4.s_addr == INADDR_ANY;
    return ::inet_pton(AF_INET6, address.c_str(), &ipv6) == 1 && IN6_IS_ADDR_UNSPECIFIED(&ipv6);
}

}  // namespace millrace
