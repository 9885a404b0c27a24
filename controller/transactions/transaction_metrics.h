// SPDX-License-Identifier: Apache-2.0
//
// The controller's metrics for transactions.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::controller::transactions {

struct TransactionMetrics {
    telemetry::Counter& created =
        telemetry::counter("millrace_controller_transactions_created_total", "Transactions created");
    telemetry::Counter& committed = telemetry::counter("millrace_controller_transactions_committed_total",
                                                       "Transactions whose events have joined their stream");
    telemetry::Counter& aborted = telemetry::counter("millrace_controller_transactions_aborted_total",
                                                     "Transactions aborted by a client, an expired lease or a seal");
    telemetry::Counter& expired =
        telemetry::counter("millrace_controller_transactions_expired_total", "Transactions whose lease expired");
    telemetry::Counter& rolls =
        telemetry::counter("millrace_controller_transactions_rolls_total",
                           "Times that a stream returned to earlier key ranges for a commit; each takes two epochs");
    telemetry::Counter& failures = telemetry::counter("millrace_controller_transactions_failures_total",
                                                      "Failed attempts to finish commits or aborts; each is retried");
    telemetry::Gauge& open = telemetry::gauge("millrace_controller_transactions_open_count", "Open transactions");
    telemetry::Gauge& committing = telemetry::gauge("millrace_controller_transactions_committing_count",
                                                    "Accepted commits whose events are not all readable yet");
};

}  // namespace millrace::controller::transactions
