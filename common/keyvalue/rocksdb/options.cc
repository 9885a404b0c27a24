// SPDX-License-Identifier: Apache-2.0
#include "common/keyvalue/rocksdb/options.h"

#include <rocksdb/convenience.h>
#include <rocksdb/file_checksum.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <memory>

#include "common/keyvalue/rocksdb/info_log.h"

namespace millrace::keyvalue {

namespace {

rocksdb::CompressionType best_compression() {
    static const rocksdb::CompressionType best = [] {
        const auto known = rocksdb::GetSupportedCompressions();
        for (const auto type : {rocksdb::kLZ4Compression, rocksdb::kSnappyCompression}) {
            if (std::find(known.begin(), known.end(), type) != known.end()) return type;
        }
        return rocksdb::kNoCompression;
    }();
    return best;
}

}  // namespace

SharedParts::SharedParts(const EngineOptions& options, rocksdb::Env* environment)
    : env{environment},
      // Two shards only: a filter that is larger than its shard would be read from disk for every lookup.
      cache{rocksdb::NewLRUCache(options.cache_bytes, 1)},
      // The shared limit stalls no writer; it only causes flushes.
      write_buffers{std::make_shared<rocksdb::WriteBufferManager>(options.write_buffers_bytes)} {}

void BufferUsers::add(rocksdb::DB& db) {
    const MutexLock lock{mutex_};
    all_.push_back(&db);
}

void BufferUsers::remove(rocksdb::DB& db) {
    const MutexLock lock{mutex_};
    std::erase(all_, &db);
}

void BufferUsers::relieve(const rocksdb::WriteBufferManager& buffers) {
    // RocksDB begins to flush the writing store at seven eighths.
    const auto is_tight = [&] { return buffers.mutable_memtable_memory_usage() > buffers.buffer_size() / 4 * 3; };
    if (!is_tight()) return;
    const MutexLock lock{mutex_};
    if (!is_tight()) return;
    rocksdb::DB* largest = nullptr;
    std::uint64_t largest_bytes = 0;
    for (rocksdb::DB* db : all_) {
        std::uint64_t bytes = 0;
        db->GetIntProperty(rocksdb::DB::Properties::kCurSizeActiveMemTable, &bytes);
        if (bytes <= largest_bytes) continue;
        largest = db;
        largest_bytes = bytes;
    }
    rocksdb::FlushOptions options;
    options.wait = false;
    options.allow_write_stall = true;
    // A failure reaches that store's listener.
    if (largest != nullptr) largest->Flush(options).PermitUncheckedError();
}

rocksdb::Options options_of_store(const SharedParts& shared, const StoreOptions& store, bool direct_io) {
    rocksdb::Options options;
    options.env = shared.env;
    options.create_if_missing = !store.read_only;

    // Memory: 64 databases in a process must be cheap.
    options.write_buffer_manager = shared.write_buffers;
    options.write_buffer_size = store.write_buffer_bytes;
    options.max_write_buffer_number = 4;
    options.arena_block_size =
        std::min<std::size_t>(256 * 1024, std::max<std::size_t>(4096, store.write_buffer_bytes / 8));
    // A table looks up each new key first. The filter saves that lookup from searching the write buffer.
    options.memtable_whole_key_filtering = !store.log;
    options.memtable_prefix_bloom_size_ratio = store.log ? 0 : 0.01;
    options.max_open_files = 128;
    rocksdb::BlockBasedTableOptions table;
    table.block_cache = shared.cache;
    table.cache_index_and_filter_blocks = true;
    table.pin_l0_filter_and_index_blocks_in_cache = true;
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    table.format_version = 5;
    options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));

    // Background jobs.
    options.max_background_jobs = 2;
    options.use_direct_io_for_flush_and_compaction = direct_io;
    options.bytes_per_sync = 1024 * 1024;
    options.wal_bytes_per_sync = 1024 * 1024;
    options.level_compaction_dynamic_level_bytes = true;
    options.target_file_size_base = 16 * 1024 * 1024;
    // Every pin includes the whole manifest, which grows with each flush until RocksDB rolls it over. It also holds the
    // first and last keys of removed files. So a store without a log, the kind that is pinned, rolls it at each change.
    options.max_manifest_file_size = store.log ? 4 * 1024 * 1024 : 1;
    // Each container with a table has a store without a log. The default would take 4 MiB of disk for each.
    if (!store.log) options.manifest_preallocation_size = 64 * 1024;
    options.compression = best_compression();

    // Recovery drops a torn tail. check_logs() has already verified that the tail was not synced (log_check.h).
    options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;

    // Verify all reads, and never resume automatically after an error: the store's owner decides.
    options.paranoid_checks = true;
    options.file_checksum_gen_factory = rocksdb::GetFileChecksumGenCrc32cFactory();
    options.max_bgerror_resume_count = 0;
    // close() does the flush instead, unless the store has stopped.
    options.avoid_flush_during_shutdown = true;

    options.info_log = std::make_shared<InfoLog>();
    options.info_log_level = options.info_log->GetInfoLogLevel();
    options.stats_dump_period_sec = 0;
    options.stats_persist_period_sec = 0;
    options.skip_stats_update_on_db_open = true;
    return options;
}

}  // namespace millrace::keyvalue
