// SPDX-License-Identifier: Apache-2.0
//
// Keeps the time of the last good backup in the metadata, and shows its age in a metric.
// Thread rule: one executor. Lifetime: all calls have ended before destruction.
#pragma once

#include "common/metadata/settled_store.h"
#include "common/runtime/signal.h"
#include "common/telemetry/metrics.h"

namespace millrace::controller {

class BackupAge {
public:
    BackupAge(metadata::MetadataStore& store, Clock& clock) : store_{store, clock}, clock_{clock} {}

    // Changes nothing if the ticket is older than the last note.
    Task<Result<void>> note(std::int64_t taken_ms, std::uint64_t ticket);
    // Updates the metric every minute, until stop().
    Task<void> run();
    void stop();

    static telemetry::Gauge& gauge();

private:
    Task<void> show();

    metadata::SettledStore store_;
    Clock& clock_;
    bool stopped_ = false;
    Signal stopping_;
};

}  // namespace millrace::controller
