// SPDX-License-Identifier: Apache-2.0
//
// The resource usage of the process, under the names that Prometheus' own clients use. Code that may read the kernel's
// files supplies the samples. Any thread.
#pragma once

#include <optional>

#include "common/telemetry/metrics.h"

namespace millrace::telemetry {

// A field is empty if the kernel did not report it.
struct ProcessSample {
    std::optional<double> cpu_seconds = std::nullopt;         // total user and system time
    std::optional<double> start_time_seconds = std::nullopt;  // since 1970
    std::optional<double> resident_bytes = std::nullopt;
    std::optional<double> virtual_bytes = std::nullopt;
    std::optional<double> threads = std::nullopt;
    std::optional<double> open_descriptors = std::nullopt;
    std::optional<double> descriptors_max = std::nullopt;
};

struct ProcessMetrics {
    Gauge& cpu_seconds = sampled_counter("process_cpu_seconds_total", "User and system CPU time used");
    Gauge& start_time = gauge("process_start_time_seconds", "Start time of the process, in seconds since 1970");
    Gauge& resident_bytes = gauge("process_resident_memory_bytes", "Memory held in RAM");
    Gauge& virtual_bytes = gauge("process_virtual_memory_bytes", "Address space in use");
    Gauge& threads = gauge("process_threads", "Threads");
    Gauge& threads_count = gauge("process_threads_count", "Number of threads; the old name of process_threads");
    Gauge& open_descriptors = gauge("process_open_fds", "Open file descriptors");
    Gauge& descriptors_max = gauge("process_max_fds", "Maximum number of open file descriptors");

    void set(const ProcessSample& sample) {
        cpu_seconds.set(sample.cpu_seconds.value_or(Gauge::kNotKnown));
        start_time.set(sample.start_time_seconds.value_or(Gauge::kNotKnown));
        resident_bytes.set(sample.resident_bytes.value_or(Gauge::kNotKnown));
        virtual_bytes.set(sample.virtual_bytes.value_or(Gauge::kNotKnown));
        threads.set(sample.threads.value_or(Gauge::kNotKnown));
        threads_count.set(sample.threads.value_or(Gauge::kNotKnown));
        open_descriptors.set(sample.open_descriptors.value_or(Gauge::kNotKnown));
        descriptors_max.set(sample.descriptors_max.value_or(Gauge::kNotKnown));
    }
};

}  // namespace millrace::telemetry
