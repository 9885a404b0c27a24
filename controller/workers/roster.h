// SPDX-License-Identifier: Apache-2.0
//
// The workers of one group, as this controller has heard them. It counts a worker's silence only while calls of others
// arrive, so an outage of the controller takes no range from a worker that returns at once. Pure.
#pragma once

#include <chrono>
#include <map>
#include <vector>

#include "common/runtime/clock.h"
#include "proto/controller/key_ranges.h"

namespace millrace::controller::workers {

class Roster {
public:
    // Ignores a request that a later one has overtaken.
    void hear(const records::WorkerSync& request, MonotonicTime now);
    // Begins to watch the workers that only the record names, and forgets those that have long gone.
    void follow(const records::WorkersRecord& record);
    // Counts the worker as dead until it calls again.
    void evict(std::uint64_t worker);

    // The last requests of the workers that may get a range, by their ids.
    std::vector<const records::WorkerSync*> present() const;
    bool is_present(std::uint64_t worker) const;
    // Also true for 0.
    bool is_gone(std::uint64_t worker) const;
    bool is_overtaken(const records::WorkerSync& request) const;
    // Returns null until the range's worker has reported it.
    const records::RangeReport* report_of(const records::RangeRecord& range) const;
    bool has_settled(const records::EndedRange& range) const;
    std::size_t size() const { return members_.size(); }

private:
    struct Member {
        records::WorkerSync last;  // its sequence is 0 until the worker calls
        std::chrono::nanoseconds silence{};

        std::chrono::milliseconds takeover() const { return std::chrono::milliseconds{last.takeover_ms()}; }
        std::chrono::nanoseconds evict_after() const { return takeover() * 8 / 10; }
    };

    std::map<std::uint64_t, Member> members_;
    MonotonicTime heard_at_;
};

}  // namespace millrace::controller::workers
