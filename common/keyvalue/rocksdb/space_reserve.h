// SPDX-License-Identifier: Apache-2.0
//
// Emergency disk space for a database: a preallocated file whose blocks no other program can take
// (docs/formats/reserve.md). The file shrinks when a write finds no space, and regrows as soon as the database removes
// files.
// Thread rule: any thread; everything here blocks.
#pragma once

#include <rocksdb/file_system.h>

#include <cstdint>
#include <memory>
#include <string>

#include "common/base/mutex.h"

namespace millrace::keyvalue {

class SpaceReserve {
public:
    // `bytes` is the full size. 0 disables the reserve and creates no file.
    SpaceReserve(std::shared_ptr<rocksdb::FileSystem> files, std::string path, std::uint64_t bytes)
        : files_{std::move(files)}, path_{std::move(path)}, bytes_{bytes} {}

    // Refills the reserve as far as free space allows. Returns false if the disk reports free space but grants none,
    // for example because of a quota.
    bool fill();
    // Releases up to `bytes` to the file system, keeping at least `floor`. Returns false if nothing was left to
    // release.
    bool give(std::uint64_t bytes, std::uint64_t floor = 0);

    std::uint64_t bytes() const { return bytes_; }
    std::uint64_t held() const;

private:
    bool open() MR_REQUIRES(mutex_);
    bool grow(std::uint64_t bytes) MR_REQUIRES(mutex_);

    const std::shared_ptr<rocksdb::FileSystem> files_;
    const std::string path_;
    const std::uint64_t bytes_;
    mutable Mutex mutex_;
    std::unique_ptr<rocksdb::FSWritableFile> file_ MR_GUARDED_BY(mutex_);
    std::uint64_t held_ MR_GUARDED_BY(mutex_) = 0;
    std::uint64_t most_ MR_GUARDED_BY(mutex_) = 0;  // see reserve_share()
};

// Wraps `files` so that each write allocates its blocks first, from the reserve if necessary. A full disk then never
// leaves a partial write. Compactions can wait, so they may use only half of the reserve.
std::shared_ptr<rocksdb::FileSystem> make_reserving_file_system(std::shared_ptr<rocksdb::FileSystem> files,
                                                                std::shared_ptr<SpaceReserve> reserve);

}  // namespace millrace::keyvalue
