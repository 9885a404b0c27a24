// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/container_metrics.h"

namespace millrace::container {

namespace {

telemetry::Labels of_container(ContainerId id) { return {{"container", to_string(id)}}; }

telemetry::Labels read_from(const char* source) { return {{"source", source}}; }

}  // namespace

ContainerMetrics::ContainerMetrics(ContainerId id)
    : appended_events{
          telemetry::counter("millrace_segmentstore_appended_events_total", "Events committed", of_container(id))},
      appended_bytes{telemetry::counter("millrace_segmentstore_appended_bytes_total", "Bytes of events committed",
                                        of_container(id))},
      append_seconds{telemetry::histogram("millrace_segmentstore_append_seconds",
                                          "Time from the admission of an append to its commit")},
      read_bytes_cache{
          telemetry::counter("millrace_segmentstore_read_bytes_total", "Bytes served to readers", read_from("cache"))},
      read_bytes_log{
          telemetry::counter("millrace_segmentstore_read_bytes_total", "Bytes served to readers", read_from("log"))},
      read_bytes_storage{telemetry::counter("millrace_segmentstore_read_bytes_total", "Bytes served to readers",
                                            read_from("storage"))},
      segments{telemetry::gauge("millrace_segmentstore_segments_count", "Number of segments", of_container(id))},
      full{telemetry::gauge("millrace_segmentstore_container_full_state",
                            "1 while appends are refused because the disk is full", of_container(id))},
      tiered_bytes{telemetry::counter("millrace_segmentstore_tiered_bytes_total",
                                      "Bytes of events moved to long-term storage", of_container(id))},
      tiering_failures{telemetry::counter("millrace_segmentstore_tiering_failures_total",
                                          "Failed attempts to move data or a snapshot to long-term storage",
                                          of_container(id))},
      untiered_bytes{telemetry::gauge("millrace_segmentstore_untiered_bytes",
                                      "Log bytes waiting to be moved to long-term storage", of_container(id))},
      storage_live_bytes{telemetry::gauge("millrace_segmentstore_storage_live_bytes",
                                          "Bytes of events in long-term storage that can be read", of_container(id))},
      storage_dead_bytes{telemetry::gauge("millrace_segmentstore_storage_dead_bytes",
                                          "Bytes of deleted, truncated or rewritten events still in long-term storage",
                                          of_container(id))},
      storage_stored_bytes{telemetry::gauge(
          "millrace_segmentstore_storage_stored_bytes",
          "Space that the live and the dead bytes take in long-term storage after compression", of_container(id))},
      compacted_bytes{telemetry::counter("millrace_segmentstore_compacted_bytes_total",
                                         "Bytes of events that compaction has rewritten", of_container(id))},
      compaction_failures{telemetry::counter("millrace_segmentstore_compaction_failures_total",
                                             "Failed steps of compaction, and objects that it could not read",
                                             of_container(id))},
      scrubbed_bytes{telemetry::counter("millrace_segmentstore_scrubbed_bytes_total",
                                        "Bytes of events in long-term storage that the scrub has found intact")},
      damaged_objects{telemetry::gauge("millrace_segmentstore_damaged_objects_count",
                                       "Objects in long-term storage that are known to be damaged or missing",
                                       of_container(id))} {}

}  // namespace millrace::container
