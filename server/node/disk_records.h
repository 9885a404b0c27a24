// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes the DiskRecords in ZooKeeper, one for each node that has ever run a bookie.
// Errors of all calls: those of MetadataStore; kCorrupt, kUnsupported.
#pragma once

#include <cstdint>
#include <string>

#include "common/metadata/settled_store.h"
#include "proto/records/disk.pb.h"

namespace millrace::server {

struct StoredDisk {
    records::DiskRecord record;  // all zeros if ZooKeeper has none
    metadata::Version version;
    bool exists() const { return record.sequence() != 0; }
};

std::string disk_path(std::uint32_t node);

Task<Result<StoredDisk>> read_disk_record(metadata::SettledStore& store, std::uint32_t node);

// Replaces exactly `seen`, and raises the sequence. kVersionMismatch: ZooKeeper has something else.
Task<Result<StoredDisk>> write_disk_record(metadata::SettledStore& store, std::uint32_t node, StoredDisk seen,
                                           records::DiskRecord next);

// Proves that `seen` is current, which a read cannot: its server may lag behind. kUnavailable: read again.
Task<Result<void>> confirm_disk_record(metadata::SettledStore& store, std::uint32_t node, StoredDisk seen);

// The node with the highest id whose bookie has had this address; 0: none.
Task<Result<std::uint32_t>> node_at_address(metadata::SettledStore& store, std::string address);

}  // namespace millrace::server
