// SPDX-License-Identifier: Apache-2.0
//
// Says which stream writers ignore their topic's hash, and which of those a store refuses (docs/protocol/routing.md).
// Pure; any thread.
#pragma once

#include "common/model/key_routing.h"
#include "common/model/topic.h"

namespace millrace::container {

// With one partition, both hashes choose the same segment.
inline bool ignores_hash(WriterId writer, const PartitionSpec& partition) {
    return partition.settings.kafka_hash && partition.keys != KeyRange{0, 1} && writer != with_hash_tag(writer);
}

// Returns why the writer may not append, or nullptr.
inline const char* hash_problem(WriterId writer, const PartitionSpec& partition) {
    if (!ignores_hash(writer, partition) || (!partition.settings.enforces_hash && !partition.settings.compacts))
        return nullptr;
    return "the topic has Kafka's hash, which this writer ignores, so a key would land in two partitions. Write with a "
           "current Millrace client or a Kafka producer, or create the topic with 'millrace stream create --hash "
           "millrace'";
}

}  // namespace millrace::container
