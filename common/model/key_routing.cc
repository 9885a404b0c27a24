// SPDX-License-Identifier: Apache-2.0
#include "common/model/key_routing.h"

#include <algorithm>
#include <cmath>

#include "common/base/binary.h"
#include "common/model/routing_hash.h"

namespace millrace {

std::uint32_t kafka_key_hash(ByteView key) {
    constexpr std::uint32_t kFactor = 0x5bd1e995;
    std::uint32_t hash = 0x9747b28c ^ static_cast<std::uint32_t>(key.size());
    for (; key.size() >= 4; key = key.subspan(4)) {
        const std::uint32_t word = LittleEndianReader{key}.u32() * kFactor;
        hash = (hash * kFactor) ^ ((word ^ word >> 24) * kFactor);
    }
    for (std::size_t i = 0; i < key.size(); ++i) hash ^= std::to_integer<std::uint32_t>(key[i]) << (8 * i);
    if (!key.empty()) hash *= kFactor;
    hash = (hash ^ hash >> 13) * kFactor;
    return hash ^ hash >> 15;
}

double fold_position(double position, const KeyRange& keys) {
    if (keys.contains(position)) return position;
    const double width = keys.high - keys.low;
    const double rest = std::fmod(position - keys.low, width);
    return keys.low + (rest < 0 ? rest + width : rest);
}

WriterId with_hash_tag(WriterId id) {
    std::ranges::copy(as_bytes(std::string_view{"MRKH"}), id.bytes.begin() + 4);
    return id;
}

std::size_t kafka_partition_of(ByteView key, std::size_t partitions) {
    return (kafka_key_hash(key) & INT32_MAX) % partitions;
}

double position_in_partition(ByteView key, const KeyRange& partition) {
    // A position on a bound could count for the neighbour.
    return std::max(std::min(fold_position(record_key_position(key), partition), std::nextafter(partition.high, 0.0)),
                    std::nextafter(partition.low, 1.0));
}

double KeyRouting::position_of(ByteView key) const {
    if (!has_kafka_hash()) return record_key_position(key);
    return position_in_partition(key, partitions[kafka_partition_of(key, partitions.size())]);
}

}  // namespace millrace
