// SPDX-License-Identifier: Apache-2.0
//
// Fills a new long-term storage from a backup, and makes a server or cluster of it (docs/operate/backup.md).
// Thread rule: one executor. Lifetime: the session outlives the call.
#pragma once

#include "server/recovery/backup_manifest.h"
#include "server/recovery/moment.h"

namespace millrace::recovery {

struct RestoreRequest {
    std::string backups;       // the place
    std::uint64_t number = 0;  // 0: the newest
    bool allows_damage = false;
    std::string storage;
    std::string data_directory;  // of a new server, unless there is a session
    std::string zookeeper;       // the session's address and path
    // The moment is null if the backup has none, or is damaged.
    std::function<Task<Result<void>>(const SavedMoment*)> recover;
    CopyProgress progress;
};

// Reads the whole backup, and changes nothing. kCorrupt names the first damage. With a storage in the request, it
// also refuses the targets as restore_backup() does.
Task<Result<Manifest>> verify_backup(Runtime runtime, metadata::MetadataStore* session, RestoreRequest request);

// Only reads the backup. A call that fails or is killed can be repeated.
// kFailedPrecondition: a target is not empty. kCorrupt: the backup is damaged.
Task<Result<void>> restore_backup(Runtime runtime, metadata::MetadataStore* session, RestoreRequest request);

}  // namespace millrace::recovery
