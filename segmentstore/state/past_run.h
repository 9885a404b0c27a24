// SPDX-License-Identifier: Apache-2.0
//
// A run holds a part of one segment's past in long-term storage: attributes that nobody uses at present, and old marks
// of the time index (docs/formats/compaction.md). The attributes form a hash table of blocks, so a lookup reads one
// block and needs nothing in memory but the run's description. Pure.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/state/operation.h"

namespace millrace::container {

// kNoAttributeValue hides the value that an older run has.
using PastAttribute = std::pair<AttributeId, std::int64_t>;

inline constexpr std::size_t kPastAttributeBytes = 24;
inline constexpr std::size_t kPastBlockAttributes = 170;
inline constexpr std::size_t kPastBlockBytes = 8 + kPastBlockAttributes * kPastAttributeBytes;

struct PastRun {
    ObjectId object;
    std::uint64_t position = 0;  // where the blocks begin; the time marks follow them
    std::uint64_t attributes = 0;
    std::uint64_t block_bytes = 0;  // the size of all blocks; only the last may be short
    std::uint32_t buckets = 1;
    std::uint32_t times_bytes = 0;
    std::uint32_t times_crc = 0;
    // The latest mark of this run or an older one that seemed plausible to the compactor, whose clock may have been
    // wrong. A seek uses it only if the run is lost.
    std::int64_t last_second = 0;
    std::int64_t times_end = 0;  // the offset of the last mark of this run or an older one

    std::uint64_t bytes() const { return block_bytes + times_bytes; }
    std::uint64_t blocks() const { return (block_bytes + kPastBlockBytes - 1) / kPastBlockBytes; }
    // The block in which a lookup begins. It goes on to the next while a block is full and ends before the id.
    std::uint64_t first_block(const AttributeId& id) const;
    bool is_plausible(std::int64_t segment_length) const;
    bool operator==(const PastRun&) const = default;
};

// The order of the attributes in a run: by the checksum of the id, then by the id.
std::pair<std::uint32_t, AttributeId> past_order(const AttributeId& id);

// Encodes the blocks of a run, and counts them in `run`.
class PastBlockEncoder {
public:
    // REQUIRES: `run` has its position, and outlives the encoder.
    PastBlockEncoder(PastRun& run, std::uint64_t attributes_max);
    // Appends the blocks that are complete to `out`. REQUIRES: the attributes come in past_order().
    void add(const PastAttribute& attribute, ByteBuffer& out);
    void finish(ByteBuffer& out);

private:
    void close_block(std::size_t bytes, ByteBuffer& out);

    PastRun& run_;
    std::vector<PastAttribute> open_;
};

// Decodes the block that lies at `position` in its object. Errors: kCorrupt.
Result<std::vector<PastAttribute>> decode_past_block(ByteView bytes, std::uint64_t position);

}  // namespace millrace::container
