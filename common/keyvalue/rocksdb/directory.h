// SPDX-License-Identifier: Apache-2.0
//
// A store's directory (docs/formats/metadata-store.md#the-key-value-store). It holds the owner's LOCK and PID files,
// `db` with RocksDB's files, and `restoring` during a restore. All I/O goes through RocksDB's file system interface, so
// that tests can inject failures. Thread rule: every call blocks; use one thread of the blocking pool at a time.
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace millrace::keyvalue {

class Directory {
public:
    // Locks the directory, creating it and its parents if needed. kInUse names the process that holds the lock.
    // kNotFound: `must_exist` is set and there is no store.
    static Result<std::unique_ptr<Directory>> take(std::shared_ptr<rocksdb::FileSystem> files, std::string path,
                                                   bool must_exist);
    // Opens the directory for reading, without locking it. kNotFound: there is no store.
    static Result<std::unique_ptr<Directory>> look(std::shared_ptr<rocksdb::FileSystem> files, std::string path);
    Directory(const Directory&) = delete;
    Directory& operator=(const Directory&) = delete;
    ~Directory();

    const std::string& path() const { return path_; }
    std::string db_path() const { return path_ + "/db"; }
    std::string restoring_path() const { return path_ + "/restoring"; }
    rocksdb::FileSystem& files() { return *files_; }

    Result<bool> has_store();
    // Removes the remains of an unfinished restore.
    Result<void> remove_restoring();
    // Removes a database whose creation did not finish. REQUIRES: !has_store().
    Result<void> remove_unmade_store();
    // Removes the store, its auxiliary files and the directory, and releases the lock.
    Result<void> destroy();
    // Whether the directory's file system supports direct I/O.
    bool grants_direct_io();

    Result<void> sync(const std::string& directory);

private:
    Directory(std::shared_ptr<rocksdb::FileSystem> files, std::string path, rocksdb::FileLock* lock)
        : files_{std::move(files)}, path_{std::move(path)}, lock_{lock} {}

    Result<void> remove_files(const std::string& directory, const std::string& first);
    void unlock();

    const std::shared_ptr<rocksdb::FileSystem> files_;
    const std::string path_;
    rocksdb::FileLock* lock_;
};

// Reads `length` bytes from `offset`, or fewer at the end of the file.
Result<ByteBuffer> read_piece(rocksdb::FileSystem& files, const std::string& path, std::uint64_t offset,
                              std::size_t length);

}  // namespace millrace::keyvalue
