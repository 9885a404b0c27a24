// SPDX-License-Identifier: Apache-2.0
//
// Metrics of the process as a whole: its version, and the space on its disks.
#pragma once

#include <string>

#include "common/runtime/disk.h"
#include "common/telemetry/metrics.h"
#include "server/frontend/version.h"

namespace millrace::server {

inline void publish_version() {
    telemetry::gauge("millrace_build_info", "1, with the server's version as a label", {{"version", kVersion}}).set(1);
}

// `space` is all 0 while it is unknown.
inline void publish_space(const std::string& use, const DiskSpace& space) {
    const auto known = [&](std::uint64_t bytes) {
        return space.total == 0 ? telemetry::Gauge::kNotKnown : static_cast<double>(bytes);
    };
    telemetry::gauge("millrace_disk_free_bytes",
                     "Free space on the file system of the data, the storage or the audit log", {{"use", use}})
        .set(known(space.free));
    telemetry::gauge("millrace_disk_size_bytes", "Size of that file system", {{"use", use}}).set(known(space.total));
}

}  // namespace millrace::server
