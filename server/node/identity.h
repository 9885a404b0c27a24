// SPDX-License-Identifier: Apache-2.0
//
// Which cluster a data directory belongs to, and which node of it: the file <directory>/identity
// (docs/formats/node-identity.md). It is written once.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/disk.h"

namespace millrace::server {

using ClusterId = std::array<std::byte, 16>;

struct NodeIdentity {
    ClusterId cluster{};
    std::uint32_t node = 0;  // 1 and up
    bool operator==(const NodeIdentity&) const = default;
};

ByteBuffer encode_identity(const NodeIdentity& identity);
// kCorrupt; kUnsupported when a newer version wrote it.
Result<NodeIdentity> decode_identity(ByteView bytes);

// Empty if the directory is new. Errors: kFailedPrecondition (it belongs to a standalone server), kCorrupt,
// kUnsupported, those of Disk.
Task<Result<std::optional<NodeIdentity>>> read_identity(Disk& disk, std::string directory);
Task<Result<void>> write_identity(Disk& disk, std::string directory, NodeIdentity identity);

// For standalone servers: fails with kFailedPrecondition if the directory belongs to a cluster node.
Task<Result<void>> refuse_nodes_directory(Disk& disk, std::string directory);

}  // namespace millrace::server
