// SPDX-License-Identifier: Apache-2.0
//
// Tracks which input events are stored. Segments acknowledge out of input order, but to resume after a failure the user
// needs the longest fully stored prefix.
// Thread rule: any thread; one of them waits.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>

#include "common/base/mutex.h"

namespace millrace::cli {

class Acknowledgements {
public:
    // `passed_over`: the number of skipped events at the start of the input. They count as stored.
    explicit Acknowledgements(std::uint64_t passed_over) : last_{passed_over} {}

    // Records an event's outcome: acknowledged or unknown. Call it once for each written event.
    void ended(std::uint64_t number, bool acknowledged);
    // Counts a line that needs no event as stored.
    void pass_over(std::uint64_t number);

    struct Totals {
        std::uint64_t ended = 0;
        std::uint64_t acknowledged = 0;
        std::uint64_t all_up_to = 0;  // all events up to this number are stored or skipped
        std::uint64_t apart = 0;      // the number of later events being tracked; each takes one byte
    };
    Totals totals() const;

    // Returns once `count` events have ended, or after `duration`.
    void wait_until_ended(std::uint64_t count, std::chrono::nanoseconds duration);

private:
    static constexpr std::uint64_t kNobodyWaits = ~std::uint64_t{0};

    void note_stored(std::uint64_t number) MR_REQUIRES(mutex_);

    mutable Mutex mutex_;
    ConditionVariable enough_;
    std::uint64_t awaited_ MR_GUARDED_BY(mutex_) = kNobodyWaits;
    std::uint64_t ended_ MR_GUARDED_BY(mutex_) = 0;
    std::uint64_t acknowledged_ MR_GUARDED_BY(mutex_) = 0;
    std::uint64_t last_ MR_GUARDED_BY(mutex_);
    // Which events after last_ are acknowledged. It grows while one segment stalls and others answer; the writer pauses
    // if it gets too large.
    std::deque<bool> behind_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::cli
