// SPDX-License-Identifier: Apache-2.0
//
// A RocksDB file system that simulates power loss. A real directory plays the page cache, and the disk tracks which
// bytes and directory entries were synced. A crash then alters the real files: unsynced pages survive or become zeros,
// and the unsynced tail is cut at a random point. Each directory keeps a prefix of its unsynced creations, renames and
// removals.
// Thread rule: any thread.
#pragma once

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <string>
#include <vector>

#include "common/runtime/random.h"

namespace millrace::keyvalue {

// Must outlive the file systems that use it.
class FaultDisk {
public:
    enum class Fault : std::uint8_t { kIo, kNoSpace };

    // `graveyard` is a directory on the same file system. It holds removed files that a crash may bring back.
    FaultDisk(std::uint64_t seed, std::string graveyard) : random_{seed}, graveyard_{std::move(graveyard)} {}

    // Fails the n-th mutating call from now (1: the next), and all later ones if `for_good`.
    void fail_in(std::uint64_t calls, Fault fault, bool for_good = false);
    // Makes the n-th mutating call from now the last one. It may take effect partly.
    void die_in(std::uint64_t calls);
    // Blocks calls that create or write files with this suffix until release(). An empty suffix blocks nothing.
    void hold(std::string name_ends_with);
    void release();

    // Lets the files under `directory` grow by only `free_bytes` more. Space freed there becomes available again.
    void limit(std::string directory, std::uint64_t free_bytes);
    void lift_limit() { limit({}, 0); }
    // Like limit(), but as a quota: the file system still reports free space, and calls fail with a quota error.
    void limit_by_quota(std::string directory, std::uint64_t free_bytes);

    // Cuts the power: disables all existing file systems on this disk, then loses unsynced changes.
    void crash();
    std::uint64_t changes() const;

private:
    friend class FaultFileSystem;
    friend class FaultWritableFile;
    friend class FaultDirectory;

    struct Tracked {
        std::uint64_t written = 0;
        std::uint64_t synced = 0;
    };
    struct NameChange {
        enum class Kind : std::uint8_t { kMade, kMadeDirectory, kRenamed, kRemoved } kind;
        std::string path;    // the current path, or the last one of a removed file
        std::string before;  // the old path of a renamed file
        std::string kept;    // the graveyard path of the removed or replaced file; may be empty
    };

    // Holds off crash() during its lifetime. Waits for release() first.
    class Call {
    public:
        Call(FaultDisk& disk, std::uint64_t generation, const std::string& path);

    private:
        std::shared_lock<std::shared_mutex> in_progress_;
    };

    // Accounts for one mutating call, inside a Call. Returns the error to inject, or OK to proceed.
    rocksdb::IOStatus change(std::uint64_t generation, const std::string& path, bool* partly = nullptr);
    // Like change(), but for space: checks whether this file may allocate blocks up to `end`.
    rocksdb::IOStatus room_for(const std::string& path, std::uint64_t end) const;
    // Returns nothing if there is no limit.
    std::optional<std::uint64_t> free_bytes() const;
    bool dead(std::uint64_t generation) const;
    std::string bury(const std::string& path);
    void note(NameChange change);
    void lose_bytes(const std::string& path, const Tracked& file);
    void undo(const NameChange& change);

    std::shared_mutex calls_;  // lock before mutex_
    mutable std::mutex mutex_;
    std::condition_variable released_;
    SeededRandom random_;
    const std::string graveyard_;
    std::uint64_t generation_ = 0;
    std::uint64_t changes_ = 0;
    std::uint64_t fail_at_ = 0;
    std::uint64_t die_at_ = 0;
    bool fail_for_good_ = false;
    Fault fault_ = Fault::kIo;
    std::string held_;
    std::string limited_;  // the directory under the space limit; empty if there is none
    std::uint64_t capacity_ = 0;
    bool by_quota_ = false;
    std::uint64_t buried_ = 0;
    std::map<std::string, Tracked> files_;
    std::map<std::string, std::vector<NameChange>> names_;  // unsynced changes, by directory
};

// Returns a view of the disk for one process. It works until the next crash().
std::shared_ptr<rocksdb::FileSystem> make_fault_file_system(FaultDisk& disk);

}  // namespace millrace::keyvalue
