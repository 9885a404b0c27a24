// SPDX-License-Identifier: Apache-2.0
//
// Reads the segments that a stream had before it became a topic, as Kafka's records. Each of their bytes has an offset,
// and an event has that of its last byte (docs/internals/decisions/elastic-topics.md). No call checks a permission.
// Errors: kCorrupt for bytes that are lost or are no events; all others are transient.
// Thread rule: any loop; close() on the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "common/runtime/memory_budget.h"
#include "segmentstore/topics/partitions.h"
#include "server/topics/failure.h"
#include "server/topics/topic_cache.h"

namespace millrace::kafka::topic_service {

struct Shared;

struct PreludeEvent {
    std::int64_t offset = 0;
    std::int64_t timestamp_ms = 0;
    SegmentId segment;
    std::int64_t position = 0;  // of its first byte
};

struct PreludeBatches {
    // Empty if the first event does not fit, or if the search for its beginning needs another call.
    Bytes bytes{};
    MemoryBudget::Grant grant{};
};

// Translates an error of Preludes.
Failure prelude_failure(const Error& error);

class Preludes {
public:
    struct Asked {
        TopicHandle topic;
        std::int32_t partition = 0;
        std::int64_t offset = 0;
    };

    explicit Preludes(Shared& shared);
    ~Preludes();

    // Returns the events from the offset on. With `first_whole`, the first one may exceed `bytes_max`.
    Task<Result<PreludeBatches>> fetch(Asked asked, std::size_t bytes_max, bool first_whole);
    // Finds the first event from the offset on that may have been stored at or after `from_ms`.
    Task<Result<std::optional<PreludeEvent>>> find(Asked asked, std::int64_t from_ms, Deadline deadline);
    // Replaces the container's answer to a search by time, if the partition's prelude has an earlier one.
    Task<Result<void>> find_time(TopicHandle topic, std::int32_t partition, std::int64_t time_ms, topics::Found& found,
                                 Deadline deadline);

    Task<void> close();

private:
    class Reading;
    struct State;

    Task<Result<void>> run(std::shared_ptr<Reading> reading, Deadline deadline);

    Shared& shared_;
    const std::unique_ptr<State> state_;  // only the main loop uses it
};

}  // namespace millrace::kafka::topic_service
