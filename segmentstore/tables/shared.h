// SPDX-License-Identifier: Apache-2.0
//
// The resources and options that the tables of all containers of one event loop share.
// Thread rule: that loop. Lifetime: outlives the tables.
#pragma once

#include <atomic>
#include <chrono>
#include <string>

#include "common/keyvalue/keyvalue.h"
#include "common/model/ids.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/tables/table_metrics.h"

namespace millrace::tables {

struct Shared {
    std::string directory_of(ContainerId container) const { return directory + "/" + to_string(container); }
    // The hot rows of all loops.
    std::size_t hot_bytes_everywhere() const { return all_hot_bytes->load() - reported_hot_bytes + hot_bytes; }
    // Adds this loop's changes to that sum, and to its metric.
    void report_hot_bytes() {
        const std::size_t before = std::exchange(reported_hot_bytes, hot_bytes);
        if (before == hot_bytes) return;
        *all_hot_bytes += hot_bytes - before;
        metrics.hot_bytes.add(static_cast<double>(hot_bytes) - static_cast<double>(before));
    }

    Runtime runtime;
    keyvalue::Engine& engine;
    container::AdmissionCredits& credits;
    std::string directory;  // holds one local store for each container that has tables
    // A checkpoint is due after this many bytes of changes, or when a change is this old.
    std::uint64_t checkpoint_bytes = 0;
    std::chrono::nanoseconds checkpoint_age{};
    // A replaced value or a removed key stays in the local store and the checkpoint for at most this long. 0: no limit.
    std::chrono::nanoseconds purge_every{};
    // Whether no other process ever serves the containers. The local store then never holds another owner's history.
    bool is_only_owner = false;
    // While the hot rows of all containers exceed hot_bytes_limit, each container evicts down to hot_bytes_share.
    std::size_t hot_bytes_limit = 0;
    std::size_t hot_bytes_share = 0;

    std::shared_ptr<std::atomic<std::size_t>> all_hot_bytes = std::make_shared<std::atomic<std::size_t>>();
    std::size_t hot_bytes = 0;  // of this loop
    std::size_t reported_hot_bytes = 0;
    TableMetrics metrics{};
    // Flushes and compactions block a thread for long, so only one container at a time may run them.
    std::unique_ptr<Permits> maintenance = std::make_unique<Permits>(1);
};

}  // namespace millrace::tables
