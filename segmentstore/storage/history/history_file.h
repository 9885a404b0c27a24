// SPDX-License-Identifier: Apache-2.0
//
// Keeps a standalone server's history record in the file <directory>/storage-history.
#pragma once

#include <memory>
#include <string>

#include "common/runtime/disk.h"
#include "segmentstore/storage/history/history_record.h"

namespace millrace::storage {

// The caller holds the lock of `directory`. The disk outlives the keeper.
std::unique_ptr<HistoryKeeper> keep_history_in_file(Disk& disk, std::string directory);

}  // namespace millrace::storage
