// SPDX-License-Identifier: Apache-2.0
//
// Remembers the lowest sequence number that one connection has refused for each producer and partition.
//
// A partition may not know a producer whose batch is not its first. Either the earlier batches were refused, and then
// storing this one would lose them. Or the partition has forgotten them, or they went to a deleted topic of the same
// name, and then the producer must be able to go on. Clients repeat batches in order, from their oldest open one. So a
// repeat of the lowest refused batch proves that no earlier one is open.
// Thread rule: the session's loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <tuple>

#include "common/kafka/batch.h"
#include "common/runtime/clock.h"

namespace millrace::kafka::port {

class RefusedBatches {
public:
    // Forgetting is safe: it only costs the producer another try.
    static constexpr std::size_t kEntriesMax = 1024;
    // A batch that has not come again in this time was stored by another node.
    static constexpr std::chrono::seconds kLife{30};

    struct Batch {
        Batch(std::string_view topic, std::int32_t partition, const BatchHeader& header)
            : key{std::hash<std::string_view>{}(topic), partition, header.producer_id, header.producer_epoch},
              sequence{header.base_sequence} {}

        std::tuple<std::size_t, std::int32_t, std::int64_t, std::int16_t> key;
        std::int32_t sequence;
    };

    bool is_repeat_of_lowest(const Batch& batch) const {
        const auto found = lowest_.find(batch.key);
        return found != lowest_.end() && found->second.sequence == batch.sequence;
    }
    void note_admitted(const Batch& batch) { lowest_.erase(batch.key); }
    void note_refused(const Batch& batch, MonotonicTime now) {
        if (now >= next_sweep_) {
            std::erase_if(lowest_, [now](const auto& entry) { return now - entry.second.when > kLife; });
            next_sweep_ = now + std::chrono::seconds{1};
        }
        if (lowest_.size() == kEntriesMax && !lowest_.contains(batch.key)) return;
        Refusal& lowest = lowest_.try_emplace(batch.key, Refusal{batch.sequence, now}).first->second;
        if (batch.sequence <= lowest.sequence) lowest = {batch.sequence, now};
    }

private:
    struct Refusal {
        std::int32_t sequence = 0;
        MonotonicTime when;
    };

    std::map<decltype(Batch::key), Refusal> lowest_;
    MonotonicTime next_sweep_ = MonotonicTime::min();
};

}  // namespace millrace::kafka::port
