// SPDX-License-Identifier: Apache-2.0
//
// The bookie's metrics. Its journal counts entries, bytes and syncs (journal_metrics.h).
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::bookie {

struct BookieMetrics {
    telemetry::Gauge& ledgers = telemetry::gauge("millrace_bookie_ledgers_count", "Ledgers that this bookie holds");
    telemetry::Gauge& damaged_ledgers =
        telemetry::gauge("millrace_bookie_damaged_ledgers_count", "Ledgers of which this bookie may have lost entries");
    telemetry::Gauge& used_bytes =
        telemetry::gauge("millrace_bookie_used_bytes", "Size of the bookie's journal files that hold data");
    telemetry::Gauge& free_bytes =
        telemetry::gauge("millrace_bookie_free_bytes", "Space left for entries, under the quota and on the disk");
    telemetry::Gauge& connections =
        telemetry::gauge("millrace_bookie_connections_count", "Open connections to the ledger port");
    telemetry::Counter& refused_adds =
        telemetry::counter("millrace_bookie_no_space_total", "Adds that the bookie refused for lack of space");
    telemetry::Counter& fences = telemetry::counter("millrace_bookie_fences_total", "Ledgers fenced on this bookie");
    telemetry::Counter& slow_syncs =
        telemetry::counter("millrace_bookie_slow_syncs_total", "Syncs of the bookie's journal that took over 250 ms");
    telemetry::Counter& moved_bytes = telemetry::counter(
        "millrace_bookie_compacted_bytes_total", "Bytes of entries copied forward to free nearly empty journal files");
    telemetry::Counter& scrubbed_bytes =
        telemetry::counter("millrace_bookie_scrubbed_bytes_total", "Bytes of entries read to look for damage");
};

}  // namespace millrace::bookie
