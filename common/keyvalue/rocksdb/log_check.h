// SPDX-License-Identifier: Apache-2.0
//
// Distinguishes a torn write from corruption in a database's write-ahead log. RocksDB alone cannot: it either rejects
// every broken record, even an unacknowledged torn tail, or drops everything from the first broken record on, even
// acknowledged writes. So each record carries the sequence number up to which the log was synced when it was written.
// An intact record after a broken one then shows whether the broken one is safe to drop.
#pragma once

#include <rocksdb/file_system.h>
#include <rocksdb/write_batch.h>

#include <cstdint>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace millrace::keyvalue {

// Records, as the batch's first entry, how far the log is synced. REQUIRES: the batch is empty.
void put_synced_through(rocksdb::WriteBatch& batch, std::uint64_t sequence);

// Fails with kCorrupt, naming the file and offset, if a synced record is broken. This call blocks.
Result<void> check_logs(rocksdb::FileSystem& files, const std::string& db_path);

// The manifest uses the log format. Fails with kCorrupt unless `bytes` consists of whole records with valid checksums.
Result<void> check_manifest(const std::string& path, ByteView bytes);

}  // namespace millrace::keyvalue
