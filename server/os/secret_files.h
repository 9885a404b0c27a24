// SPDX-License-Identifier: Apache-2.0
//
// Creates and checks files that hold secrets. The runtime's Disk knows no modes, so this uses the kernel directly.
// Every function blocks. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "server/os/files.h"

namespace millrace::server::secrets {

enum class Readers : std::uint8_t { kOwner, kEverybody };

inline std::string path_in(const std::string& directory, std::string_view name) {
    return directory + (directory.ends_with('/') ? "" : "/") + std::string{name};
}

// Also true for a broken symbolic link, and for a path that cannot be examined, so that nothing replaces either.
bool exists(const std::string& path);

// Creates the directory with mode 0700 unless it exists, and any missing parents with the usual mode.
Result<void> make_private_directory(const std::string& directory);
// Takes all permissions of other accounts from the entry, if it exists and this account owns it.
void close_to_others(const std::string& path);
// Adds those permissions to the process's umask, for the files that libraries create.
void close_new_files_to_others();
// Waits for other processes that write to the directory. Closing the descriptor releases the lock.
Result<Descriptor> lock(const std::string& directory);

// After a crash the file is complete or absent. kAlreadyExists: the name is taken. REQUIRES: lock().
Result<void> create(const std::string& directory, std::string_view name, std::string_view contents,
                    Readers readers = Readers::kOwner);
// The two steps of create(): stage() makes the contents durable under a hidden name, and publish() renames them.
Result<void> stage(const std::string& directory, std::string_view name, std::string_view contents, Readers readers);
Result<void> publish(const std::string& directory, std::string_view name);

// Returns whether every user of the machine can read the file. kPermissionDenied: every user can change or replace it.
// The file's group counts as trusted, because Kubernetes and Debian's ssl-cert grant access that way.
Result<bool> is_exposed(const std::string& path);

// Returns the file's first line, without a byte-order mark. kInvalidArgument: the line is empty.
Result<std::string> read_password(const std::string& path);

}  // namespace millrace::server::secrets
