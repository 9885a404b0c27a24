// SPDX-License-Identifier: Apache-2.0
//
// Group commit: batches that arrive while one group is being written form the next group, in order.
// For implementations of Store. Thread rule: executor-confined. Lifetime: no write() or settled() outlives it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "common/base/unique_function.h"
#include "common/keyvalue/keyvalue.h"
#include "common/runtime/signal.h"

namespace millrace::keyvalue {

class WriteQueue {
public:
    struct Group {
        std::vector<WriteBatch> batches;
        bool synced = false;                   // at least one batch needs a sync
        Purpose purpose = Purpose::kOrdinary;  // the same for all batches
    };
    // Writes one group at a time. Every write in the group gets its result.
    using WriteGroup = UniqueFunction<Task<Result<void>>(std::shared_ptr<const Group>)>;

    WriteQueue(Executor executor, WriteGroup write_group)
        : executor_{std::move(executor)}, write_group_{std::move(write_group)} {}

    // Errors: kTooLarge, kUnavailable (the queue is full), those of write_group. All calls must complete before
    // destruction.
    Task<Result<void>> write(WriteBatch batch, Durability durability, Purpose purpose = Purpose::kOrdinary);
    // Completes when all earlier write() calls have returned.
    Task<void> settled();

    std::uint64_t batches() const { return done_; }
    std::uint64_t groups() const { return groups_; }

private:
    struct Waiting {
        WriteBatch batch;
        bool synced = false;
        Purpose purpose = Purpose::kOrdinary;
        OneShot<Result<void>> done;
    };

    Task<void> write_groups();

    const Executor executor_;
    WriteGroup write_group_;
    std::deque<std::shared_ptr<Waiting>> waiting_;
    std::size_t waiting_bytes_ = 0;
    std::uint64_t taken_ = 0;
    std::uint64_t done_ = 0;
    std::uint64_t groups_ = 0;
    bool writing_ = false;
    Signal progressed_;
};

// The error for an ordinary write while fewer than `keep_free` bytes are free.
Error lack_of_space(const std::string& directory, std::uint64_t free, std::uint64_t keep_free);

// Checks the size limits of a batch.
Result<void> check_batch(const WriteBatch& batch);
Result<void> check_key(std::string_view key);
Result<void> check_limit(const PageLimit& limit);
Result<void> check_multi_get(const std::vector<std::string>& keys);

}  // namespace millrace::keyvalue
