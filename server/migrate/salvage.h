// SPDX-License-Identifier: Apache-2.0
//
// Rebuilds a container from long-term storage alone (docs/internals/decisions/recovery.md). Thread rule: one executor.
// Lifetime: all references outlive the call.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "controller/backup/reconcile.h"
#include "server/migrate/container_image.h"

namespace millrace::migrate {

struct SalvagedContainer {
    ContainerImage image;
    std::optional<storage::ObjectName> snapshot;  // empty: none is intact
    std::int64_t complete_ms = 0;                 // all data stored before this wall time is present; 0: unknown
    std::int64_t lost_bytes = 0;                  // bytes that the snapshot lists but the storage lacks
    controller::backup::SegmentStates states;     // the states of the image's segments
    std::vector<controller::backup::Finding> findings;
};

struct SalvageOptions {
    Generation generation = 0;  // later generations come from unfinished recoveries
    bool verify = false;        // read all objects, and treat a damaged one as missing
};

// Starts from the newest intact snapshot, and cuts each segment down to the bytes that the storage has.
// Errors: kUnsupported, those of the storage.
Task<Result<SalvagedContainer>> salvage(storage::ObjectStorage& storage, ContainerId id,
                                        const std::vector<storage::ObjectName>& listed, SalvageOptions options);

// Pure. The second half of salvage(). `missing`: objects that the snapshot refers to, and that cannot be read.
void cut_to_storage(ContainerId id, container::Snapshot snapshot, const std::set<container::ObjectId>& missing,
                    SalvagedContainer& into);

// Pure. Makes the image have exactly the segments `states`, which are those of its container after reconcile().
void apply_states(const controller::backup::SegmentStates& states, std::int64_t now_ms, ContainerImage& image);

}  // namespace millrace::migrate
