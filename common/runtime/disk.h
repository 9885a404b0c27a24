// SPDX-License-Identifier: Apache-2.0
//
// The only interface to files. Data is durable after a successful sync() of the file. Directory changes (create,
// rename, remove) are durable after sync_directory(). A crash may keep all, part (in units of kDirectAlignment) or none
// of an unsynced write, regardless of the order of the writes. The same holds for unsynced directory changes.
// After a write or sync fails, do not trust any data in that file to become durable. The owner must stop and recover,
// not retry the sync.
// Errors: kNotFound, kAlreadyExists, kNoSpace, kPermissionDenied, kIo; the detail names the path
// (and offset). Lifetime: memory handed to a call stays valid until the call completes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/aligned_buffer.h"
#include "common/runtime/task.h"

namespace millrace {

enum class OpenMode : std::uint8_t {
    kReadOnly,
    kReadWrite,
    kCreate,     // read-write; created when absent
    kCreateNew,  // read-write; kAlreadyExists when present
};

struct OpenOptions {
    OpenMode mode = OpenMode::kReadOnly;
    // Bypasses the page cache. Offsets, lengths and addresses must then be multiples of kDirectAlignment. If the file
    // system refuses direct I/O, open() falls back to buffered I/O: see File::direct().
    bool direct = false;
};

class File {
public:
    virtual ~File() = default;  // closes the file

    // Reads into `into` from `offset`. Returns fewer bytes than requested only at the end of the file.
    virtual Task<Result<std::size_t>> read_at(std::uint64_t offset, MutableByteView into) = 0;
    // Writes all of `bytes`, extending the file as needed.
    virtual Task<Result<void>> write_at(std::uint64_t offset, ByteView bytes) = 0;
    // fdatasync: all completed writes, and the size, are durable.
    virtual Task<Result<void>> sync() = 0;
    // write_at, then sync, as one step.
    virtual Task<Result<void>> write_and_sync(std::uint64_t offset, ByteView bytes) = 0;
    // Fills the file with exactly `length` zero bytes and syncs it. The zeros are written, not just allocated, so later
    // overwrites need no metadata update and cannot fail on a full disk.
    virtual Task<Result<void>> zero_fill(std::uint64_t length) = 0;
    virtual Task<Result<void>> truncate(std::uint64_t length) = 0;
    // Makes the file `length` bytes long and reserves disk blocks for all of it, including holes. New bytes read as
    // zeros. Does not sync. After kNoSpace, the length is unchanged.
    virtual Task<Result<void>> allocate(std::uint64_t length) = 0;
    virtual Task<Result<std::uint64_t>> size() = 0;

    // Whether direct I/O was requested and is in use.
    virtual bool direct() const = 0;
    virtual const std::string& path() const = 0;
};

struct DiskSpace {
    std::uint64_t free = 0;  // bytes available to this process
    std::uint64_t total = 0;
};

// Holds the lock until the object is destroyed or the process exits, even by a crash.
class DirectoryLock {
public:
    virtual ~DirectoryLock() = default;
};

class Disk {
public:
    virtual ~Disk() = default;

    virtual Task<Result<std::unique_ptr<File>>> open(std::string path, OpenOptions options) = 0;
    // Names (not paths) in a directory, sorted.
    virtual Task<Result<std::vector<std::string>>> list(std::string directory) = 0;
    // Also creates missing parents. On return, each new directory entry is durable.
    virtual Task<Result<void>> create_directories(std::string path) = 0;
    virtual Task<Result<void>> rename(std::string from, std::string to) = 0;
    virtual Task<Result<void>> remove(std::string path) = 0;
    virtual Task<Result<void>> sync_directory(std::string path) = 0;
    // Writes `path` + `suffix` and renames it, so a crash leaves the old or the new file. REQUIRES: `path` has a '/'.
    Task<Result<void>> replace_file(std::string path, std::string suffix, ByteBuffer contents) {
        const std::string unfinished = path + suffix;
        MR_CO_TRY(auto file, co_await open(unfinished, {.mode = OpenMode::kCreate}));
        MR_CO_TRY_VOID(co_await file->truncate(0));
        MR_CO_TRY_VOID(co_await file->write_and_sync(0, contents.view()));
        file.reset();
        MR_CO_TRY_VOID(co_await rename(unfinished, path));
        co_return co_await sync_directory(path.substr(0, path.rfind('/')));
    }
    // Returns the free and total space of the file system that holds `path`.
    virtual Task<Result<DiskSpace>> space(std::string path) = 0;
    Task<Result<std::uint64_t>> free_bytes(std::string path) {
        MR_CO_TRY(const DiskSpace found, co_await space(std::move(path)));
        co_return found.free;
    }
    // Takes <directory>/LOCK and writes this process's pid into it. kInUse names the holder's pid.
    virtual Task<Result<std::unique_ptr<DirectoryLock>>> lock_directory(std::string directory) = 0;
};

}  // namespace millrace
