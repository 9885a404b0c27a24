// SPDX-License-Identifier: Apache-2.0
//
// Maps a segment's offsets to long-term storage. The extents are sorted, have no gaps, and end where the untiered bytes
// begin. Pure.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "common/model/ids.h"

namespace millrace::container {

// An object of this container, without the container's number.
struct ObjectId {
    OwnerEpoch epoch;
    std::uint64_t sequence = 0;
    auto operator<=>(const ObjectId&) const = default;
};

// Bytes of a segment in a data object, or a page of an index object that lists such extents (index_page.h).
struct TieredExtent {
    ObjectId object;
    std::int64_t offset = 0;     // the offset in the segment
    std::uint64_t position = 0;  // the byte offset in the object
    std::uint32_t length = 0;    // without compression
    std::uint32_t crc = 0;       // likewise
    // For a page, the bytes of the segment that its extents cover. For a compressed extent, its negated size in the
    // object: a server may hold millions of extents, so that size gets no field of its own.
    std::int64_t span = 0;

    bool is_page() const { return span > 0; }
    bool is_compressed() const { return span < 0; }
    std::uint32_t stored_length() const { return is_compressed() ? static_cast<std::uint32_t>(-span) : length; }
    std::uint64_t stored_end() const { return position + stored_length(); }
    std::int64_t end() const { return offset + (is_page() ? span : length); }
    // The bytes that it covers at or after `start`.
    std::uint64_t bytes_from(std::int64_t start) const {
        return static_cast<std::uint64_t>(end() - std::clamp(start, offset, end()));
    }
    bool operator==(const TieredExtent&) const = default;
};

class TieredMap {
public:
    // REQUIRES: the extent starts at end(), or is the first; it is not empty.
    void add(const TieredExtent& extent);
    // The extent that holds the byte at `offset`, or nullptr. Valid until the next change.
    const TieredExtent* find(std::int64_t offset) const;
    // The end of the last extent, even if that extent was dropped; 0 if the segment was never tiered.
    std::int64_t end() const { return end_; }
    // Removes and returns the extents that lie wholly before `offset`.
    std::vector<TieredExtent> drop_before(std::int64_t offset);
    std::vector<TieredExtent> drop_all() { return drop_before(end_); }
    // Puts `fresh` in the place of the extents that they overlap, and returns those.
    // REQUIRES: `fresh` is sorted, and the result has no gap and the same end.
    std::vector<TieredExtent> replace(std::span<const TieredExtent> fresh);

    const std::vector<TieredExtent>& extents() const { return extents_; }
    // Takes the state of a snapshot, which may have no extents left. REQUIRES: the extents have no gap up to `end`.
    void restore(std::vector<TieredExtent> extents, std::int64_t end) {
        extents_ = std::move(extents);
        end_ = end;
    }

private:
    std::vector<TieredExtent> extents_;
    std::int64_t end_ = 0;
};

}  // namespace millrace::container
