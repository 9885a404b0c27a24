// SPDX-License-Identifier: Apache-2.0
//
// The copy of a cluster's metadata that lies in long-term storage (docs/formats/metadata-copy.md). It has only what a
// recovery uses, so a cluster that merely takes events and transactions does not change it.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "common/base/bytes.h"
#include "controller/backup/tree.h"
#include "controller/store/change_log.h"

namespace millrace::controller::backup {

struct MetadataCopy {
    std::int64_t taken_ms = 0;  // wall time at which the reading began
    std::string settings;       // a records::ClusterSettings
    Tree nodes;
    // If set, each of `nodes` stands for a part: its path is the part's first one, and its value the part's name.
    bool in_parts = false;
};

// Reads the controller's nodes that belong into a copy. Errors: those of the store.
Task<Result<Tree>> read_nodes_to_copy(metadata::SettledStore& store);
// Reads only the nodes that have changed; a removed node has an empty value. `pending` has the changed paths that no
// call has read yet, before and after this one. Returns nothing if anything may have changed.
Task<Result<std::optional<Tree>>> read_changed_nodes(metadata::SettledStore& store, store::ChangeFeed& changes,
                                                     std::set<std::string>& pending);

// These are pure; any thread.
ByteBuffer encode_copy(const MetadataCopy& copy);
// kCorrupt; kUnsupported: a newer version wrote it.
Result<MetadataCopy> decode_copy(ByteView bytes);
// Whether a copy would store the same bytes for both.
bool has_same_nodes(const Tree& a, const Tree& b);

}  // namespace millrace::controller::backup
