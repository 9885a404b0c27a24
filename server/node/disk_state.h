// SPDX-License-Identifier: Apache-2.0
//
// The file <directory>/disk holds what a data directory remembers of its record in ZooKeeper
// (docs/formats/node-identity.md). Its two slots are overwritten in turn, so a node also starts on a full disk.
// Thread rule: one executor; calls must not overlap.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/disk.h"

namespace millrace::server {

struct DiskState {
    std::uint64_t saves = 0;        // tells which slot is the newer one
    std::uint64_t incarnation = 0;  // the record has had this incarnation
    std::uint64_t proposed = 0;     // an interrupted start may have written this one instead; 0: none
    std::uint64_t sequence = 0;     // the record has reached this sequence number
    bool operator==(const DiskState&) const = default;
};

ByteBuffer encode_disk_state(const DiskState& state);
// Ignores bytes after the state. kCorrupt; kUnsupported when a newer version wrote it.
Result<DiskState> decode_disk_state(ByteView bytes);

class DiskStateFile {
public:
    DiskStateFile(Disk& disk, std::string directory) : disk_{disk}, directory_{std::move(directory)} {}

    // Returns zeros if the file is missing or both slots are damaged. Errors: kUnsupported, those of Disk.
    Task<Result<DiskState>> load();
    // Sets `saves` itself. REQUIRES: load() has succeeded.
    Task<Result<void>> save(DiskState state);

private:
    Disk& disk_;
    const std::string directory_;
    std::uint64_t saves_ = 0;
};

}  // namespace millrace::server
