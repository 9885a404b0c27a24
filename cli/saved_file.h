// SPDX-License-Identifier: Apache-2.0
//
// A small file that a command writes again and again: the position of a reader.
// Thread rule: one thread.
#pragma once

#include <string>
#include <string_view>

#include "cli/machine.h"
#include "common/base/result.h"

namespace millrace::cli {

class SavedFile {
public:
    // Finds out whether save() will be able to write, and leaves the contents alone. A symbolic link stands for what it
    // leads to. What is no ordinary file (a pipe, /dev/stderr, /dev/null) is opened now and takes one line after the
    // other.
    static Result<SavedFile> open(const std::string& path);

    // Replaces the file by a new one with the same owner and rights, in one step: a crash leaves the old or the new
    // contents. Where that cannot be (the file is a mount point, its directory is read-only or somebody else's, it has
    // other names, or the disk is full) the bytes in the file are overwritten, and synced.
    Result<void> save(std::string_view contents);

private:
    SavedFile() = default;

    Result<void> replace(std::string_view contents) const;
    Result<void> overwrite(std::string_view contents) const;

    std::string given_;   // for messages
    std::string target_;  // behind all links; empty for what is no ordinary file
    Descriptor opened_;   // that
};

}  // namespace millrace::cli
