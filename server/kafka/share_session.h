// SPDX-License-Identifier: Apache-2.0
//
// A connection keeps this state for a share consumer (docs/internals/decisions/queues.md).
// Thread rule: the session's loop. The subrequests of a request may use it while that loop waits for them.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "common/kafka/messages/message.h"
#include "common/runtime/memory_budget.h"
#include "server/topics/topic_cache.h"

namespace millrace::kafka::port {

using topic_service::TopicHandle;

struct PortState;

struct ShareSession {
    struct Wanted {
        TopicHandle topic{};      // null until its queue may know the session
        bool is_fetched = false;  // a forgotten partition stays, because the member may still hold its records
        bool has_given_records = false;
    };

    std::uint64_t number = 0;  // 0: there is none
    std::string scope{};
    std::string group{};
    std::string member{};
    std::int32_t epoch = 0;  // of the next request
    std::map<std::pair<TopicId, std::int32_t>, Wanted> partitions{};
    MemoryBudget::Grant grant{};
    std::chrono::milliseconds lock{30'000};

    // The member's pace.
    std::size_t records_max = 1;
    MonotonicTime served_at{};
    std::int64_t settled = 0;  // since then
    MonotonicTime settled_at{};
};

// Tells the session's queues that it has ended, and empties it. Thread rule: the session's loop.
Task<void> end_share_session(PortState& port, ShareSession& session);

}  // namespace millrace::kafka::port
