// SPDX-License-Identifier: Apache-2.0
//
// Collects the load of a store's streams once a second, and hands the report to a sink.
// Thread rule: the store's executor. Lifetime: close() must have completed before the store closes.
#pragma once

#include <chrono>
#include <functional>

#include "common/load/load_report.h"
#include "common/runtime/gate.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::segmentstore {

class LoadReporter {
public:
    static constexpr std::chrono::seconds kEvery{1};
    // One report in this many also names idle streams, so that they merge after a controller's restart.
    static constexpr std::uint64_t kRollCallEvery = 10;

    using Sink = std::function<void(cluster::LoadReport)>;
    // A node passes the state of its cluster, which outlives the reporter. The reports then follow the cluster's pace,
    // and have the work of each container.
    LoadReporter(Runtime runtime, SegmentStore& store, Sink sink, const cluster::ClusterState* cluster = nullptr);

    Task<void> close();

private:
    Task<void> run();
    Task<cluster::LoadReport> collect(bool roll_call);

    Clock& clock_;
    SegmentStore& store_;
    const Sink sink_;
    const cluster::ClusterState* const cluster_;
    std::uint64_t sequence_;  // starts at random, so a container's next owner does not continue it
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::segmentstore
