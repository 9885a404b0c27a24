// SPDX-License-Identifier: Apache-2.0
//
// Space that a database has when the disk has none: a file beside it that holds real blocks (docs/formats/reserve.md).
// No other program can take them. When a write finds no space, the file gives some back at that very moment; when files
// are removed, it takes back what it gave before anybody else asks for space.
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
    // Of `bytes` when it is whole. 0: there is none, and nothing is made.
    SpaceReserve(std::shared_ptr<rocksdb::FileSystem> files, std::string path, std::uint64_t bytes)
        : files_{std::move(files)}, path_{std::move(path)}, bytes_{bytes} {}

    // Takes what is missing, or as much of it as the disk has. False: the disk gives nothing of what it says is free,
    // as when the quota of this process is used up.
    bool fill();
    // Gives so much back to the file system, or what is left above `floor`. False: there was nothing to give.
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

// `files` for one database: each write has its blocks before it begins, from the reserve when the disk has none, so
// that a full disk never leaves half a write behind. Compactions, which can wait, leave half of the reserve alone.
std::shared_ptr<rocksdb::FileSystem> make_reserving_file_system(std::shared_ptr<rocksdb::FileSystem> files,
                                                                std::shared_ptr<SpaceReserve> reserve);

}  // namespace millrace::keyvalue
