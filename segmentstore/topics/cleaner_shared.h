// SPDX-License-Identifier: Apache-2.0
//
// The resources and options that the cleaners of all containers of one event loop share.
// Thread rule: that loop. Lifetime: outlives the cleaners.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <utility>

#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/telemetry/metrics.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/pace.h"

namespace millrace::topics {

class Cleaner;
class LargeMap;

struct CleanerOptions {
    // The period of the rounds that erase replaced, deleted and truncated records. 0: there are none.
    std::chrono::nanoseconds erase_every{};
    std::size_t key_map_bytes = 32 * 1024 * 1024;
    // How often a cleaner looks at its partitions. That costs no read.
    std::chrono::nanoseconds check_every = std::chrono::seconds{5};
    // A cleaning spares the records that a reader at the tail is about to get.
    std::chrono::nanoseconds tail_kept = std::chrono::minutes{1};
    // A smaller tail waits for a round or a time limit.
    std::int64_t tail_bytes_min = 1024 * 1024;
    // See TieringOptions::turn.
    std::chrono::nanoseconds turn = std::chrono::microseconds{200};
    // A cleaning whose keys exceed key_map_bytes waits for this map, if there is one.
    LargeMap* large_map = nullptr;
    // Keys that exceed the map cost one bit for each record. Beyond this many, they cost another cleaning.
    std::uint64_t marked_records_max = 256 * 1024 * 1024;
};

// A cleaning calls its cleaner through these.
struct CleaningHooks {
    std::function<bool()> is_erasing;
    // Runs when the log has a whole front of this size, before tiering is asked to move it.
    std::function<Task<void>(std::int64_t bytes)> on_written;
};

struct CleanerMetrics {
    telemetry::Counter& cleanings = telemetry::counter("millrace_segmentstore_topic_cleanings_total",
                                                       "Times that a cleaner has rewritten the start of a partition");
    telemetry::Counter& written_bytes = telemetry::counter("millrace_segmentstore_topic_cleaner_written_bytes_total",
                                                           "Bytes that cleaners have copied");
    telemetry::Counter& dropped_records =
        telemetry::counter("millrace_segmentstore_topic_cleaner_dropped_records_total",
                           "Replaced, deleted, expired and truncated records that cleaners have dropped");
    telemetry::Counter& failures = telemetry::counter("millrace_segmentstore_topic_cleaner_failures_total",
                                                      "Failed attempts to clean a partition");
};

struct CleanerShared {
    Runtime runtime;
    container::AdmissionCredits& credits;
    tiering::Pace& pace;
    CleanerOptions options;

    CleanerMetrics metrics{};
    // Only the first cleaning reads and copies, so a loop has one map of keys at a time.
    std::list<std::pair<const Cleaner*, container::SegmentKey>> queue{};
    Signal queue_changed{};
};

}  // namespace millrace::topics
