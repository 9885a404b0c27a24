// SPDX-License-Identifier: Apache-2.0
//
// Notices that a data directory comes from a backup (docs/operate/backup.md#what-readers-and-writers-notice). The
// server keeps an empty file whose name has the file's own creation time, which a copy does not share.
// An operator reports any other restore with the file `restored`. Thread rule: one executor.
#pragma once

#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::server {

class RestoreWatch {
public:
    RestoreWatch(Runtime runtime, std::string directory) : runtime_{runtime}, directory_{std::move(directory)} {}

    // Changes nothing. Errors: those of Disk.
    Task<Result<bool>> is_restored();
    // Forgets the restore once all containers have committed their gaps. Otherwise the next start leaves more gaps.
    Task<void> note_start(segmentstore::SegmentStore& store, std::uint32_t containers);
    // REQUIRES: the store is closed.
    Task<void> note_stop();

private:
    std::string name_by_birth(const std::string& file) const;
    // A new name makes a tool that restores only changed files create the old one again.
    Task<void> renew_origin();

    const Runtime runtime_;
    const std::string directory_;
    std::vector<std::string> origins_;  // the files that were made here
    std::vector<std::string> signs_;    // the files that show a restore
};

}  // namespace millrace::server
