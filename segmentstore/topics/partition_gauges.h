// SPDX-License-Identifier: Apache-2.0
//
// Publishes the offsets of one container's partitions as metrics, for as long as the object lives.
// Thread rule: the container's executor. Lifetime: the container outlives it.
#pragma once

#include <chrono>
#include <cstddef>

#include "common/runtime/runtime.h"
#include "common/telemetry/metrics.h"
#include "segmentstore/container/container.h"

namespace millrace::topics {

// Registers all metrics of topics, for the reference page.
void describe_metrics();

class PartitionGauges {
public:
    static constexpr std::chrono::seconds kRefreshEvery{5};
    // A process shows the offsets of at most this many partitions.
    static constexpr std::size_t kShownMax = 4096;

    PartitionGauges(const Runtime& runtime, const container::Container& container);
    PartitionGauges(const PartitionGauges&) = delete;
    PartitionGauges& operator=(const PartitionGauges&) = delete;
    ~PartitionGauges();

private:
    void refresh();

    const Runtime runtime_;
    const container::Container& container_;
    telemetry::Gauge& partitions_;
    telemetry::Gauge& producers_;
    Clock::TimerId timer_{};
};

}  // namespace millrace::topics
