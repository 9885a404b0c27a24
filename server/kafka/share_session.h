// SPDX-License-Identifier: Apache-2.0
//
// A node keeps this state for each share consumer that fetches from it (docs/internals/decisions/queues.md).
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/mutex.h"
#include "common/kafka/messages/message.h"
#include "common/runtime/memory_budget.h"
#include "server/topics/topic_cache.h"

namespace millrace::kafka::port {

using topic_service::TopicHandle;

struct PortState;

// Limits a member's records in key order, so that keys do not wait behind one slow worker while others are idle. Pure.
class SharePace {
public:
    explicit SharePace(MonotonicTime now) : served_at_{now} {}

    MonotonicTime served_at() const { return served_at_; }
    void note_served(MonotonicTime now) { served_at_ = now; }
    void note_settled(std::int64_t records, MonotonicTime now);
    // Returns the limit for the next reply. It begins at one, and at most doubles.
    std::size_t next(std::size_t asked, std::chrono::milliseconds lock);

private:
    std::size_t records_max_ = 1;
    MonotonicTime served_at_;
    std::int64_t settled_ = 0;  // since then
    MonotonicTime settled_at_{};
    std::chrono::nanoseconds single_{0};  // how long the member needs even for a single record
};

// Thread rule: any loop, because a member may send its requests on several connections.
struct ShareSession {
    struct Key {
        std::string scope;
        std::string user;
        std::string group;
        std::string member;
        auto operator<=>(const Key&) const = default;
    };
    struct Wanted {
        TopicHandle topic{};      // null until its queue may know the session
        bool is_fetched = false;  // a forgotten partition stays, because the member may still hold its records
        bool has_given_records = false;
    };
    struct State {
        SharePace pace;
        std::int32_t epoch = 0;  // of the next request
        std::map<std::pair<TopicId, std::int32_t>, Wanted> partitions{};
        MemoryBudget::Grant grant{};
        std::chrono::milliseconds lock{30'000};
    };

    const Key key;
    const std::uint64_t number;  // a later session has a higher one
    const bool is_alone;         // its connection had no other session
    State state MR_GUARDED_BY(mutex);
    Mutex mutex{};
    std::atomic<bool> has_ended{false};
    // In key order, it has got records that the member had locked in an earlier session.
    std::atomic<bool> repeats_records{false};
};

// What one connection knows about share sessions. Thread rule: its loop.
struct ShareConnection {
    std::vector<std::weak_ptr<ShareSession>> opened;  // these end with it
    // None of its further requests can stem from a session before the one with this number.
    std::uint64_t current = 0;
    bool was_refused = false;  // its last request, so the client opens a new session before the next
};

// Removes the session from the node, and tells its queues. It may be called again. Thread rule: any loop.
Task<void> end_share_session(PortState& port, std::shared_ptr<ShareSession> session);

}  // namespace millrace::kafka::port
