// SPDX-License-Identifier: Apache-2.0
//
// Rebuilds a container from long-term storage and its old log (docs/internals/decisions/recovery.md). Thread rule: one
// executor. Lifetime: all references outlive the call.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "controller/backup/reconcile.h"
#include "server/recovery/container_image.h"
#include "server/recovery/old_log.h"
#include "server/recovery/topic_salvage.h"
#include "server/recovery/transaction_ends.h"

namespace millrace::recovery {

struct SalvagedContainer {
    ContainerImage image;
    std::optional<storage::ObjectName> snapshot;  // empty: none is intact
    std::int64_t complete_ms = 0;                 // all data stored before this wall time is present; 0: unknown
    std::int64_t lost_bytes = 0;                  // bytes that the snapshot lists but the storage lacks
    controller::backup::SegmentStates states;     // the states of the image's segments
    std::vector<controller::backup::Finding> findings;
    controller::backup::LogCoverage coverage = controller::backup::LogCoverage::kNone;
    Commits commits;
    DecidedCommits decided;                 // by this container's coordinator of Kafka's transactions
    bool awaits_decisions = false;          // its open transactions have all their batches, so they may still commit
    std::set<container::SegmentKey> uncut;  // these segments keep their extents in missing and damaged objects
    bool has_bad_snapshot = false;          // even if its copy is intact
    bool lacks_old_data = false;            // tables or cleaned records are lost, although they were tiered once

    // These fields are for sort_leftovers().
    Generation generation = 0;
    bool is_damaged = false;                // a needed object is missing or damaged
    container::Lsn known_through;           // the recovery has seen the creation of all segments up to this key
    std::set<container::ObjectId> planned;  // objects that the snapshot has planned, but does not use
    std::set<container::ObjectId> spared;   // objects that the snapshot uses for bytes that the image has dropped
};

struct SalvageOptions {
    Generation generation = 0;  // later generations come from unfinished recoveries
    bool verify = false;        // read all objects
    OldLog* log = nullptr;      // null: use the storage alone
    bool cuts_all = false;      // cut every damaged segment to its longest run, and not only those that need it
    std::int64_t now_ms = 0;    // see offset_behind_gap()
};

// Uses `generation` of `into`, and notes the snapshot's name and any damage there. kNotFound: `listed` is out of date.
Task<Result<std::optional<container::Snapshot>>> read_newest_snapshot(storage::ObjectStorage& storage,
                                                                      const std::vector<storage::ObjectName>& listed,
                                                                      SalvagedContainer& into);

// Starts from the newest intact snapshot, replays the log, and cuts off the bytes that were never tiered.
// finish_transactions() and OldLog::store_bytes() must complete the image before it is stored.
// Errors: kUnsupported, those of the storage.
Task<Result<SalvagedContainer>> salvage(storage::ObjectStorage& storage, ContainerId id,
                                        const std::vector<storage::ObjectName>& listed, SalvageOptions options);

// The results of find_event_ends().
using EventEnds = std::map<container::SegmentKey, std::vector<std::int64_t>>;

// Pure. The second half of salvage(). `missing`: objects that the snapshot refers to, and that cannot be read.
// `kept` has what remains of the segments in the image's topics.
void cut_to_storage(ContainerId id, container::Snapshot snapshot, const std::set<container::ObjectId>& missing,
                    SalvagedContainer& into, const EventEnds& event_ends = {}, const KeptFrames& kept = {});

// Commits or aborts the open Kafka transactions that salvage() has left. `decided` is from all containers. Call this
// before finish_commits().
Task<Result<void>> finish_transactions(storage::ObjectStorage& storage, ContainerId id, const DecidedCommits& decided,
                                       SalvagedContainer& salvaged);

// Pure. Merges the segments that remain of transactions whose commit had begun in any container.
void finish_commits(const Commits& commits, SalvagedContainer& salvaged);

// Pure. Makes the image have exactly the segments `states`, which are those of its container after reconcile().
void apply_states(const controller::backup::SegmentStates& states, std::int64_t now_ms, ContainerImage& image);

}  // namespace millrace::recovery
