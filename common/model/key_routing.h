// SPDX-License-Identifier: Apache-2.0
//
// Gives each key of a topic its position (docs/protocol/routing.md, "Topics with Kafka's hash"). Pure; any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"

namespace millrace {

// MurmurHash2 of 32 bits, with the seed of Kafka's Java producer.
std::uint32_t kafka_key_hash(ByteView key);
std::size_t kafka_partition_of(ByteView key, std::size_t partitions);
// The position of a key that Kafka's hash sends to this partition. It lies strictly inside.
double position_in_partition(ByteView key, const KeyRange& partition);
// Moves a position into the range by a multiple of its width.
double fold_position(double position, const KeyRange& keys);

// A store sees neither the key of a plain event nor the number of partitions. So a writer says in its id that it
// follows a topic's hash.
WriterId with_hash_tag(WriterId id);

struct KeyRouting {
    StreamEpoch epoch{};                 // the segments of this epoch and all later ones follow this routing
    std::vector<KeyRange> partitions{};  // by index; empty with Millrace's hash

    bool has_kafka_hash() const { return !partitions.empty(); }
    double position_of(ByteView key) const;
};

// Null for a stream that is no topic.
using TopicKeys = std::shared_ptr<const KeyRouting>;

}  // namespace millrace
