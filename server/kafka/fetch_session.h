// SPDX-License-Identifier: Apache-2.0
//
// The partitions that a consumer fetches. The node may keep them as a fetch session, so that requests and replies name
// only what has changed (docs/internals/decisions/topic-reads.md).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "common/base/mutex.h"
#include "common/kafka/messages/records.h"
#include "common/runtime/memory_budget.h"

namespace millrace::kafka::port {

struct PartitionEnds {
    std::int64_t start = -1;
    std::int64_t stable = -1;
    std::int64_t end = -1;
    bool operator==(const PartitionEnds&) const = default;
};

// Thread rule: the loop of the Fetch that has it. The subrequests of that Fetch may read it.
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
};

// Holds a session between its requests. Thread rule: any loop.
class KeptFetchSession {
public:
    using Key = std::tuple<std::string, std::string, std::int32_t>;  // the scope, the user and the id

    explicit KeptFetchSession(Key its_key) : key{std::move(its_key)} {}

    // Moves the session out, unless it expects another epoch, or another Fetch has it.
    Code take(std::int32_t epoch, FetchSession& session);
    void put(FetchSession session);

    const Key key;

private:
    Mutex mutex_;
    std::optional<FetchSession> session_ MR_GUARDED_BY(mutex_);
};

// What one connection knows about its Fetches. Thread rule: its loop.
struct FetchConnection {
    std::weak_ptr<KeptFetchSession> opened;         // ends with the connection, or when that opens another
    MonotonicTime answered = MonotonicTime::max();  // its last Fetch, with or without a session
    std::vector<std::size_t> passed_over;           // hashes of some places that this left to the storage
};

}  // namespace millrace::kafka::port
