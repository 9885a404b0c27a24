// SPDX-License-Identifier: Apache-2.0
//
// The partitions that a consumer fetches. A connection may keep them as a fetch session, so that requests and replies
// name only what has changed (docs/internals/decisions/topic-reads.md).
// Thread rule: the session's loop. The subrequests of a Fetch may read it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/kafka/messages/records.h"
#include "common/runtime/memory_budget.h"

namespace millrace::kafka::port {

struct PartitionEnds {
    std::int64_t start = -1;
    std::int64_t stable = -1;
    std::int64_t end = -1;
    bool operator==(const PartitionEnds&) const = default;
};

struct FetchSession {
    struct Wanted {
        std::uint32_t topic = 0;  // its place in `topics`
        std::int32_t index = 0;
        std::int64_t offset = 0;
        std::int32_t bytes_max = 0;
        bool was_served = false;  // the last reply had records or an error for it
        PartitionEnds told{};
    };

    // Adds, changes and forgets the partitions that the request names.
    void update(const FetchRequest& request);
    // Moves the partitions that were served behind the others.
    void rotate();
    // Returns false if the budget has no room to keep the session.
    bool fit_into(MemoryBudget& budget);

    std::int32_t id = 0;     // 0: none
    std::int32_t epoch = 0;  // of the next request
    std::vector<std::string> topics;
    std::vector<Wanted> partitions;  // in the order of their turns
    MemoryBudget::Grant grant;
    MonotonicTime answered = MonotonicTime::max();  // the connection's last Fetch, with or without a session
    std::vector<std::size_t> passed_over;           // hashes of some places that it left to the storage
};

}  // namespace millrace::kafka::port
