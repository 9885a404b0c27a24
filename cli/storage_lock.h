// SPDX-License-Identifier: Apache-2.0
//
// Keeps two servers of a machine off one long-term storage. A copy of a data directory refers to the storage of the
// original, and a server on it would delete objects that the original still needs.
#pragma once

#include <string>

#include "common/base/result.h"

namespace millrace::cli {

// Refuses (kInUse) when a server runs on another data directory that used this storage last; then notes
// `data_directory` as its user, in the file OWNER (docs/formats/storage-directory.md). No file stays open, so that a
// broken file system can be unmounted. A storage that is not there, or cannot be read or written, is no error here.
// Blocks while the file system hangs.
Result<void> claim_storage(const std::string& storage, const std::string& data_directory);

}  // namespace millrace::cli
