// SPDX-License-Identifier: Apache-2.0
//
// The questions that retention has about a topic's partitions and queues (docs/formats/topic-cuts.md).
// Thread rule: one executor. Lifetime: segments and clock outlive it, and it outlives its calls.
#pragma once

#include "controller/segments/segments.h"
#include "proto/records/kafka_groups.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::retention {

inline constexpr std::chrono::seconds kQueryTimeout{30};
// A round visits 64 topics at once, and a store reads for four queries of a connection at a time.
inline constexpr std::size_t kPartitionsAtOnce = 8;

// This class asks the stores itself, and knows no queues.
class TopicFacts {
public:
    TopicFacts(segments::Segments& segments, Clock& clock) : segments_{segments}, clock_{clock} {}
    virtual ~TopicFacts() = default;

    // Fails only if a partition does not tell its offsets. A search that fails becomes the reply's trouble.
    virtual Task<Result<records::PartitionsReply>> describe(records::PartitionsRequest request);
    // Returns the share groups that subscribe to the topic, with that topic alone. A partition's offset is that of its
    // oldest unfinished record, or -1 if it is unknown.
    virtual Task<Result<records::KafkaGroups>> find_queues(std::string /*scope*/, std::uint64_t /*topic_id*/) {
        co_return records::KafkaGroups{};
    }

private:
    segments::Segments& segments_;
    Clock& clock_;
};

}  // namespace millrace::controller::retention
