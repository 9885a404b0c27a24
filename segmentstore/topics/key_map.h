// SPDX-License-Identifier: Apache-2.0
//
// The newest offset of each key that a cleaning has seen. The map keeps a keyed hash of 128 bits in place of the key,
// so its memory does not depend on the keys' size, and a producer cannot make two keys collide. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "common/base/bytes.h"
#include "segmentstore/state/topic_positions.h"

namespace millrace::topics {

using Hash128 = std::array<std::uint64_t, 2>;

// SipHash-2-4 with an output of 128 bits.
Hash128 sip_hash(const Hash128& secret, ByteView bytes);

class KeyMap {
public:
    // The map makes room for `expected` keys at once, within `bytes_max`.
    KeyMap(const Hash128& secret, std::size_t bytes_max, std::size_t expected);

    // Whether so many more keys fit into the memory limit.
    bool has_room(std::size_t keys) const { return size_ + keys <= keys_max_; }
    // Grows beyond the limit if it must. REQUIRES: offsets rise.
    void put(ByteView key, container::RecordOffset offset);
    // Whether the map has a newer record of the key.
    bool is_replaced(ByteView key, container::RecordOffset offset) const;

private:
    struct Slot {
        Hash128 hash{};
        std::int64_t offset = -1;  // -1: the slot is free
    };

    // The slot of the hash, or the free one where it belongs.
    std::size_t slot_of(const Hash128& hash) const;
    void make_room(std::size_t keys);

    Hash128 secret_;
    std::size_t keys_max_;
    std::size_t size_ = 0;
    std::vector<Slot> slots_;  // at most three quarters are taken
};

}  // namespace millrace::topics
