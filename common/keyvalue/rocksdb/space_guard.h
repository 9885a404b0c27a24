// SPDX-License-Identifier: Apache-2.0
//
// Protects a database from a full disk. It refuses ordinary writes before space runs out. Writes that free space and
// background work continue, from the reserve if necessary. It flushes early, because only a flush frees the log's
// space, and allows a compaction only if the output fits.
// Thread rule: any thread; every call except lack() blocks.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/sst_file_manager.h>

#include <atomic>
#include <memory>
#include <string>

#include "common/base/purpose.h"
#include "common/base/result.h"
#include "common/keyvalue/keyvalue.h"
#include "common/keyvalue/rocksdb/space_reserve.h"

namespace millrace::keyvalue {

class SpaceGuard {
public:
    // Pass the same `files` and `options` as to the database.
    SpaceGuard(std::shared_ptr<rocksdb::FileSystem> files, const StoreOptions& options);

    // Adjusts the database's options before it opens. The guard must outlive the database.
    void prepare(rocksdb::Options& options);

    // Admits a write of `bytes`, or fails with kNoSpace.
    Result<void> admit(rocksdb::DB& database, Purpose purpose, std::size_t bytes);
    void wrote(rocksdb::DB& database, std::size_t bytes);
    // See Store::check_free_space().
    void look();
    std::string lack() const;

private:
    bool is_short() const { return free_ < keep_free_; }
    Error no_space() const;

    const std::shared_ptr<rocksdb::FileSystem> files_;
    const std::string directory_;
    const std::uint64_t keep_free_;
    const std::shared_ptr<SpaceReserve> reserve_;  // null if there is no reserve
    std::unique_ptr<rocksdb::Env> environment_;
    std::shared_ptr<rocksdb::SstFileManager> compactions_;
    std::atomic<std::uint64_t> free_{0};       // free bytes at the last check, after refilling the reserve
    std::atomic<std::uint64_t> log_bytes_{0};  // written since the last flush forced by low space
};

}  // namespace millrace::keyvalue
