// SPDX-License-Identifier: Apache-2.0
//
// The workers that wait for records, so that a failed record can go to one that has not tried it.
// Pure; one thread at a time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/groups/window.h"

namespace millrace::kafka::queue_service {

using Worker = groups::Window::Worker;

// Among so many workers, one has not failed on a record as far as that remembers.
inline constexpr std::size_t kIdleWorkersNamed = groups::Window::kFailedWorkersMax + 1;

class IdleWorkers {
public:
    void note(Worker worker, MonotonicTime until, MonotonicTime now) {
        if (until_.size() >= tidy_at_) {
            std::erase_if(until_, [now](const auto& one) { return one.second <= now; });
            tidy_at_ = 2 * until_.size() + kIdleWorkersNamed;
        }
        if (worker != 0 && until > now) until_[worker] = until;
    }
    void forget(Worker worker) { until_.erase(worker); }
    // Appends up to kIdleWorkersNamed of them.
    void name(std::vector<Worker>& workers, MonotonicTime now) {
        const std::size_t most = workers.size() + kIdleWorkersNamed;
        for (auto next = until_.begin(); next != until_.end() && workers.size() < most;) {
            if (next->second > now)
                workers.push_back((next++)->first);
            else
                next = until_.erase(next);
        }
    }

private:
    std::map<Worker, MonotonicTime> until_;
    std::size_t tidy_at_ = 0;
};

}  // namespace millrace::kafka::queue_service
