// SPDX-License-Identifier: Apache-2.0
//
// Backs up the long-term storage of a running server or cluster (docs/operate/backup.md). Thread rule: one executor.
// Lifetime: the storage outlives the call.
#pragma once

#include <set>

#include "server/recovery/backup_manifest.h"
#include "server/recovery/moment.h"

namespace millrace::recovery {

struct BackupRequest {
    std::string backups;        // the place
    std::size_t keep = 0;       // removes all but this many backups and the newest complete one; 0 keeps all
    bool has_users = false;     // the restored servers then need the setting `security`
    bool verifies_all = false;  // reads all earlier copies that the backup uses, and not only a share
    // kCorrupt and kFailedPrecondition name damage that the flush has met, and kTimedOut what it could not finish.
    std::function<Task<Result<void>>()> flush;
    ControllerCall call;
    CopyProgress progress;
};

struct BackupResult {
    Manifest manifest;
    std::uint64_t copied_bytes = 0;
    std::size_t removed_backups = 0;
    std::size_t repaired = 0;      // damaged files of the place that the run has replaced
    std::set<std::string> damage;  // sentences; the run has saved all that it could
};

// Only reads `source`. A call that fails or is killed leaves the earlier backups intact, and the next one uses its
// objects. Errors: kFailedPrecondition, kInUse, kNoSpace, those of the flush and the storages.
Task<Result<BackupResult>> back_up(Runtime runtime, storage::LongTermStorage& source, BackupRequest request);

}  // namespace millrace::recovery
