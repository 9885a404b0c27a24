// SPDX-License-Identifier: Apache-2.0
//
// A small file that a command rewrites repeatedly, to save a reader's position. Thread rule: one thread.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"
#include "server/os/files.h"

namespace millrace::cli {

class SavedFile {
public:
    // Checks that save() will be able to write, and leaves the contents alone. It follows symbolic links. It opens a
    // pipe or a device (/dev/stderr, /dev/null) now, and each save() then appends a line.
    static Result<SavedFile> open(const std::string& path);

    // Replaces the file atomically and keeps its owner and permissions: a crash leaves the old or the new contents. It
    // overwrites and syncs the file in place instead if the file is a mount point or has hard links, if its directory
    // is read-only or belongs to another user, or if the disk is full.
    Result<void> save(std::string_view contents);

private:
    SavedFile() = default;

    Result<void> replace(std::string_view contents) const;
    Result<void> overwrite(std::string_view contents) const;

    std::string given_;   // the path as the user gave it, for messages
    std::string target_;  // the path with links resolved; empty for a pipe or device
    Descriptor opened_;   // the pipe or device
};

}  // namespace millrace::cli
