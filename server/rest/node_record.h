// SPDX-License-Identifier: Apache-2.0
//
// The facts about this process that the REST API shows: its recent write latency, and the space on its disks.
// Thread rule: the controller's executor.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "common/runtime/runtime.h"
#include "common/telemetry/metrics.h"

namespace millrace::server::rest {

class NodeRecord {
public:
    struct Latency {
        std::int64_t time_ms = 0;
        telemetry::Histogram::Snapshot appends;  // since the process started
    };
    struct Volume {
        std::string use;
        std::string directory;
        DiskSpace space{};  // all 0 while it is unknown
    };

    // An empty name stands for a directory that this process lacks.
    NodeRecord(Runtime runtime, std::string data_directory, std::string storage_directory, std::string audit_directory);

    Latency latency_now();
    // Adds the present latency to recent(), which keeps five minutes if the calls are 5 s apart.
    void sample();
    const std::deque<Latency>& recent() const { return recent_; }
    // Returns the last figures while another call waits for a disk, so that a hanging one blocks only one thread.
    Task<std::vector<Volume>> volumes();

private:
    const Runtime runtime_;
    const telemetry::Histogram* appends_ = nullptr;  // null until a segment store has registered it
    std::deque<Latency> recent_;
    std::vector<Volume> volumes_;
    bool is_measuring_ = false;
};

}  // namespace millrace::server::rest
