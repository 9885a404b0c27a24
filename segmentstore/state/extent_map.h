// SPDX-License-Identifier: Apache-2.0
//
// Maps a segment's offsets to locations in the log. One extent covers all appends to the segment that one entry holds,
// so a busy log needs few extents. The map grows in chunks, so growth never copies much.
#pragma once

#include <cstdint>
#include <vector>

#include <boost/container/small_vector.hpp>

#include "common/base/check.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::container {

// Locates `length` bytes of a segment, starting at `offset`, in log entry `entry`. For a run, `position` points to the
// first of one or more operations in the entry's body. For a raw extent, it points to the data itself: the tail of an
// operation that began in an earlier entry.
struct Extent {
    static constexpr std::uint32_t kRawBit = 0x8000'0000;

    std::int64_t offset = 0;
    log::Index entry;
    std::uint32_t position_and_kind = 0;
    std::uint32_t length = 0;

    static Extent run(std::int64_t offset, log::Index entry, std::uint32_t position, std::uint32_t length) {
        return {offset, entry, position, length};
    }
    static Extent raw(std::int64_t offset, log::Index entry, std::uint32_t position, std::uint32_t length) {
        return {offset, entry, position | kRawBit, length};
    }
    bool raw() const { return (position_and_kind & kRawBit) != 0; }
    std::uint32_t position() const { return position_and_kind & ~kRawBit; }
    std::int64_t end() const { return offset + length; }
};
static_assert(sizeof(Extent) == 24);

class ExtentMap {
public:
    // REQUIRES: the extent starts where the last one ends, and is not empty.
    void add(const Extent& extent);
    // The extent that holds the byte at `offset`, or nullptr. Valid until the next add().
    const Extent* find(std::int64_t offset) const;
    std::int64_t end() const { return end_; }
    bool empty() const { return chunks_.empty(); }
    std::size_t size() const;
    // Drops extents that lie wholly before `offset`. Some of them may remain.
    void drop_before(std::int64_t offset);
    void clear() { chunks_.clear(); }
    // Drops all extents. The next one must start at `offset`.
    void restart_at(std::int64_t offset) {
        chunks_.clear();
        end_ = offset;
    }
    // The offset of the first byte in `entry` or a later entry; end() if there is none. Extents are in entry order.
    std::int64_t begin_of(log::Index entry) const;
    // The first mapped offset; end() if the map is empty.
    std::int64_t begin() const { return chunks_.empty() ? end_ : chunks_.front().front().offset; }

private:
    static constexpr std::size_t kChunkExtents = 1024;

    boost::container::small_vector<std::vector<Extent>, 1> chunks_;  // no chunk is empty
    std::int64_t end_ = 0;
};

}  // namespace millrace::container
