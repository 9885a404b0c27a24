// SPDX-License-Identifier: Apache-2.0
//
// The copy of a cluster's metadata that lies in long-term storage (docs/formats/metadata-copy.md). It has only what a
// recovery uses, so a cluster that merely takes events and transactions does not change it.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/bytes.h"
#include "controller/backup/tree.h"

namespace millrace::controller::backup {

struct MetadataCopy {
    std::int64_t taken_ms = 0;  // wall time at which the reading began
    std::string settings;       // a records::ClusterSettings
    Tree nodes;
};

// Reads the controller's nodes that belong into a copy. Errors: those of the store.
Task<Result<Tree>> read_nodes_to_copy(metadata::SettledStore& store);

// These are pure; any thread.
ByteBuffer encode_copy(const MetadataCopy& copy);
// kCorrupt; kUnsupported: a newer version wrote it.
Result<MetadataCopy> decode_copy(ByteView bytes);
// Whether `stored` is intact, and differs from the valid copy `fresh` in nothing but its time.
bool has_same_metadata(ByteView stored, ByteView fresh);

}  // namespace millrace::controller::backup
