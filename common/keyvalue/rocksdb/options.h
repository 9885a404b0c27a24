// SPDX-License-Identifier: Apache-2.0
//
// RocksDB's configuration: the parts that an engine's databases share, and each database's own options.
#pragma once

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/write_buffer_manager.h>

#include <memory>
#include <vector>

#include "common/base/mutex.h"
#include "common/keyvalue/keyvalue.h"

namespace millrace::keyvalue {

// The databases that share the write buffers. RocksDB flushes only the one that is writing, so idle ones would keep the
// memory. Any thread.
class BufferUsers {
public:
    void add(rocksdb::DB& db);
    // Call this before the database closes.
    void remove(rocksdb::DB& db);
    // Starts to flush the largest buffer if the sum is close to the limit.
    void relieve(const rocksdb::WriteBufferManager& buffers);

private:
    Mutex mutex_;
    std::vector<rocksdb::DB*> all_ MR_GUARDED_BY(mutex_);
};

struct SharedParts {
    SharedParts(const EngineOptions& options, rocksdb::Env* environment);

    rocksdb::Env* const env;  // never destroyed
    const std::shared_ptr<rocksdb::Cache> cache;
    const std::shared_ptr<rocksdb::WriteBufferManager> write_buffers;
    mutable BufferUsers buffer_users;  // only stores without a log
};

rocksdb::Options options_of_store(const SharedParts& shared, const StoreOptions& store, bool direct_io);

}  // namespace millrace::keyvalue
