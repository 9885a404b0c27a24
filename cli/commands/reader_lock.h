// SPDX-License-Identifier: Apache-2.0
//
// Keeps servers out of a data directory while a command reads it, where possible, and detects a running server. A
// server locks DIRECTORY/LOCK exclusively (common/runtime/disk.h). Commands take a shared lock, which needs only read
// access and works on a read-only mount.
// Thread rule: one thread at a time.
#pragma once

#include <string>

#include "server/os/files.h"

namespace millrace::cli {

class ReaderLock {
public:
    // Blocks on file I/O, so do not call it on a shard.
    static ReaderLock take(const std::string& directory);
    ReaderLock(ReaderLock&&) noexcept = default;
    ReaderLock& operator=(ReaderLock&&) = delete;
    ~ReaderLock();

    // No server runs, and none can start while this object lives.
    bool held() const { return held_; }
    // The running server, such as "process 123". Empty if none was detected.
    const std::string& server() const { return server_; }
    // Why locking failed although no server was detected.
    const std::string& trouble() const { return trouble_; }

private:
    ReaderLock() = default;

    Descriptor file_;
    bool held_ = false;
    bool named_ = false;  // the file contains this process's id
    std::string server_;
    std::string trouble_;
};

}  // namespace millrace::cli
