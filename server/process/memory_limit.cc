// SPDX-License-Identifier: Apache-2.0
#include "server/process/memory_limit.h"

#include <string_view>

#include "common/telemetry/log.h"
#include "server/os/cgroups.h"

namespace millrace::server {

std::optional<MemoryLimit> memory_limit(const std::string& root) {
    std::optional<MemoryLimit> least;
    const auto take = [&least](std::optional<std::uint64_t> bytes, const std::string& set_by) {
        if (bytes && (!least || *bytes < least->bytes)) least = MemoryLimit{*bytes, set_by};
    };
    const std::string meminfo = cgroups::contents_of(root + "/proc/meminfo");
    if (const std::size_t at = meminfo.find("MemTotal:"); at != std::string::npos) {
        const auto kib = cgroups::number_in(std::string_view{meminfo}.substr(at + 9));
        if (kib) take(*kib * 1024, "/proc/meminfo");
    }
    for (const cgroups::Group& group : cgroups::of_this_process("memory", root)) {
        const std::string file = group.directory + (group.unified ? "/memory.max" : "/memory.limit_in_bytes");
        take(cgroups::number_in(cgroups::contents_of(root + file)), file);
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

}  // namespace millrace::server
