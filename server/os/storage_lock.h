// SPDX-License-Identifier: Apache-2.0
//
// Prevents two servers on one machine from using the same long-term storage. A copy of a data directory refers to the
// storage of the original, and a server on it would delete objects that the original still needs.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace millrace {

// Records `data_directory` as the storage's user in the file OWNER (docs/formats/storage-directory.md). Fails with
// kInUse if a server is running on another directory that used the storage last. Keeps no file open, so that a broken
// file system can be unmounted. Ignores a missing or inaccessible storage, but blocks while the file system hangs.
Result<void> claim_storage(const std::string& storage, const std::string& data_directory);

// Whether a server holds the lock of a data directory. It changes nothing there.
bool is_served(const std::string& data_directory);

// Whether `storage` is an ordinary subdirectory of `data_directory`, or does not exist yet. Every copy of the data
// directory then has its own. A link or a mount point may lead all copies to the same storage.
bool lies_inside(const std::string& storage, const std::string& data_directory);

// Whether a server's journal is, or will be, on the file system of the directory `storage`. It blocks.
bool journal_shares_disk(const std::string& data_directory, const std::string& storage);

// Identifies the pair of a locked data directory and a storage's place during the boot `boot`; 0 if that is unknown.
std::uint64_t history_place(const std::string& data_directory, const std::string& storage, const std::string& boot);

// Names a data directory and this machine, for people.
std::string describe_directory(const std::string& data_directory);

}  // namespace millrace
