// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/key_map.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "common/base/binary.h"

namespace millrace::topics {

namespace {

struct SipState {
    std::array<std::uint64_t, 4> v;

    void mix(int rounds) {
        for (; rounds > 0; --rounds) {
            v[0] += v[1];
            v[2] += v[3];
            v[1] = std::rotl(v[1], 13) ^ v[0];
            v[3] = std::rotl(v[3], 16) ^ v[2];
            v[0] = std::rotl(v[0], 32) + v[3];
            v[2] += v[1];
            v[1] = std::rotl(v[1], 17) ^ v[2];
            v[3] = std::rotl(v[3], 21) ^ v[0];
            v[2] = std::rotl(v[2], 32);
        }
    }
    void absorb(std::uint64_t word) {
        v[3] ^= word;
        mix(2);
        v[0] ^= word;
    }
    std::uint64_t squeeze(std::size_t lane, std::uint64_t constant) {
        v[lane] ^= constant;
        mix(4);
        return v[0] ^ v[1] ^ v[2] ^ v[3];
    }
};

}  // namespace

Hash128 sip_hash(const Hash128& secret, ByteView bytes) {
    SipState state{{secret[0] ^ 0x736f6d6570736575, secret[1] ^ 0x646f72616e646f6d ^ 0xee,
                    secret[0] ^ 0x6c7967656e657261, secret[1] ^ 0x7465646279746573}};
    LittleEndianReader in{bytes};
    while (in.remaining() >= 8) state.absorb(in.u64());
    std::uint64_t last = std::uint64_t{bytes.size()} << 56;
    for (int shift = 0; in.remaining() > 0; shift += 8) last |= std::uint64_t{in.u8()} << shift;
    state.absorb(last);
    return {state.squeeze(2, 0xee), state.squeeze(1, 0xdd)};
}

KeyMap::KeyMap(const Hash128& secret, std::size_t bytes_max, std::size_t expected)
    : secret_{secret}, keys_max_{bytes_max / sizeof(Slot) / 4 * 3} {
    make_room(std::min(expected, keys_max_));
}

void KeyMap::make_room(std::size_t keys) {
    const std::vector<Slot> old = std::exchange(slots_, std::vector<Slot>((keys + 2) / 3 * 4 + 1));
    for (const Slot& slot : old) {
        if (slot.offset >= 0) slots_[slot_of(slot.hash)] = slot;
    }
}

std::size_t KeyMap::slot_of(const Hash128& hash) const {
    std::size_t at = hash[0] % slots_.size();
    while (slots_[at].offset >= 0 && slots_[at].hash != hash) at = at + 1 == slots_.size() ? 0 : at + 1;
    return at;
}

void KeyMap::put(ByteView key, container::RecordOffset offset) {
    if ((size_ + 1) * 4 > slots_.size() * 3) make_room(2 * size_ + 1);
    const Hash128 hash = sip_hash(secret_, key);
    Slot& slot = slots_[slot_of(hash)];
    if (slot.offset < 0) ++size_;
    slot = {hash, offset.number()};
}

bool KeyMap::is_replaced(ByteView key, container::RecordOffset offset) const {
    return size_ > 0 && slots_[slot_of(sip_hash(secret_, key))].offset > offset.number();
}

}  // namespace millrace::topics
